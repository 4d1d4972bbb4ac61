/**
 * Tracks the order that results reveal, such as the order of versions, which determines what must be linearized first.
 */
import type { Operation } from './operation.js';

/**
 * Holds items that must be taken in ascending order of their numbers; items without a number may be taken at any time.
 * Taking and restoring cost constant time, provided that items are restored in reverse order.
 */
export class RankOrder {
  /** The rung of each item, or -1 for none. Rungs are the ranks of the distinct numbers. */
  private readonly rankOf: Int32Array;
  /** Items left on each rung. */
  private readonly left: Int32Array;
  /** The lowest rung with items left. */
  private lowest = 0;

  constructor(numbers: readonly (number | undefined)[]) {
    const distinct = [...new Set(numbers)].filter((number) => number !== undefined).sort((a, b) => a - b);
    const ranks = new Map(distinct.map((number, rank) => [number, rank]));
    this.rankOf = Int32Array.from(numbers, (number) => (number === undefined ? -1 : (ranks.get(number) ?? -1)));
    this.left = new Int32Array(distinct.length);
    for (const rank of this.rankOf) if (rank >= 0) this.adjustRemaining(rank, 1);
  }

  /** Whether no item with a lower number is left. */
  allows(item: number): boolean {
    return this.rank(item) <= this.lowest;
  }

  take(item: number): void {
    const rank = this.rank(item);
    if (rank < 0) return;
    this.adjustRemaining(rank, -1);
    while (this.lowest < this.left.length && this.left[this.lowest] === 0) this.lowest++;
  }

  restore(item: number): void {
    const rank = this.rank(item);
    if (rank < 0) return;
    this.adjustRemaining(rank, 1);
    this.lowest = Math.min(this.lowest, rank);
  }

  private rank(item: number): number {
    return this.rankOf[item] ?? -1;
  }

  private adjustRemaining(rank: number, by: number): void {
    this.left[rank] = (this.left[rank] ?? 0) + by;
  }
}

/**
 * Returns whether an operation returned before one with a lower order was invoked, so that no linearization can exist.
 * @param answered In the order of invocation.
 */
export function orderContradictsTime(
  answered: readonly { readonly operation: Operation<unknown, unknown>; readonly order: number | undefined }[],
): boolean {
  const byReturn = [...answered].sort((a, b) => a.operation.returnedAt - b.operation.returnedAt);
  let returned = 0;
  let highest = -Infinity;
  for (const { operation, order } of answered) {
    for (let next = byReturn[returned]; next !== undefined; next = byReturn[++returned]) {
      if (next.operation.returnedAt >= operation.invokedAt) break;
      highest = Math.max(highest, next.order ?? -Infinity);
    }
    if (order !== undefined && order < highest) return true;
  }
  return false;
}
