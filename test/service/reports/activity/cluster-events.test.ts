import { expect, test } from 'vitest';
import type { NodeId } from '../../../../src/base/ids.js';
import type { ClusterView } from '../../../../src/core/cluster/view.js';
import { ClusterEvents, mergeEvents } from '../../../../src/service/reports/activity/cluster-events.js';
import { newMap } from '../../../core/cluster/some-maps.js';

const viewOf = (names: readonly string[], changed: Partial<ClusterView> = {}): ClusterView =>
  ({
    members: names.map((nodeId, i) => ({ nodeId, raftId: i + 1 })),
    leader: 1,
    term: 1,
    missing: [],
    up: 3,
    needed: 2,
    ...changed,
  }) as unknown as ClusterView;
const ALL = ['n1', 'n2', 'n3'];

const reported = (events: ClusterEvents): readonly string[] => events.all.map(({ atMs, text }) => `${atMs} ${text}`);

test('lists nodes that fail, return, join, are removed and lead, newest first', () => {
  const events = new ClusterEvents();
  events.onView(viewOf(ALL, { missing: ['n3'] }), 0);
  events.onView(viewOf(ALL), 1);
  events.onView(viewOf(ALL, { missing: ['n1'], up: 2, leader: 2, term: 2 }), 2);
  events.onView(viewOf(ALL, { leader: 2, term: 2 }), 3);
  events.onView(viewOf([...ALL, 'n4'], { leader: 2, term: 2 }), 4);
  events.onView(viewOf(['n2', 'n3', 'n4'], { leader: 1, term: 3 }), 5);
  expect(reported(events)).toEqual([
    '5 n1 was removed',
    '5 n2 was elected leader',
    '4 n4 has joined',
    '3 n1 is back',
    '2 n2 was elected leader',
    '2 n1 is down',
  ]);
});

test('a node without a quorum reports no failures, since it may be the partitioned one', () => {
  const events = new ClusterEvents();
  events.onView(viewOf(ALL), 1);
  events.onView(viewOf(ALL, { missing: ['n2', 'n3'], up: 1 }), 2);
  events.onView(viewOf(ALL), 3);
  expect(events.all).toEqual([]);
});

test('consecutive position moves are one event', () => {
  const events = new ClusterEvents();
  const map = newMap(2, 1);
  const moved = (groups: number): typeof map => ({
    ...map,
    groups: map.groups.map((group) => ({
      ...group,
      holders: group.holders.map((holder) => (group.id < groups && holder === 'n3' ? ('n4' as NodeId) : holder)),
    })),
  });
  for (const groups of [0, 1, 2, 3]) events.onMap(moved(groups), groups);
  expect(reported(events)).toEqual(['3 n4 took over shards of n3 (3 shard positions)']);
});

test('an event that several nodes have seen is listed once, and again when it recurs', () => {
  const downEvent = (atMs: number) => ({ atMs, text: 'n3 is down' });
  expect(
    mergeEvents([[downEvent(100)], [downEvent(90), { atMs: 95, text: 'n3 is back' }], [downEvent(60_000)]]),
  ).toEqual([downEvent(60_000), { atMs: 95, text: 'n3 is back' }, downEvent(90)]);
});

test('finding the leader, for the first time or again, is not an election', () => {
  const events = new ClusterEvents();
  for (const [atMs, leader] of [0, 1, 0, 1].entries()) events.onView(viewOf(ALL, { leader }), atMs);
  expect(events.all).toEqual([]);
});

test('an exclusion is reported once, with its cause', () => {
  const events = new ClusterEvents();
  events.onExcluded([{ nodeId: 'n3', cause: 'disk' }], 1);
  events.onExcluded([{ nodeId: 'n3', cause: 'cpu' }], 2);
  events.onExcluded([], 3);
  expect(reported(events)).toEqual(['3 n3 is no longer excluded', '1 n3 was excluded because it has a slow disk']);
});
