/** A set of integers as sorted intervals. The record numbers of one value form few of them. */
export class NumberSet {
  /** The first number of each interval, and the number after its last. */
  private readonly bounds: number[] = [];

  has(number: number): boolean {
    return this.boundsUpTo(number) % 2 === 1;
  }

  add(number: number): void {
    const { bounds } = this;
    const at = this.boundsUpTo(number);
    if (at % 2 === 1) return;
    const [joinsPrevious, joinsNext] = [bounds[at - 1] === number, bounds[at] === number + 1];
    if (joinsPrevious && joinsNext) bounds.splice(at - 1, 2);
    else if (joinsPrevious) bounds[at - 1] = number + 1;
    else if (joinsNext) bounds[at] = number;
    else bounds.splice(at, 0, number, number + 1);
  }

  /** Removes and returns at most `maxCount` consecutive numbers, or returns undefined if the set is empty. */
  take(maxCount: number): { readonly from: number; readonly count: number } | undefined {
    const end = this.bounds.pop();
    const start = this.bounds.pop();
    if (start === undefined || end === undefined) return undefined;
    const from = Math.max(start, end - maxCount);
    if (from > start) this.bounds.push(start, from);
    return { from, count: end - from };
  }

  /** Returns how many bounds are at most `number`. */
  private boundsUpTo(number: number): number {
    let [low, high] = [0, this.bounds.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.bounds[middle] ?? 0) <= number) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
