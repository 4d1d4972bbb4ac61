/**
 * This module implements log-structured cleaning (Rumble, Kejriwal, Ousterhout, "Log-structured memory for DRAM-based
 * storage", FAST 2014). It takes the sealed segment with the largest share of dead bytes, moves its live records to the
 * open segment for moves, and releases it. It works in slices proportional to the writes, as long as the live share of
 * the written bytes is below a target or the memory limit is near. There is therefore no pause, and no work while there
 * is nothing to gain.
 *
 * A data holder in ecc mode first puts those records into the holes of other segments (holes/plugger.ts).
 *
 * In ecc mode, a segment whose bytes are not local is skipped until they are fetched; `segmentToFetch` names the one
 * that is worth fetching. A segment is also verified against its checksum there, before its records are copied and
 * before its bytes are sent to the other members. A flipped bit must neither survive in a copy nor reach a parity
 * shard.
 *
 * I1: a moved record is the newest of its key, because only the newest is live when this runs.
 */
import type { Plugger } from '../holes/plugger.js';
import { locationAt } from '../segments/layout.js';
import type { LocationCommands } from '../segments/location-commands.js';
import type { PartitionStore } from '../segments/partition-store.js';
import type { Placement } from '../segments/placement.js';
import { RecordView } from '../segments/record.js';
import { HEADS, type Segment } from '../segments/segment.js';
import { tracksReads } from './eviction-policy.js';
import type { KeyUse } from './key-use.js';
import type { MemoryLimiter } from './memory-limiter.js';

/**
 * The live share that cleaning aims for in raft mode, and near the memory limit. Under uniform overwriting, each byte
 * is then written four times. Replicas in raft mode decide by it, so it is part of the log format.
 */
export const TARGET_LIVE_SHARE = 0.88;
/**
 * The target live share in ecc mode while there are writes. Dead bytes and their parity then add less than a fifth to
 * the live data.
 */
const BUSY_LIVE_SHARE = 0.85;
/** The target live share in ecc mode once writes have paused. */
const IDLE_LIVE_SHARE = 0.93;
/** A store may be this sparse while there are writes, if it has the memory. It then moves hardly anything. */
const MIN_LIVE_SHARE = 0.5;
/**
 * A store with fewer live bytes, in units of the largest segment, uses no allowance. Dead bytes would make it open larger
 * segments, which it keeps when the writes have ended.
 */
const SMALL_STORE_SEGMENTS = 4;
/** Such a store may be this sparse while there are writes, which halves its moves and costs little memory. */
const SMALL_STORE_LIVE_SHARE = 0.75;
/** The dead bytes that any store may have, in the same unit. With less, each write would move a record. */
const MIN_DEAD_SEGMENTS = 3 / 16;
/**
 * The dead bytes that a store of raft mode may have, in the same unit, while it uses at most half of its memory limit.
 * A small, busy store such as a job queue then moves hardly anything. Like `TARGET_LIVE_SHARE`, it is part of the log format.
 */
const RAFT_DEAD_SEGMENTS = 64;
/** Free numbers below the highest segment leave stripes partly empty. Compaction begins when they exceed this share of the segments. */
const GAP_SHARE = 1 / 64;
/**
 * A segment with a smaller share of dead bytes is not worth the moves. The gap at its end does not count as dead,
 * because it would recur.
 */
const MIN_DEAD_SHARE = 1 / 32;
/** The cost of examining a record, in bytes moved. */
const VISIT_COST_BYTES = 8;
const MOVE_COST_BYTES = 32;
/** The cost per byte of releasing a segment in ecc mode, where its bytes are verified and sent to the other members. */
const RELEASE_COST = 1 / 4;
/**
 * The least budget for a victim where releases are sparse, in units of the largest segment. Unless its records are tiny,
 * all its moves then share an entry with its release, and each is sent once (I146).
 */
const WHOLE_VICTIM_BUDGET = 5 / 4;

export interface CleanerDeps {
  readonly store: PartitionStore;
  readonly commands: LocationCommands;
  readonly limiter: MemoryLimiter;
  readonly placement: Placement;
  readonly use: KeyUse;
  readonly plugger: Plugger;
  /** See `Reclaim.minDeadShare`. */
  readonly minDeadShare: () => number;
  /** See `Reclaim.keepsEmptySegments`. */
  readonly keepsEmptySegments: () => boolean;
  /** Whether to tolerate more dead bytes while there are writes, leaving the rest to `stepInOne`. */
  readonly finishesWhenIdle?: boolean | undefined;
}

export class Cleaner {
  /** In ecc mode, this store's share of its node's allowance (memory/dead-byte-budget.ts). */
  toleratedDeadBytes = 0;
  private readonly store: PartitionStore;
  private readonly commands: LocationCommands;
  private readonly limiter: MemoryLimiter;
  private readonly placement: Placement;
  private readonly use: KeyUse;
  private readonly plugger: Plugger;
  private readonly minDeadShare: () => number;
  private readonly keepsEmptySegments: () => boolean;
  private readonly finishesWhenIdle: boolean;
  private readonly view = new RecordView();
  /** The segment being cleaned, by number and serial; 0 for none. */
  private victimNumber = 0;
  private victimSerial = 0;
  /** The victim's records before this offset have been moved. */
  private offset = 0;
  private movedBytesTotal = 0;
  /** The bytes that the last whole victim has moved beyond its budget, which later steps repay. It is 0 in raft mode. */
  private aheadBytes = 0;
  /** The table's count of opened segments when `victimBesideFlushed` last found none. */
  private searchedAtOpened = -1;

  constructor({
    store,
    commands,
    limiter,
    placement,
    use,
    plugger,
    minDeadShare,
    keepsEmptySegments,
    finishesWhenIdle = false,
  }: CleanerDeps) {
    this.store = store;
    this.use = use;
    this.finishesWhenIdle = finishesWhenIdle;
    this.commands = commands;
    this.limiter = limiter;
    this.placement = placement;
    this.plugger = plugger;
    this.minDeadShare = minDeadShare;
    this.keepsEmptySegments = keepsEmptySegments;
  }

  /** The bytes of records moved since the store was created, which is the cost of cleaning. */
  get movedBytes(): number {
    return this.movedBytesTotal;
  }

  /** The cleaner's progress, which is part of the replicated state. */
  get position(): readonly number[] {
    return [this.victimNumber, this.victimSerial, this.offset, this.movedBytesTotal];
  }

  restore(position: readonly number[]): void {
    [this.victimNumber = 0, this.victimSerial = 0, this.offset = 0, this.movedBytesTotal = 0] = position;
  }

  /** Moves about `budgetBytes` if cleaning is needed. Returns false if there was less to do. */
  step(budgetBytes: number): boolean {
    let budget = budgetBytes - this.aheadBytes;
    const mayMoveUntil = this.movedBytesTotal + budget;
    this.aheadBytes = 0;
    while (budget > 0 && this.isNeededNow && this.limiter.mayClean) {
      const victim = this.limiter.awaitsDiscards ? this.victimBesideFlushed() : this.currentVictim();
      const spent = victim === undefined ? -1 : this.clean(victim, budget);
      if (spent < 0) return false;
      budget -= spent;
    }
    if (budget < 0 && this.cleansWholeVictims) this.aheadBytes = Math.max(0, this.movedBytesTotal - mayMoveUntil);
    return budget <= 0;
  }

  /**
   * Like `step`, but within one segment, for use while there are no writes. Returns false if there is nothing to do.
   */
  stepInOne(budgetBytes: number): boolean {
    const isWanted = this.isWanted || this.isSparserThan(IDLE_LIVE_SHARE);
    return this.limiter.mayClean && isWanted && this.reclaim(budgetBytes, MIN_DEAD_SHARE);
  }

  /**
   * Whether `compact` is worth its moves although memory is not short.
   * @param toleratedGaps free numbers that writes are expected to fill
   */
  needsCompaction(toleratedGaps: number): boolean {
    return this.store.table.droppedCount === 0 && this.limiter.mayClean && this.hasGaps(toleratedGaps);
  }

  private hasGaps(toleratedGaps: number): boolean {
    const { table } = this.store;
    const highest = this.highestSealed;
    if (highest === undefined) return false;
    const fullSegments = table.writtenBytes / highest.sizeBytes;
    return table.numbers.gapsBelow(highest) > fullSegments * GAP_SHARE + toleratedGaps;
  }

  /**
   * Cleans for about `budgetBytes` of moves, regardless of need, if a segment has at least `minDeadShare` dead bytes.
   * Returns false if none has, or there is no space to move to.
   * @param isCompacting Whether to clean only segments at least as large as the highest one, which can then move down
   *   (`compact`).
   */
  reclaim(budgetBytes: number, minDeadShare: number, isCompacting = false): boolean {
    const minBytes = isCompacting ? (this.highestSealed?.sizeBytes ?? 0) : 0;
    const victim = this.currentVictim(minDeadShare, minBytes);
    return victim !== undefined && this.clean(victim, budgetBytes) >= 0;
  }

  /**
   * Cleans or compacts for about `budgetBytes` of moves, if more of the store is dead or more numbers are free than
   * these shares. Returns false if there is nothing to do.
   */
  shrink(budgetBytes: number, deadShare: number, gapShare: number): boolean {
    if (this.isSparserThan(1 - deadShare) && this.reclaim(budgetBytes, deadShare)) return true;
    return this.needsCompaction(gapShare * this.store.table.count) && this.compact(budgetBytes);
  }

  /**
   * Empties the highest-numbered segment into lower ones, about `budgetBytes` per call, even if nothing in it is dead.
   * When all positions of a group do this, they use the same few stripes and parity memory is freed
   * (docs/internals/replication.md). Returns false if every lower number is in use.
   */
  compact(budgetBytes: number): boolean {
    const current = this.currentVictim(Infinity);
    if (current !== undefined) return this.clean(current, budgetBytes) >= 0;
    const { table } = this.store;
    for (let number = table.numbers.highest; number > 0; number--) {
      const segment = table.maybe(number);
      if (segment?.isCleanable !== true) continue;
      // The moved records may need a segment of that size, which must have a lower number.
      if (!this.fitsBelow(segment)) return false;
      if (!this.store.isIntact(segment)) continue;
      this.begin(segment);
      return this.clean(segment, budgetBytes) >= 0;
    }
    return false;
  }

  /**
   * The number of the non-local segment that `compact` would empty next, provided that this frees memory; otherwise 0.
   */
  get remoteCompactionVictim(): number {
    const { table } = this.store;
    if (table.droppedCount === 0) return 0;
    for (let number = table.numbers.highest; number > 0; number--) {
      const segment = table.maybe(number);
      if (segment?.state !== 'sealed' || !this.limiter.frees(number)) continue;
      return !segment.isRaw && this.fitsBelow(segment) ? number : 0;
    }
    return 0;
  }

  /**
   * Moves everything out of sealed segment `number`, if it is local, and releases it. Returns false if that cannot be
   * done now.
   */
  empty(number: number): boolean {
    const segment = this.store.table.maybe(number);
    if (segment?.isCleanable !== true || !this.store.isIntact(segment)) return false;
    this.begin(segment);
    return this.clean(segment, Infinity) >= 0;
  }

  /**
   * Moves the live records of an open segment to one of at most half its size, if such a number is free. All members
   * reserve memory for the full size of an open segment, which a store that has shrunk would otherwise hold forever.
   * Returns false if there is no such segment.
   */
  vacateOpen(budgetBytes: number): boolean {
    const { table } = this.store;
    for (const head of HEADS) {
      const number = this.placement.headOf(head);
      if (number === 0) continue;
      const segment = table.get(number);
      const smaller = table.numbers.lowestFree(segment.liveBytes);
      const sizeBytes = smaller === 0 ? Infinity : table.layout.sizeBytes(smaller);
      if (sizeBytes * 2 > segment.sizeBytes || (segment.liveBytes > 0 && !this.limiter.mayOpen(sizeBytes, true)))
        continue;
      if (!this.placement.seal(head)) continue;
      this.begin(segment);
      this.clean(segment, budgetBytes);
      return true;
    }
    return false;
  }

  private fitsBelow({ number, liveBytes, sizeBytes }: Segment): boolean {
    if (this.placement.headOf('move') < number && this.placement.availableBytes('move') >= liveBytes) return true;
    const { table } = this.store;
    const lowest = table.numbers.lowestFree(sizeBytes);
    // If no segment may be opened, moves would go to the open write segment, whatever its number.
    return lowest !== 0 && lowest < number && this.limiter.mayOpen(table.layout.sizeBytes(lowest), true);
  }

  /**
   * Cleans one segment completely, regardless of need. Returns false if none is worth it, or there is no space to move
   * to.
   */
  cleanOne(): boolean {
    const victim = this.currentVictim();
    return victim !== undefined && this.limiter.withOverdraft(() => this.clean(victim, Infinity)) >= 0;
  }

  /** Whether cleaning is needed while writes are arriving. */
  private get isNeededNow(): boolean {
    if (!this.finishesWhenIdle) return !this.isWithinAllowance && this.isWanted;
    const { liveBytes, writtenBytes, layout } = this.store.table;
    const deadBytes = writtenBytes - liveBytes;
    const isSmall = liveBytes < SMALL_STORE_SEGMENTS * layout.largestBytes;
    const minBytes = Math.max(MIN_DEAD_SEGMENTS * layout.largestBytes, writtenBytes * (1 - BUSY_LIVE_SHARE));
    const maxBytes = Math.max(minBytes, writtenBytes * (1 - (isSmall ? SMALL_STORE_LIVE_SHARE : MIN_LIVE_SHARE)));
    // The limit is checked last, because that queries all groups of the node.
    if (deadBytes > maxBytes) return true;
    // Holes must accumulate, or there would be too few for the records of a victim.
    if (this.limiter.isTight) {
      const hasHoles = !this.limiter.mayPlug || deadBytes > (writtenBytes * this.minDeadShare()) / 2;
      return hasHoles && !this.keepsEmptySegments();
    }
    if (liveBytes >= writtenBytes * TARGET_LIVE_SHARE) return false;
    const exceedsAllowance = !isSmall && deadBytes > Math.max(minBytes, this.toleratedDeadBytes);
    return (exceedsAllowance || !this.limiter.isAmple) && !this.limiter.hasRoomForDead;
  }

  /** Whether there are more dead bytes than writes leave behind, because they had memory that is needed now. */
  get isOverdue(): boolean {
    return this.isSparserThan(BUSY_LIVE_SHARE) && !this.limiter.isAmple && this.isNeededNow;
  }

  /** Whether a store of raft mode may keep its dead bytes. The rule applies from cluster version 9 on. */
  private get isWithinAllowance(): boolean {
    const {
      limiter,
      store: { table },
    } = this;
    const maxBytes = RAFT_DEAD_SEGMENTS * table.layout.largestBytes;
    if (
      !limiter.formats.hasLargeElements ||
      (limiter.isLimited && (limiter.isTight || 2 * limiter.chargedBytes > limiter.maxBytes))
    )
      return false;
    return table.writtenBytes - table.liveBytes <= maxBytes && !this.isSparserThan(MIN_LIVE_SHARE);
  }

  private get cleansWholeVictims(): boolean {
    return this.store.verifiesBytes && this.store.formats.logsSparseReleases;
  }

  private get isWanted(): boolean {
    return this.limiter.isTight || this.isSparserThan(TARGET_LIVE_SHARE);
  }

  private isSparserThan(liveShare: number): boolean {
    return this.store.table.liveBytes < this.store.table.writtenBytes * liveShare;
  }

  /**
   * The number of the non-local segment that would be cleaned next, or 0 if there is none or no cleaning is needed now.
   */
  get segmentToFetch(): number {
    if (this.store.table.droppedCount === 0 || !this.limiter.mayClean || !this.isWanted) return 0;
    if (this.limiter.hasRoomForDead && !this.isNeededNow) return 0;
    // This work has no budget. Where eviction can end a shortage, nearly full segments are not worth their rebuilds.
    const number = this.worstRemote(tracksReads(this.limiter.policy) ? 1 - TARGET_LIVE_SHARE : MIN_DEAD_SHARE);
    if (number === 0) return 0;
    const local = this.worst(({ isCleanable }) => isCleanable, MIN_DEAD_SHARE);
    return local === undefined || this.store.table.get(number).deadShare > local.deadShare ? number : 0;
  }

  /**
   * The number of the segment that an idle store would clean or compact next if all its segments were local, or 0 if
   * there is none. An acting primary does that only to make room, because it must rebuild each of them.
   */
  get segmentToShrink(): number {
    if (!this.limiter.mayClean || this.limiter.isReleasing) return 0;
    const sparse = this.isSparserThan(IDLE_LIVE_SHARE) ? this.worstRemote(MIN_DEAD_SHARE) : 0;
    if (sparse !== 0) return sparse;
    const highest = this.highestSealed;
    return highest !== undefined && this.hasGaps(0) && this.fitsBelow(highest) ? highest.number : 0;
  }

  /** Returns the non-local segment with the most dead bytes, if their share is at least `minDeadShare`; otherwise 0. */
  worstRemote(minDeadShare: number): number {
    return this.worst(({ state, isRaw }) => state === 'sealed' && !isRaw, minDeadShare)?.number ?? 0;
  }

  /** Returns whether cleaning was put off, and has left segments with that dead share that are not local. */
  hasDeferredRemote(minDeadShare: number): boolean {
    const mayHave = this.store.table.droppedCount > 0 && this.isSparserThan(BUSY_LIVE_SHARE);
    return mayHave && this.worstRemote(minDeadShare) !== 0;
  }

  /** The sealed segment with the highest number. */
  private get highestSealed(): Segment | undefined {
    const { table } = this.store;
    for (let number = table.numbers.highest; number > 0; number--) {
      const segment = table.maybe(number);
      if (segment?.state === 'sealed') return segment;
    }
    return undefined;
  }

  /** The search passes all flushed segments, so a fruitless one is repeated only when writes have filled another segment. */
  private victimBesideFlushed(): Segment | undefined {
    const { opened } = this.store.table;
    const victim = opened === this.searchedAtOpened ? undefined : this.currentVictim();
    if (victim === undefined) this.searchedAtOpened = opened;
    return victim;
  }

  private currentVictim(minDeadShare = MIN_DEAD_SHARE, minBytes = 0): Segment | undefined {
    if (this.victimNumber !== 0) {
      const current = this.store.table.maybe(this.victimNumber);
      if (current?.serial === this.victimSerial && current.isCleanable) return current;
      this.victimNumber = 0;
    }
    let victim: Segment | undefined;
    do {
      victim = this.worst(({ isCleanable, sizeBytes }) => isCleanable && sizeBytes >= minBytes, minDeadShare);
      if (victim === undefined) return undefined;
    } while (!this.store.isIntact(victim));
    this.begin(victim);
    return victim;
  }

  private begin(victim: Segment): void {
    this.victimNumber = victim.number;
    this.victimSerial = victim.serial;
    this.offset = 0;
  }

  /**
   * The next segment to leave probation, which has dead bytes whenever a large value before it was evicted. Cleaning it
   * would move and protect the records that are about to be evicted.
   */
  private get leftToEviction(): Segment | undefined {
    const { sealed, liveBytes } = this.store.table;
    if (!this.use.isTracked) return undefined;
    const { policy, waitingShare } = this.limiter;
    const oldest = sealed.oldestWritten(policy !== 'lru', (each) => each.liveBytes > 0 || waitingShare === 0);
    if (oldest === undefined || oldest.liveBytes === 0) return undefined;
    return oldest.length - oldest.liveBytes <= liveBytes * MIN_DEAD_SHARE ? oldest : undefined;
  }

  private worst(isCandidate: (segment: Segment) => boolean, minDeadShare: number): Segment | undefined {
    const { leftToEviction } = this;
    const { awaitsDiscards, usesNodeLimit } = this.limiter;
    const keepsEmptySegments = this.keepsEmptySegments();
    const { sparsest, sealed } = this.store.table;
    const accepts = (segment: Segment): boolean =>
      segment !== leftToEviction &&
      !(awaitsDiscards && segment.isCleared) &&
      !(keepsEmptySegments && segment.liveBytes === 0) &&
      isCandidate(segment);
    // Flushed segments make the whole store look sparse, which is no reason to clean the dense ones among the others.
    const worst = sparsest.best(awaitsDiscards ? Math.max(minDeadShare, 1 - MIN_LIVE_SHARE) : minDeadShare, accepts);
    if (worst?.liveBytes !== 0 || !usesNodeLimit) return worst;
    // The stripe of the oldest empty segment is the least likely to die soon.
    return sealed.coldest((segment) => segment.liveBytes === 0 && accepts(segment));
  }

  /**
   * Moves records until `budget` is spent or the victim is released. Returns the amount spent, or -1 if there is no
   * space or the victim is corrupt.
   */
  private clean(victim: Segment, budgetBytes: number): number {
    const view = this.view;
    const minBudget = this.cleansWholeVictims ? WHOLE_VICTIM_BUDGET * this.store.table.layout.largestBytes : 0;
    const budget = Math.max(budgetBytes, minBudget);
    const pluggedBytes = this.offset === 0 ? this.plugger.plugVictim(victim) : 0;
    this.movedBytesTotal += pluggedBytes;
    // Planning has found the victim corrupt.
    if (!victim.isRaw) return -1;
    let spent = MOVE_COST_BYTES + pluggedBytes;
    while (victim.liveBytes > 0) {
      if (spent >= budget) return spent;
      const offset = this.offset;
      view.read(victim.bytes, offset);
      spent += VISIT_COST_BYTES;
      if (!this.store.isRecordAt(victim, offset, view)) {
        this.victimNumber = 0;
        return -1;
      }
      if (victim.isLive(offset)) {
        if (!this.moveRecord(victim, offset, view)) return -1;
        spent += MOVE_COST_BYTES + view.sizeBytes;
      }
      this.offset = offset + view.sizeBytes;
    }
    if (this.store.verifiesBytes) spent += victim.length * RELEASE_COST;
    if (this.store.isIntact(victim)) this.commands.release(victim.number);
    this.victimNumber = 0;
    return spent;
  }

  /**
   * Moves the live record described by `view`. Returns false if there is no space.
   * @param renewal If it is given, the record counts as new, and has this credit (key-use.ts).
   */
  moveRecord(from: Segment, offset: number, view: RecordView, renewal?: number): boolean {
    const size = view.sizeBytes;
    if (!this.placement.canPlace('move', size)) return false;
    const target = this.placement.place('move', size);
    const source = locationAt(from.number, offset);
    const to = this.store.appendMove(target, source, size);
    const credit = renewal ?? this.use.creditOf(source);
    this.commands.move(to, source, this.store.tagOf(view), size, renewal !== undefined);
    if (credit > 0) this.use.setCredit(to, credit);
    this.movedBytesTotal += size;
    return true;
  }
}
