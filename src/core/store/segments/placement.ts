/**
 * This module decides where records go: to the end of one of two open segments, one for writes and one for the records
 * that cleaning and eviction move. Keeping them apart collects long-lived records in segments that then hardly need
 * cleaning. Placement is a function of the request sequence, so replicas in raft mode place alike without coordination.
 *
 * In ecc mode, a segment belongs to the stripe with its number, which one long-lived segment keeps from dying (I147).
 * Writes therefore leave the lowest free numbers to moves, and the survivors of all partitions meet in the same stripes.
 */
import { assert } from '../../../base/assert.js';
import type { MemoryLimiter } from '../reclaim/memory-limiter.js';
import type { LocationCommands } from './location-commands.js';
import type { PartitionStore } from './partition-store.js';
import { type Head, NO_STRIPE } from './segment.js';

/**
 * Writes leave this share of the numbers to future moves. A number comes free once per lifetime of a record, so this is
 * the share of survivors that is provided for.
 */
const RESERVED_SHARE = 1 / 16;

export class Placement {
  private readonly store: PartitionStore;
  private readonly commands: LocationCommands;
  private readonly limiter: MemoryLimiter;
  /** The numbers of the open segments; 0 for none. */
  private readonly heads: Record<Head, number> = { write: 0, move: 0 };
  /** The table's count of opened segments at the last call of `onSurvivorsMoved`. */
  private openedAtSurvivors = -Infinity;

  constructor(store: PartitionStore, commands: LocationCommands, limiter: MemoryLimiter) {
    this.store = store;
    this.commands = commands;
    this.limiter = limiter;
  }

  headOf(head: Head): number {
    return this.heads[head];
  }

  restore(write: number, move: number): void {
    this.heads.write = write;
    this.heads.move = move;
  }

  /** Continues with the open segments that another Placement has left in the store. */
  adopt(): void {
    const open = this.store.table.inState('open');
    assert(open.length <= 2, 'a store has at most one open segment per head');
    const [first, second] = open;
    // A segment from another replica does not record its purpose, so either assignment works.
    const swap = first?.head === 'move' || second?.head === 'write';
    const [write, move] = swap ? [second, first] : [first, second];
    this.restore(write?.number ?? 0, move?.number ?? 0);
  }

  /** Returns the bytes left in the open segment of `head`, or 0 if there is none. */
  availableBytes(head: Head): number {
    const number = this.heads[head];
    return number === 0 ? 0 : this.store.table.get(number).availableBytes;
  }

  /** Returns whether `place` would succeed. */
  canPlace(head: Head, sizeBytes: number): boolean {
    if (this.availableBytes(head) >= sizeBytes || this.sharesHead(head, sizeBytes)) return true;
    const number = this.store.table.numbers.lowestFree(sizeBytes);
    return number !== 0 && this.limiter.mayOpen(this.store.table.layout.sizeBytes(number), head === 'move');
  }

  /**
   * Returns the open segment to append `sizeBytes` to. If necessary, it seals the segment that is too full and opens
   * another.
   */
  place(head: Head, sizeBytes: number): number {
    if (this.availableBytes(head) >= sizeBytes) return this.heads[head];
    if (this.sharesHead(head, sizeBytes)) return this.heads.write;
    const lowest = this.store.table.numbers.lowestFree(sizeBytes);
    assert(lowest !== 0, 'the caller has checked that the record can be placed');
    const number = head === 'write' ? this.firstUnreserved(lowest) : lowest;
    this.seal(head);
    this.commands.open(number, head);
    this.heads[head] = number;
    return number;
  }

  /** Notes that a segment waits for its stripe without its survivors. Raft mode never calls it. */
  onSurvivorsMoved(): void {
    this.openedAtSurvivors = this.store.table.opened;
  }

  /** The most free numbers that writes leave to moves. They do so for about one lifetime after the last survivors. */
  get reservedCount(): number {
    const { opened, count } = this.store.table;
    return opened - this.openedAtSurvivors <= count && this.limiter.mayDiscard ? Math.ceil(RESERVED_SHARE * count) : 0;
  }

  /** Returns a free number for a segment of the same size as the lowest free one. */
  private firstUnreserved(lowest: number): number {
    const { reservedCount, store } = this;
    const { layout, sealed } = store.table;
    const end = layout.firstOfSize(layout.largestBytes) + sealed.countOf('move') + reservedCount;
    let number = lowest;
    for (let left = reservedCount; left > 0 && number < end; left--) number = store.table.numbers.nextFree(number);
    return number;
  }

  /**
   * If memory is shared and no segment may be opened for moves, moved records go to the write segment. Mixing them is
   * better than never cleaning.
   */
  private sharesHead(head: Head, sizeBytes: number): boolean {
    if (this.limiter.isLimited || head === 'write' || this.availableBytes('write') < sizeBytes) return false;
    const number = this.store.table.numbers.lowestFree(sizeBytes);
    return number === 0 || !this.limiter.mayOpen(this.store.table.layout.sizeBytes(number), true);
  }

  /** Lets `empty` move records out of the open segment of `head`, which is then dropped, or sealed if some remain. */
  retire(head: Head, empty: () => void): void {
    const segment = this.store.table.get(this.heads[head]);
    this.heads[head] = 0;
    empty();
    if (segment.liveBytes === 0) this.commands.drop(segment.number);
    else this.commands.seal(segment.number, NO_STRIPE);
  }

  /** Seals the open segment of `head`, if there is one and it holds records. */
  seal(head: Head): boolean {
    const number = this.heads[head];
    if (number === 0 || this.store.table.get(number).length === 0) return false;
    this.commands.seal(number, NO_STRIPE);
    this.heads[head] = 0;
    return true;
  }
}
