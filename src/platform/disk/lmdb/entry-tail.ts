/**
 * This module caches the newest log entries in memory, so that replication to followers that keep up never reads the
 * disk. The entries are contiguous up to the end of the log. Older ones are dropped when the size exceeds the limit,
 * but the last entry always stays.
 */
import { assert } from '../../../base/assert.js';
import { entryBytes } from '../../../core/raft/entry-size.js';
import type { Entry } from '../../../core/raft/types.js';

/** The list is compacted when this many slots at its front are empty and they make up half of it. */
const COMPACT_THRESHOLD = 1_024;

export class EntryTail {
  private readonly maxBytes: number;
  /** `list[head]` is the oldest retained entry. The elements before it are empty. */
  private list: (Entry | undefined)[] = [];
  private head = 0;
  private bytes = 0;

  /** @param maxBytes The limit on the sum of entryBytes. */
  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }

  /** Returns the index of the oldest cached entry, or undefined if there is none. */
  firstIndex(): number | undefined {
    return this.list[this.head]?.index;
  }

  get(index: number): Entry | undefined {
    const first = this.firstIndex();
    return first === undefined || index < first ? undefined : this.list[this.head + index - first];
  }

  /** Adds `entry`, replacing the entry at its index and all later ones. */
  push(entry: Entry): void {
    this.truncateFrom(entry.index);
    assert(this.list.length === this.head || this.list.at(-1)?.index === entry.index - 1, 'the tail is contiguous');
    this.list.push(entry);
    this.bytes += entryBytes(entry);
    while (this.bytes > this.maxBytes && this.list.length - this.head > 1) this.dropOldest();
  }

  /** Drops the entries from `index` on. */
  truncateFrom(index: number): void {
    for (let last = this.list.at(-1); last !== undefined && last.index >= index; last = this.list.at(-1)) {
      this.bytes -= entryBytes(last);
      this.list.pop();
    }
    if (this.list.length === this.head) this.clear();
  }

  /** Drops the entries up to and including `index`. */
  dropThrough(index: number): void {
    for (let first = this.firstIndex(); first !== undefined && first <= index; first = this.firstIndex()) {
      this.dropOldest();
    }
  }

  clear(): void {
    this.list = [];
    this.head = 0;
    this.bytes = 0;
  }

  private dropOldest(): void {
    const oldest = this.list[this.head];
    if (oldest === undefined) return;
    this.bytes -= entryBytes(oldest);
    this.list[this.head] = undefined;
    this.head += 1;
    if (this.head >= COMPACT_THRESHOLD && this.head * 2 >= this.list.length) {
      this.list = this.list.slice(this.head);
      this.head = 0;
    }
    if (this.list.length === this.head) this.clear();
  }
}
