/**
 * Writes a hash field that exceeds the limit of a log entry. Raft mode uploads the store request in pieces, whereas the
 * Redis port turns the command into a staged batch.
 */
import { DcacheError } from '../../../src/base/errors.js';
import { LIMITS } from '../../../src/base/limits.js';
import { decodeReply } from '../../support/redis-replies.js';
import { type Outcome, outcomeOf } from '../redis/redis-client.js';
import type { StoreClient } from '../store-client.js';
import { textOf } from './values.js';
import type { Workload } from './workload.js';

const KEY = 'large element';
/** An upload takes hundreds of the simulator's tiny pieces. */
const TIMEOUT_MS = 12_000;
const RETRIES = 20;

export const LARGE_ELEMENTS: Workload = {
  name: 'large elements',
  weight: 0.5,
  // In ecc mode such a write is one entry, like the smaller ones of commands.workload.ts.
  cannotBear: ['ecc mode', 'the Map store'],
  covers: ['raft write execute'],
  start(run) {
    const { world, prng } = run;
    const client = run.redisClient({ timeoutMs: TIMEOUT_MS });
    const direct = run.storeClient();
    let count = 0;
    run.loop(async () => {
      const key = `${KEY} ${count++}.`;
      const value = textOf(key, LIMITS.maxTransactionBytes + prng.between(1, 2_000));
      const wasDisturbed = world.disturbances.fromNow();
      const written = prng.chance(1, 3)
        ? outcomeOf(await client.ask('HSET', key, 'field', value))
        : await setField(direct, key, value);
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

async function setField(client: StoreClient, key: string, value: string): Promise<Outcome> {
  const fields = [{ name: Buffer.from('field'), value: Buffer.from(value, 'latin1') }];
  const reply = await client.send(
    { type: 'change-hash', key: Buffer.from(key), change: { type: 'set', fields } },
    RETRIES,
    TIMEOUT_MS,
  );
  if (!(reply instanceof DcacheError)) return 'done';
  return reply.outcome === 'unknown' ? 'unknown' : 'not-done';
}
