import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { PositionLoad } from '../../../../src/core/cluster/leases/heartbeat.js';
import { applyMapCommand } from '../../../../src/core/cluster/map/apply-map-command.js';
import type { ClusterMap, Group } from '../../../../src/core/cluster/map/cluster-map.js';
import type { Observations } from '../../../../src/core/cluster/map/observations.js';
import { planDrain, planMove, moveReason } from '../../../../src/core/cluster/placement/move-plan.js';
import { applyAll, groupOf, incarnationOf, newMap, node, nodes } from '../some-maps.js';
import { NOW, observe } from '../some-observations.js';

/** @param zones The zones of n1, n2 and so on. By default all are in one zone. */
function plan(
  map: ClusterMap,
  count: number,
  changed: Partial<Observations> = {},
  zones: readonly (string | number)[] = [],
) {
  const reports = Object.fromEntries(zones.map((zone, i) => [i + 1, { report: { zone: String(zone) } }]));
  return planMove(map, observe(map, count, reports, { members: nodes(count), ...changed }));
}

/** Returns the map after that move. */
function afterMove(map: ClusterMap, group: number, position: number, by: Group['holders'][number]): ClusterMap {
  const before = groupOf(map, group);
  const member = incarnationOf(Number(by.slice(1)));
  const old = before.holders[position];
  return {
    ...map,
    groups: map.groups.with(group, {
      ...before,
      holders: before.holders.with(position, by),
      inSync: before.inSync.map((other) => (other.nodeId === old ? member : other)),
    }),
  };
}

/** Plans and completes moves until there is none left. */
function settle(
  map: ClusterMap,
  count: number,
  zones?: readonly (string | number)[],
): { readonly map: ClusterMap; readonly moves: number } {
  let moves = 0;
  for (;;) {
    const command = plan(map, count, {}, zones);
    if (command?.type !== 'begin-move') return { map, moves };
    expect(applyMapCommand(map, command, 99)).not.toBe(map);
    map = afterMove(map, command.group, command.position, command.member.nodeId);
    moves++;
    expect(moves).toBeLessThanOrEqual(map.groups.length * (map.k + map.m));
  }
}

function sharesOf({ groups, k }: ClusterMap, count: number): { readonly data: number[]; readonly all: number[] } {
  const held = (nodeId: Group['holders'][number], from: number, until: number): number =>
    groups.filter(({ holders }) => holders.slice(from, until).includes(nodeId)).length;
  return { data: nodes(count).map((id) => held(id, 0, k)), all: nodes(count).map((id) => held(id, 0, 99)) };
}

const spread = (shares: readonly number[]): number => Math.max(...shares) - Math.min(...shares);

describe('a node that holds less than its share', () => {
  test('gets positions until all nodes hold about the same, and then the planner stops', () => {
    const grown = settle(newMap(3, 2), 10);
    const { data, all } = sharesOf(grown.map, 10);
    expect(all.toSorted()).toEqual([2, 2, 2, 2, 2, 3, 3, 3, 3, 3]);
    expect(spread(data)).toBeLessThanOrEqual(1);
    expect(grown.moves).toBeLessThanOrEqual(15);
  });

  test('gets them whatever the code and the number of nodes', () => {
    fc.assert(
      fc.property(fc.constantFrom([1, 1], [2, 1], [3, 2], [4, 3]), fc.nat({ max: 12 }), ([k = 1, m = 1], more) => {
        const count = k + m + more;
        const { data, all } = sharesOf(settle(newMap(k, m), count).map, count);
        expect(spread(all)).toBeLessThanOrEqual(2);
        expect(spread(data)).toBeLessThanOrEqual(2);
      }),
      { numRuns: 60 },
    );
  });
});

/**
 * Returns each node's report of the size of its positions.
 * @param bytesOf MiB, by group and position.
 */
function loadsOf(
  { groups }: ClusterMap,
  count: number,
  bytesOf: (group: number, position: number) => number,
): Parameters<typeof observe>[2] {
  const loads = (nodeId: Group['holders'][number]): readonly PositionLoad[] =>
    groups.flatMap(({ id: group, holders }) =>
      holders.flatMap((holder, position) =>
        holder === nodeId ? [{ group, bytes: bytesOf(group, position) * 2 ** 20, processor: 0 }] : [],
      ),
    );
  return Object.fromEntries(nodes(count).map((nodeId, i) => [i + 1, { report: { loads: loads(nodeId) } }]));
}

describe('positions that take more memory than others', () => {
  /** Plans and completes moves until there is none left. */
  function settleBytes(count: number, bytesOf: (group: number, position: number) => number, start: ClusterMap) {
    let map = start;
    for (let moves = 0; ; moves++) {
      const changed = { members: nodes(count) };
      const command = planMove(map, observe(map, count, loadsOf(map, count, bytesOf), changed));
      if (command?.type !== 'begin-move') return { map, moves };
      map = afterMove(map, command.group, command.position, command.member.nodeId);
      expect(moves).toBeLessThan(map.groups.length * (map.k + map.m) * 2);
    }
  }

  test('count by their weight, so that nodes hold about the same', () => {
    // All of this load is on one group, whose hash tags hold five times as much.
    const bytesOf = (group: number): number => (group === 0 ? 50 : 10);
    const { map } = settleBytes(10, bytesOf, newMap(3, 2, 4));
    const held = nodes(10).map((nodeId) =>
      map.groups.reduce((sum, { id, holders }) => sum + (holders.includes(nodeId) ? bytesOf(id) : 0), 0),
    );
    expect(Math.max(...held) / Math.min(...held)).toBeLessThan(1.25);
  });

  test('move until the planner stops, whatever their sizes', () => {
    const some = fc.array(fc.integer({ min: 0, max: 300 }), { minLength: 25, maxLength: 25 });
    fc.assert(
      fc.property(some, fc.integer({ min: 5, max: 11 }), (bytes, count) => {
        settleBytes(count, (group, position) => bytes[group * 5 + position] ?? 0, newMap(3, 2));
      }),
      { numRuns: 60 },
    );
  });
});

test('the reason for a move is reported', () => {
  const map = newMap(3, 2);
  const reasonFor = (changed: Partial<Observations>, zones: readonly string[] = []): string => {
    const reports = Object.fromEntries(zones.map((zone, i) => [i + 1, { report: { zone } }]));
    const observed = observe(map, 6, reports, { members: nodes(6), ...changed });
    const move = planMove(map, observed);
    return move?.type === 'begin-move' ? moveReason(map, observed, move) : 'nothing moves';
  };
  expect(reasonFor({})).toBe('n1 carries the load of 5 average shard positions, n6 0');
  expect(reasonFor({ draining: new Set([node(2)]) })).toBe('n2 is to be removed');
  expect(reasonFor({}, ['a', 'a', 'a', 'b', 'b', 'c'])).toBe('3 holders of the group are in zone a, 0 in c');
});

/** How many holders of each group are in each zone, the most first. */
function holdersByZone({ groups }: ClusterMap, zones: readonly (string | number)[]): readonly (readonly number[])[] {
  return groups.map(({ holders }) =>
    [...new Set(zones)]
      .map((zone) => holders.filter((holder) => zones[Number(holder.slice(1)) - 1] === zone).length)
      .toSorted((a, b) => b - a),
  );
}

describe('the holders of a group', () => {
  test('are spread over the zones before positions are spread over the nodes', () => {
    // RS(2, 1) of three nodes, of which two are in one zone; the fourth is alone in its own.
    const zones = ['a', 'a', 'b', 'c'];
    const { map, moves } = settle(newMap(2, 1), 4, zones);
    expect(holdersByZone(map, zones)).toEqual([1, 2, 3].map(() => [1, 1, 1]));
    expect(moves).toBe(3);
    expect(sharesOf(map, 4).all).toEqual([expect.any(Number), expect.any(Number), 3, 3]);
  });

  test('stay if a move would only balance the nodes', () => {
    const zones = ['a', 'b', 'c', 'a'];
    const { map } = settle(newMap(2, 1), 4, zones);
    expect(holdersByZone(map, zones)).toEqual([1, 2, 3].map(() => [1, 1, 1]));
    expect(sharesOf(map, 4).all).toEqual([expect.any(Number), 3, 3, expect.any(Number)]);
  });

  test('are as even over the zones as their nodes allow, and then the planner stops', () => {
    const someZones = fc.array(fc.nat({ max: 4 }), { minLength: 5, maxLength: 14 });
    fc.assert(
      fc.property(fc.constantFrom([2, 1], [3, 2], [1, 2]), someZones, ([k = 2, m = 1], zones) => {
        const { map } = settle(newMap(k, m), zones.length, zones);
        const sizes = [...new Set(zones)].map((zone) => zones.filter((other) => other === zone).length);
        // The holders move one at a time to the zone with the fewest, and one node is added.
        const even = sizes.map(() => 0);
        for (let i = 0; i < k + m; i++) {
          const capacity = even.map((count, zone) => (count < (sizes[zone] ?? 0) ? count : Infinity));
          even[capacity.indexOf(Math.min(...capacity))]!++;
        }
        for (const counts of holdersByZone(map, zones)) expect(counts).toEqual(even.toSorted((a, b) => b - a));
      }),
      { numRuns: 100 },
    );
  });

  test('never share a machine for the sake of zones or load', () => {
    const workers = new Map([3, 4].map((number) => [node(number), { machine: 'n3', workers: 2, zone: 'b' }]));
    let map = newMap(2, 1);
    for (;;) {
      const move = plan(map, 4, { workers }, ['a', 'a', 'b', 'b']);
      if (move?.type !== 'begin-move') break;
      map = afterMove(map, move.group, move.position, move.member.nodeId);
    }
    expect(sharesOf(map, 4).all).toEqual([3, 3, 2, 1]);
  });

  test('leave a node that is being removed although the zones become less even', () => {
    const zones = ['a', 'b', 'c', 'a'];
    const command = plan(newMap(2, 1), 4, { draining: new Set([node(2)]) }, zones);
    expect(command).toMatchObject({ type: 'begin-move', member: incarnationOf(4) });
    const { group, position } = command as { readonly group: number; readonly position: number };
    expect(groupOf(newMap(2, 1), group).holders[position]).toBe(node(2));
  });
});

describe('nothing moves', () => {
  const MAP = newMap(3, 2);
  const moving = applyAll(MAP, [{ type: 'begin-move', group: 0, epoch: 1, position: 1, member: incarnationOf(6) }]);
  const missing = applyAll(MAP, [{ type: 'remove', group: 2, epoch: 1, member: incarnationOf(1) }]);

  test.each<[string, ClusterMap, Partial<Observations>]>([
    ['while the leader is new', MAP, { leaderSinceMs: NOW - 10 }],
    ['while a member is missing on the same nodes', missing, {}],
    ['while another position moves on the same nodes', moving, {}],
    ['to a node that could not take one just now', MAP, { movesBlockedUntilMs: new Map([[node(6), NOW + 1]]) }],
    ['to a node that is being removed', MAP, { removing: new Set([node(6)]) }],
  ])('%s', (_, map, changed) => {
    expect(plan(map, 6, changed)).toBeUndefined();
  });

  test('when all have their share', () => {
    expect(plan(MAP, 5)).toBeUndefined();
  });
});

test('a node can be drained while the only node outside a group takes another position in it', () => {
  const map = newMap(3, 2);
  const moving = applyAll(map, [{ type: 'begin-move', group: 0, epoch: 1, position: 0, member: incarnationOf(6) }]);
  for (const now of [map, moving]) {
    const observed = observe(now, 6, {}, { members: nodes(6) });
    expect(planDrain(now, observed, node(2))).toEqual({ positions: 5, capacity: 30 });
  }
});
