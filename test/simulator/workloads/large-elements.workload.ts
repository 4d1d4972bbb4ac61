/** Writes a hash field that exceeds the limit of a log entry, so that raft mode uploads the write in pieces. */
import { LIMITS } from '../../../src/base/limits.js';
import { decodeReply } from '../../support/redis-replies.js';
import { outcomeOf } from '../redis/redis-client.js';
import { textOf } from './values.js';
import type { Workload } from './workload.js';

const KEY = 'large element';

export const LARGE_ELEMENTS: Workload = {
  name: 'large elements',
  weight: 0.5,
  // In ecc mode such a write is one entry, like the smaller ones of commands.workload.ts.
  cannotBear: ['ecc mode', 'the Map store'],
  covers: ['raft write execute'],
  start(run) {
    const { world, prng } = run;
    const client = run.redisClient({ timeoutMs: 12_000 });
    let count = 0;
    run.loop(async () => {
      const key = `${KEY} ${count++}.`;
      const value = textOf(key, LIMITS.maxTransactionBytes + prng.between(1, 2_000));
      const wasDisturbed = world.disturbances.fromNow();
      const written = outcomeOf(await client.ask('HSET', key, 'field', value));
      const reply = await client.ask('HGET', key, 'field');
      const allowed = { done: [value], 'not-done': [null], unknown: [value, null] }[written];
      if (outcomeOf(reply) === 'done' && !allowed.some((each) => each === decodeReply(reply)) && !wasDisturbed(key))
        run.fail('a large element is written whole or not at all', `${key} after a write that is ${written}`);
      await client.ask('DEL', key);
    }, 2_000);
    return async () => {
      await run.insist(
        client,
        Array.from({ length: count }, (_, i) => ['DEL', `${KEY} ${i}.`]),
      );
    };
  },
};
