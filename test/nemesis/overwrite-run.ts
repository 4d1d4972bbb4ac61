/**
 * The load of `--overwrites`. It fills the nodes as `dcache estimate` advises and overwrites that data during all faults.
 * In the end no shard may differ from its stripe, and every value must be decodable without m nodes.
 */
import type { SpawnedCluster } from '../../src/bench/cluster/spawned-cluster.js';
import { DcacheClient } from '../../src/client/client.js';
import { bufferCodec } from '../../src/client/codec.js';
import { scrubNode } from '../../src/net/grpc/scrub-client.js';
import { PLANNED_FILL } from '../../src/transfer/estimate/unit-costs.js';
import { Overwrites } from '../process/load/overwrites.js';
import { VerdictError } from './verdict.js';

export const OVERWRITE_FLAGS = ['--max-memory', '96mb', '--eviction', 'noeviction'] as const;

const FILL_STEP = 512;
const TIMEOUT_MS = 60_000;

export class OverwriteRun {
  private readonly cluster: SpawnedCluster;
  private readonly client: DcacheClient<Buffer>;
  private readonly load: Overwrites;

  constructor(cluster: SpawnedCluster) {
    this.cluster = cluster;
    this.client = new DcacheClient({ endpoints: cluster.endpoints, timeoutMs: TIMEOUT_MS, codec: bufferCodec });
    this.load = new Overwrites(this.client);
  }

  async start(): Promise<void> {
    while ((await this.fullestShare()) < PLANNED_FILL.refusing) await this.load.fill(FILL_STEP);
    this.load.start();
  }

  /** Call it while the cluster is whole. It kills `tolerated` nodes, and returns a line for the report. */
  async finish(tolerated: number): Promise<string> {
    const { cluster, load } = this;
    await load.stop();
    if (load.refusedAsFull > 0) throw new VerdictError('stuck', `${load.refusedAsFull} overwrites found no memory`);
    for (const endpoint of cluster.endpoints) {
      const { mended, unmended } = await scrubNode(endpoint, () => undefined);
      if (mended + unmended > 0)
        throw new VerdictError('violation', `${endpoint} had ${mended + unmended} wrong shards`);
    }
    const killed = cluster.nodeIds.slice(0, tolerated);
    for (const nodeId of killed) await cluster.processOf(nodeId).kill();
    const violations = await load.violations();
    if (violations.length > 0) throw new VerdictError('violation', violations.slice(0, 10).join('\n'));
    return `${load.acknowledged} overwrites: the scrub found nothing, and all values are right without ${killed.join(', ')}`;
  }

  async stop(): Promise<void> {
    await Promise.all([this.load.stop(), this.client.close()]);
  }

  private async fullestShare(): Promise<number> {
    const { nodes } = await this.cluster.untilFullyRedundant(TIMEOUT_MS);
    return Math.max(...nodes.map(({ writableBytes = 0, capacityBytes = 1 }) => 1 - writableBytes / capacityBytes));
  }
}
