/**
 * This module decides where records go: to the end of one of two open segments, one for writes and one for the records
 * that cleaning and eviction move. Keeping them apart collects long-lived records in segments that then hardly need
 * cleaning. Placement is a function of the request sequence, so replicas in raft mode place alike without coordination.
 */
import { assert } from '../../../base/assert.js';
import type { MemoryLimiter } from '../reclaim/memory-limiter.js';
import type { LocationCommands } from './location-commands.js';
import type { PartitionStore } from './partition-store.js';
import { type Head, NO_STRIPE } from './segment.js';

export class Placement {
  private readonly store: PartitionStore;
  private readonly commands: LocationCommands;
  private readonly limiter: MemoryLimiter;
  /** The numbers of the open segments; 0 for none. */
  private readonly heads: Record<Head, number> = { write: 0, move: 0 };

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
    const number = this.store.table.lowestFree(sizeBytes);
    return number !== 0 && this.limiter.mayOpen(this.store.table.layout.sizeBytes(number), head === 'move');
  }

  /**
   * Returns the open segment to append `sizeBytes` to. If necessary, it seals the segment that is too full and opens
   * another.
   */
  place(head: Head, sizeBytes: number): number {
    if (this.availableBytes(head) >= sizeBytes) return this.heads[head];
    if (this.sharesHead(head, sizeBytes)) return this.heads.write;
    const number = this.store.table.lowestFree(sizeBytes);
    assert(number !== 0, 'the caller has checked that the record can be placed');
    this.seal(head);
    this.commands.open(number, head);
    this.heads[head] = number;
    return number;
  }

  /**
   * If memory is shared and no segment may be opened for moves, moved records go to the write segment. Mixing them is
   * better than never cleaning.
   */
  private sharesHead(head: Head, sizeBytes: number): boolean {
    if (this.limiter.isLimited || head === 'write' || this.availableBytes('write') < sizeBytes) return false;
    const number = this.store.table.lowestFree(sizeBytes);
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
