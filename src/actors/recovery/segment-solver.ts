/**
 * Makes the bytes of one sealed segment out of what has been heard of its stripe: takes them as they are where somebody has them, else
 * solves for them, another subset of the shards after each result whose checksum is wrong (docs/internals/replication.md, I10). Whoever gave a shard to
 * a wrong result is under suspicion.
 */
import type { NodeId } from '../../base/ids.js';
import { errorFields, type Logger } from '../../base/log.js';
import type { RebuildPattern } from '../../erasure/solver.js';
import { type NamedSegment, planRebuilds, type RebuildJob, type RebuildPlan } from '../../recovery/rebuild-plan.js';
import { hashBytes } from '../../store/segments/byte-hash.js';
import type { RebuildPriority } from './rebuild-scheduler.js';
import type { ShardSet } from './shard-set.js';

/** The codec, here or in other threads; threads/codec-pool in a node. All memory of a job is shared memory. */
export interface RebuildPool {
  /** Resolves with the checksum of the segment. Rejects with a DcacheError; the target is undefined then. */
  run(job: RebuildJob, priority: RebuildPriority): Promise<number>;
}

export interface SegmentSolverDeps {
  readonly group: number;
  /** Data positions. */
  readonly k: number;
  readonly code: { determines(pattern: RebuildPattern): boolean };
  readonly pool: RebuildPool;
  readonly logger: Logger;
  /** A result was wrong: one of these nodes, of which this one may be one, has a damaged shard of the stripe. */
  onWrong(stripe: number, givers: readonly NodeId[]): void;
}

export interface WantedSegment extends NamedSegment {
  /** Its own, and its stripe's. */
  readonly number: number;
  readonly length: number;
}

/** Bytes that may be the segment, up to its length, and the checksum of these. */
interface Computed {
  readonly target: Uint8Array;
  readonly checksum: number;
}

/** What one question has tried. */
export class TriedPlans {
  /** Names of plans whose result was wrong. */
  readonly wrong = new Set<string>();
  /** The codec has failed at a plan, so what was heard may be enough all the same. */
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
   * The bytes, with the right checksum, in memory of the view; undefined if nothing that has been heard gives them.
   * @param tried plans that came to nothing; those that come to nothing now are added. One that the codec has failed at is tried
   *   again with the next call.
   */
  async solve(view: ShardSet, wanted: WantedSegment, tried: TriedPlans): Promise<Uint8Array | undefined> {
    const { code, group, logger } = this.deps;
    const { position, number, length, checksum } = wanted;
    for (const plan of planRebuilds(wanted, view.offers, (pattern) => code.determines(pattern))) {
      if (tried.wrong.has(plan.name)) continue;
      const found = plan.type === 'copy' ? copyOf(view, wanted) : await this.compute(view, plan, wanted, tried);
      if (found === undefined) continue;
      if (found.checksum === checksum) return found.target.subarray(0, length);
      tried.wrong.add(plan.name);
      const givers = view.giversOf(plan, wanted);
      logger.warn(
        { group, position, stripe: number, plan: plan.name, givers: givers.join(' ') },
        'a rebuilt segment failed its checksum: a shard is corrupt',
      );
      this.deps.onWrong(number, givers);
    }
    return undefined;
  }

  private async compute(
    view: ShardSet,
    plan: Extract<RebuildPlan, { type: 'solve' }>,
    wanted: WantedSegment,
    tried: TriedPlans,
  ): Promise<Computed | undefined> {
    const job = view.job(plan, wanted, this.deps.k);
    try {
      return { target: job.target, checksum: await this.deps.pool.run(job, tried.priority) };
    } catch (error) {
      this.deps.logger.warn({ group: this.deps.group, ...errorFields(error) }, 'a rebuild could not be computed');
      tried.hasFailed = true;
      return undefined;
    }
  }
}

function copyOf(view: ShardSet, wanted: WantedSegment): Computed | undefined {
  const target = view.bytesOf(wanted);
  return target && { target, checksum: hashBytes(target, wanted.length, 0) };
}
