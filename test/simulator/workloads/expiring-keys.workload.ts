/**
 * Lets several clients write and read a few keys with short TTLs. It holds whatever the clocks do: a value that one
 * client has seen expire never reappears (I2).
 */
import { fromLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { Prng } from '../../../src/base/prng.js';
import { ALWAYS, type KvRequest } from '../../../src/protocol/requests.js';
import type { StoreClient } from '../store-client.js';
import type { WorkloadRun } from './workload-run.js';
import type { Workload } from './workload.js';

const KEYS = 3;

export const EXPIRING_KEYS: Workload = {
  name: 'expiring keys',
  cannotBear: ['undone writes'],
  covers: ['request expire'],
  start(run) {
    for (const client of [run.storeClient(), run.storeClient(), run.storeClient()])
      run.loop(() => perform(run, client));
    return undefined;
  },
};

function drawRequest(prng: Prng, key: Uint8Array): KvRequest {
  const lifetime = { type: 'ttl', ttlMs: prng.between(1, prng.pick([100, 3_000])) } as const;
  if (prng.chance(4, 5)) return { type: 'get', key };
  if (prng.chance(1, 4)) return { type: 'expire', key, lifetime };
  return { type: 'set', key, value: fromLatin1(`~${prng.uint32()}`), lifetime, condition: ALWAYS, returnOld: false };
}

async function perform({ world: { expiry, reach }, prng }: WorkloadRun, client: StoreClient): Promise<void> {
  const key = `t${prng.below(KEYS)}`;
  const request = drawRequest(prng, fromLatin1(key));
  const onRead = expiry.startRead(key);
  const misses = expiry.expired;
  const script = request.type === 'get' ? client.maybeScripted(request) : undefined;
  const answer = await client.send(script?.request ?? request);
  const reply = answer instanceof DcacheError ? answer : (script?.meaning(answer) ?? answer);
  if (reply instanceof DcacheError) return;
  // A script reports no version, so only its misses can be checked.
  if (script !== undefined && reply.type === 'get' && reply.value !== null) return;
  if (reply.type === 'get') onRead(reply.value === null ? 0 : reply.version);
  else if (reply.type === 'set' && reply.applied) expiry.onSeen(key, reply.version);
  if (expiry.expired > misses) reach.count('keys seen to expire');
}
