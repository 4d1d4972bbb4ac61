/** Carries the calls between dictionary trainers (I81) over the simulated network, as node/cluster-compression.ts does. */
import type { DictionaryTrainer, TrainingPeers } from '../../../src/actors/compression/dictionary-trainer.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { ClusterView } from '../../../src/core/cluster/view.js';
import { call, type CallEndpoint } from '../call.js';
import type { World } from '../world.js';

/** It is scaled down like the trainer's own intervals. */
const TIMEOUT_MS = 200;

export class SimTrainingPeers implements TrainingPeers {
  private readonly world: World;
  private readonly self: CallEndpoint;
  private readonly view: () => ClusterView | undefined;

  constructor(world: World, self: CallEndpoint, view: () => ClusterView | undefined) {
    this.world = world;
    this.self = self;
    this.view = view;
  }

  samplers(): ReturnType<TrainingPeers['samplers']> {
    return this.peers.map(
      ({ clientAddress }) =>
        (maxBytes) =>
          this.callTrainer(clientAddress, (trainer) => trainer.sample(maxBytes)),
    );
  }

  async requestTrial(): Promise<void> {
    const leader = this.peers.find(({ raftId }) => raftId === this.view()?.leader);
    if (leader === undefined) throw new DcacheError('NO_LEADER', 'no leader is known');
    await this.callTrainer(leader.clientAddress, (trainer) => trainer.onTrialRequested());
  }

  private get peers(): ClusterView['members'] {
    const view = this.view();
    if (view === undefined) return [];
    return view.members.filter(
      ({ nodeId, clientAddress }) =>
        nodeId !== this.self.host && clientAddress !== '' && !view.missing.includes(nodeId),
    );
  }

  private callTrainer<Answer>(address: string, serve: (trainer: DictionaryTrainer) => Answer): Promise<Answer> {
    const { world } = this;
    const toHost = world.hostAt(address);
    const unreachable = (): DcacheError => new DcacheError('UNREACHABLE', `${address} gave no answer`);
    return call({
      network: world.network,
      from: this.self,
      toHost,
      listener: () => {
        const proc = world.machines.nodeAt(address)?.proc;
        const trainer = proc?.plane.trainer;
        return proc && trainer && { host: proc.host, thread: proc.dataThread, trainer };
      },
      serve: ({ trainer }) => serve(trainer),
      timeoutMs: TIMEOUT_MS,
      onTimeout: unreachable,
      onBroken: unreachable,
      onDefect: (error) => world.onDefect(toHost, error),
    });
  }
}
