/**
 * The background work of a partition's primary: expiry, eviction, cleaning, returning memory when idle, and reclaiming
 * memory for this node and for members that are short of it. The planner chooses among those actions
 * (core/replication/memory/reclaim-planner.ts). PartitionService owns this class, and makes all its changes.
 */
import { assertNever } from '../../../base/assert.js';
import { errorFields, type Logger } from '../../../base/log.js';
import { type JobHandle, type JobState, MAX_REMOTE_MS } from '../../../base/scheduling/jobs.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import { THRESHOLDS } from '../../../base/thresholds.js';
import type { PrimaryPartition } from '../../../core/replication/replica.js';
import {
  PartitionHistory,
  planUpkeep,
  type ReclaimAction,
  runPlan,
  type UpkeepAction,
  type UpkeepCondition,
} from '../../../core/replication/memory/reclaim-planner.js';
import type { Recompression } from '../../../core/store/compression/recompression.js';
import type { PartitionClock } from '../../../core/store/log/log-clock.js';
import {
  COMPACTED_GAP_SHARE,
  EVICTED_GAP_SHARE,
  type ReclaimOptions,
  type NeededSegment,
} from '../../../core/store/reclaim/reclaim.js';
import type { SegmentRebuilder } from '../../recovery/ports.js';
import { PrimaryRecompression } from './primary-recompression.js';
import type { ErrorBoundary } from './error-boundary.js';
import type { PausableJob } from '../../../core/cluster/containment/strikes.js';
import { isInternalError } from '../../../base/errors.js';
import { detach } from '../../../base/scheduling/detach.js';

/** How long cleaning waits for a reply from the members that it has asked for memory. */
const REPLY_TIMEOUT_MS = 50;
/** A partition's allowance of dead bytes is at most what it writes in about this time. */
const RECENT_MS = 3_000;
const FOR_MEMBERS: ReclaimOptions = { isLastResort: true, isForMembers: true };

export type ReclaimWork = Readonly<Record<'movedBytes' | 'pluggedBytes' | 'evicted', number>>;

export interface PartitionMaintenanceDeps extends Omit<
  RemoteMaintenanceDeps,
  'mayChange' | 'isDeferred' | 'needsRoom'
> {
  readonly recompression: Recompression;
  isPaused(job: PausableJob): boolean;
  /** See `PrimaryRecompressionDeps`. */
  isLocked(key: Uint8Array): boolean;
  /** Reports what was done to free memory since the last call. */
  onMemoryFreed(work: ReclaimWork): void;
  /** Tells the group's other primaries that the segment of this stripe has been evicted (I147 h). */
  sendEvictionNotices(stripe: number): void;
  /** Returns whether this node has ceased to be the primary. */
  hasEnded(): boolean;
  /** Returns whether the partition is being handed over, fenced or imported, and must not be changed. */
  isDraining(): boolean;
  /** Lets `work` change the partition. `index` is 0 if nothing changed. */
  change<Result>(work: () => Result): { readonly result: Result; readonly index: number };
  /** Called when there is something to send. */
  onChanged(): void;
}

/** What the state of the group allows. `LocalGroup` describes the fields. */
export interface GroupCondition extends UpkeepCondition {
  readonly defersMaintenance: boolean;
}

export class PartitionMaintenance {
  readonly primary: PrimaryPartition;
  readonly history = new PartitionHistory();
  private readonly deps: PartitionMaintenanceDeps;
  private readonly remote: RemoteMaintenance;
  private readonly job: JobHandle;
  private readonly recompression: PrimaryRecompression;
  /** The number of bytes moved to free memory that have already been reported. */
  private reported: ReclaimWork = { movedBytes: 0, pluggedBytes: 0, evicted: 0 };
  private steppedAtMs = Infinity;
  private group: GroupCondition = { defersMaintenance: false, protectsRetained: false, needsRoom: false };

  constructor(deps: PartitionMaintenanceDeps) {
    this.deps = deps;
    this.primary = deps.primary;
    const mayChange = (): boolean => this.mayChange && !deps.isPaused('maintenance');
    const isDeferred = (): boolean => this.group.defersMaintenance;
    // I60: a pass rewrites whole segments, which only a need for memory justifies without redundancy.
    const isPassPaused = (): boolean =>
      !mayChange() || isDeferred() || (this.group.protectsRetained && deps.primary.memory.hasHeadroom);
    this.recompression = new PrimaryRecompression({ ...deps, isPassPaused });
    const needsRoom = (): boolean => this.group.needsRoom && !this.group.protectsRetained;
    this.remote = new RemoteMaintenance({ ...deps, mayChange, isDeferred, needsRoom });
    this.job = deps.scheduler.background.add({ name: 'maintenance', step: () => this.stepJob() });
  }

  /** Schedules one step, and further ones while urgent work remains. Call it often. Each step reads `group` anew. */
  wake(group: GroupCondition): void {
    this.group = group;
    this.job.wake();
  }

  private stepJob(): JobState {
    const { deps, primary } = this;
    if (deps.isPaused('maintenance')) return 'idle';
    const isDeferred = this.group.defersMaintenance;
    if (this.mayChange && primary.discards.step(deps.scheduler.nowMs(), isDeferred)) deps.onChanged();
    return !isDeferred && this.step() ? 'busy' : 'idle';
  }

  /** The other jobs become idle by themselves. */
  stop(): void {
    this.recompression.job.end();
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

  /** Does one step of maintenance, and returns whether more urgent work remains. */
  step(): boolean {
    if (!this.mayChange) return false;
    this.reportFreedMemory();
    this.remote.step();
    const isRecompressing = this.recompression.step();
    this.stepUpkeep();
    const { store } = this.primary;
    if (store.maintenance.hasCleaningDebt)
      this.deps.change(() => store.maintenance.catchUp(THRESHOLDS.maintenanceStepBytes));
    const isEvicting = this.stepEarlyEviction();
    return this.stepExpiry() || isRecompressing || isEvicting || store.maintenance.hasCleaningDebt;
  }

  /** Evicts a segment for which the rest of its stripe waits, if it may (I147 h). Returns whether others remain. */
  private stepEarlyEviction(): boolean {
    const { discards, memory, store } = this.primary;
    if (discards.awaited.length > 0 && !memory.mayEvictEarly) discards.awaited.length = 0;
    const segment = discards.awaited.length > 0 && memory.mayClean ? discards.awaited.shift() : undefined;
    if (segment !== undefined) this.deps.change(() => store.evictor.evictEarly(segment));
    this.sendEvictionNotices();
    return segment !== undefined && discards.awaited.length > 0;
  }

  private sendEvictionNotices(): void {
    const { waitingNumbers } = this.primary.store.evictor;
    if (waitingNumbers.length > 0) for (const stripe of waitingNumbers.splice(0)) this.deps.sendEvictionNotices(stripe);
  }

  /**
   * Removes some of the keys that have expired or exceed a lowered limit, and returns whether anything changed. Requests
   * call this instead of `step`, because they are also served while cleaning must wait (I64 c).
   */
  stepExpiry(): boolean {
    if (!this.mayChange) return false;
    const { store } = this.primary;
    const nowMs = this.deps.clock.timeMs();
    if (this.deps.clock.maybeLogTime(nowMs)) this.deps.onChanged();
    if (!store.expirer.isDueAt(store.clockAt(nowMs)) && !store.mustEvict) return false;
    return (
      this.deps.change(() => store.tick(nowMs, THRESHOLDS.maintenanceStepBytes, !this.group.defersMaintenance)).index >
      0
    );
  }

  private stepUpkeep(): void {
    const nowMs = this.deps.scheduler.nowMs();
    const { store } = this.primary;
    const decay = 1 + Math.max(0, nowMs - this.steppedAtMs) / RECENT_MS;
    store.maintenance.recentBytes /= decay;
    store.expirer.recentBytes /= decay;
    this.steppedAtMs = nowMs;
    if (!this.primary.discards.isPending)
      runPlan(planUpkeep(this, nowMs, this.group), (action) => this.performUpkeep(action, nowMs));
    if (this.primary.memory.maybeReturnGrants(nowMs)) this.deps.onChanged();
  }

  private performUpkeep(action: UpkeepAction, nowMs: number): boolean {
    const { store, memory } = this.primary;
    const { cleaner } = store;
    switch (action.type) {
      case 'renew-dead-allowance':
        // Cleaning costs little where little is written, so such a partition stays dense.
        cleaner.toleratedDeadBytes = Math.min(store.maintenance.recentBytes, memory.claimDeadBytes(nowMs));
        return false;
      case 'shrink':
        return (
          this.deps.change(
            () => cleaner.stepInOne(THRESHOLDS.upkeepStepBytes) || cleaner.vacateOpen(THRESHOLDS.upkeepStepBytes),
          ).index > 0
        );
      case 'compact': {
        // An idle partition tolerates no gaps, and needs none for survivors.
        const reservedCount = action.toleratedGaps > 0 ? store.placement.reservedCount : 0;
        return (
          cleaner.needsCompaction(action.toleratedGaps + reservedCount) &&
          this.deps.change(() => cleaner.compact(THRESHOLDS.upkeepStepBytes)).index > 0
        );
      }
      default:
        return assertNever(action, 'upkeep action');
    }
  }

  private reportFreedMemory(): void {
    const { cleaner, plugger, evictor } = this.deps.primary.store;
    const [{ movedBytes }, { pluggedBytes }, { evicted }, before] = [cleaner, plugger, evictor, this.reported];
    if (movedBytes === before.movedBytes && pluggedBytes === before.pluggedBytes && evicted === before.evicted) return;
    this.reported = { movedBytes, pluggedBytes, evicted };
    this.deps.onMemoryFreed({
      movedBytes: movedBytes - before.movedBytes,
      pluggedBytes: pluggedBytes - before.pluggedBytes,
      evicted: evicted - before.evicted,
    });
  }

  /** Performs an action with at most about `unitBytes` of work. Returns false if it can gain nothing here. */
  reclaim(action: ReclaimAction, unitBytes: number): boolean {
    if (this.deps.isPaused('maintenance') || this.primary.isInterrupted) return false;
    const hasGained = this.deps.boundary.run(() => this.performReclaim(action, unitBytes), 'maintenance') === true;
    if (hasGained && this.primary.serving) this.sendEvictionNotices();
    return hasGained;
  }

  private performReclaim(action: ReclaimAction, unitBytes: number): boolean {
    const { memory } = this.primary;
    const budgetBytes = unitBytes / 2;
    switch (action) {
      case 'clean':
        return this.relieve(budgetBytes, { onlyCleans: true });
      case 'evict':
        return this.relieve(budgetBytes, {});
      case 'evict-last-resort':
        return this.relieve(budgetBytes, { isLastResort: true });
      case 'evict-for-address-space': {
        const hasFreed = this.relieve(unitBytes, { isLastResort: true, isForNumbers: true });
        memory.addressSpace.onReclaim(hasFreed);
        return hasFreed;
      }
      case 'clean-for-members': {
        const { cleaner, reclaim, limiter } = this.primary.store;
        const gapShare = limiter.waitingShare > 0 ? EVICTED_GAP_SHARE : COMPACTED_GAP_SHARE;
        return this.deps.change(() => cleaner.shrink(budgetBytes, reclaim.minDeadShare, gapShare)).result;
      }
      case 'evict-for-members':
        return this.evictForMembers(budgetBytes);
      case 'poll-members':
        if (memory.ask(memory.deniedBytes, this.deps.scheduler.nowMs())) this.deps.onChanged();
        return false;
      default:
        return assertNever(action, 'reclaim action');
    }
  }

  private relieve(budgetBytes: number, terms: ReclaimOptions): boolean {
    const { primary, clock } = this.deps;
    if (this.deps.hasEnded() || !primary.serving) return false;
    const { memory } = primary;
    const { isReleasing } = memory;
    // In these cases, and after any step during a release, the reclaimable memory is not known yet.
    if ((isReleasing && !memory.mayEvictAhead) || primary.isFull || this.deps.isDraining()) return true;
    const { result } = this.deps.change(() => primary.store.reclaimStep(clock.timeMs(), budgetBytes, terms));
    if (result || isReleasing) return true;
    if (terms.onlyCleans === true) return false;
    if (this.remote.relieve(terms.isLastResort === true)) return true;
    if (memory.deniedBytes === 0) return false;
    const nowMs = this.deps.scheduler.nowMs();
    memory.ask(memory.deniedBytes, nowMs);
    this.deps.onChanged();
    return memory.allowanceBytes < memory.deniedBytes && !memory.isKnownSince(nowMs - REPLY_TIMEOUT_MS);
  }

  private evictForMembers(budgetBytes: number): boolean {
    const { store, memory } = this.primary;
    const { result } = this.deps.change(() => store.reclaimStep(this.deps.clock.timeMs(), budgetBytes, FOR_MEMBERS));
    // With `lru`, an acting primary may have to wait until the other primaries leave the stripes that it shares.
    const mayEvictLater = store.limiter.policy === 'lru' && store.partition.table.droppedCount > 0;
    const isHelping = result || this.remote.relieve(true) || mayEvictLater;
    memory.onHelped(isHelping);
    return isHelping;
  }
}

/** The budget of one step on a segment, which takes a few milliseconds. */
const SEGMENT_WORK_BYTES = 512 * 1024;
/**
 * A segment that could not be rebuilt, or that yielded nothing, is retried after this delay or once other work has
 * succeeded.
 */
const RETRY_MS = 1_000;

interface RemoteMaintenanceDeps {
  readonly boundary: ErrorBoundary;
  readonly position: number;
  readonly primary: PrimaryPartition;
  readonly rebuilder: SegmentRebuilder;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  readonly clock: Pick<PartitionClock, 'timeMs' | 'maybeLogTime'>;
  /** Returns whether background work may change the partition now. */
  mayChange(): boolean;
  /** Returns whether expiry and cleaning must wait, unless memory is short. */
  isDeferred(): boolean;
  /** Returns whether segments are worth their rebuilds even for the little that upkeep gains (I131). */
  needsRoom(): boolean;
  /** Lets `work` change the partition. `index` is 0 if it changed nothing. */
  change(work: () => void): { readonly index: number };
}

/**
 * Maintenance of segments whose bytes are not local, because an acting primary has folded and dropped them or they were
 * found damaged. Cleaning, expiry and eviction name the segment that they need next. Segments are rebuilt one at a time
 * and used in the event-loop iteration in which they arrive, since they may be dropped again right afterwards.
 *
 * No client reads expired values, so their segments are fetched by a job of the lowest priority. When
 * memory is short (`relieve`), any segment that frees memory is fetched as fast as possible.
 */
class RemoteMaintenance {
  private readonly deps: RemoteMaintenanceDeps;
  private readonly cleaning: JobHandle;
  private readonly expiry: JobHandle;
  private isFetching = false;
  /** The recent unsuccessful attempts, keyed by `nameOf`. */
  private readonly failedAttempts = new Set<string>();
  private backoffUntilMs = 0;

  constructor(deps: RemoteMaintenanceDeps) {
    this.deps = deps;
    this.cleaning = deps.scheduler.background.add({ name: 'maintenance', step: () => this.clean() });
    this.expiry = deps.scheduler.background.add({ name: 'degraded-expiry', step: () => this.expire() });
  }

  /** Must be called frequently. */
  step(): void {
    if (this.isFetching || this.deps.primary.store.partition.table.droppedCount === 0) return;
    this.cleaning.wake();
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

  private clean(): JobState {
    if (this.isFetching || !this.deps.mayChange() || this.deps.isDeferred()) return 'idle';
    const { cleaner } = this.deps.primary.store;
    const number = cleaner.segmentToFetch || (this.deps.needsRoom() ? cleaner.segmentToShrink : 0);
    if (number === 0) this.expiry.wake();
    else this.fetchFor(this.cleaning, number, () => void cleaner.empty(number));
    return 'idle';
  }

  private expire(): JobState {
    if (this.isFetching || !this.deps.mayChange() || this.deps.isDeferred()) return 'idle';
    const { store } = this.deps.primary;
    const number = store.expirer.segmentToFetch(store.clockAt(this.deps.clock.timeMs()), () => true);
    if (number !== 0) this.fetchFor(this.expiry, number, () => this.tick());
    return 'idle';
  }

  private fetchFor(job: JobHandle, number: number, work: () => void): void {
    const { scheduler } = this.deps;
    const startMs = scheduler.nowMs();
    this.fetch(number, work, () => {
      job.chargeElapsed(Math.min(MAX_REMOTE_MS, scheduler.nowMs() - startMs));
      if (job === this.cleaning) job.wake();
    });
  }

  private tick(): void {
    this.deps.primary.store.tick(this.deps.clock.timeMs(), SEGMENT_WORK_BYTES);
  }

  private fetch(number: number, work: () => void, resume: () => void, name?: string): void {
    const { rebuilder, position, logger } = this.deps;
    this.isFetching = true;
    detach(
      rebuilder.rebuild(position, [number]).then(
        () => {
          this.isFetching = false;
          if (!this.deps.mayChange()) return;
          if (this.deps.boundary.run(() => this.deps.change(work).index > 0, 'maintenance') === true)
            this.failedAttempts.clear();
          else this.onAttemptFailed(name);
          resume();
        },
        (error: unknown) => {
          this.isFetching = false;
          this.onAttemptFailed(name);
          if (isInternalError(error)) return this.deps.boundary.record(error);
          logger.warn(
            { position, number, ...errorFields(error) },
            'skipped maintenance of a segment that is no longer local',
          );
        },
      ),
      this.deps.boundary.onTaskError,
    );
  }
}

function nameOf(wanted: NeededSegment): string {
  return `${wanted.for} ${wanted.number}`;
}
