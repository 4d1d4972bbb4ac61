/** Everything beside its partition that later decisions of a store depend on, as numbers: for snapshots, and the hash of its state. */
import { POLICIES } from '../reclaim/memory-cap.js';
import type { SegmentStore } from '../segments/segment-store.js';

/** In place of a policy: `lru` that keeps large values. */
const KEEPS_LARGE = POLICIES.length;
/** Before each list that a store has which knows collections. No number in them is as low. */
const NEXT_LIST = -(2 ** 32);

/** The policy by its place in the list, or the one behind it. */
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
  ];
}

/** A new store takes over what `decisionStateOf` gave. */
export function restoreDecisionState(store: SegmentStore, state: readonly number[]): void {
  const [clock = 0, maxBytes = Infinity, policy = 0, descent = 0, write = 0, move = 0] = state;
  const [expiringBytes = 0, largeValues = 0, keyCount = 0] = state.slice(6);
  store.advanceClock(clock);
  store.cap.keepsLarge = policy === KEEPS_LARGE;
  store.cap.restore(maxBytes, store.cap.keepsLarge ? 'lru' : (POLICIES[policy] ?? 'noeviction'), descent);
  store.placement.restore(write, move);
  const [remains, lasting] = [state.indexOf(NEXT_LIST), state.lastIndexOf(NEXT_LIST)];
  store.values.restore(expiringBytes, largeValues, keyCount, state.slice(21, remains < 0 ? undefined : remains));
  store.cap.knowsCollections = remains >= 0;
  if (remains >= 0) {
    store.values.remains.restore(state.slice(remains + 1, lasting));
    store.evictor.lasting.restore(state.slice(lasting + 1));
  }
  store.cleaner.restore(state.slice(9, 13));
  store.expirer.restore(state.slice(13, 17));
  store.evictor.restore(state.slice(17, 21));
}
