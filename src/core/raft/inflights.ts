/**
 * Tracks the `append` messages with entries that are in flight to one follower, as a window limited in messages and
 * payload bytes. Acknowledging an index frees every message up to it, so a lost acknowledgement costs nothing.
 */
import { assert } from '../../base/assert.js';

export class Inflights {
  private readonly maxMessages: number;
  private readonly maxBytes: number;
  /** The last index and payload size of each message, in sending order. Those before `head` have been freed. */
  private window: { readonly lastIndex: number; readonly bytes: number }[] = [];
  private head = 0;
  private totalBytes = 0;

  constructor(maxMessages: number, maxBytes: number) {
    this.maxMessages = maxMessages;
    this.maxBytes = maxBytes;
  }

  get count(): number {
    return this.window.length - this.head;
  }

  /**
   * Whether the window is full. The bytes may overshoot by the one message that crossed the limit, so that a large
   * entry can be sent at all.
   */
  get full(): boolean {
    return this.count >= this.maxMessages || this.totalBytes >= this.maxBytes;
  }

  /** Records a sent message that ends at `lastIndex`. The window must not be {@link full}. */
  add(lastIndex: number, bytes: number): void {
    assert(!this.full, 'a message is sent only while the window is open');
    this.window.push({ lastIndex, bytes });
    this.totalBytes += bytes;
  }

  /** Frees the messages that end at or before `index`. */
  freeUpTo(index: number): void {
    for (let oldest = this.window[this.head]; oldest && oldest.lastIndex <= index; oldest = this.window[this.head]) {
      this.totalBytes -= oldest.bytes;
      this.head++;
    }
    if (this.head === this.window.length) this.reset();
    else if (this.head > 64 && this.head * 2 > this.window.length) {
      this.window = this.window.slice(this.head);
      this.head = 0;
    }
  }

  reset(): void {
    this.window = [];
    this.head = 0;
    this.totalBytes = 0;
  }
}
