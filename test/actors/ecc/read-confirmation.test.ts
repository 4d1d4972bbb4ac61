import { beforeEach, expect, test } from 'vitest';
import { ReadConfirmation } from '../../../src/actors/ecc/read-confirmation.js';
import type { Group } from '../../../src/core/cluster/map/cluster-map.js';
import type { ShardReply, ShardRequest } from '../../../src/core/replication/messages.js';
import { groupOf, incarnationOf, newMap } from '../../core/cluster/some-maps.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

/** RS(3,2): n1, n2 and n3 hold data, n4 and n5 parity. */
const GROUP: Group = groupOf(newMap(3, 2));

let scheduler: VirtualScheduler;
let requests: { to: string; request: ShardRequest }[];
let known: boolean[];
let confirmation: ReadConfirmation;

beforeEach(() => {
  scheduler = new VirtualScheduler();
  requests = [];
  known = [];
  confirmation = new ReadConfirmation(GROUP, {
    self: incarnationOf(1),
    k: 3,
    scheduler,
    send: (to, message) => {
      if (message.type === 'shard-request') requests.push({ to, request: message });
    },
  });
});

const read = (): void => confirmation.confirm((isConfirmed) => known.push(isConfirmed));
function reply(from: number, epoch = 1, requestId = requests.at(-1)?.request.requestId ?? 0, incarnation = 1): void {
  const answer: ShardReply = { type: 'shard-reply', group: 0, requestId, epoch, data: [], parity: null };
  confirmation.onReply(incarnationOf(from, incarnation), answer);
}

test('the reads of an iteration share one request, and wait for all other members', async () => {
  read();
  read();
  expect(requests).toEqual([]);
  await scheduler.advance(1);
  expect(requests.map(({ to }) => to)).toEqual(['n4', 'n5']);
  reply(4);
  reply(4);
  expect(known).toEqual([]);
  reply(5);
  expect(known).toEqual([true, true]);
});

test('a member with a later epoch refuses, and a reply from another incarnation is ignored', async () => {
  read();
  await scheduler.advance(1);
  reply(4);
  reply(5, 1, undefined, 2);
  expect(known).toEqual([]);
  reply(5, 2);
  expect(known).toEqual([false]);
});

test('a reply to an earlier request does not confirm a later read', async () => {
  read();
  await scheduler.advance(1);
  const earlier = requests[0]?.request.requestId ?? 0;
  read();
  await scheduler.advance(1);
  reply(4, 1, earlier);
  reply(5, 1, earlier);
  expect(known).toEqual([true]);
});

test('an unanswered request is repeated, and fails with the next epoch', async () => {
  read();
  await scheduler.advance(120);
  expect(requests.length).toBeGreaterThan(2);
  confirmation.onMap({ ...GROUP, epoch: 2 });
  expect(known).toEqual([false]);
});

test('replies to other requests are ignored', () => {
  const answer: ShardReply = { type: 'shard-reply', group: 0, requestId: 7, epoch: 1, data: [], parity: null };
  expect(confirmation.onReply(incarnationOf(4), answer)).toBe(false);
});
