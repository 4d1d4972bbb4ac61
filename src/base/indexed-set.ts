/**
 * An array-backed set for in-flight items with high churn. A Set or Map is expensive for these: V8 periodically gives
 * it a new table, and each old table keeps its contents and all later tables alive until a full collection. That cost a
 * quarter of the CPU time of a forwarding node.
 */
export interface IndexedSetItem {
  /** The item's index, maintained by the set; -1 while the item is in no set. */
  index: number;
}

export class IndexedSet<Item extends IndexedSetItem> {
  private readonly items: Item[] = [];

  get size(): number {
    return this.items.length;
  }

  /** The items, in unspecified order. The array is borrowed and must not be held across additions or deletions. */
  get all(): readonly Item[] {
    return this.items;
  }

  /** @param item An item that is not in any set. */
  add(item: Item): void {
    item.index = this.items.length;
    this.items.push(item);
  }

  /** Removes the item. Returns false if it was not in the set. */
  delete(item: Item): boolean {
    const { index } = item;
    if (this.items[index] !== item) return false;
    const last = this.items.pop();
    if (last !== undefined && last !== item) {
      this.items[index] = last;
      last.index = index;
    }
    item.index = -1;
    return true;
  }
}
