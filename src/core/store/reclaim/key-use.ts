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
import type { GhostKind } from './ghost-queue.js';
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

  /** @param keys The number of keys in the store, here and below. */
  onCreated(tag: number, keys: number): void {
    const kind = this.store.table.ghosts.take(tag);
    if (kind === undefined || !this.isTracked) return;
    this.onGhostRequested(kind, keys);
    this.onReturned(tag);
  }

  /** Notes that a read has not found the key. It changes no replicated state. */
  onMiss(key: Uint8Array, keys: number): void {
    const { ghosts, protection } = this.store.table;
    if (ghosts.heldBytes === 0 || !this.isTracked) return;
    const tag = this.store.keyTag(key);
    const kind = ghosts.settle(tag);
    this.onGhostRequested(kind, keys);
    if (kind === 'unused' && protection.tryDenyReadmission(keys)) ghosts.take(tag);
  }

  /** Call it before the key's first record, at `location`, is removed. */
  onEvicted(tag: number, location: Location, freedBytes: number, keys: number): void {
    if (!this.isTracked) return;
    const wasUsed = this.creditOf(location) > 0;
    this.remember(tag, wasUsed ? 'used' : 'unused', freedBytes, keys);
    this.store.table.protection.onEvicted(wasUsed, keys);
    this.maybeAdoptProtection();
  }

  /** Adds a key that is about to be removed to the ghost queue. */
  remember(tag: number, kind: GhostKind, freedBytes: number, keys: number): void {
    this.fitGhosts(keys);
    this.store.table.ghosts.add(tag, kind, freedBytes);
  }

  fitGhosts(keys: number): void {
    this.store.table.ghosts.fit(keys, this.isTracked ? this.limiter.maxGhostBytes : 0);
  }

  private onGhostRequested(kind: GhostKind | undefined, keys: number): void {
    if (kind === undefined || kind === 'settled') return;
    this.store.table.protection.onMissed(kind === 'used', keys);
    this.maybeAdoptProtection();
  }

  /** A primary in ecc mode decides alone. Raft replicas take the protection from the log. */
  private maybeAdoptProtection(): void {
    const { protection } = this.store.table;
    if (this.limiter.usesNodeLimit) protection.adopt(protection.wantedLifetimes);
  }
}
