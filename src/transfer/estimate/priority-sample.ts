/**
 * Samples a stream of items in bounded memory, each with a probability proportional to its size. An item that holds
 * much of the total is therefore always included.
 *
 * This is priority sampling (Duffield, Lund, Thorup, "Priority sampling for estimation of arbitrary subset sums", JACM
 * 2007): an item's priority is its size divided by a uniform random number, and those above a threshold are kept. The
 * threshold rises whenever their cost exceeds the budget.
 */
import { Prng } from '../../base/prng.js';

export interface Weighted<Item> {
  readonly item: Item;
  /** The number of items that it stands for. It is exactly 1 for an item that was certain to be included. */
  readonly weight: number;
}

interface Entry<Item> {
  readonly item: Item;
  readonly size: number;
  readonly cost: number;
  readonly priority: number;
}

/** The entries are sorted only when they exceed the budget by this factor, which amortizes the sort. */
const TRIM_FACTOR = 1.25;

export class PrioritySample<Item> {
  private readonly budget: number;
  private readonly costOf: (item: Item) => number;
  /** The seed is fixed, so that the same input gives the same result. */
  private readonly random = new Prng(1);
  private readonly entries: Entry<Item>[] = [];
  private cost = 0;
  private threshold = 0;
  private totalSize = 0;

  /** @param costOf Returns the cost of keeping an item, which must be far below the budget. */
  constructor(budget: number, costOf: (item: Item) => number) {
    this.budget = budget;
    this.costOf = costOf;
  }

  /** @param load Is called only if the item enters the sample. */
  offer(size: number, load: () => Item): void {
    this.totalSize += size;
    const priority = (size * 2 ** 32) / (this.random.uint32() + 1);
    if (priority <= this.threshold) return;
    const item = load();
    const cost = this.costOf(item);
    this.entries.push({ item, size, cost, priority });
    this.cost += cost;
    if (this.cost > TRIM_FACTOR * this.budget) this.trim();
  }

  items(): readonly Item[] {
    this.trim();
    return this.entries.map(({ item }) => item);
  }

  /**
   * Returns the sample. The weighted sizes add up to the exact total, which removes most of the sampling error.
   * @param isUsable Returns false for an item to leave out. Others stand in for it, unless it stood only for itself.
   */
  weighted(isUsable: (item: Item) => boolean = () => true): readonly Weighted<Item>[] {
    this.trim();
    const { threshold } = this;
    const usable = this.entries.filter(({ item }) => isUsable(item));
    const certainSize = this.entries.reduce((sum, { size }) => sum + (size >= threshold ? size : 0), 0);
    const sizePerDraw = (this.totalSize - certainSize) / usable.filter(({ size }) => size < threshold).length;
    return usable.map(({ item, size }) => ({ item, weight: size >= threshold ? 1 : sizePerDraw / size }));
  }

  private trim(): void {
    if (this.cost <= this.budget) return;
    const { entries } = this;
    entries.sort((a, b) => b.priority - a.priority);
    for (let last; this.cost > this.budget && (last = entries.pop()) !== undefined;) {
      this.cost -= last.cost;
      this.threshold = last.priority;
    }
  }
}
