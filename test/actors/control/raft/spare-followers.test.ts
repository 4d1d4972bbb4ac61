import fc from 'fast-check';
import { beforeEach, expect, test } from 'vitest';
import { SpareFollowers, HOLD_INTERVAL_MS } from '../../../../src/actors/control/raft/spare-followers.js';
import type { PeerMessage } from '../../../../src/core/raft/messages.js';
import { VirtualScheduler } from '../../../support/virtual-scheduler.js';

const term = 2;

function append(to: number, first: number, last = first, bytes = 1): PeerMessage {
  const data = new Uint8Array(bytes);
  const entries = Array.from(
    { length: last - first + 1 },
    (_, i) => ({ term, index: first + i, type: 'normal', data }) as const,
  );
  return { type: 'append', to, from: 1, term, prevIndex: first - 1, prevTerm: term, entries, commit: last - 1 };
}

function heartbeat(to: number, readCounter: number): PeerMessage {
  return { type: 'heartbeat', to, from: 1, term, commit: 0, readCounter };
}

let scheduler: VirtualScheduler;
let spares: SpareFollowers;
let late: PeerMessage[];

function begin(voters = [1, 2, 3]): void {
  scheduler = new VirtualScheduler();
  late = [];
  spares = new SpareFollowers({
    scheduler,
    quorum: () => ({ voters, votersOutgoing: [] }),
    send: (sent) => late.push(...sent),
  });
}
beforeEach(() => begin());

function acknowledge(from: number, index: number): void {
  spares.onReceived({ type: 'append-response', to: 1, from, term, index, rejected: false, hintIndex: 0, hintTerm: 0 });
}

/** Returns the followers that are sent the entry at once. */
const sentTo = (index: number, followers = [2, 3]): number[] =>
  spares.take(followers.map((to) => append(to, index))).map(({ to }) => to);

test('the fastest follower gets entries immediately and the other in batches, until both are probed again', async () => {
  expect(sentTo(1)).toEqual([2, 3]);
  acknowledge(3, 1);
  acknowledge(2, 1);
  expect([sentTo(2), sentTo(3)]).toEqual([[3], [3]]);
  await scheduler.advance(HOLD_INTERVAL_MS);
  expect(late).toEqual([append(2, 2, 3)]);
  // A reply to a delayed append does not mark a follower as fast.
  acknowledge(2, 3);
  expect(sentTo(4)).toEqual([2, 3]);
});

test('five nodes need two followers, and learners do not count', () => {
  begin([1, 2, 3, 4, 5]);
  acknowledge(6, 1);
  acknowledge(2, 1);
  expect(sentTo(2, [2, 3, 4, 5, 6])).toEqual([2, 3, 4, 5, 6]);
  acknowledge(5, 1);
  expect(sentTo(3, [2, 3, 4, 5, 6])).toEqual([2, 5, 6]);
});

test('read confirmations are batched alike, but not the heartbeats of an idle cluster', async () => {
  spares.onReceived({ type: 'heartbeat-response', to: 1, from: 2, term, readCounter: 0 });
  expect(spares.take([heartbeat(2, 1), heartbeat(3, 1)])).toHaveLength(2);
  spares.onReceived({ type: 'heartbeat-response', to: 1, from: 2, term, readCounter: 1 });
  expect(spares.take([heartbeat(2, 2), heartbeat(3, 2), heartbeat(3, 3)])).toEqual([heartbeat(2, 2)]);
  await scheduler.advance(HOLD_INTERVAL_MS);
  expect(late).toEqual([heartbeat(3, 3)]);
});

test.each<[string, PeerMessage]>([
  ['the answer to a read', { type: 'read-index-response', to: 3, from: 1, term, index: 2, context: Uint8Array.of(1) }],
  ['a large entry', append(3, 3, 3, 70_000)],
  ['an entry that is sent again', append(3, 2)],
  ['an entry of another term', { ...append(3, 3), term: 3 }],
])('%s is sent immediately, after the deferred messages', (_, message) => {
  acknowledge(2, 1);
  sentTo(2);
  expect(spares.take([message])).toEqual([append(3, 2), message]);
});

test('each follower gets every entry once and in order, whenever the responses arrive', async () => {
  const steps = fc.array(fc.constantFrom<'entry' | 'time' | number>('entry', 'time', 2, 3), { maxLength: 40 });
  await fc.assert(
    fc.asyncProperty(steps, async (all) => {
      begin();
      let last = 0;
      for (const step of all) {
        if (step === 'entry') late.push(...spares.take([append(2, ++last), append(3, last)]));
        else if (step === 'time') await scheduler.advance(4);
        else acknowledge(step, last);
      }
      await scheduler.advance(HOLD_INTERVAL_MS);
      for (const follower of [2, 3]) {
        const sent = late.flatMap((each) => (each.type === 'append' && each.to === follower ? each.entries : []));
        expect(sent.map(({ index }) => index)).toEqual(Array.from({ length: last }, (_, i) => i + 1));
      }
    }),
  );
});
