import { beforeEach, expect, test } from 'vitest';
import { CommitNotices } from '../../../../src/actors/control/raft/commit-notices.js';
import type { AppendMessage, PeerMessage } from '../../../../src/core/raft/messages.js';
import { VirtualScheduler } from '../../../support/virtual-scheduler.js';

const LONG_MS = 20;
const entry = { term: 2, index: 8, type: 'normal', data: Uint8Array.of(1) } as const;
const append = (to: number, commit: number, entries: AppendMessage['entries'] = []): AppendMessage => ({
  type: 'append',
  to,
  from: 1,
  term: 2,
  prevIndex: 7,
  prevTerm: 2,
  entries,
  commit,
});
const heartbeat = (to: number): PeerMessage => ({ type: 'heartbeat', to, from: 1, term: 2, commit: 7, readCounter: 0 });

let scheduler: VirtualScheduler;
let late: PeerMessage[];
let notices: CommitNotices;
beforeEach(() => {
  scheduler = new VirtualScheduler();
  late = [];
  notices = new CommitNotices(scheduler, (messages) => late.push(...messages));
});

test('an append with entries replaces one that has only the commit index', async () => {
  expect(notices.take([append(2, 7), append(3, 7)])).toEqual([]);
  expect(notices.take([append(2, 7, [entry])])).toEqual([append(2, 7, [entry])]);
  await scheduler.advance(LONG_MS);
  expect(late).toEqual([append(3, 7)]);
});

test('otherwise the newest commit index is sent after a few milliseconds', async () => {
  notices.take([append(2, 7)]);
  notices.take([append(2, 8)]);
  await scheduler.advance(LONG_MS);
  expect(late).toEqual([append(2, 8)]);
  notices.take([append(2, 9)]);
  await scheduler.advance(LONG_MS);
  expect(late).toEqual([append(2, 8), append(2, 9)]);
});

test('any other message to the peer follows the deferred one', () => {
  notices.take([append(2, 7), append(3, 7)]);
  expect(notices.take([heartbeat(2)])).toEqual([append(2, 7), heartbeat(2)]);
  expect(notices.take([heartbeat(2)])).toEqual([heartbeat(2)]);
});

test('nothing is sent after it is stopped', async () => {
  notices.take([append(2, 7)]);
  notices.stop();
  await scheduler.advance(LONG_MS);
  expect(late).toEqual([]);
});
