/**
 * This module serializes, as numbers, all state outside the partition that a store's later decisions depend on.
 * Snapshots and the state hash use it.
 */
import type { SegmentStore } from '../segments/segment-store.js';

/** The policies by their number in a snapshot. */
const POLICIES = ['noeviction', 'lru', 'ttl', 'lru', 'volatile-lru'] as const;
/** The policy number that stands for `lru` that keeps large values. */
const KEEPS_LARGE = 3;
/**
 * The separator before each list that a store with `supportsCollections` adds. It is lower than any number in the lists.
 */
const NEXT_LIST = -(2 ** 32);
/** The last number of a store with `hasSmallRecords`. */
const SMALL_RECORDS = NEXT_LIST - 1;
/** Takes the place of that number in a store that also has `hasLargeElements`. */
const LARGE_ELEMENTS = NEXT_LIST - 2;
/** Takes its place in a store that also has `patchesAppends`. */
const PATCHED_APPENDS = NEXT_LIST - 3;

/** Returns the decision state. The policy is encoded as its index in POLICIES. */
export function decisionStateOf(store: SegmentStore): readonly number[] {
  return [
    store.clockMs,
    store.limiter.maxBytes,
    store.limiter.keepsLarge ? KEEPS_LARGE : POLICIES.indexOf(store.limiter.policy),
    store.limiter.descentBytes,
    store.placement.headOf('write'),
    store.placement.headOf('move'),
    store.values.expiringBytes,
    store.values.largeValues,
    store.values.keyCount,
    ...store.cleaner.position,
    ...store.expirer.position,
    ...store.evictor.position,
    ...store.values.marked,
    ...(store.limiter.supportsCollections
      ? [NEXT_LIST, ...store.values.lazyFree.position, NEXT_LIST, ...store.evictor.persistent.position]
      : []),
    ...(store.limiter.hasSmallRecords ? [formatMarkerOf(store)] : []),
  ];
}

function formatMarkerOf({ limiter }: SegmentStore): number {
  if (limiter.patchesAppends) return PATCHED_APPENDS;
  return limiter.hasLargeElements ? LARGE_ELEMENTS : SMALL_RECORDS;
}

/** Restores the result of `decisionStateOf` into a new store. */
export function restoreDecisionState(store: SegmentStore, state: readonly number[]): void {
  const [clock = 0, maxBytes = Infinity, policy = 0, descent = 0, write = 0, move = 0] = state;
  const [expiringBytes = 0, largeValues = 0, keyCount = 0] = state.slice(6);
  store.advanceClock(clock);
  store.limiter.keepsLarge = policy === KEEPS_LARGE;
  store.limiter.restore(maxBytes, POLICIES[policy] ?? 'noeviction', descent);
  store.placement.restore(write, move);
  const [lazyFreeAt, persistentAt] = [state.indexOf(NEXT_LIST), state.lastIndexOf(NEXT_LIST)];
  store.values.restore(expiringBytes, largeValues, keyCount, state.slice(21, lazyFreeAt < 0 ? undefined : lazyFreeAt));
  store.limiter.supportsCollections = lazyFreeAt >= 0;
  store.limiter.patchesAppends = state.at(-1) === PATCHED_APPENDS;
  store.limiter.hasLargeElements = store.limiter.patchesAppends || state.at(-1) === LARGE_ELEMENTS;
  store.limiter.hasSmallRecords = store.limiter.hasLargeElements || state.at(-1) === SMALL_RECORDS;
  if (lazyFreeAt >= 0) {
    store.values.lazyFree.restore(state.slice(lazyFreeAt + 1, persistentAt));
    store.evictor.persistent.restore(state.slice(persistentAt + 1, store.limiter.hasSmallRecords ? -1 : undefined));
  }
  store.cleaner.restore(state.slice(9, 13));
  store.expirer.restore(state.slice(13, 17));
  store.evictor.restore(state.slice(17, 21));
}
