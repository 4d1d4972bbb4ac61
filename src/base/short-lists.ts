/**
 * Builds the lists of the request path, which mostly have one item. The first `push` to an empty array reserves space for
 * 17, which triples its size.
 */
export const NO_ITEMS: readonly never[] = [];

/** Returns the list with the item at its end. It takes ownership of `list`, which it may change. */
export function appended<Item>(list: readonly Item[], item: Item): readonly Item[] {
  if (list.length === 0) return [item];
  (list as Item[]).push(item);
  return list;
}

/** Works like `appended`, for any position. */
export function inserted<Item>(list: readonly Item[], at: number, item: Item): readonly Item[] {
  if (at === list.length) return appended(list, item);
  (list as Item[]).splice(at, 0, item);
  return list;
}
