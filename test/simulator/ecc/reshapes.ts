/** Acts as an operator who reshapes the cluster. It proposes the map commands itself, and so skips the admission checks. */
import { decodeMessage } from '../../../src/actors/ecc/transactions/messages.js';
import type { NodeId } from '../../../src/base/ids.js';
import type { Code } from '../../../src/core/cluster/code-layout.js';
import { defaultGroups } from '../../../src/core/cluster/default-layout.js';
import { encodeMapCommand } from '../../../src/core/cluster/map/map-codec.js';
import type { MapCommand } from '../../../src/core/cluster/map/map-commands.js';
import { isMessage, isScripted } from '../../../src/protocol/programs.js';
import { pause } from '../administrator.js';
import type { World } from '../world.js';
import type { EccCluster } from './ecc-cluster.js';

const RETRY_MS = 20;

export class Reshapes {
  private readonly world: World;
  private readonly cluster: EccCluster;

  constructor(world: World, cluster: EccCluster) {
    this.world = world;
    this.cluster = cluster;
  }

  /** Resolves once the reshape has begun, or the safety phase is over. */
  async begin({ k, m }: Code, groups: number): Promise<void> {
    const version = this.version;
    const holders = defaultGroups(this.hosts, k, m, groups);
    await this.proposeUntil({ type: 'begin-reshape', version, k, m, holders }, () => this.version !== version);
  }

  /** Resolves once the reshape in progress has turned round or ended. */
  async cancel(): Promise<void> {
    const layoutNow = (): number | undefined => this.cluster.map.reshape?.to.layout;
    const layout = layoutNow();
    if (layout !== undefined) await this.proposeUntil({ type: 'cancel-reshape', layout }, () => layoutNow() !== layout);
  }

  /** The nodes that are members, or all if there is no leader. */
  get hosts(): readonly NodeId[] {
    const members = this.world.leader()?.proc?.view?.members.map(({ nodeId }) => nodeId);
    return this.world.nodes.map(({ host }) => host as NodeId).filter((host) => members?.includes(host) ?? true);
  }

  private get version(): number {
    return this.cluster.map.history?.version ?? 0;
  }

  /** A fence is short and often comes after the safety phase, so random faults almost never hit one. */
  stallFirstFence(): void {
    const { world } = this;
    const isFenced = (): boolean => this.cluster.map.reshape?.migration?.phase === 'fenced';
    world.holdRequest = async (_host, request) => {
      if (!isFenced() || !isMessage(request) || !isScripted(request)) return;
      if (decodeMessage(request.script.program).type !== 'import') return;
      while (isFenced()) await pause(world, RETRY_MS);
      world.holdRequest = undefined;
    };
  }

  private async proposeUntil(command: MapCommand, isApplied: () => boolean): Promise<void> {
    const { world } = this;
    while (!isApplied() && world.time.nowMs < world.healedAtMs) {
      const proc = world.leader()?.proc;
      if (proc?.view !== undefined && this.cluster.map.groups.length > 0)
        proc.controlThread.post(() => void proc.control['participant']?.['raft'].propose(encodeMapCommand(command)));
      await pause(world, RETRY_MS);
    }
  }
}
