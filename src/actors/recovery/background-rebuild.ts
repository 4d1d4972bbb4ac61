/**
 * Proactively rebuilds, on the acting primary, the segments of a holder that stays down (docs/internals/recovery.md,
 * "Failover"). Most outages are restarts, so it starts after a delay. It rebuilds one segment at a time while no
 * request is waiting for one, and stops when its memory budget is exhausted. It is abandoned with the primary role when
 * the holder returns. There is one instance per group.
 */
import { asDcacheError } from '../../base/errors.js';
import { errorFields, type Logger } from '../../base/log.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { Replica } from '../../core/replication/replica.js';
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

  constructor(deps: BackgroundRebuildDeps) {
    this.deps = deps;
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
    if (!this.isRunning && this.isInProgress && nowMs >= this.pausedUntilMs) this.resume();
  }

  private resume(): void {
    const { reads, scheduler, logger, group } = this.deps;
    const next = reads.isBusy ? undefined : this.next();
    if (next === undefined) return;
    const { position, number } = next;
    this.lacksMemory = !reads.canCache(next.bytes);
    if (this.lacksMemory) {
      this.pauseBefore(position, number);
      return;
    }
    this.isRunning = true;
    reads.rebuild(position, [number], 'background').then(
      () => {
        this.isRunning = false;
        scheduler.nextIteration(() => this.tick());
      },
      (error: unknown) => {
        this.isRunning = false;
        this.pauseBefore(position, number);
        logger.warn(
          { group, position, number, ...errorFields(asDcacheError(error)) },
          'a segment could not be rebuilt yet',
        );
      },
    );
  }

  private pauseBefore(position: number, number: number): void {
    this.pausedUntilMs = this.deps.scheduler.nowMs() + RETRY_MS;
    if (this.scannedUpTo.get(position) === number) this.scannedUpTo.set(position, number - 1);
  }

  /** Returns the next locally missing segment of a holder that has been down for long enough. */
  private next(): { readonly position: number; readonly number: number; readonly bytes: number } | undefined {
    const { replica } = this.deps;
    for (const position of this.actingSinceMs.keys()) {
      const table = replica.state(position)?.store.table;
      if (table === undefined || !this.isDue(position) || table.droppedCount === 0) continue;
      for (let number = (this.scannedUpTo.get(position) ?? 0) + 1; number < table.limit; number++) {
        this.scannedUpTo.set(position, number);
        const segment = table.maybe(number);
        if (segment?.state === 'sealed' && !segment.isRaw) return { position, number, bytes: segment.sizeBytes };
      }
    }
    return undefined;
  }
}
