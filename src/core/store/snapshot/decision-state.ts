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
 * The separator before each list that a store with `knowsCollections` adds. It is lower than any number in the lists.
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
    store.cap.maxBytes,
    store.cap.keepsLarge ? KEEPS_LARGE : POLICIES.indexOf(store.cap.policy),
    store.cap.descentBytes,
    store.placement.headOf('write'),
    store.placement.headOf('move'),
    store.values.expiringBytes,
    store.values.largeValues,
    store.values.keyCount,
    ...store.cleaner.position,
    ...store.expirer.position,
    ...store.evictor.position,
    ...store.values.marked,
    ...(store.cap.knowsCollections
      ? [NEXT_LIST, ...store.values.remains.position, NEXT_LIST, ...store.evictor.lasting.position]
      : []),
    ...(store.cap.hasSmallRecords ? [formatMarkerOf(store)] : []),
  ];
}

function formatMarkerOf({ cap }: SegmentStore): number {
  if (cap.patchesAppends) return PATCHED_APPENDS;
  return cap.hasLargeElements ? LARGE_ELEMENTS : SMALL_RECORDS;
}

/** Restores the result of `decisionStateOf` into a new store. */
export function restoreDecisionState(store: SegmentStore, state: readonly number[]): void {
  const [clock = 0, maxBytes = Infinity, policy = 0, descent = 0, write = 0, move = 0] = state;
  const [expiringBytes = 0, largeValues = 0, keyCount = 0] = state.slice(6);
  store.advanceClock(clock);
  store.cap.keepsLarge = policy === KEEPS_LARGE;
  store.cap.restore(maxBytes, POLICIES[policy] ?? 'noeviction', descent);
  store.placement.restore(write, move);
  const [remains, lasting] = [state.indexOf(NEXT_LIST), state.lastIndexOf(NEXT_LIST)];
  store.values.restore(expiringBytes, largeValues, keyCount, state.slice(21, remains < 0 ? undefined : remains));
  store.cap.knowsCollections = remains >= 0;
  store.cap.patchesAppends = state.at(-1) === PATCHED_APPENDS;
  store.cap.hasLargeElements = store.cap.patchesAppends || state.at(-1) === LARGE_ELEMENTS;
  store.cap.hasSmallRecords = store.cap.hasLargeElements || state.at(-1) === SMALL_RECORDS;
  if (remains >= 0) {
    store.values.remains.restore(state.slice(remains + 1, lasting));
    store.evictor.lasting.restore(state.slice(lasting + 1, store.cap.hasSmallRecords ? -1 : undefined));
  }
  store.cleaner.restore(state.slice(9, 13));
  store.expirer.restore(state.slice(13, 17));
  store.evictor.restore(state.slice(17, 21));
}
