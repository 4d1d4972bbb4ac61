/**
 * An ordered list of the numbers 0..count-1 that supports temporary removal, stored as a doubly linked list in two
 * arrays. The item removed last is restored first, and so finds its neighbours unchanged (Knuth's dancing links).
 */
export class OpenList {
  readonly count: number;
  /** Node `count` is the sentinel. */
  private readonly next: Int32Array;
  private readonly previous: Int32Array;

  constructor(count: number) {
    this.count = count;
    this.next = Int32Array.from({ length: count + 1 }, (_, index) => (index === count ? 0 : index + 1));
    this.previous = Int32Array.from({ length: count + 1 }, (_, index) => (index === 0 ? count : index - 1));
  }

  /** Returns the first remaining number, or `count` if there is none. */
  first(): number {
    return this.after(this.count);
  }

  /** Returns the next remaining number, or `count` if there is none. */
  after(number: number): number {
    return this.next[number] ?? this.count;
  }

  take(number: number): void {
    const next = this.after(number);
    const previous = this.previous[number] ?? this.count;
    this.next[previous] = next;
    this.previous[next] = previous;
  }

  restore(number: number): void {
    this.next[this.previous[number] ?? this.count] = number;
    this.previous[this.after(number)] = number;
  }
}
