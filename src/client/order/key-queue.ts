import type { DcacheError } from '../../base/errors.js';
import { appended, inserted, NO_ITEMS } from '../../base/short-lists.js';

/** The calls of one client for one key: those in flight, and behind them those that wait. */
export class KeyQueue<Call extends { readonly state: string }> {
  /** The key in Latin-1. */
  readonly name: string;
  /** The calls of the write in flight. While there is one, `readers` is 0. */
  writers: readonly Call[] | undefined;
  readers = 0;
  /** The transient error with which the latest request ended. It tells the calls that time out behind it why. */
  outage: DcacheError | undefined;
  /** The waiting calls in call order, from `head` on. One that has been sent or has ended leaves when it is first. */
  private waiting: readonly Call[] = NO_ITEMS;
  private head = 0;

  constructor(name: string) {
    this.name = name;
  }

  get isIdle(): boolean {
    return this.writers === undefined && this.readers === 0;
  }

  /** Returns the call that has waited longest. */
  first(): Call | undefined {
    while (this.head < this.waiting.length && this.waiting[this.head]?.state !== 'waiting') this.head++;
    if (2 * this.head > this.waiting.length) {
      this.waiting = this.head === this.waiting.length ? NO_ITEMS : this.waiting.slice(this.head);
      this.head = 0;
    }
    return this.head < this.waiting.length ? this.waiting[this.head] : undefined;
  }

  push(call: Call): void {
    this.waiting = appended(this.waiting, call);
  }

  /** Returns a call of a failed batch to the front. */
  unshift(call: Call): void {
    if (this.head === 0) this.waiting = inserted(this.waiting, 0, call);
    else (this.waiting as Call[])[--this.head] = call;
  }
}
