/**
 * This module records how much each key is used, for the order of orders/s3-fifo.ts.
 *
 * The first record of a key counts its uses (`Segment.usesOf`). A place in a protected segment costs one of them, so a
 * key's *credit* is its count, plus one if it has such a place. I100 b: whatever gives a key a new record passes the
 * credit on, and only eviction reduces it.
 */
import { type Location, offsetOf, segmentOf } from '../segments/layout.js';
import type { PartitionStore } from '../segments/partition-store.js';
import { tracksReads } from './eviction-policy.js';
import type { MemoryLimiter } from './memory-limiter.js';

/** The uses that a protected record counts. With more, an abandoned working set would stay too long. */
const MAX_PROTECTED_USES = 2;
/** The credit of a key that returns from the ghost queue. */
const READMISSION_CREDIT = 2;

export class KeyUse {
  /** A command may look its key up several times in a row, which counts once. It is replicated in raft mode. */
  lastTag = 0;
  /** Called when a key of the ghost queue is created again. Raft mode logs that, since its replicas' queues differ. */
  onReturned = (tag: number): void => this.readmit(tag);
  private readonly store: PartitionStore;
  private readonly limiter: MemoryLimiter;

  constructor(store: PartitionStore, limiter: MemoryLimiter) {
    this.store = store;
    this.limiter = limiter;
  }

  /** It is false for the orders of earlier Raft logs, which know only a mark for reads. */
  get isTracked(): boolean {
    return this.limiter.formats.followsUse && tracksReads(this.limiter.policy);
  }

  /** Counts a use of every record with this tag. A spurious one is harmless. */
  touch(tag: number): void {
    if (!tracksReads(this.limiter.policy)) return;
    const { index, table } = this.store;
    for (let location = index.first(tag); location !== 0; location = index.next(tag)) {
      const uses = this.nextCount(location);
      if (uses === 1 || (uses > 1 && tag !== this.lastTag)) table.touch(location, uses);
    }
    if (this.limiter.formats.followsUse) this.lastTag = tag;
  }

  /** Counts a write as a use if the key exists. Call it before the write. */
  onWrite(key: Uint8Array): void {
    if (this.isTracked) this.touch(this.store.keyTag(key));
  }

  /**
   * Returns the record's count after another use, or 0 if that would not change it. Uses on probation count as one,
   * since a burst after a write says little about later use.
   */
  nextCount(location: Location): number {
    const segment = this.store.table.get(segmentOf(location));
    const offset = offsetOf(location);
    if (!segment.isTouched(offset)) return 1;
    if (!this.limiter.formats.followsUse || !segment.isProtected) return 0;
    const uses = segment.usesOf(offset);
    return uses < MAX_PROTECTED_USES && segment.canCount(offset, uses) ? uses + 1 : 0;
  }

  creditOf(location: Location): number {
    if (!this.isTracked) return 0;
    const segment = this.store.table.get(segmentOf(location));
    return segment.usesOf(offsetOf(location)) + Number(segment.isProtected);
  }

  /** Raises the credit of a live record. */
  setCredit(location: Location, credit: number): void {
    const { table } = this.store;
    const uses = credit - Number(table.get(segmentOf(location)).isProtected);
    if (uses > 0) table.touch(location, uses);
  }

  /** Gives a key that was evicted too early the credit to pass probation, and to stay for a while. */
  readmit(tag: number): void {
    if (!this.isTracked) return;
    const { index } = this.store;
    for (let location = index.first(tag); location !== 0; location = index.next(tag))
      this.setCredit(location, READMISSION_CREDIT);
  }

  onCreated(tag: number): void {
    if (this.store.table.ghosts.take(tag) && this.isTracked) this.onReturned(tag);
  }

  /**
   * Adds a key that is about to be removed to the ghost queue.
   * @param keys The number of keys in the store.
   */
  remember(tag: number, freedBytes: number, keys: number): void {
    if (!this.isTracked) return;
    this.fitGhosts(keys);
    this.store.table.ghosts.add(tag, freedBytes);
  }

  fitGhosts(keys: number): void {
    this.store.table.ghosts.fit(keys, this.isTracked ? this.limiter.maxGhostBytes : 0);
  }
}
