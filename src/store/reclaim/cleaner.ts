/**
 * Log-structured cleaning (Rumble, Kejriwal, Ousterhout, "Log-structured memory for DRAM-based storage", FAST 2014): takes the
 * sealed segment with the largest share of dead bytes, moves its live records to the open segment for moves, releases
 * it. Works in slices whose size follows the writes, as long as less than a certain share of what is written is live or the
 * cap is near; so there is no pause, and no work while there is nothing to gain.
 *
 * A segment whose bytes are elsewhere is left alone, in ecc mode, until they are back; `wantedElsewhere` says for which that is
 * worth it. There, what is cleaned is also held against its checksum, before its records are copied and before its bytes go to
 * the others: a bit that has flipped must not live on in a copy, nor reach a parity shard.
 *
 * I1: a record that is moved is the newest of its key, because only the newest is live when this runs.
 */
import { locationAt } from '../segments/layout.js';
import type { LocationCommands } from '../segments/location-commands.js';
import type { MemoryCap } from './memory-cap.js';
import type { PartitionStore } from '../segments/partition-store.js';
import type { Placement } from '../segments/placement.js';
import { RecordView } from '../segments/record.js';
import { type Head, HEADS, type Segment } from '../segments/segment.js';

/**
 * The share of live bytes that cleaning works for in raft mode, and near the memory limit. Under uniform overwriting each byte is then
 * written four times. Replicas of raft mode decide by it, so it is a part of the log format.
 */
const DENSE = 0.88;
/** The same in ecc mode while there are writes. Dead bytes and their parity then add less than a fifth to the live data. */
const DENSE_WHILE_BUSY = 0.85;
/** The same in ecc mode once writes have paused. */
const DENSE_AT_REST = 0.93;
/** A small store may be this sparse while there are writes, which halves its moves and costs little memory. */
const SMALL_STORE_DENSE = 0.75;
/** The least and the most that a small store leaves dead, in largest segments. With less it would move a record for each write. */
const SMALL_STORE_DEAD_SEGMENTS = { least: 3 / 16, most: 2 };
/** Free numbers below the highest segment leave stripes partly empty. Compaction begins when they exceed this share of the segments. */
const GAP_SHARE = 1 / 64;
/** A segment with a smaller share of dead bytes is not worth the moves. The gap at its end is none: it would come again. */
const MIN_DEAD_SHARE = 1 / 32;
/** What looking at a record costs, counted in bytes moved. */
const LOOK_COST_BYTES = 8;
const MOVE_COST_BYTES = 32;
/** What releasing a segment costs for each of its bytes in ecc mode: they are checked, and go to the others. */
const RELEASE_COST = 1 / 4;

export class Cleaner {
  private readonly store: PartitionStore;
  private readonly commands: LocationCommands;
  private readonly cap: MemoryCap;
  private readonly placement: Placement;
  private readonly finishesAtRest: boolean;
  private readonly view = new RecordView();
  /** Segment under work, by number and serial; 0 for none. */
  private victimNumber = 0;
  private victimSerial = 0;
  /** Records of the victim before this offset have been moved. */
  private offset = 0;
  private movedBytesTotal = 0;

  /** @param finishesAtRest while there are writes it leaves more dead bytes than it would; `stepInOne` goes on from there */
  constructor(
    store: PartitionStore,
    commands: LocationCommands,
    cap: MemoryCap,
    placement: Placement,
    finishesAtRest = false,
  ) {
    this.store = store;
    this.finishesAtRest = finishesAtRest;
    this.commands = commands;
    this.cap = cap;
    this.placement = placement;
  }

  /** Bytes of records moved since the store began: the price of cleaning. */
  get movedBytes(): number {
    return this.movedBytesTotal;
  }

  /** Where the cleaner stands: part of the replicated state. */
  get position(): readonly number[] {
    return [this.victimNumber, this.victimSerial, this.offset, this.movedBytesTotal];
  }

  restore(position: readonly number[]): void {
    [this.victimNumber = 0, this.victimSerial = 0, this.offset = 0, this.movedBytesTotal = 0] = position;
  }

  /** Works for about `budgetBytes` of moves, if there is need. False if there was less to do. */
  step(budgetBytes: number): boolean {
    let budget = budgetBytes;
    while (budget > 0 && this.isWantedNow && this.cap.mayClean) {
      const victim = this.currentVictim();
      const spent = victim === undefined ? -1 : this.clean(victim, budget);
      if (spent < 0) return false;
      budget -= spent;
    }
    return budget <= 0;
  }

  /** As `step`, in one segment, when nobody writes. False if there is nothing to do. */
  stepInOne(budgetBytes: number): boolean {
    const isWanted = this.isWanted || this.isSparserThan(DENSE_AT_REST);
    return this.cap.mayClean && isWanted && this.relieve(budgetBytes, MIN_DEAD_SHARE);
  }

  /**
   * Whether `compact` is worth its moves although memory is not short. Takes time in proportion to the number of segments.
   * @param toleratedGaps free numbers that writes are expected to fill
   */
  needsCompaction(toleratedGaps: number): boolean {
    const { table } = this.store;
    if (table.droppedCount > 0 || !this.cap.mayClean) return false;
    const highest = this.highestSealed;
    if (highest === undefined) return false;
    let gaps = 0;
    for (let number = table.layout.firstOfSize(highest.sizeBytes); number < highest.number; number++) {
      if (table.maybe(number) === undefined) gaps++;
    }
    const fullSegments = table.writtenBytes / highest.sizeBytes;
    return gaps > fullSegments * GAP_SHARE + toleratedGaps;
  }

  /**
   * Cleans for about `budgetBytes` of moves, whatever the need, if a segment has at least `minDeadShare` of dead bytes. False if
   * none has, or there is no room to move to.
   * @param isForRoomBelow only what takes no less than the highest segment, which may then move down (`compact`).
   */
  relieve(budgetBytes: number, minDeadShare: number, isForRoomBelow = false): boolean {
    const leastBytes = isForRoomBelow ? (this.highestSealed?.sizeBytes ?? 0) : 0;
    const victim = this.currentVictim(minDeadShare, leastBytes);
    return victim !== undefined && this.clean(victim, budgetBytes) >= 0;
  }

  /**
   * Empties the segment with the highest number into lower ones, about `budgetBytes` a call, though nothing in it be dead. When all
   * positions of a group do so, they use the same few stripes, and parity memory comes back (docs/internals/replication.md). False if
   * every number below is in use.
   */
  compact(budgetBytes: number): boolean {
    const current = this.currentVictim(Infinity);
    if (current !== undefined) return this.clean(current, budgetBytes) >= 0;
    const { table } = this.store;
    for (let number = table.limit - 1; number > 0; number--) {
      const segment = table.maybe(number);
      if (segment?.isCleanable !== true) continue;
      // What is moved may need a segment of that size, and has to find one below.
      if (!this.fitsBelow(segment)) return false;
      if (!this.store.isIntact(segment)) continue;
      this.begin(segment);
      return this.clean(segment, budgetBytes) >= 0;
    }
    return false;
  }

  /** Number of the segment that `compact` would empty next if its bytes were here, where that frees memory; 0: none. */
  get compactsElsewhere(): number {
    const { table } = this.store;
    if (table.droppedCount === 0) return 0;
    for (let number = table.limit - 1; number > 0; number--) {
      const segment = table.maybe(number);
      if (segment?.state !== 'sealed' || !this.cap.frees(number)) continue;
      return !segment.isRaw && this.fitsBelow(segment) ? number : 0;
    }
    return 0;
  }

  /** Moves everything out of sealed segment `number`, if it is here, and releases it. False if that is not to be done now. */
  empty(number: number): boolean {
    const segment = this.store.table.maybe(number);
    if (segment?.isCleanable !== true || !this.store.isIntact(segment)) return false;
    this.begin(segment);
    return this.clean(segment, Infinity) >= 0;
  }

  /**
   * Moves what lives in an open segment to one of half its size at most, if such a number is free. All members keep room free for what an
   * open segment may grow to: a store that has shrunk would hold it for ever. False if there is none.
   */
  vacateOpen(budgetBytes: number): boolean {
    const { table } = this.store;
    for (const head of HEADS) {
      const number = this.placement.headOf(head);
      if (number === 0) continue;
      const segment = table.get(number);
      const smaller = table.lowestFree(segment.liveBytes);
      const sizeBytes = smaller === 0 ? Infinity : table.layout.sizeBytes(smaller);
      if (sizeBytes * 2 > segment.sizeBytes || (segment.liveBytes > 0 && !this.cap.mayOpen(sizeBytes, true))) continue;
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
    const lowest = table.lowestFree(sizeBytes);
    // Where none may be opened, moves would go to the segment for writes, wherever that is.
    return lowest !== 0 && lowest < number && this.cap.mayOpen(table.layout.sizeBytes(lowest), true);
  }

  /** Cleans one segment to its end, whatever the need. False if there is none worth it, or no room to move to. */
  cleanOne(): boolean {
    const victim = this.currentVictim();
    return victim !== undefined && this.clean(victim, Infinity) >= 0;
  }

  /** Whether there is need while there are writes. */
  private get isWantedNow(): boolean {
    if (!this.finishesAtRest) return this.isWanted;
    const { liveBytes, writtenBytes, layout } = this.store.table;
    // The cap last: it has to ask all groups of the node.
    if (writtenBytes - liveBytes > deadBytesWhileBusy(writtenBytes, layout.largestBytes) || this.cap.isTight)
      return true;
    return this.isSparserThan(DENSE) && !this.cap.isAmple;
  }

  private get isWanted(): boolean {
    return this.cap.isTight || this.isSparserThan(DENSE);
  }

  private isSparserThan(liveShare: number): boolean {
    return this.store.table.liveBytes < this.store.table.writtenBytes * liveShare;
  }

  /** Number of the segment that would be cleaned next if its bytes were here; 0: none, or nothing is to be cleaned now. */
  get wantedElsewhere(): number {
    if (this.store.table.droppedCount === 0 || !this.cap.mayClean || !this.isWanted) return 0;
    const number = this.worstElsewhere(MIN_DEAD_SHARE);
    if (number === 0) return 0;
    const here = this.worst(({ isCleanable }) => isCleanable, MIN_DEAD_SHARE);
    return here === undefined || deadShare(this.store.table.get(number)) > deadShare(here) ? number : 0;
  }

  /** Of the segments whose bytes are elsewhere, the one with most dead bytes, if they are at least `minDeadShare` of it; 0: none. */
  worstElsewhere(minDeadShare: number): number {
    return this.worst(({ state, isRaw }) => state === 'sealed' && !isRaw, minDeadShare)?.number ?? 0;
  }

  /** The sealed segment with the highest number. */
  private get highestSealed(): Segment | undefined {
    const { table } = this.store;
    for (let number = table.limit - 1; number > 0; number--) {
      const segment = table.maybe(number);
      if (segment?.state === 'sealed') return segment;
    }
    return undefined;
  }

  private currentVictim(minDeadShare = MIN_DEAD_SHARE, leastBytes = 0): Segment | undefined {
    if (this.victimNumber !== 0) {
      const current = this.store.table.maybe(this.victimNumber);
      if (current?.serial === this.victimSerial && current.isCleanable) return current;
      this.victimNumber = 0;
    }
    let victim: Segment | undefined;
    do {
      victim = this.worst(({ isCleanable, sizeBytes }) => isCleanable && sizeBytes >= leastBytes, minDeadShare);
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

  private worst(isOffered: (segment: Segment) => boolean, minDeadShare: number): Segment | undefined {
    let worst: Segment | undefined;
    let worstShare = minDeadShare;
    for (let number = 1; number < this.store.table.limit; number++) {
      const segment = this.store.table.maybe(number);
      if (segment === undefined || !isOffered(segment)) continue;
      const share = deadShare(segment);
      if (share > worstShare) {
        worst = segment;
        worstShare = share;
      }
    }
    return worst;
  }

  /** Moves records until `budget` is spent or the victim is released; what was spent, or -1 if there is no room or the victim is damaged. */
  private clean(victim: Segment, budget: number): number {
    const view = this.view;
    let spent = MOVE_COST_BYTES;
    while (victim.liveBytes > 0) {
      if (spent >= budget) return spent;
      const offset = this.offset;
      view.read(victim.bytes, offset);
      spent += LOOK_COST_BYTES;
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
    if (this.store.checksBytes) spent += victim.length * RELEASE_COST;
    if (this.store.isIntact(victim)) this.commands.release(victim.number);
    this.victimNumber = 0;
    return spent;
  }

  /**
   * Moves one live record, described in `view`. False if there is no room.
   * @param preferred `write`: it is as good as new, and goes where new ones go, if that takes no memory that moves may not have
   * @param spentReads by how much its count of reads falls. In raft mode a move always resets the count.
   */
  moveRecord(from: Segment, offset: number, view: RecordView, preferred: Head = 'move', spentReads = 0): boolean {
    const size = view.sizeBytes;
    const head = this.placement.canMoveTo(preferred, size) ? preferred : 'move';
    if (!this.placement.canPlace(head, size)) return false;
    const target = this.placement.place(head, size);
    const source = locationAt(from.number, offset);
    const to = this.store.appendMove(target, source, size);
    const reads = this.cap.isOfNode ? from.readsOf(offset) - spentReads : 0;
    this.commands.move(to, source, this.store.tagOf(view), size);
    if (reads > 0) this.store.table.touch(to, reads);
    this.movedBytesTotal += size;
    return true;
  }
}

function deadShare({ liveBytes, length }: Segment): number {
  return 1 - liveBytes / length;
}

function deadBytesWhileBusy(writtenBytes: number, segmentBytes: number): number {
  const { least, most } = SMALL_STORE_DEAD_SEGMENTS;
  const ofSmallStore = Math.min(writtenBytes * (1 - SMALL_STORE_DENSE), most * segmentBytes);
  return Math.max(least * segmentBytes, ofSmallStore, writtenBytes * (1 - DENSE_WHILE_BUSY));
}
