/**
 * Holds the entries of a partition's log that a member still retains, by index and without gaps. All entries before the
 * first have been applied and dropped. The index and epoch of the last dropped entry are remembered, for matching
 * against an Append.
 */
import { appended, NO_ITEMS } from '../../base/short-lists.js';
import { assert } from '../../base/assert.js';
import { type BufferPool, withoutRecycling } from '../../base/buffer-pool.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import { LOG_ENTRY_BYTES } from './codecs/entry-codec.js';
import type { LogEntry } from './messages.js';
import { Backlog } from './resync/backlog.js';

/** Writes the entries of one log to the disk. */
export interface LogJournal {
  /** Journals an entry, which replaces that index and all later ones. The bytes are borrowed for the call. */
  onEntry(entry: LogEntry): void;
  /** The index up to which entries are flushed, at most the last index of the log. */
  readonly flushedIndex: number;
  /** The index up to which entries are written or flushed, whichever acknowledgements wait for. */
  readonly ackableIndex: number;
  /** Whether entries have waited for the disk so long that their primary should hear of it (I172). */
  readonly isLagging: boolean;
  /** Flushes the entries without waiting for the interval. Returns false if every entry is flushed at once anyway. */
  tryRequestFlush(): boolean;
}

export class PartitionLog {
  /** The dropped entries that absent holders need. */
  readonly backlog = new Backlog();
  /** Undefined if the entries are kept only in memory. */
  journal: LogJournal | undefined;
  /**
   * The index up to which entries are known here to be committed and flushed on every member that journals them (I32).
   * It never decreases.
   */
  durableIndex = 0;
  /** The last index, equal to base + entries.length - dropped. Read-only for other classes. */
  lastIndex: number;
  /** entries[dropped] has index `base + 1`. The elements before it have been dropped. */
  private entries: (LogEntry | undefined)[] = [];
  /** For each of `entries`, the cumulative size of all entries ever appended up to and including it. */
  private ends: number[] = [];
  private baseEnd = 0;
  /** The cumulative entry costs, parallel to `ends`. It stays empty if costs are not tracked. */
  private costs: number[] = [];
  private baseCost = 0;
  private dropped = 0;
  private base: number;
  private baseEpoch: number;
  /** The pool from which entries are allocated and to which dropped ones return, so readers only borrow their bytes. */
  readonly buffers: BufferPool;
  readonly costOf: ((bytes: Uint8Array) => number) | undefined;

  /**
   * Creates an empty log after the entry at `index`, which was appended in `epoch`. With both 0, the log starts from
   * the beginning.
   * @param costOf Returns an entry's memory cost (entry-codec.ts). It is given only if memory is accounted for.
   */
  constructor(index = 0, epoch = 0, costOf?: (bytes: Uint8Array) => number, buffers = withoutRecycling()) {
    this.buffers = buffers;
    this.base = this.lastIndex = index;
    this.baseEpoch = epoch;
    this.costOf = costOf;
  }

  /** The index of the first retained entry, or lastIndex + 1 if there is none. */
  get firstIndex(): number {
    return this.base + 1;
  }

  /** The index up to which this member may acknowledge entries (I31). */
  get ackableIndex(): number {
    return this.journal === undefined ? this.lastIndex : Math.min(this.journal.ackableIndex, this.lastIndex);
  }

  get lastEpoch(): number {
    return this.entries.length === this.dropped ? this.baseEpoch : (this.entries.at(-1)?.epoch ?? 0);
  }

  /** The bytes of the retained entries. */
  get bytes(): number {
    return this.bytesBetween(this.base, this.lastIndex);
  }

  /** The memory of the retained entries, including their objects and the backlog. */
  get heldBytes(): number {
    return this.bytes + (this.entries.length - this.dropped) * LOG_ENTRY_BYTES + this.backlog.heldBytes;
  }

  /**
   * Returns the cumulative cost of the entries through `index`, on a scale specific to this log. The index is clamped
   * to the retained range.
   */
  costAt(index: number): number {
    if (this.costOf === undefined || index <= this.base) return this.baseCost;
    return this.costs[Math.min(this.entries.length, this.dropped + index - this.base) - 1] ?? this.baseCost;
  }

  /** Returns the epoch of the entry at `index`, for firstIndex - 1 .. lastIndex, and otherwise undefined. */
  epochAt(index: number): number | undefined {
    return index === this.base ? this.baseEpoch : this.entryAt(index)?.epoch;
  }

  /** Returns the entry at `index`, or undefined outside firstIndex..lastIndex. */
  entryAt(index: number): LogEntry | undefined {
    return index > this.base ? this.entries[this.dropped + index - this.base - 1] : undefined;
  }

  /** Returns the entry at `index`, which must be in firstIndex..lastIndex. */
  get(index: number): LogEntry {
    const entry = this.entryAt(index);
    if (entry === undefined) assert(false, 'the entry is held');
    return entry;
  }

  /** Returns the bytes of the retained entries after `after`, up to and including `index`. */
  bytesBetween(after: number, index: number): number {
    return index <= after ? 0 : this.endOf(index) - this.endOf(after);
  }

  /** Appends entries that follow the last one, and takes ownership of them. */
  append(entries: readonly LogEntry[]): void {
    for (const entry of entries) this.push(entry);
  }

  /** Works like `append`, for one entry. */
  push(entry: LogEntry): void {
    assert(entry.index === this.lastIndex + 1, 'entries are appended without gaps');
    assert(entry.epoch >= this.lastEpoch, 'epochs never decrease along a log');
    const end = this.endOf(this.lastIndex) + entry.bytes.length;
    const cost = this.costOf && this.costAt(this.lastIndex) + this.costOf(entry.bytes);
    this.entries.push(entry);
    this.ends.push(end);
    this.lastIndex++;
    if (cost !== undefined) this.costs.push(cost);
    this.journal?.onEntry(entry);
  }

  /** Appends copies of entries whose bytes are borrowed. */
  appendCopies(entries: readonly LogEntry[]): void {
    for (const { index, epoch, bytes } of entries) this.push({ index, epoch, bytes: this.buffers.copy(bytes) });
  }

  /** Drops the entries from `index` on. `index` must be above the already dropped prefix. */
  truncateFrom(index: number): void {
    assert(index > this.base, 'only retained entries are truncated');
    const first = Math.min(this.entries.length, this.dropped + index - this.base - 1);
    this.entries.length = this.ends.length = first;
    this.lastIndex = this.base + first - this.dropped;
    if (this.costOf !== undefined) this.costs.length = first;
  }

  /**
   * Returns the retained entries from `from` to `to` inclusive, limited to `maxBytes` but including at least the first.
   * `from` must be at least firstIndex.
   */
  slice(from: number, to: number, maxBytes: number): readonly LogEntry[] {
    assert(from > this.base, 'dropped entries are not asked for');
    let found: readonly LogEntry[] = NO_ITEMS;
    let bytes = 0;
    for (let index = from; index <= to; index++) {
      const entry = this.entryAt(index);
      if (entry === undefined) break;
      bytes += entry.bytes.length;
      if (found.length > 0 && bytes > maxBytes) break;
      found = appended(found, entry);
    }
    return found;
  }

  /** Drops the retained entries up to and including `index`. */
  dropThrough(index: number): void {
    const end = Math.min(index, this.lastIndex);
    while (this.base < end) {
      const entry = this.entries[this.dropped];
      if (entry !== undefined && this.backlog.start !== undefined) this.backlog.onDropped(entry, this.baseEpoch);
      this.baseEpoch = entry?.epoch ?? 0;
      if (entry !== undefined) this.buffers.release(entry.bytes);
      this.baseEnd = this.ends[this.dropped] ?? this.baseEnd;
      this.baseCost = this.costs[this.dropped] ?? this.baseCost;
      this.entries[this.dropped] = undefined;
      this.dropped++;
      this.base++;
    }
    if (this.dropped < THRESHOLDS.droppedLogSlots || this.dropped * 2 < this.entries.length) return;
    this.entries = this.entries.slice(this.dropped);
    this.ends = this.ends.slice(this.dropped);
    this.costs = this.costs.slice(this.dropped);
    this.dropped = 0;
  }

  /** Returns the cumulative end offset of the entry at `index`, clamped to the entries still held. */
  private endOf(index: number): number {
    if (index <= this.base) return this.baseEnd;
    return this.ends[Math.min(this.entries.length, this.dropped + index - this.base) - 1] ?? this.baseEnd;
  }
}
