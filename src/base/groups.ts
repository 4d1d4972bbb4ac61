/** Divides items into consecutive groups of at most `maxItems` and `maxCost`. A costlier item is a group of its own. */
export function* groupsOf<Item>(
  items: Iterable<Item>,
  maxItems: number,
  maxCost: number,
  costOf: (item: Item) => number,
): Generator<Item[], void> {
  let group: Item[] = [];
  let total = 0;
  for (const item of items) {
    const cost = costOf(item);
    if (group.length > 0 && (group.length >= maxItems || total + cost > maxCost)) {
      yield group;
      [group, total] = [[], 0];
    }
    group.push(item);
    total += cost;
  }
  if (group.length > 0) yield group;
}
