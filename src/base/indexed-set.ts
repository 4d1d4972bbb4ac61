/**
 * What is under way, where much comes and goes. A Set or Map of it is dear: V8 gives it a new table every so often, and each old one keeps alive
 * what was in it, and the tables that came after it, until everything is collected. That was a quarter of the processor time of a node
 * that forwards.
 */
export interface IndexedSetItem {
  /** The bag's own; -1 while it is in none. */
  place: number;
}

export class IndexedSet<Item extends IndexedSetItem> {
  private readonly items: Item[] = [];

  get size(): number {
    return this.items.length;
  }

  /** In no order that means anything. Borrowed: not to be held on to while something is added or taken out. */
  get all(): readonly Item[] {
    return this.items;
  }

  /** @param item in no bag */
  add(item: Item): void {
    item.place = this.items.length;
    this.items.push(item);
  }

  /** False if it was not there. */
  delete(item: Item): boolean {
    const { place } = item;
    if (this.items[place] !== item) return false;
    const last = this.items.pop();
    if (last !== undefined && last !== item) {
      this.items[place] = last;
      last.place = place;
    }
    item.place = -1;
    return true;
  }
}
