/**
 * Proactively rebuilds, on the acting primary, the segments of a holder that stays down (docs/internals/recovery.md,
 * "Failover"). Most outages are restarts, so it starts after a delay. It rebuilds one segment at a time while no
 * request is waiting for one, and stops when its memory budget is exhausted. It is abandoned with the primary role when
 * the holder returns. There is one instance per group.
 */
import { asDcacheError } from '../../base/errors.js';
import { errorFields, type Logger } from '../../base/log.js';
import { type JobHandle, type JobProgress, type JobState, SEGMENTS_PER_STEP } from '../../base/scheduling/jobs.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import type { Replica } from '../../core/replication/replica.js';
import type { SegmentTable } from '../../core/store/segments/segment-table.js';
import type { DegradedReads } from './degraded-reads.js';

export interface BackgroundRebuildDeps {
  readonly group: number;
  /** The number of data positions. */
  readonly k: number;
  /** How long a holder must be down before rebuilding starts. 0 means that segments are rebuilt only on demand. */
  readonly delayMs: number;
  /** Returns the time that is added because the position's holder is saving or loading its values (I144). */
  readonly graceMs: (position: number) => number;
  readonly replica: Pick<Replica, 'primary' | 'state' | 'parity'>;
  readonly reads: Pick<DegradedReads, 'rebuild' | 'isBusy' | 'canCache'>;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
}

/** The retry delay after a segment could not be rebuilt or did not fit in memory. */
const RETRY_MS = 5_000;

export type RebuildProgress = 'done' | 'running' | 'lacks-memory';

export class BackgroundRebuild {
  private readonly deps: BackgroundRebuildDeps;
  /** The time since which this node has been acting primary for each position. */
  private readonly actingSinceMs = new Map<number, number>();
  /** The highest segment number examined so far, by position. */
  private readonly scannedUpTo = new Map<number, number>();
  /** The positions that are rebuilt without the delay. */
  private readonly expedited = new Set<number>();
  private lacksMemory = false;
  private pausedUntilMs = 0;
  private isRunning = false;
  private readonly job: JobHandle;
  private state: JobState = 'idle';

  constructor(deps: BackgroundRebuildDeps) {
    this.deps = deps;
    this.job = deps.scheduler.background.add({
      name: 'rebuild',
      step: () => (this.state = this.step()),
      progress: () => this.progress,
    });
  }

  stop(): void {
    this.job.end();
  }

  /**
   * Whether this node is acting primary for a holder that has been down for long, in which case it may use all free
   * memory.
   */
  get isInProgress(): boolean {
    return [...this.actingSinceMs.keys()].some((position) => this.isDue(position));
  }

  /** Has an acting primary rebuild all its segments now. Call it until that is done, since the cache may drop some again. */
  expedite(position: number): RebuildProgress {
    const { replica } = this.deps;
    const table = replica.state(position)?.store.table;
    if (replica.parity === undefined || table === undefined) return 'done';
    this.expedited.add(position);
    if (table.droppedCount === 0) return 'done';
    if ((this.scannedUpTo.get(position) ?? 0) >= table.limit - 1) this.scannedUpTo.delete(position);
    return this.lacksMemory ? 'lacks-memory' : 'running';
  }

  private isDue(position: number): boolean {
    const { scheduler, delayMs, graceMs } = this.deps;
    const actingMs = scheduler.nowMs() - (this.actingSinceMs.get(position) ?? Infinity);
    return this.expedited.has(position) || (delayMs > 0 && actingMs >= delayMs + graceMs(position));
  }

  /** Advances the rebuild. Call it every few milliseconds. */
  tick(): void {
    const { replica, k, scheduler } = this.deps;
    const nowMs = scheduler.nowMs();
    for (let position = 0; position < k; position++) {
      const isActing = replica.parity !== undefined && replica.primary(position)?.serving === true;
      if (!isActing) {
        this.actingSinceMs.delete(position);
        this.scannedUpTo.delete(position);
        this.expedited.delete(position);
      } else if (!this.actingSinceMs.has(position)) this.actingSinceMs.set(position, nowMs);
    }
    if (this.isInProgress || this.state !== 'idle') this.job.wake();
  }

  private step(): JobState {
    const { reads, scheduler } = this.deps;
    const next = this.dueTables.find(([position, { limit }]) => (this.scannedUpTo.get(position) ?? 0) < limit - 1);
    if (next === undefined) return 'idle';
    if (this.isRunning || reads.isBusy || scheduler.nowMs() < this.pausedUntilMs) return 'throttled';
    const [position, table] = next;
    const from = (this.scannedUpTo.get(position) ?? 0) + 1;
    for (let number = from; number < Math.min(table.limit, from + SEGMENTS_PER_STEP); number++) {
      this.scannedUpTo.set(position, number);
      const segment = table.maybe(number);
      if (segment?.state !== 'sealed' || segment.isRaw) continue;
      this.lacksMemory = !reads.canCache(segment.sizeBytes);
      if (this.lacksMemory) this.pauseBefore(position, number);
      else this.rebuild(position, number);
      return 'throttled';
    }
    return 'busy';
  }

  private rebuild(position: number, number: number): void {
    const { reads, logger, group } = this.deps;
    this.isRunning = true;
    detach(
      reads.rebuild(position, [number], 'background').then(
        () => {
          this.isRunning = false;
          this.job.wake();
        },
        (error: unknown) => {
          this.isRunning = false;
          this.pauseBefore(position, number);
          logger.warn(
            { group, position, number, ...errorFields(asDcacheError(error)) },
            'a segment could not be rebuilt yet',
          );
        },
      ),
      rethrow,
    );
  }

  private pauseBefore(position: number, number: number): void {
    this.pausedUntilMs = this.deps.scheduler.nowMs() + RETRY_MS;
    if (this.scannedUpTo.get(position) === number) this.scannedUpTo.set(position, number - 1);
  }

  /** The tables that lack segments of a holder that has been down for long enough. */
  private get dueTables(): readonly (readonly [position: number, table: SegmentTable])[] {
    return [...this.actingSinceMs.keys()].flatMap((position) => {
      const table = this.deps.replica.state(position)?.store.table;
      return table !== undefined && table.droppedCount > 0 && this.isDue(position) ? [[position, table] as const] : [];
    });
  }

  private get progress(): JobProgress {
    const tables = this.dueTables.map(([, table]) => table);
    return {
      done: tables.reduce((sum, { count, droppedCount }) => sum + count - droppedCount, 0),
      total: tables.reduce((sum, { count }) => sum + count, 0),
    };
  }
}
