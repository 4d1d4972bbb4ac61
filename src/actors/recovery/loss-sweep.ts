/**
 * After a declared loss, discards the undecodable segments of the partitions for which this node is acting primary
 * (docs/internals/recovery.md). One log entry (`lose`) removes those segments and all their keys on every member,
 * and their parity shards start afresh. Until then such keys can be neither read nor written. Afterwards they are
 * misses, and the map records the loss.
 *
 * A loss can be smaller than a member: a bit may flip in a stripe's last redundant shard while one of its segments is
 * missing. No node is gone then, and the loss goes unnoticed until a rebuild of the segment fails. Such a segment is
 * *doubtful*. It is probed in the same rounds, and if it proves undecodable, the node reports its group as damaged
 * (cluster/loss/loss-plan.ts). It is discarded once a loss is declared *after* it became doubtful; an earlier
 * declaration concerned another loss.
 *
 * The state consists of the doubtful segments and the verdicts of the rounds so far. A segment is *suspect* if its
 * stripe has more positions without an in-sync holder than there are parity holders to solve for them, or if the local
 * shard does not record it. A suspect is probed like a degraded read. It is discarded only if the replies of all
 * members show it to be undecodable in several rounds of one epoch. The rounds are further apart than a member takes to
 * apply committed entries, and probes follow appends on the same links, so no member is merely lagging. Within m
 * failures nothing is ever suspect: in a group without a loss, only doubtful segments are examined. The same holds
 * during a salvage, which no earlier declaration covers (I61 c).
 *
 * Interruptions are harmless. A new epoch restarts the rounds, and a new primary starts with none. An uncommitted entry
 * is rolled back, and its segments become suspects again.
 */
import { errorFields, type Logger } from '../../base/log.js';
import type { Paced } from '../../base/paced.js';
import { AsyncJob, SEGMENTS_PER_STEP } from '../../base/scheduling/jobs.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import type { Group } from '../../core/cluster/map/cluster-map.js';
import type { PrimaryPartition, Replica } from '../../core/replication/replica.js';
import type { SegmentTable } from '../../core/store/segments/segment-table.js';
import type { Segment } from '../../core/store/segments/segment.js';
import type { DegradedReads } from './degraded-reads.js';

export interface LossSweepDeps {
  readonly k: number;
  readonly replica: Pick<Replica, 'state' | 'parity' | 'epoch'>;
  readonly reads: Pick<DegradedReads, 'checkRecoverable'>;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  /** Returns the partition while this node is its primary. */
  primary(position: number): PrimaryPartition | undefined;
  /** Called when segments have been discarded, so that there are entries to send. */
  onLost(segments: number): void;
}

/** The number of rounds in which a segment must be found undecodable, and the interval between rounds. */
const ROUNDS = 3;
const ROUND_MS = 1_000;
/** The maximum number of doubtful segments. Further ones become doubtful when they are requested again. */
const MAX_FAILED_SEGMENTS = 1_024;

interface RebuildFailure {
  readonly position: number;
  readonly lossGeneration: number;
}

/** The result of a round for one position. */
interface Verdicts {
  /** The number of consecutive rounds in which each segment has been undecodable. */
  readonly rounds: Map<Segment, number>;
  /** Those with enough rounds that are part of a declared loss, as far as one entry can discard them. */
  readonly lost: Segment[];
  /** Whether one with enough rounds is not part of a declared loss. */
  isDamaged: boolean;
}

export class LossSweep {
  private readonly deps: LossSweepDeps;
  private group: Group | undefined;
  /** The suspicions of the current epoch, by position. */
  private suspicions = new Map<number, Verdicts>();
  /**
   * The segments that could not be rebuilt for a request, each with its position and the group's lossGeneration at that
   * time.
   */
  private readonly failedSegments = new Map<Segment, RebuildFailure>();
  /** Set during a round. */
  private job: AsyncJob | undefined;
  private isStopped = false;
  private nextRoundMs = 0;

  constructor(deps: LossSweepDeps) {
    this.deps = deps;
  }

  onGroup(group: Group): void {
    if (group.epoch !== this.group?.epoch) this.suspicions = new Map();
    this.group = group;
  }

  /** Marks a segment as doubtful after it could not be rebuilt for a request. */
  onRebuildFailed(position: number, segment: Segment): void {
    if (this.group === undefined || this.failedSegments.has(segment) || this.failedSegments.size >= MAX_FAILED_SEGMENTS)
      return;
    this.failedSegments.set(segment, { position, lossGeneration: this.group.lossGeneration });
  }

  /** Whether data of which this node is primary is undecodable, and no loss has been declared for it. */
  get isDamaged(): boolean {
    return [...this.suspicions.values()].some(({ isDamaged }) => isDamaged);
  }

  /** Starts a round if one is due. Call it every few milliseconds. */
  maybeRun(): void {
    const { group } = this;
    const { scheduler, logger } = this.deps;
    if (group === undefined || this.job !== undefined || scheduler.nowMs() < this.nextRoundMs) return;
    if (group.lossGeneration === 0 && this.failedSegments.size === 0) return;
    const job = (this.job = new AsyncJob('loss-sweep', scheduler));
    detach(
      this.round(group, job)
        .catch((error: unknown) =>
          logger.warn({ group: group.id, ...errorFields(error) }, 'a scan for lost segments failed'),
        )
        .finally(() => {
          job.end();
          this.job = undefined;
          this.nextRoundMs = scheduler.nowMs() + ROUND_MS;
        }),
      rethrow,
    );
  }

  stop(): void {
    this.isStopped = true;
    this.job?.end();
  }

  private async round(group: Group, job: AsyncJob): Promise<void> {
    for (let position = 0; position < this.deps.k; position++) {
      if (this.deps.primary(position)?.serving !== true) {
        this.reset(position);
        continue;
      }
      const before = this.suspicions.get(position);
      const found: Verdicts = { rounds: new Map(), lost: [], isDamaged: false };
      const suspects = await job.inSteps(this.suspects(group, position));
      let done = 0;
      for (const [segment, isDeclared] of suspects) {
        job.progress = { done: done++, total: suspects.size };
        await job.turn();
        if (this.isStopped) return;
        const verdict = await job.remotely(
          this.deps.reads.checkRecoverable(position, segment.number, (other) => this.isHeld(group, other)),
        );
        if (verdict !== 'undecodable') continue;
        const rounds = (before?.rounds.get(segment) ?? 0) + 1;
        found.rounds.set(segment, rounds);
        if (rounds < ROUNDS) continue;
        if (!isDeclared) found.isDamaged = true;
        else if (found.lost.length < THRESHOLDS.lostSegmentsPerEntry) found.lost.push(segment);
      }
      // The result belongs to an earlier epoch.
      if (this.group?.epoch !== group.epoch) return;
      this.suspicions.set(position, found);
      this.giveUp(group, position, found);
    }
  }

  /** Called when another node has become primary of the partition. */
  private reset(position: number): void {
    this.suspicions.delete(position);
    for (const [segment, failure] of this.failedSegments)
      if (failure.position === position) this.failedSegments.delete(segment);
  }

  /** Returns the segments to probe, and whether each is part of a declared loss. */
  private *suspects(group: Group, position: number): Paced<ReadonlyMap<Segment, boolean>> {
    const table = this.deps.replica.state(position)?.store.table;
    const hasLost = group.lossGeneration > 0 && group.isSalvaging !== true && !this.isHeld(group, position);
    const suspects = new Map<Segment, boolean>();
    for (let number = 1; hasLost && number < (table?.limit ?? 0); number++) {
      if (number % SEGMENTS_PER_STEP === 0) yield;
      const segment = table?.maybe(number);
      if (segment !== undefined && this.mayBeUndecodable(group, position, segment)) suspects.set(segment, true);
    }
    for (const [segment, failure] of this.failedSegments) {
      if (failure.position !== position) continue;
      if (!isMissing(table, segment)) this.failedSegments.delete(segment);
      else if (!suspects.has(segment)) {
        // No key is lost with an empty segment, whose shards some holders may have dropped (I147 f).
        const isHarmless = segment.liveBytes === 0 && group.isSalvaging !== true;
        suspects.set(segment, isHarmless || group.lossGeneration > failure.lossGeneration);
      }
    }
    return suspects;
  }

  /** Returns whether a segment may be undecodable since a loss was declared. */
  private mayBeUndecodable(group: Group, position: number, { number, state, isRaw, checksum }: Segment): boolean {
    const { replica, k } = this.deps;
    const { parity } = replica;
    if (parity === undefined || state !== 'sealed' || isRaw) return false;
    const parityHolders = group.inSync.filter(({ nodeId }) => group.holders.indexOf(nodeId) >= k).length;
    const stripe = [...parity.contributions(number), ...parity.owedAt(number)];
    const unheld = new Set(stripe.map((each) => each.position).filter((each) => !this.isHeld(group, each)));
    return unheld.size > parityHolders || !parity.has(position, number, checksum);
  }

  private giveUp(group: Group, position: number, found: Verdicts): void {
    const primary = this.deps.primary(position);
    const table = this.deps.replica.state(position)?.store.table;
    if (primary?.serving !== true || primary.isFull || table === undefined) return;
    const lost = found.lost.filter((segment) => isMissing(table, segment)).map(({ number }) => number);
    if (lost.length === 0) return;
    const keysBefore = primary.store.values.keyCount;
    primary.change(() => primary.store.lose(lost));
    this.deps.logger.warn(
      { group: group.id, position, segments: lost.length, keys: keysBefore - primary.store.values.keyCount },
      'discarding segments that can no longer be decoded',
    );
    this.deps.onLost(lost.length);
  }

  private isHeld({ holders, inSync }: Group, position: number): boolean {
    const holder = holders[position];
    return inSync.some(({ nodeId }) => nodeId === holder);
  }
}

/** Returns whether the segment is still in the table, is sealed, and has no local bytes. */
function isMissing(table: SegmentTable | undefined, segment: Segment): boolean {
  return table?.maybe(segment.number) === segment && segment.state === 'sealed' && !segment.isRaw;
}
