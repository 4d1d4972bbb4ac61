import { beforeEach, expect, test } from 'vitest';
import { Leave } from '../../../src/actors/ecc/leave.js';
import { EMPTY_MAP } from '../../../src/core/cluster/map/cluster-map.js';
import { applyAll, incarnationOf, newMap, withFirstNodeRejoining } from '../../core/cluster/some-maps.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const MAP = newMap(2, 1);
const OUT = [0, 1, 2].map((group) => ({ type: 'remove', group, epoch: 1, member: incarnationOf(1) }) as const);

let scheduler: VirtualScheduler;
let leave: Leave;
let hasLeft: boolean;

beforeEach(() => {
  scheduler = new VirtualScheduler();
  leave = new Leave(incarnationOf(1), scheduler, () => []);
  hasLeft = false;
});

async function begin(): Promise<void> {
  void leave.begin().then(() => (hasLeft = true));
  await scheduler.settle();
}

test('ends when the node has left every group', async () => {
  expect(leave.isLeaving).toBe(false);
  await begin();
  for (let count = 0; count < 3; count++) {
    leave.onMap(applyAll(MAP, OUT.slice(0, count)), false);
    await scheduler.settle();
    expect([leave.isLeaving, hasLeft]).toEqual([true, false]);
  }
  leave.onMap(applyAll(MAP, OUT), false);
  await scheduler.settle();
  expect(hasLeft).toBe(true);
});

test.each([
  ['there are no groups', () => leave.onMap(EMPTY_MAP, false)],
  ['no leader could remove the node', () => leave.onMap(MAP, true)],
  ['the others cannot do without it', () => leave.onRefused()],
])('ends when %s', async (_, notify) => {
  await begin();
  notify();
  await scheduler.settle();
  expect(hasLeft).toBe(true);
});

test('continues while another node resyncs from this one', async () => {
  const learning = withFirstNodeRejoining(newMap(2, 1));
  leave = new Leave(incarnationOf(2), scheduler, () => []);
  await begin();
  leave.onMap(learning, false);
  await scheduler.advance(60_000);
  expect(hasLeft).toBe(false);
  leave.onMap(newMap(2, 1), false);
  await scheduler.advance(20_000);
  expect(hasLeft).toBe(true);
});

test('does not wait for a node that needs a suspect primary in order to resync', async () => {
  const learning = withFirstNodeRejoining(newMap(2, 1));
  const suspects = learning.groups.flatMap(({ id, inSync }) =>
    inSync.flatMap((member) => [0, 1].map((position) => ({ ...member, group: id, position }))),
  );
  leave = new Leave(incarnationOf(2), scheduler, () => suspects);
  await begin();
  leave.onMap(learning, false);
  await scheduler.advance(10_000);
  expect(hasLeft).toBe(true);
});

test('times out eventually', async () => {
  await begin();
  leave.onMap(MAP, false);
  await scheduler.advance(9_999);
  expect(hasLeft).toBe(false);
  await scheduler.advance(1);
  expect(hasLeft).toBe(true);
});
