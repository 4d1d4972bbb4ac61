/** Keeps an internal error in one item of a batch from the others (docs/internals/containment.md). */

/**
 * Encodes a batch. If that throws, it tries each item alone, and encodes the batch again.
 * @param replace Returns what takes the place of an item that fails.
 */
export function encodeEach<Item, Encoded>(
  items: readonly Item[],
  encode: (items: readonly Item[]) => Encoded,
  replace: (item: Item, error: unknown) => readonly Item[],
): Encoded {
  try {
    return encode(items);
  } catch (error) {
    let hasCulprit = false;
    const kept = items.flatMap((item) => {
      try {
        encode([item]);
        return [item];
      } catch (own) {
        hasCulprit = true;
        return replace(item, own);
      }
    });
    if (!hasCulprit) throw error;
    return encode(kept);
  }
}
