import { describe, expect, test } from 'vitest';
import { defaultGroups } from '../../../../src/core/cluster/default-layout.js';
import { applyMapCommand } from '../../../../src/core/cluster/map/apply-map-command.js';
import { EMPTY_MAP, type ClusterMap } from '../../../../src/core/cluster/map/cluster-map.js';
import type { MapCommand } from '../../../../src/core/cluster/map/map-commands.js';
import { groupsAwaitingRoom, planReplacement } from '../../../../src/core/cluster/placement/replacement-plan.js';
import { shardPositionsHeld } from '../../../../src/core/cluster/placement/shard-counts.js';
import { applyAll, groupOf, incarnationOf, incarnations, newMap, node, nodes } from '../some-maps.js';
import { NOW, observe, planMapChange, TIMINGS } from '../some-observations.js';

/** RS(3, 2) of n1 to n5, of which n3 is out of all groups. */
const MAP = newMap(3, 2);
const OUT = applyAll(
  MAP,
  MAP.groups.map(({ id }) => ({ type: 'remove', group: id, epoch: 1, member: incarnationOf(3) }) as const),
);
/** The observation of n3, which has been silent for a long time. */
const DOWN = { 3: { incarnation: 0, leased: false } };
const without = (count: number, ...removed: number[]) => nodes(count).filter((id) => !removed.map(node).includes(id));

type Changes = Parameters<typeof observe>[2];

/**
 * Returns observations with the first `count` nodes up, except for `changes`, and with all but the `removed` ones as
 * members.
 */
function plan(
  map: ClusterMap,
  id: number,
  count: number,
  changes: Changes,
  removed: readonly number[],
  replaceAfterMs = 0,
) {
  const members = without(count, ...removed);
  const leaderSinceMs = NOW - MINUTES_10;
  return planReplacement(
    map,
    groupOf(map, id),
    observe(map, count, changes, { members, replaceAfterMs, leaderSinceMs }),
  );
}

const MINUTES_10 = 600_000;
const silentFor = (heardMsAgo: number) => ({ heardMsAgo, leased: false });

const replaced = (group: number, by: number, holder = 3, epoch = 2): MapCommand => ({
  type: 'replace-holder',
  group,
  epoch,
  holder: node(holder),
  by: node(by),
});

describe('another node gets the position of a holder', () => {
  test('that was removed from the cluster', () => {
    expect(plan(OUT, 0, 6, DOWN, [3])).toEqual(replaced(0, 6));
    expect(planMapChange(OUT, observe(OUT, 6, DOWN, { members: without(6, 3) }))).toEqual(replaced(0, 6));
  });

  test('not of one that is only temporarily down, nor while the node list is unknown', () => {
    expect(plan(OUT, 0, 6, DOWN, [])).toBeUndefined();
    expect(plan(OUT, 0, 6, { 3: silentFor(MINUTES_10 - 1) }, [], MINUTES_10)).toBeUndefined();
    expect(plan(OUT, 0, 6, { 3: silentFor(50) }, [], MINUTES_10)).toBeUndefined();
    expect(planReplacement(OUT, groupOf(OUT), observe(OUT, 6, DOWN))).toBeUndefined();
  });

  test('that is silent for the replacement delay (I15)', () => {
    expect(plan(OUT, 0, 6, { 3: silentFor(MINUTES_10) }, [], MINUTES_10)).toEqual(replaced(0, 6));
    expect(plan(OUT, 0, 6, { 3: silentFor(MINUTES_10) }, [])).toBeUndefined();
  });

  test('that this leader has never heard from, counted from its election', () => {
    const since = (leaderSinceMs: number) => ({ members: nodes(6), replaceAfterMs: MINUTES_10, leaderSinceMs });
    const planned = (leaderSinceMs: number) =>
      planReplacement(OUT, groupOf(OUT), observe(OUT, 6, DOWN, since(leaderSinceMs)));
    expect(planned(NOW - MINUTES_10 + 1)).toBeUndefined();
    expect(planned(NOW - MINUTES_10)).toEqual(replaced(0, 6));
  });

  test('not of one whose heartbeats may still be queued at a stalled leader', () => {
    const held = (awakeSinceMs: number) => ({ members: nodes(6), replaceAfterMs: MINUTES_10, awakeSinceMs });
    const planned = (awakeSinceMs: number) =>
      planReplacement(OUT, groupOf(OUT), observe(OUT, 6, { 3: silentFor(MINUTES_10) }, held(awakeSinceMs)));
    expect(planned(NOW - 1)).toBeUndefined();
    expect(planned(NOW - MINUTES_10)).toEqual(replaced(0, 6));
  });

  test('not of one that only counts as late, however short the wait is', () => {
    const silent = silentFor(TIMINGS.heartbeatTimeoutMs - 1);
    expect(plan(OUT, 0, 6, { 3: silent }, [], 1)).toBeUndefined();
    expect(plan(OUT, 0, 6, { 3: silentFor(TIMINGS.heartbeatTimeoutMs) }, [], 1)).toEqual(replaced(0, 6));
  });

  test('once the holder has left the group: an in-sync or joining one leaves first', () => {
    const dead = { heardMsAgo: TIMINGS.heartbeatTimeoutMs, leased: false };
    const members = without(6, 3);
    expect(plan(MAP, 0, 6, { 3: dead }, [3])).toBeUndefined();
    expect(planMapChange(MAP, observe(MAP, 6, { 3: dead }, { members }))).toMatchObject({ type: 'remove' });
    const joining = applyAll(OUT, [{ type: 'join', group: 0, epoch: 2, member: incarnationOf(3, 2), replaces: 0 }]);
    const second = { 3: { ...dead, incarnation: 2 } };
    expect(plan(joining, 0, 6, second, [3])).toBeUndefined();
    expect(planMapChange(joining, observe(joining, 6, second, { members }))).toMatchObject({ type: 'stop-joining' });
  });

  test('if it is up, is a member, and is not stopping', () => {
    expect(plan(OUT, 0, 7, { ...DOWN, 6: { report: { leaving: true } } }, [3])).toEqual(replaced(0, 7));
    expect(plan(OUT, 0, 6, { ...DOWN, 6: { heardMsAgo: TIMINGS.heartbeatTimeoutMs } }, [3])).toBeUndefined();
    expect(plan(OUT, 0, 6, DOWN, [3, 6])).toBeUndefined();
  });
});

test('and the replaced node holds nothing when it returns', () => {
  const replacedBy6 = applyAll(
    OUT,
    OUT.groups.map(({ id }) => replaced(id, 6)),
  );
  for (const { id } of OUT.groups) {
    expect(plan(replacedBy6, id, 6, { 3: { incarnation: 2 } }, [], MINUTES_10)).toBeUndefined();
  }
});

/** Plans all groups with a position to reassign at once, and returns the map after their commands. */
function replaceAll(map: ClusterMap, count: number, changes: Changes, removed: readonly number[]): ClusterMap {
  const commands = map.groups.flatMap(({ id }) => plan(map, id, count, changes, removed) ?? []);
  return applyAll(map, commands);
}

const positionsOfAll = (map: ClusterMap) =>
  Object.fromEntries([...shardPositionsHeld(map.groups)].sort(([a], [b]) => (a < b ? -1 : 1)));

/** RS(3, 2) with seven groups on n1 to n7, each starting one node later. */
const WIDE = applyMapCommand(
  EMPTY_MAP,
  { type: 'create-groups', k: 3, m: 2, groups: defaultGroups(nodes(7), 3, 2), members: incarnations(7) },
  1,
);

function without3(map: ClusterMap): ClusterMap {
  const held = map.groups.filter(({ holders }) => holders.includes(node(3)));
  return applyAll(
    map,
    held.map(({ id, epoch }) => ({ type: 'remove', group: id, epoch, member: incarnationOf(3) }) as const),
  );
}

describe('the positions of a node that is gone', () => {
  test('are shared by all other nodes', () => {
    const map = replaceAll(without3(WIDE), 7, DOWN, [3]);
    expect(positionsOfAll(map)).toEqual({ n1: 6, n2: 6, n4: 6, n5: 6, n6: 6, n7: 5 });
    expect(map.groups.every(({ holders }) => new Set(holders).size === 5)).toBe(true);
  });

  test('go first to the node that holds the fewest', () => {
    expect(positionsOfAll(replaceAll(OUT, 7, DOWN, [3]))).toEqual({ n1: 5, n2: 5, n4: 5, n5: 5, n6: 3, n7: 2 });
  });

  test('never go to a node without memory for another', () => {
    const full = { report: { mostPlaces: 5 } };
    const few = { ...DOWN, 1: full, 2: full, 4: full, 5: full, 6: { report: { mostPlaces: 7 } }, 7: full };
    const map = replaceAll(without3(WIDE), 7, few, [3]);
    expect(positionsOfAll(map)).toMatchObject({ n1: 5, n2: 5, n3: 3, n4: 5, n5: 5, n6: 7, n7: 5 });
    expect(positionsOfAll(replaceAll(map, 7, few, [3]))).toEqual(positionsOfAll(map));
  });

  test('never go to a node that reports that its share does not fit', () => {
    const short = { ...DOWN, 6: { report: { refillPaused: true } } };
    expect(positionsOfAll(replaceAll(OUT, 7, short, [3]))).toEqual({ n1: 5, n2: 5, n4: 5, n5: 5, n7: 5 });
  });

  test('go to the zone with the fewest holders of the group, whatever the nodes hold', () => {
    // n1, n4 and n7 are in one zone, n2, n5 and n6 in another; n3 was alone.
    const zones = { 1: 'a', 2: 'b', 4: 'a', 5: 'b', 6: 'b', 7: 'a' };
    const changes = Object.fromEntries(Object.entries(zones).map(([number, zone]) => [number, { report: { zone } }]));
    const map = replaceAll(without3(WIDE), 7, { ...DOWN, ...changes }, [3]);
    const inZoneA = map.groups.map(({ holders }) => holders.filter((id) => [1, 4, 7].map(node).includes(id)).length);
    expect(inZoneA.every((count) => count === 2 || count === 3)).toBe(true);
    expect(map.groups.every(({ holders }) => !holders.includes(node(3)))).toBe(true);
  });

  test('go to the same nodes whether groups are planned together or sequentially', () => {
    let map = without3(WIDE);
    for (const { id } of WIDE.groups) {
      const command = plan(map, id, 7, DOWN, [3]);
      if (command !== undefined) map = applyAll(map, [command]);
    }
    expect(map.groups.map(({ holders }) => holders)).toEqual(
      replaceAll(without3(WIDE), 7, DOWN, [3]).groups.map(({ holders }) => holders),
    );
  });
});

describe('a cluster whose nodes are nearly full (I131)', () => {
  const MIB = 2 ** 20;
  const loadsOf = (mib: (group: number) => number) =>
    OUT.groups.map(({ id }) => ({ group: id, bytes: mib(id) * MIB, processor: 0 }));

  /** n3 has been given up when its positions had 500 MiB each, and n6 is the only node that could take them. */
  function observedWith(roomMib: number, mib: (group: number) => number, changes: Changes = {}, count = 6) {
    const holder = { report: { loads: loadsOf(mib) } };
    const gone = { ...silentFor(MINUTES_10), report: { loads: loadsOf(() => 500) } };
    const spare = { report: { limitBytes: 1_024 * MIB, roomBytes: roomMib * MIB } };
    const all = { 1: holder, 2: holder, 3: gone, 4: holder, 5: holder, 6: spare, ...changes };
    const leaderSinceMs = NOW - MINUTES_10;
    return observe(OUT, count, all, { members: nodes(count), replaceAfterMs: MINUTES_10, leaderSinceMs });
  }

  const awaiting = (observed: ReturnType<typeof observe>) =>
    groupsAwaitingRoom(OUT, observed).map(({ group }) => group);
  const ALL = [0, 1, 2, 3, 4];

  test('judges a free position by its present size', () => {
    expect(
      planReplacement(
        OUT,
        groupOf(OUT),
        observedWith(150, () => 100),
      ),
    ).toEqual(replaced(0, 6));
  });

  test('assigns a small position although a large one fits nowhere', () => {
    const observed = observedWith(50, (group) => (group === 2 ? 10 : 100));
    expect(planReplacement(OUT, groupOf(OUT, 2), observed)).toEqual(replaced(2, 6));
    expect(awaiting(observed)).toEqual([0, 1, 3, 4]);
  });

  test('awaits room only if that would heal a group', () => {
    expect(awaiting(observedWith(50, () => 100))).toEqual(ALL);
    expect(awaiting(observedWith(50, () => 100, {}, 5))).toEqual([]);
    expect(awaiting(observedWith(50, () => 100, { 3: silentFor(MINUTES_10 - 1) }))).toEqual([]);
    expect(awaiting(observedWith(50, () => 100, { 1: silentFor(60_000) }))).toEqual([]);
  });

  test('awaits room for a holder whose share no longer fits', () => {
    expect(awaiting(observedWith(50, () => 100, { 3: { report: { refillPaused: true } } }, 5))).toEqual(ALL);
  });
});
