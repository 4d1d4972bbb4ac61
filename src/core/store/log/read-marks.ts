/**
 * This module collects the uses of keys that only one node of raft mode knows of, until it logs them as a leader. They are
 * not part of the replicated state. A mark is a key's tag. From cluster version 13 on, a tag is listed twice in a row if
 * its key has returned from the ghost queue.
 */
import { LIMITS } from '../../../base/limits.js';
import type { KeyUse } from '../reclaim/key-use.js';

export class ReadMarks {
  /** Whether the key has returned, by tag. */
  private readonly pending = new Map<number, boolean>();

  get count(): number {
    return this.pending.size;
  }

  add(tag: number, hasReturned: boolean): void {
    if (this.pending.size < LIMITS.maxReadMarks && this.pending.get(tag) !== true) this.pending.set(tag, hasReturned);
  }

  take(): readonly number[] {
    const marks: number[] = [];
    for (const [tag, hasReturned] of this.pending) {
      marks.push(tag);
      if (hasReturned) marks.push(tag);
    }
    this.pending.clear();
    return marks;
  }

  /** Applies logged marks. */
  apply(marks: readonly number[], use: KeyUse): void {
    for (const [i, tag] of marks.entries()) {
      if (tag === marks[i - 1]) use.readmit(tag);
      else use.touch(tag);
      // A follower has noted some of the same marks, which it must not log again as a leader.
      if (tag === marks[i - 1] || this.pending.get(tag) === false) this.pending.delete(tag);
    }
  }
}
