/** Connects this node's dictionary trainer with those of the other nodes (I81), and with imports (I78). */
import type { TrainingPeers } from '../actors/compression/dictionary-trainer.js';
import type { DataPlane } from '../actors/data/data-plane.js';
import { LIMITS } from '../base/limits.js';
import type { NodeSample } from '../core/store/compression/sample-values.js';
import { callNode, trainDictionary } from '../net/grpc/cluster-client.js';
import type { Dialer } from '../net/security/dialer.js';
import { pause } from '../platform/system/pause.js';
import type { CompressionAdmin, TrainingRequest } from '../service/cluster-admin.js';
import type { NodeRegistry } from '../service/node-registry.js';

const TIMEOUT_MS = LIMITS.defaultRequestTimeoutMs;
/** The writes of other clients may keep compression busy forever. */
const MAX_WAIT_MS = TIMEOUT_MS / 2;
const POLL_MS = 2;

export interface ClusterCompressionDeps {
  readonly plane: Pick<DataPlane, 'compression' | 'stores' | 'currentView'>;
  readonly registry: NodeRegistry;
  readonly dialer: Dialer | undefined;
  /** Returns the client addresses of the other running nodes. */
  readonly peerAddresses: () => readonly string[];
  readonly atLeader: (runLocally: () => Promise<void>, forward: (address: string) => Promise<void>) => Promise<void>;
}

export class ClusterCompression implements CompressionAdmin, TrainingPeers {
  private readonly deps: ClusterCompressionDeps;

  constructor(deps: ClusterCompressionDeps) {
    this.deps = deps;
  }

  samplers(): ReturnType<TrainingPeers['samplers']> {
    return this.deps
      .peerAddresses()
      .map((address) => (maxBytes) => callNode(address, 'sampleValues', { maxBytes }, TIMEOUT_MS, this.deps.dialer));
  }

  async requestTrial(): Promise<void> {
    if (this.deps.peerAddresses().length > 0) await this.trainDictionary({ isImport: false, values: [] });
  }

  sampleValues(maxBytes: number): NodeSample {
    return this.deps.plane.compression.trainer?.sample(maxBytes) ?? { storedBytes: 0, values: [] };
  }

  trainDictionary(request: TrainingRequest): Promise<void> {
    const { plane, registry, dialer, atLeader } = this.deps;
    const train = async (): Promise<void> => {
      if (!request.isImport) return plane.compression.trainer?.onTrialRequested();
      // The empty changes are barriers in the log: this node learns of an earlier flush, and all of the dictionary.
      await registry.commit(() => []);
      await plane.compression.trainer?.trainFor(request.values);
      await registry.update(() => []);
    };
    return atLeader(train, (address) => trainDictionary(address, request, dialer));
  }

  async awaitCompression(isLocal: boolean): Promise<void> {
    const { plane, dialer } = this.deps;
    // A node that fails compresses nothing, so there is nothing to wait for.
    const others = Promise.allSettled(
      isLocal
        ? []
        : this.deps
            .peerAddresses()
            .map((address) => callNode(address, 'awaitCompression', { isLocal: true }, TIMEOUT_MS, dialer)),
    );
    const deadlineMs = performance.now() + MAX_WAIT_MS;
    const isBehind = (): boolean => plane.stores.some(({ values }) => values.compression?.isUrgent === true);
    while (isBehind() && performance.now() < deadlineMs) await pause(POLL_MS);
    await others;
  }
}
