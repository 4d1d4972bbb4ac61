/**
 * Reconstructs one sealed segment from the shards received for its stripe. It copies the bytes if a node has them, and
 * otherwise solves for them, trying another subset of shards after each result with a wrong checksum
 * (docs/internals/replication.md, I10). Every node that contributed a shard to a wrong result becomes suspect.
 */
import type { NodeId } from '../../base/ids.js';
import { errorFields, type Logger } from '../../base/log.js';
import type { RebuildPattern } from '../../core/erasure/solver.js';
import {
  type NamedSegment,
  planRebuilds,
  type RebuildJob,
  type RebuildPlan,
} from '../../core/recovery/rebuild-plan.js';
import { hashBytes } from '../../core/store/segments/byte-hash.js';
import type { RebuildPriority } from './rebuild-scheduler.js';
import type { ShardSet } from './shard-set.js';

/**
 * Runs the codec on this or other threads; a real node uses threads/codec-pool. All of a job's buffers are shared
 * memory.
 */
export interface RebuildPool {
  /**
   * Resolves with the segment's checksum. Rejects with a DcacheError, in which case the target's content is undefined.
   */
  run(job: RebuildJob, priority: RebuildPriority): Promise<number>;
}

export interface SegmentSolverDeps {
  readonly group: number;
  /** The number of data positions. */
  readonly k: number;
  readonly code: { determines(pattern: RebuildPattern): boolean };
  readonly pool: RebuildPool;
  readonly logger: Logger;
  /** Called after a wrong result. One of these nodes, possibly this one, has a damaged shard of the stripe. */
  onMismatch(stripe: number, donors: readonly NodeId[]): void;
}

export interface NeededSegment extends NamedSegment {
  /** The segment's number, which is also that of its stripe. */
  readonly number: number;
  readonly length: number;
}

/** Candidate bytes for the segment, valid up to its length, and their checksum. */
interface Computed {
  readonly target: Uint8Array;
  readonly checksum: number;
}

/** The plans tried during one round of shard requests. */
export class TriedPlans {
  /** The names of the plans whose result was wrong. */
  readonly wrong = new Set<string>();
  /** Whether the codec failed on a plan, in which case the received shards may still be sufficient. */
  hasFailed = false;
  readonly priority: RebuildPriority;

  constructor(priority: RebuildPriority) {
    this.priority = priority;
  }
}

export class SegmentSolver {
  private readonly deps: SegmentSolverDeps;

  constructor(deps: SegmentSolverDeps) {
    this.deps = deps;
  }

  /**
   * Returns the segment's bytes, with a verified checksum, in memory owned by the view. Returns undefined if the shards
   * received so far do not yield them.
   * @param tried The plans that have failed, to which new failures are added. A plan on which the codec itself failed
   *   is retried in the next call.
   */
  async solve(shards: ShardSet, wanted: NeededSegment, tried: TriedPlans): Promise<Uint8Array | undefined> {
    const { code, group, logger } = this.deps;
    const { position, number, length, checksum } = wanted;
    for (const plan of planRebuilds(wanted, shards.offers, (pattern) => code.determines(pattern))) {
      if (tried.wrong.has(plan.name)) continue;
      const found = plan.type === 'copy' ? copyOf(shards, wanted) : await this.compute(shards, plan, wanted, tried);
      if (found === undefined) continue;
      if (found.checksum === checksum) return found.target.subarray(0, length);
      tried.wrong.add(plan.name);
      const donors = shards.donorsOf(plan, wanted);
      logger.warn(
        { group, position, stripe: number, plan: plan.name, givers: donors.join(' ') },
        'a rebuilt segment failed its checksum: a shard is corrupt',
      );
      this.deps.onMismatch(number, donors);
    }
    return undefined;
  }

  private async compute(
    shards: ShardSet,
    plan: Extract<RebuildPlan, { type: 'solve' }>,
    wanted: NeededSegment,
    tried: TriedPlans,
  ): Promise<Computed | undefined> {
    const job = shards.job(plan, wanted, this.deps.k);
    try {
      return { target: job.target, checksum: await this.deps.pool.run(job, tried.priority) };
    } catch (error) {
      this.deps.logger.warn({ group: this.deps.group, ...errorFields(error) }, 'a rebuild could not be computed');
      tried.hasFailed = true;
      return undefined;
    }
  }
}

function copyOf(shards: ShardSet, wanted: NeededSegment): Computed | undefined {
  const target = shards.bytesOf(wanted);
  return target && { target, checksum: hashBytes(target, wanted.length, 0) };
}
