/**
 * Checks that transactions are atomic under any failure. Pairs of keys are always written together, to the same value,
 * and deleted together. An atomic read of both must find them equal.
 */
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { Prng } from '../../../src/base/prng.js';
import { ALWAYS, NO_EXPIRY, type KeyRequest, type KvRequest } from '../../../src/protocol/requests.js';
import type { Workload } from './workload.js';

const PAIRS = 2;
/** Together, two values exceed a segment of the smallest size. */
const VALUE_BYTES = [10, 10, 5_000, 40_000];

export const KEY_PAIRS: Workload = {
  name: 'key pairs',
  cannotBear: [],
  covers: ['request transaction'],
  start(run) {
    const wasDisturbed = run.world.disturbances.fromNow();
    let written = 0;
    for (const client of [run.storeClient(), run.storeClient()])
      run.loop(async () => {
        const reply = await client.send(drawRequest(run.prng, written++));
        const replies = reply instanceof DcacheError || reply.type !== 'transaction' ? [] : (reply.replies ?? []);
        const values = replies.map((part) => (part.type === 'get' ? toLatin1(part.value ?? EMPTY_BYTES) : ''));
        if (new Set(values).size <= 1 || (values.includes('') && wasDisturbed('{twins'))) return;
        const shown = values.map((value) => `"${value.slice(0, 12)}"`).join(' and ');
        run.fail('a transaction is atomic', `two keys that are written together are ${shown}`);
      });
    return undefined;
  },
};

/** Returns a request that sets, deletes or reads both keys of a pair. */
function drawRequest(prng: Prng, number: number): KvRequest {
  const pair = prng.below(PAIRS);
  const keys = ['first', 'second'].map((name) => fromLatin1(`{twins ${pair}}${name}`));
  const [key = EMPTY_BYTES] = keys;
  const draw = prng.below(8);
  const value = fromLatin1(`${number}`.padEnd(prng.pick(VALUE_BYTES), '.'));
  const requests = keys.map((name): KeyRequest => {
    if (draw < 4) return { type: 'get', key: name };
    if (draw === 4) return { type: 'delete', key: name, condition: ALWAYS };
    return { type: 'set', key: name, value, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
  });
  return { type: 'transaction', key, unchanged: [], requests };
}
