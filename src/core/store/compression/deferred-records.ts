/**
 * This module queues the records that were written uncompressed, by their index tags, which survive cleaning. A record
 * waits for about a second, so that one which is overwritten or deleted sooner is never compressed.
 */
import { THRESHOLDS } from '../../../base/thresholds.js';

const DELAY_MS = 1_000;

export class DeferredRecords {
  /** Whether there are uncompressed records that are not in the queue. The caller resets it. */
  isIncomplete = false;
  /** The sizes of the records by tag, in two generations. */
  private waiting = new Map<number, number>();
  private due = new Map<number, number>();
  private waitingBytes = 0;
  private dueBytesTotal = 0;
  private waitingSinceMs = Infinity;

  get dueBytes(): number {
    return this.dueBytesTotal;
  }

  get isEmpty(): boolean {
    return this.waiting.size + this.due.size === 0;
  }

  /** Whether records are due, or would be at any time. */
  get isUrgent(): boolean {
    return this.due.size > 0 || this.waitingBytes >= THRESHOLDS.waitingRecordBytes;
  }

  add(tag: number, bytes: number): void {
    if (this.waiting.has(tag) || this.due.has(tag)) return;
    if (this.waiting.size + this.due.size >= THRESHOLDS.waitingRecords) return void (this.isIncomplete = true);
    this.waiting.set(tag, bytes);
    this.waitingBytes += bytes;
  }

  /** Makes the waiting records due if their time has come. */
  advance(nowMs: number, mayWait: boolean): void {
    if (this.waiting.size === 0) return;
    this.waitingSinceMs = Math.min(this.waitingSinceMs, nowMs);
    if (mayWait && nowMs - this.waitingSinceMs < DELAY_MS && this.waitingBytes < THRESHOLDS.waitingRecordBytes) return;
    if (this.due.size === 0) [this.due, this.waiting] = [this.waiting, this.due];
    else for (const [tag, bytes] of this.waiting) this.due.set(tag, bytes);
    this.waiting.clear();
    this.dueBytesTotal += this.waitingBytes;
    this.waitingBytes = 0;
    this.waitingSinceMs = Infinity;
  }

  /** Removes and yields the tags of the due records, oldest first. */
  *takeDue(): Generator<number> {
    for (const [tag, bytes] of this.due) {
      this.due.delete(tag);
      this.dueBytesTotal = this.due.size === 0 ? 0 : this.dueBytesTotal - bytes;
      yield tag;
    }
  }
}
