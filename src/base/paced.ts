/**
 * Paces work on very many items by marking points at which it can yield to other work. A caller that must run
 * atomically resumes immediately, and work on few items never pauses.
 */
import { markProgress } from './progress.js';

/** A generator that yields wherever it may be interrupted. */
export type Paced<Result> = Generator<undefined, Result, undefined>;

/** The number of items between two pauses: a millisecond or two of work, even before the code is JIT-compiled. */
export const ITEMS_PER_SLICE = 2_000;
/** More items than a command with a non-atomic fallback processes in one step (redis/scripts/one-step-run.ts). */
const LARGE_ITEM_COUNT = 30_000;

export function* forEachPaced<Item>(items: Iterable<Item>, take: (item: Item) => unknown): Paced<void> {
  let count = 0;
  for (const item of items) {
    take(item);
    if (++count % ITEMS_PER_SLICE === 0) yield;
  }
}

/** Works like `forEachPaced`, but passes the `size` items between two pauses at once. */
export function* forEachSlice<Item>(
  items: readonly Item[],
  size: number,
  take: (some: readonly Item[]) => unknown,
): Paced<void> {
  for (let at = 0; at < items.length; at += size) {
    take(items.slice(at, at + size));
    if (at + size <= items.length) yield;
  }
}

/**
 * Pauses as often as work on this many items would, before any is done, so that a caller with a multi-step fallback can
 * give up at no cost.
 */
export function* yieldUpFront(items: number): Paced<void> {
  if (items < LARGE_ITEM_COUNT) return;
  for (let left = items; left > 0; left -= ITEMS_PER_SLICE) yield;
}

/** Works like `yieldUpFront` followed by `work`, and costs nothing for few items. */
export function withUpFrontYields<Result>(items: number, work: Paced<Result>): Paced<Result> {
  return items < LARGE_ITEM_COUNT ? work : afterYields(items, work);
}

function* afterYields<Result>(items: number, work: Paced<Result>): Paced<Result> {
  yield* yieldUpFront(items);
  return yield* work;
}

export function* mapPaced<Item, Mapped>(items: Iterable<Item>, make: (item: Item) => Mapped): Paced<Mapped[]> {
  const made: Mapped[] = [];
  for (const item of items) if (made.push(make(item)) % ITEMS_PER_SLICE === 0) yield;
  return made;
}

/** Joins lists, so that many short ones are paced like one long one. */
export function* chained<Item>(lists: Iterable<Iterable<Item>>): Generator<Item, void> {
  for (const list of lists) yield* list;
}

export function* filterPaced<Item>(items: Iterable<Item>, predicate: (item: Item) => boolean): Paced<Item[]> {
  const kept: Item[] = [];
  yield* forEachPaced(items, (item) => predicate(item) && kept.push(item));
  return kept;
}

/** Sorts with a stable merge sort. */
export function* sortPaced<Item>(items: readonly Item[], compare: (a: Item, b: Item) => number): Paced<Item[]> {
  if (items.length <= ITEMS_PER_SLICE) return items.toSorted(compare);
  const half = items.length >> 1;
  const lower = yield* sortPaced(items.slice(0, half), compare);
  yield;
  const upper = yield* sortPaced(items.slice(half), compare);
  let [i, j] = [0, 0];
  return yield* mapPaced(items, () => {
    const [one, other] = [lower[i] as Item, upper[j] as Item];
    const isLower = j === upper.length || (i < lower.length && compare(one, other) <= 0);
    if (isLower) i++;
    else j++;
    return isLower ? one : other;
  });
}

/** Runs all pieces without pausing. */
export function finished<Result>(pieces: Generator<undefined, Result, undefined>): Result {
  let next = pieces.next();
  for (; next.done !== true; next = pieces.next()) markProgress();
  return next.value;
}
