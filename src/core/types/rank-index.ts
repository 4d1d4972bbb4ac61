/**
 * Finds the leaves of one state of a counted B+ tree by rank, without reading its branches again. The index grows by
 * one branch at a time as reads pass through them, so it is never rebuilt as a whole, and may be dropped at any time.
 */
import type { Page } from './page.js';

/** The ranks and page numbers of a branch's children. It holds no separators, and refers to no stored bytes. */
export class RankIndex {
  /** For each child, its page number and the number of elements up to its end. */
  private readonly children: number[];

  constructor(branch: Page) {
    let end = 0;
    const children: number[] = [];
    for (let index = 0; index < branch.length; index++)
      children.push(branch.numberAt(index), (end += branch.countAt(index)));
    // The copy has no spare capacity.
    this.children = children.slice();
  }

  get length(): number {
    return this.children.length >>> 1;
  }

  numberAt(index: number): number {
    return this.children[2 * index] ?? 0;
  }

  countBefore(index: number): number {
    return index === 0 ? 0 : (this.children[2 * index - 1] ?? 0);
  }

  countAt(index: number): number {
    return this.countBefore(index + 1) - this.countBefore(index);
  }

  /** Returns the index of the child that holds the element at `rank`. */
  childAt(rank: number): number {
    let low = 0;
    for (let high = this.length - 1; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.countBefore(middle + 1) > rank) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}
