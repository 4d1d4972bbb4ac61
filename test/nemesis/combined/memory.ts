/**
 * Keeps the nodes of a combined run nearly full. Only the ballast has a TTL and may be evicted, so the clients' keys
 * must stay, and `OOM` is never justified.
 */
import type { SpawnedCluster } from '../../../src/bench/cluster/spawned-cluster.js';
import type { DcacheClient } from '../../../src/client/client.js';
import { noise } from '../../support/noise.js';
import { inLanes } from '../retained-values.js';
import type { Routine } from '../routine.js';
import { MIB } from './scenarios.js';

const LIMIT_MIB = 48;
const BALLAST_BYTES = 16 * 1024;
const BALLAST_TTL_MS = 24 * 3_600_000;
const FILL_STEP = 128;
/** The shares of the limit that are in use before the clients add up to 10 MiB. */
const SHARES = { nearlyFull: 0.7, full: 0.9 } as const;

export const MEMORY_FLAGS = [
  '--max-memory',
  `${LIMIT_MIB}mb`,
  '--eviction',
  'volatile-lru',
  '--compression-except',
  'ballast:',
] as const;

export class Memory {
  /** The most memory that compression was seen to save at one node. */
  savedBytes = 0;
  private readonly cluster: SpawnedCluster;
  private readonly isFull: boolean;
  private limitMib = LIMIT_MIB;
  private ballastKeys = 0;
  private writes = 0;

  constructor(cluster: SpawnedCluster, isFull: boolean) {
    this.isFull = isFull;
    this.cluster = cluster;
  }

  async fill(client: DcacheClient): Promise<void> {
    const maxKeys =
      ((this.cluster.shape.code === undefined ? 1 : this.cluster.shape.nodes) * LIMIT_MIB * MIB) / BALLAST_BYTES;
    while (this.ballastKeys < maxKeys && (await this.measure()) < SHARES[this.isFull ? 'full' : 'nearlyFull']) {
      this.ballastKeys += FILL_STEP;
      await inLanes(Array.from({ length: FILL_STEP }), () => this.rewriteBallast(client));
    }
  }

  /** Writes the next key of the ballast, which restores evicted keys and gives the cleaner work. */
  async rewriteBallast(client: DcacheClient): Promise<void> {
    const number = this.writes++;
    await client.set(`ballast:${number % this.ballastKeys}`, noise(number, BALLAST_BYTES / 2).toString('hex'), {
      ttlMs: BALLAST_TTL_MS,
    });
  }

  /** Returns the share of the fullest node's limit that is not free for writes. */
  async measure(): Promise<number> {
    const nodes = (await this.cluster.report())?.nodes.filter(({ capBytes }) => capBytes > 0) ?? [];
    this.savedBytes = Math.max(this.savedBytes, ...nodes.map(({ compression }) => compression?.savedBytes ?? 0));
    return Math.max(0, ...nodes.map(({ freeBytes, capBytes }) => 1 - freeBytes / capBytes));
  }

  /** In ecc mode the other nodes take over a leaving node's share. A full cluster has to evict for that. */
  async prepareRemoval(routine: Routine): Promise<void> {
    const { mode, nodes } = this.cluster.shape;
    if (mode === 'ecc' && !this.isFull) await this.setLimit(Math.ceil((this.limitMib * nodes) / (nodes - 1)), routine);
  }

  /** Raises the limit if a command was refused for lack of memory. */
  async maybeRaise(refusal: string, routine: Routine): Promise<void> {
    if (!/memory/.test(refusal)) return;
    const advisedMib = Number(/maxmemory (\d+)mb/.exec(refusal)?.[1] ?? 0);
    await this.setLimit(Math.ceil(1.2 * Math.max(advisedMib, this.limitMib)), routine);
  }

  /** Lowers a raised limit, but not below what a node needs that has yet to hand positions to a new member. */
  async restoreLimit(routine: Routine): Promise<void> {
    if (this.limitMib === LIMIT_MIB) return;
    let share = 0;
    if (!this.isFull) await routine.until(async () => (share = await this.measure()) > 0);
    const mib = Math.max(LIMIT_MIB, Math.ceil((this.limitMib * share) / SHARES.nearlyFull));
    if (mib < this.limitMib) await this.setLimit(mib, routine);
  }

  private async setLimit(mib: number, routine: Routine): Promise<void> {
    await routine.dcache(['cluster', 'config', 'maxmemory', `${mib}mb`]);
    this.limitMib = mib;
  }
}
