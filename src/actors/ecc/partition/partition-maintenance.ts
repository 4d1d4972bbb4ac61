/**
 * What the primary of a partition does that no request asks for: it removes what has expired, evicts, cleans, gives memory back at rest, and
 * makes memory free for this node and for members that are short. Owned by PartitionService, through which it changes the partition.
 */
import type { Scheduler } from '../../runtime/scheduler.js';
import type { LedPartition } from '../replica.js';
import { errorFields, type Logger } from '../../../base/log.js';
import { repacked, type Repacking, storeRepacked } from '../../../store/segments/repacking.js';
import type { ReliefTerms, WantedSegment } from '../../../store/reclaim/reclaim.js';
import type { SegmentRebuilder } from '../ports.js';
import { StripeCompaction } from './stripe-compaction.js';
import type { PartitionClock } from '../../../store/log/log-clock.js';

/** Work on expired values, cleaning and a lowered cap in one go: a pause of about a millisecond. */
const STEP_BYTES = 64 * 1024;
/** What a step of packing anew may take. */
const REPACKING_BYTES = 512 * 1024;
/** Cleaning waits so long for an answer of members that it has asked for memory. */
const ASKED_MS = 50;
/** Members that are short are asked so often how they stand, though nothing is written. */
const STANDING_NEWS_MS = 100;
const FOR_MEMBERS: ReliefTerms = { isLastResort: true, isForMembers: true };

export interface PartitionMaintenanceDeps extends Omit<RemoteMaintenanceDeps, 'mayChange'> {
  readonly repacking: Repacking;
  /** What is to be stored of the value of `key`; undefined: it stays as it is. */
  packValue(key: Uint8Array, value: Uint8Array): Uint8Array | undefined;
  /** Cleaning has written `movedBytes` once more, `evictions` values have been ended to make room. */
  onMemoryFreed(movedBytes: number, evictions: number): void;
  /** The partition is led here no more. */
  hasEnded(): boolean;
  /** It is being handed over: nothing is to be changed. */
  isDraining(): boolean;
  /** Lets `work` change the partition; `index` is 0 if it has not. */
  change<Result>(work: () => Result): { readonly result: Result; readonly index: number };
  /** There is something to send. */
  onChanged(): void;
}

export class PartitionMaintenance {
  private readonly deps: PartitionMaintenanceDeps;
  private readonly elsewhere: UpkeepElsewhere;
  private readonly rest: ShrinkAtRest;
  private readonly compaction: StripeCompaction;
  /** Where the log ended when it had looked through everything: who takes over before that is committed may find older values. */
  private lookedThroughIndex = 0;
  /** What has been told of making room. */
  private reportedMoved = 0;
  private reportedEvicted = 0;
  /** When something was last given up for members that are full: news from before say nothing of it. */
  private helpedAtMs = Number.MIN_SAFE_INTEGER;

  constructor(deps: PartitionMaintenanceDeps) {
    this.deps = deps;
    this.rest = new ShrinkAtRest(deps.primary, deps.scheduler);
    this.compaction = new StripeCompaction(deps);
    this.elsewhere = new UpkeepElsewhere({ ...deps, mayChange: () => this.mayChange });
  }

  /** Whether work that no request asks for may change the partition now. */
  get mayChange(): boolean {
    const { primary } = this.deps;
    return !this.deps.hasEnded() && !this.deps.isDraining() && primary.serving && !primary.isFull;
  }

  /** No value here needs a dictionary of a lower number, nor will any primary that follows find one (I21). 0: that is not known. */
  get packedFrom(): number {
    return this.deps.primary.durableIndex >= this.lookedThroughIndex ? this.deps.repacking.clearedBelow : 0;
  }

  /** To be called often. Returns whether there is more to do that should not wait. */
  step(): boolean {
    if (!this.mayChange) return false;
    this.reportFreedMemory();
    this.elsewhere.step();
    this.repack();
    if (this.rest.isDue) this.rest.onShrunk(this.deps.change(() => this.rest.shrink()).index);
    const { store } = this.deps.primary;
    this.compaction.step();
    if (store.owesCleaning) this.deps.change(() => store.catchUp(STEP_BYTES));
    const nowMs = this.deps.clock.timeMs();
    if (this.deps.clock.maybeLogTime(nowMs)) this.deps.onChanged();
    if (!store.expirer.isDueAt(nowMs) && !store.hasToEvict) return store.owesCleaning;
    return this.deps.change(() => store.tick(nowMs, STEP_BYTES)).index > 0 || store.owesCleaning;
  }

  private reportFreedMemory(): void {
    const { movedBytes } = this.deps.primary.store.cleaner;
    const { evicted } = this.deps.primary.store.evictor;
    if (movedBytes === this.reportedMoved && evicted === this.reportedEvicted) return;
    this.deps.onMemoryFreed(movedBytes - this.reportedMoved, evicted - this.reportedEvicted);
    this.reportedMoved = movedBytes;
    this.reportedEvicted = evicted;
  }

  /** Where there is plenty of memory: it takes some before it saves any. */
  private repack(): void {
    const { primary, repacking } = this.deps;
    const { memory, store } = primary;
    if (!repacking.isDue || memory.pressure !== 'none' || memory.allowanceBytes < REPACKING_BYTES) return;
    this.deps.change(() => repacking.step(store, (key) => this.repackValue(key)));
    if (!repacking.isDue) this.lookedThroughIndex = primary.lastIndex;
  }

  private repackValue(key: Uint8Array): void {
    const { store } = this.deps.primary;
    const value = repacked(store, key, (plain) => this.deps.packValue(key, plain));
    if (value !== undefined) storeRepacked(store, key, value);
  }

  /**
   * Makes memory free by about `budgetBytes` of work. False if nothing is to be gained here.
   */
  relieve(budgetBytes: number, terms: ReliefTerms = {}): boolean {
    const { primary, clock } = this.deps;
    if (this.deps.hasEnded() || !primary.serving) return false;
    // Nobody can say yet what there is to gain.
    if (primary.memory.isReleasing || primary.isFull || this.deps.isDraining()) return true;
    if (this.deps.change(() => primary.store.relieve(clock.timeMs(), budgetBytes, terms)).result) return true;
    if (terms.onlyCleans === true) return false;
    if (this.elsewhere.relieve(terms.isLastResort === true)) return true;
    const { memory } = primary;
    if (memory.deniedBytes === 0) return false;
    const nowMs = this.deps.scheduler.nowMs();
    memory.ask(memory.deniedBytes, nowMs);
    this.deps.onChanged();
    return memory.allowanceBytes < memory.deniedBytes && !memory.isKnownSince(nowMs - ASKED_MS);
  }

  /** Makes room for members that are full and lead nothing themselves, a little with each news of theirs. For members that are short. */
  relieveMembers(budgetBytes: number): void {
    const { primary, scheduler, clock } = this.deps;
    const { memory } = primary;
    if (!this.mayChange || memory.isReleasing) return;
    const nowMs = scheduler.nowMs();
    const isKnown = memory.isKnownSince(this.helpedAtMs);
    if (memory.isCalledOn && isKnown) {
      const { result } = this.deps.change(() => primary.store.relieve(clock.timeMs(), budgetBytes, FOR_MEMBERS));
      memory.onHelped(result || this.elsewhere.relieve(true));
      if (memory.isReleasing) this.helpedAtMs = nowMs;
    }
    // Where nobody writes, nobody would hear of it.
    const isOld = !memory.isKnownSince(nowMs - STANDING_NEWS_MS);
    if ((memory.isCalledOn || isOld) && memory.ask(memory.deniedBytes, nowMs)) this.deps.onChanged();
  }
}

/** Since the last change that somebody else has made. */
const REST_MS = 500;
/** Of moves in one go: a pause of about a millisecond. */
const BUDGET_BYTES = 256 * 1024;

/**
 * Gives memory back where nobody writes any more, since cleaning otherwise goes along with writes: dead records first, then open segments
 * much larger than what lives in them, for whose growth every member keeps room. One segment at a time, since a release has a place in the
 * log of every member.
 */
class ShrinkAtRest {
  private readonly primary: LedPartition;
  private readonly scheduler: Scheduler;
  private lastIndex = -1;
  /** Infinity: there is nothing to gain before something changes. */
  private restsSinceMs = Infinity;

  constructor(primary: LedPartition, scheduler: Scheduler) {
    this.primary = primary;
    this.scheduler = scheduler;
  }

  /** Whether it is time to `shrink`. To be called often. */
  get isDue(): boolean {
    const { lastIndex, memory } = this.primary;
    const nowMs = this.scheduler.nowMs();
    if (lastIndex !== this.lastIndex) {
      this.lastIndex = lastIndex;
      this.restsSinceMs = nowMs;
    }
    return nowMs - this.restsSinceMs >= REST_MS && !memory.isReleasing;
  }

  /** A change, if there is anything to gain. */
  shrink(): void {
    const { cleaner } = this.primary.store;
    if (!cleaner.stepInOne(BUDGET_BYTES)) cleaner.vacateOpen(BUDGET_BYTES);
  }

  /** @param index of the change; 0: there was nothing to gain */
  onShrunk(index: number): void {
    if (index === 0) this.restsSinceMs = Infinity;
    else this.lastIndex = this.primary.lastIndex;
  }
}

/** Work on one segment in one go: a pause of a few milliseconds. */
const SEGMENT_WORK_BYTES = 512 * 1024;
/** Bytes a second of segments that are rebuilt because something in them has expired. */
const EXPIRY_BYTES_PER_MS = 256;
/** A segment that could not be had, or with which nothing could be done, is tried again after this, or when something else was done. */
const AGAIN_MS = 1_000;

interface RemoteMaintenanceDeps {
  readonly position: number;
  readonly primary: LedPartition;
  readonly rebuilder: SegmentRebuilder;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  readonly clock: Pick<PartitionClock, 'timeMs' | 'maybeLogTime'>;
  /** Whether the partition may be changed now, by work that nobody has asked for. */
  mayChange(): boolean;
  /** Lets `work` change the partition; `index` is 0 if it has not. */
  change(work: () => void): { readonly index: number };
}

/**
 * The upkeep where segments are elsewhere: at a stand-in, which has folded and dropped them, or where they were found damaged. Cleaning, expiry
 * and eviction say which segment they want next; it is rebuilt for them, one at a time, and used in the turn in which it is there, since it
 * may be dropped again right afterwards. What has expired is not read by anybody, so it is fetched at a pace at which the rebuilding does not
 * matter; when memory is short (`relieve`), whatever frees some is, as fast as it goes.
 */
class UpkeepElsewhere {
  private readonly deps: RemoteMaintenanceDeps;
  private isFetching = false;
  /** On the scheduler's clock. */
  private nextExpiryMs = 0;
  /** What has just been tried in vain, as `nameOf` names it. */
  private readonly fruitless = new Set<string>();
  private fruitlessUntilMs = 0;

  constructor(deps: RemoteMaintenanceDeps) {
    this.deps = deps;
  }

  /** To be called often. */
  step(): void {
    if (this.isFetching || !this.deps.mayChange()) return;
    if (!this.clean()) this.expire();
  }

  /** Memory is short. False if nothing is to be gained by fetching a segment. */
  relieve(isLastResort: boolean): boolean {
    if (this.isFetching) return true;
    const { primary, scheduler, clock } = this.deps;
    if (scheduler.nowMs() >= this.fruitlessUntilMs) this.fruitless.clear();
    const { store } = primary;
    let wanted = store.reclaimElsewhere(clock.timeMs(), isLastResort);
    // What cannot be moved for want of room can be ended, perhaps.
    if (this.isFruitless(wanted)) wanted = store.reclaimElsewhere(clock.timeMs(), isLastResort, false);
    if (wanted === undefined || this.isFruitless(wanted)) return false;
    const { number } = wanted;
    const name = nameOf(wanted);
    this.fetch(
      number,
      () => store.relieveIn(wanted, clock.timeMs()),
      () => undefined,
      name,
    );
    return true;
  }

  private isFruitless(wanted: WantedSegment | undefined): boolean {
    return wanted !== undefined && this.fruitless.has(nameOf(wanted));
  }

  private onFruitless(name: string | undefined): void {
    if (name === undefined) return;
    this.fruitless.add(name);
    this.fruitlessUntilMs = this.deps.scheduler.nowMs() + AGAIN_MS;
  }

  private clean(): boolean {
    const { primary, scheduler } = this.deps;
    const { cleaner } = primary.store;
    const number = cleaner.wantedElsewhere;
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
    const number = expirer.wantedElsewhere(clock.timeMs(), () => true);
    if (number === 0) return;
    this.nextExpiryMs = nowMs + partition.table.get(number).sizeBytes / EXPIRY_BYTES_PER_MS;
    this.fetch(number, () => this.tick());
  }

  private tick(): void {
    this.deps.primary.store.tick(this.deps.clock.timeMs(), SEGMENT_WORK_BYTES);
  }

  private fetch(number: number, work: () => void, goOn: () => void = () => undefined, name?: string): void {
    const { rebuilder, position, logger } = this.deps;
    this.isFetching = true;
    rebuilder.rebuild(position, [number]).then(
      () => {
        this.isFetching = false;
        if (!this.deps.mayChange()) return;
        if (this.deps.change(work).index > 0) this.fruitless.clear();
        else this.onFruitless(name);
        goOn();
      },
      (error: unknown) => {
        this.isFetching = false;
        this.onFruitless(name);
        logger.warn(
          { position, number, ...errorFields(error) },
          'skipped maintenance of a segment that is no longer local',
        );
      },
    );
  }
}

function nameOf(wanted: WantedSegment): string {
  return `${wanted.for} ${wanted.number}`;
}
