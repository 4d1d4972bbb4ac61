/** Tests the flush of a small database, whose steps the leader lists for replicas that may know no tags. */
import { expect, test } from 'vitest';
import type { PendingRequest } from '../../../src/actors/data/pending-request.js';
import { type Flush, flushInSteps } from '../../../src/actors/raft-mode/flush-in-steps.js';
import { keyIn } from '../../../src/protocol/databases.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { NO_EXPIRY, replacement } from '../../../src/protocol/requests.js';
import type { KvStore } from '../../../src/core/store/store.js';
import { founded, newStore, restoreInto } from '../../core/store/kv-store-fixture.js';
import { bytes } from '../../core/store/store-fixture.js';

function fill(store: KvStore, database: number, count: number, prefix = 'k'): void {
  for (let i = 0; i < count; i++)
    store.apply(replacement(keyIn(database, bytes(`${prefix}${i}`)), bytes('v'), NO_EXPIRY, undefined));
}

/** @param earlier Writes that are in the log before the flush, but not applied when it begins. */
async function flush(keys: number, earlier = 0): Promise<{ reply: KvReply | undefined; steps: number }> {
  const [leader, follower] = [founded(), newStore()];
  fill(leader, 0, 40_000);
  fill(leader, 1, keys);
  restoreInto(follower, leader.snapshot(), 1 << 20);
  let reply: KvReply | undefined;
  let steps = 0;
  const pending = {
    enter: () => undefined,
    done: (result: KvReply) => void (reply = result),
    failed: (error: Error) => expect.fail(error.message),
  };
  const log = (step: Flush): Promise<KvReply> => {
    if (steps++ === 0) for (const store of [leader, follower]) fill(store, 1, earlier, 'earlier');
    const result = leader.apply(step);
    expect(follower.apply(step)).toEqual(result);
    return Promise.resolve(result);
  };
  const request = { type: 'flush', database: 1 } as const;
  await flushInSteps(pending as unknown as PendingRequest, request, log, (database) => leader.tagsOf(database));
  expect(follower.read({ type: 'count' }, 0)).toEqual({ type: 'count', keys: 40_000 });
  expect(follower.stateHash()).toBe(leader.stateHash());
  return { reply, steps };
}

test.each([
  [0, 0, 1],
  [10, 0, 1],
  [10, 5, 2],
  [2_100, 0, 3],
])('%i keys and %i earlier writes take %i steps', async (keys, earlier, steps) => {
  expect(await flush(keys, earlier)).toEqual({ reply: { type: 'flush', removed: keys + earlier }, steps });
});
