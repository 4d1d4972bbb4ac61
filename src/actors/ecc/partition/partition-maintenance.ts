/**
 * The background work of a partition's primary: expiry, eviction, cleaning, returning memory when idle, and reclaiming
 * memory for this node and for members that are short of it. PartitionService owns it, and all changes to the partition
 * go through that service.
 */
import { errorFields, type Logger } from '../../../base/log.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import type { PrimaryPartition } from '../../../core/replication/replica.js';
import type { Recompression } from '../../../core/store/compression/recompression.js';
import type { PartitionClock } from '../../../core/store/log/log-clock.js';
import {
  COMPACTED_GAP_SHARE,
  type ReclaimOptions,
  toleratedDeadShare,
  type NeededSegment,
} from '../../../core/store/reclaim/reclaim.js';
import type { SegmentRebuilder } from '../../recovery/ports.js';
import { PrimaryRecompression } from './primary-recompression.js';
import { StripeCompaction } from './stripe-compaction.js';

/**
 * The budget of one step of expiry, cleaning or eviction after a lowered memory limit. It takes about a millisecond.
 */
const STEP_BYTES = 64 * 1024;
/** How long cleaning waits for a reply from the members that it has asked for memory. */
const REPLY_TIMEOUT_MS = 50;
/** The interval at which members that are short of memory are polled while nothing is written. */
const IDLE_REPORT_AGE_MS = 100;
/** The pause after a search for something to clean has found nothing, since it visits every segment. */
const SEARCH_PAUSE_MS = 50;
const FOR_MEMBERS: ReclaimOptions = { isLastResort: true, isForMembers: true };

export interface PartitionMaintenanceDeps extends Omit<RemoteMaintenanceDeps, 'mayChange'> {
  readonly recompression: Recompression;
  /** See `PrimaryRecompressionDeps`. */
  isLocked(key: Uint8Array): boolean;
  /** Reports that cleaning has rewritten `movedBytes` and that `evictions` values were evicted to free memory. */
  onMemoryFreed(movedBytes: number, evictions: number): void;
  /** Returns whether this node has ceased to be the primary. */
  hasEnded(): boolean;
  /** Returns whether the partition is being handed over, fenced or imported, and must not be changed. */
  isDraining(): boolean;
  /** Lets `work` change the partition. `index` is 0 if nothing changed. */
  change<Result>(work: () => Result): { readonly result: Result; readonly index: number };
  /** Called when there is something to send. */
  onChanged(): void;
}

export class PartitionMaintenance {
  private readonly deps: PartitionMaintenanceDeps;
  private readonly remote: RemoteMaintenance;
  private readonly rest: IdleShrinker;
  private readonly compaction: StripeCompaction;
  private readonly recompression: PrimaryRecompression;
  /** The number of bytes moved to free memory that have already been reported. */
  private reportedMoved = 0;
  private reportedEvicted = 0;
  /** The last time that data was evicted for members that are full. Earlier reports do not reflect that eviction. */
  private peerEvictionAtMs = Number.MIN_SAFE_INTEGER;
  private nextSearchMs = -Infinity;

  constructor(deps: PartitionMaintenanceDeps) {
    this.deps = deps;
    this.rest = new IdleShrinker(deps.primary, deps.scheduler);
    this.compaction = new StripeCompaction(deps);
    this.recompression = new PrimaryRecompression(deps);
    this.remote = new RemoteMaintenance({ ...deps, mayChange: () => this.mayChange });
  }

  /** Whether background work may change the partition now. */
  get mayChange(): boolean {
    const { primary } = this.deps;
    return !this.deps.hasEnded() && !this.deps.isDraining() && primary.serving && !primary.isFull;
  }

  /** See `PrimaryRecompression.clearedBelow`. */
  get oldestDictionary(): number {
    return this.recompression.clearedBelow;
  }

  /** Does one step of maintenance, and returns whether more urgent work remains. Call it often. */
  step(): boolean {
    if (!this.mayChange) return false;
    this.reportFreedMemory();
    this.remote.step();
    const isRecompressing = this.recompression.step();
    if (this.rest.poll()) this.rest.onShrunk(this.deps.change(() => this.rest.shrink()).index);
    const { store } = this.deps.primary;
    this.compaction.step();
    if (store.hasCleaningDebt) this.deps.change(() => store.catchUp(STEP_BYTES));
    const nowMs = this.deps.clock.timeMs();
    if (this.deps.clock.maybeLogTime(nowMs)) this.deps.onChanged();
    if (!store.expirer.isDueAt(store.clockAt(nowMs)) && !store.mustEvict)
      return isRecompressing || store.hasCleaningDebt;
    const hasChanged = this.deps.change(() => store.tick(nowMs, STEP_BYTES)).index > 0;
    return hasChanged || isRecompressing || store.hasCleaningDebt;
  }

  private reportFreedMemory(): void {
    const { movedBytes } = this.deps.primary.store.cleaner;
    const { evicted } = this.deps.primary.store.evictor;
    if (movedBytes === this.reportedMoved && evicted === this.reportedEvicted) return;
    this.deps.onMemoryFreed(movedBytes - this.reportedMoved, evicted - this.reportedEvicted);
    this.reportedMoved = movedBytes;
    this.reportedEvicted = evicted;
  }

  /** Frees memory with about `budgetBytes` of work. Returns false if nothing can be gained in this partition. */
  relieve(budgetBytes: number, terms: ReclaimOptions = {}): boolean {
    const { primary, clock } = this.deps;
    if (this.deps.hasEnded() || !primary.serving) return false;
    // The reclaimable memory is not known yet.
    if (primary.memory.isReleasing || primary.isFull || this.deps.isDraining()) return true;
    if (this.deps.change(() => primary.store.reclaimStep(clock.timeMs(), budgetBytes, terms)).result) return true;
    if (terms.onlyCleans === true) return false;
    if (this.remote.relieve(terms.isLastResort === true)) return true;
    const { memory } = primary;
    if (memory.deniedBytes === 0) return false;
    const nowMs = this.deps.scheduler.nowMs();
    memory.ask(memory.deniedBytes, nowMs);
    this.deps.onChanged();
    return memory.allowanceBytes < memory.deniedBytes && !memory.isKnownSince(nowMs - REPLY_TIMEOUT_MS);
  }

  /**
   * Cleans and compacts while a member is short of memory, under any policy, because that frees its parity. Returns
   * whether there may be more to do after the next commit.
   */
  cleanForMembers(budgetBytes: number): boolean {
    const { primary, scheduler } = this.deps;
    const { memory } = primary;
    if (!memory.isMemberShort || !this.mayChange) return false;
    const nowMs = scheduler.nowMs();
    if (nowMs < this.nextSearchMs) return false;
    if (memory.isReleasing) return true;
    const { cleaner, limiter } = primary.store;
    const deadShare = toleratedDeadShare(limiter.policy);
    if (this.deps.change(() => cleaner.shrink(budgetBytes, deadShare, COMPACTED_GAP_SHARE)).result) return true;
    this.nextSearchMs = nowMs + SEARCH_PAUSE_MS;
    return false;
  }

  /**
   * Frees memory for members that are full and are not primaries themselves, a little after each of their memory
   * reports. Called when members are short of memory.
   */
  relieveMembers(budgetBytes: number): void {
    const { primary, scheduler, clock } = this.deps;
    const { memory } = primary;
    if (!this.mayChange || memory.isReleasing) return;
    const nowMs = scheduler.nowMs();
    const isKnown = memory.areNeedsKnownSince(this.peerEvictionAtMs);
    if (memory.isReclaimRequested && isKnown) {
      const { result } = this.deps.change(() => primary.store.reclaimStep(clock.timeMs(), budgetBytes, FOR_MEMBERS));
      // With `lru`, an acting primary may have to wait until the other primaries leave the stripes that it shares.
      const { limiter, partition } = primary.store;
      const mayEvictLater = limiter.policy === 'lru' && partition.table.droppedCount > 0;
      memory.onHelped(result || this.remote.relieve(true) || mayEvictLater);
      if (memory.isReleasing) this.peerEvictionAtMs = nowMs;
    }
    // An idle partition would otherwise never learn of a member's shortage.
    const isStale = !memory.areNeedsKnownSince(nowMs - IDLE_REPORT_AGE_MS);
    if ((memory.isReclaimRequested || isStale) && memory.ask(memory.deniedBytes, nowMs)) this.deps.onChanged();
  }
}

/** The time since the last change from another source after which the partition counts as idle. */
const IDLE_MS = 500;
/** A partition's allowance of dead bytes is at most what it writes in about this time. */
const RECENT_MS = 3_000;
/** The bytes moved per step, which takes about a millisecond. */
const BUDGET_BYTES = 256 * 1024;

/**
 * Returns memory from a partition that is no longer written to, since cleaning is otherwise driven by writes. It first
 * removes dead records, and then shrinks open segments that are much larger than their live data, for whose growth
 * every member reserves memory. It handles one segment at a time, because a release occupies space in every member's
 * log.
 */
class IdleShrinker {
  private readonly primary: PrimaryPartition;
  private readonly scheduler: Scheduler;
  private lastIndex = -1;
  private polledAtMs = Infinity;
  /** The time since which the partition has been idle, or Infinity if there is nothing to gain until it changes. */
  private idleSinceMs = Infinity;

  constructor(primary: PrimaryPartition, scheduler: Scheduler) {
    this.primary = primary;
    this.scheduler = scheduler;
  }

  /** Notes whether the partition is being written to, and returns whether to call `shrink`. Call it often. */
  poll(): boolean {
    const { lastIndex, memory, store } = this.primary;
    const nowMs = this.scheduler.nowMs();
    store.recentBytes /= 1 + Math.max(0, nowMs - this.polledAtMs) / RECENT_MS;
    this.polledAtMs = nowMs;
    if (lastIndex !== this.lastIndex) {
      this.lastIndex = lastIndex;
      this.idleSinceMs = nowMs;
      // Cleaning costs little where little is written, so such a partition stays dense.
      store.cleaner.toleratedDeadBytes = Math.min(store.recentBytes, memory.claimDeadBytes(nowMs));
    }
    return nowMs - this.idleSinceMs >= IDLE_MS && !memory.isReleasing;
  }

  /** Changes the partition if there is memory to gain. */
  shrink(): void {
    const { cleaner } = this.primary.store;
    if (!cleaner.stepInOne(BUDGET_BYTES)) cleaner.vacateOpen(BUDGET_BYTES);
  }

  /** @param index The index of the change, or 0 if there was nothing to gain. */
  onShrunk(index: number): void {
    if (index === 0) this.idleSinceMs = Infinity;
    else this.lastIndex = this.primary.lastIndex;
  }
}

/** The budget of one step on a segment, which takes a few milliseconds. */
const SEGMENT_WORK_BYTES = 512 * 1024;
/** The rate, in bytes per millisecond, at which segments are rebuilt to remove expired values. */
const EXPIRY_BYTES_PER_MS = 256;
/**
 * A segment that could not be rebuilt, or that yielded nothing, is retried after this delay or once other work has
 * succeeded.
 */
const RETRY_MS = 1_000;

interface RemoteMaintenanceDeps {
  readonly position: number;
  readonly primary: PrimaryPartition;
  readonly rebuilder: SegmentRebuilder;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  readonly clock: Pick<PartitionClock, 'timeMs' | 'maybeLogTime'>;
  /** Returns whether background work may change the partition now. */
  mayChange(): boolean;
  /** Lets `work` change the partition. `index` is 0 if it changed nothing. */
  change(work: () => void): { readonly index: number };
}

/**
 * Maintenance of segments whose bytes are not local, because an acting primary has folded and dropped them or they were
 * found damaged. Cleaning, expiry and eviction name the segment that they need next. Segments are rebuilt one at a time
 * and used in the event-loop iteration in which they arrive, since they may be dropped again right afterwards.
 *
 * No client reads expired values, so their segments are fetched at a rate at which the rebuild cost is negligible. When
 * memory is short (`relieve`), any segment that frees memory is fetched as fast as possible.
 */
class RemoteMaintenance {
  private readonly deps: RemoteMaintenanceDeps;
  private isFetching = false;
  /** The time of the next expiry pass, on the scheduler's clock. */
  private nextExpiryMs = 0;
  /** The recent unsuccessful attempts, keyed by `nameOf`. */
  private readonly failedAttempts = new Set<string>();
  private backoffUntilMs = 0;

  constructor(deps: RemoteMaintenanceDeps) {
    this.deps = deps;
  }

  /** Must be called frequently. */
  step(): void {
    if (this.isFetching || !this.deps.mayChange()) return;
    if (!this.clean()) this.expire();
  }

  /** Frees memory under memory pressure. Returns false if fetching a segment would gain nothing. */
  relieve(isLastResort: boolean): boolean {
    if (this.isFetching) return true;
    const { primary, scheduler, clock } = this.deps;
    if (scheduler.nowMs() >= this.backoffUntilMs) this.failedAttempts.clear();
    const { store } = primary;
    let wanted = store.segmentToReclaim(clock.timeMs(), isLastResort);
    // Records that cannot be moved for lack of memory may be evictable.
    if (this.hasRecentlyFailed(wanted)) wanted = store.segmentToReclaim(clock.timeMs(), isLastResort, false);
    if (wanted === undefined || this.hasRecentlyFailed(wanted)) return false;
    const { number } = wanted;
    const name = nameOf(wanted);
    this.fetch(
      number,
      () => store.reclaimIn(wanted, clock.timeMs()),
      () => undefined,
      name,
    );
    return true;
  }

  private hasRecentlyFailed(wanted: NeededSegment | undefined): boolean {
    return wanted !== undefined && this.failedAttempts.has(nameOf(wanted));
  }

  private onAttemptFailed(name: string | undefined): void {
    if (name === undefined) return;
    this.failedAttempts.add(name);
    this.backoffUntilMs = this.deps.scheduler.nowMs() + RETRY_MS;
  }

  private clean(): boolean {
    const { primary, scheduler } = this.deps;
    const { cleaner } = primary.store;
    const number = cleaner.segmentToFetch;
    if (number === 0) return false;
    this.fetch(
      number,
      () => void cleaner.empty(number),
      () => scheduler.nextIteration(() => this.step()),
    );
    return true;
  }

  private expire(): void {
    const { primary, scheduler, clock } = this.deps;
    const nowMs = scheduler.nowMs();
    if (nowMs < this.nextExpiryMs) return;
    const { expirer, partition } = primary.store;
    const number = expirer.segmentToFetch(primary.store.clockAt(clock.timeMs()), () => true);
    if (number === 0) return;
    this.nextExpiryMs = nowMs + partition.table.get(number).sizeBytes / EXPIRY_BYTES_PER_MS;
    this.fetch(number, () => this.tick());
  }

  private tick(): void {
    this.deps.primary.store.tick(this.deps.clock.timeMs(), SEGMENT_WORK_BYTES);
  }

  private fetch(number: number, work: () => void, resume: () => void = () => undefined, name?: string): void {
    const { rebuilder, position, logger } = this.deps;
    this.isFetching = true;
    rebuilder.rebuild(position, [number]).then(
      () => {
        this.isFetching = false;
        if (!this.deps.mayChange()) return;
        if (this.deps.change(work).index > 0) this.failedAttempts.clear();
        else this.onAttemptFailed(name);
        resume();
      },
      (error: unknown) => {
        this.isFetching = false;
        this.onAttemptFailed(name);
        logger.warn(
          { position, number, ...errorFields(error) },
          'skipped maintenance of a segment that is no longer local',
        );
      },
    );
  }
}

function nameOf(wanted: NeededSegment): string {
  return `${wanted.for} ${wanted.number}`;
}
