/**
 * A cache of the raw segments that an acting primary could do without because it has folded them: those that it has
 * rebuilt or sealed itself. The bytes live in the store, and eviction drops them there, oldest first.
 *
 * I59: the cache yields to values. Its memory never counts as a shortage (memory/node-memory.ts), and is given up
 * as soon as something else needs it.
 */
import { SEGMENTS_PER_STEP } from '../../base/scheduling/jobs.js';
import type { NodeMemory } from '../../core/replication/memory/node-memory.js';
import type { Segment } from '../../core/store/segments/segment.js';
import type { SegmentTable } from '../../core/store/segments/segment-table.js';
import { REGION_BYTES } from '../../base/limits.js';

interface Rebuilt {
  readonly table: SegmentTable;
  readonly bytes: number;
}

export class RebuiltCache {
  private readonly memory: NodeMemory;
  private readonly maxBytes: () => number;
  private readonly onDropped: () => void;
  private readonly entries = new Map<Segment, Rebuilt>();
  private readonly pins = new Map<Segment, number>();
  /** The segments that a learner's stream is about to send. They are evicted last, or each would be rebuilt repeatedly. */
  readonly awaited = new Set<Segment>();
  private heldBytes = 0;
  /** Where `pruneReleased` continues. */
  private unpruned: Iterator<[Segment, Rebuilt], undefined> | undefined;

  /**
   * @param maxBytes Returns the current capacity.
   * @param onDropped Called when segment bytes have been dropped from a store.
   */
  constructor(memory: NodeMemory, maxBytes: () => number, onDropped: () => void) {
    this.memory = memory;
    this.maxBytes = maxBytes;
    this.onDropped = onDropped;
  }

  /** Returns whether another `bytes` fit without evicting anything. */
  hasSpaceFor(bytes: number): boolean {
    return this.heldBytes + bytes <= this.maxBytes() && this.memory.hasCacheSpace('new', bytes);
  }

  /** Keeps the segments, even over budget, until the returned function is called. */
  pin(segments: readonly Segment[]): () => void {
    for (const segment of segments) this.pins.set(segment, (this.pins.get(segment) ?? 0) + 1);
    return () => {
      for (const segment of segments) {
        const left = (this.pins.get(segment) ?? 0) - 1;
        if (left > 0) this.pins.set(segment, left);
        else this.pins.delete(segment);
      }
      this.makeSpace();
    };
  }

  /** Adds `segment` of `table`, which must have its bytes and be folded. */
  add(table: SegmentTable, segment: Segment): void {
    if (this.entries.has(segment)) return;
    const bytes = segment.heldBytes;
    this.entries.set(segment, { table, bytes });
    this.count(bytes);
  }

  /** Evicts segments until the cache is within its capacity and the node has enough free memory. */
  makeSpace(): void {
    const { memory } = this;
    if (this.entries.size === 0) return;
    // A capacity that has fallen is approached over several calls.
    const maxBytes = Math.max(this.maxBytes(), this.heldBytes * (1 - SEGMENTS_PER_STEP / this.entries.size));
    if (memory.isShort) {
      // A small segment may keep a whole region of the pool in use, which is more than it is accounted for.
      for (const [segment, entry] of this.entries)
        if (entry.bytes < REGION_BYTES && !this.awaited.has(segment)) this.evict(segment, entry);
    }
    for (const [segment, entry] of this.entries) {
      if (this.heldBytes <= maxBytes && memory.hasCacheSpace('cached')) return;
      if (!this.awaited.has(segment)) this.evict(segment, entry);
    }
    for (const [segment, entry] of [...this.entries].reverse()) {
      if (memory.hasCacheSpace('awaited')) return;
      this.evict(segment, entry);
    }
  }

  /** Forgets the segments that the store has released or dropped itself. Each call examines the next few. */
  pruneReleased(): void {
    this.unpruned ??= this.entries.entries();
    for (let left = SEGMENTS_PER_STEP; left > 0 && this.unpruned !== undefined; left--) {
      const next = this.unpruned.next().value;
      if (next === undefined) this.unpruned = undefined;
      else if (!isCached(...next)) this.remove(...next);
    }
  }

  clear(): void {
    for (const [segment, entry] of this.entries) this.remove(segment, entry);
  }

  private evict(segment: Segment, entry: Rebuilt): void {
    if (this.pins.has(segment)) return;
    this.remove(segment, entry);
    if (isCached(segment, entry)) entry.table.dropBytes(segment.number);
    this.onDropped();
  }

  private remove(segment: Segment, { bytes }: Rebuilt): void {
    this.entries.delete(segment);
    this.awaited.delete(segment);
    this.count(-bytes);
  }

  private count(bytes: number): void {
    this.heldBytes += bytes;
    this.memory.addCached(bytes);
  }
}

function isCached(segment: Segment, { table }: Rebuilt): boolean {
  return table.maybe(segment.number) === segment && segment.isRaw && segment.state === 'sealed';
}
