/**
 * This module serializes, as numbers, all state outside the partition that a store's later decisions depend on.
 * Snapshots and the state hash use it.
 */
import { FORMAT_RULES, formatLevelOf } from '../formats.js';
import { MAX_LIFETIMES } from '../reclaim/protection.js';
import type { SegmentStore } from '../segments/segment-store.js';

/** The policies by their number in a snapshot. */
const POLICIES = ['noeviction', 'lru', 'ttl', 'lru', 'volatile-lru'] as const;
/** The policy number that stands for `lru` that keeps large values. */
const KEEPS_LARGE = 3;
/**
 * The separator before each list that a store with `supportsCollections` adds. It is lower than any number in the lists.
 */
const NEXT_LIST = -(2 ** 32);
/** The separator before the list that a store with `followsUse` adds. */
const USE_LIST = -(2 ** 33);
/** From format level 2 on, the state ends with this number minus the level. */
const LEVEL_BASE = NEXT_LIST + 1;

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
    ...store.values.otherDbKeys,
    ...(store.limiter.formats.supportsCollections
      ? [NEXT_LIST, ...store.values.lazyFree.position, NEXT_LIST, ...store.evictor.exempt.state]
      : []),
    ...(store.limiter.formats.followsUse ? [USE_LIST, ...useStateOf(store)] : []),
    ...(store.limiter.formats.hasSmallRecords ? [LEVEL_BASE - formatLevelOf(store.limiter.formats)] : []),
  ];
}

/** Restores the result of `decisionStateOf` into a new store. */
export function restoreDecisionState(store: SegmentStore, all: readonly number[]): void {
  const useAt = all.indexOf(USE_LIST);
  const state = useAt < 0 ? all : [...all.slice(0, useAt), ...all.slice(-1)];
  const [clock = 0, maxBytes = Infinity, policy = 0, descent = 0, write = 0, move = 0] = state;
  const [expiringBytes = 0, largeValues = 0, keyCount = 0] = state.slice(6);
  store.advanceClock(clock);
  store.limiter.keepsLarge = policy === KEEPS_LARGE;
  store.limiter.restore(maxBytes, POLICIES[policy] ?? 'noeviction', descent);
  store.placement.restore(write, move);
  const [lazyFreeAt, exemptAt] = [state.indexOf(NEXT_LIST), state.lastIndexOf(NEXT_LIST)];
  store.values.restore(expiringBytes, largeValues, keyCount, state.slice(21, lazyFreeAt < 0 ? undefined : lazyFreeAt));
  const level = Math.max(Number(lazyFreeAt >= 0), LEVEL_BASE - (state.at(-1) ?? 0));
  for (const rule of FORMAT_RULES.slice(0, level)) store.limiter.formats[rule] = true;
  if (lazyFreeAt >= 0) {
    store.values.lazyFree.restore(state.slice(lazyFreeAt + 1, exemptAt));
    store.evictor.exempt.restore(state.slice(exemptAt + 1, store.limiter.formats.hasSmallRecords ? -1 : undefined));
  }
  store.cleaner.restore(state.slice(9, 13));
  store.expirer.restore(state.slice(13, 17));
  store.evictor.restore(state.slice(17, 21));
  if (useAt >= 0) restoreUseState(store, all.slice(useAt + 1, -1));
}

/** The list ends with the time of each segment, which is negated for a protected one. */
function useStateOf({ limiter, values, evictor, partition: { table } }: SegmentStore): readonly number[] {
  return [
    Number(limiter.evictsCollections),
    values.use.lastTag,
    table.clock.openings,
    evictor.s3Fifo.debtBytes,
    evictor.exempt.movableBytes,
    ...(limiter.formats.adaptsProtection ? [table.protection.lifetimes] : []),
    ...[...table.all()].map(({ isProtected, usedAt }) => (isProtected ? -usedAt : usedAt)),
  ];
}

function restoreUseState(
  { limiter, values, evictor, partition: { table } }: SegmentStore,
  state: readonly number[],
): void {
  const [evictsCollections, lastTag = 0, openings = 0, debtBytes = 0, movableBytes = 0, ...rest] = state;
  const [lifetimes = MAX_LIFETIMES, ...times] = limiter.formats.adaptsProtection ? rest : [MAX_LIFETIMES, ...rest];
  table.protection.adopt(lifetimes);
  limiter.evictsCollections = evictsCollections === 1;
  values.use.lastTag = lastTag;
  table.clock.openings = openings;
  evictor.s3Fifo.debtBytes = debtBytes;
  evictor.exempt.movableBytes = movableBytes;
  evictor.exempt.exemption = evictor.exemption;
  for (const [i, segment] of [...table.all()].entries()) {
    const time = times[i] ?? openings;
    table.setAge(segment, time < 0 ? 'move' : 'write', Math.abs(time));
  }
}
