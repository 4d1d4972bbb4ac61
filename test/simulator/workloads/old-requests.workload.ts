/**
 * Sends requests through the version gate of a node whose cluster still has the first release, which emulates them with
 * older ones (src/service/legacy). Each request also goes unchanged to a twin key, and both must have the same reply.
 * Several clients add to one counter in the same way, which must lose no update.
 */
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { asDcacheError, DcacheError } from '../../../src/base/errors.js';
import { featuresOf } from '../../../src/base/features.js';
import type { Prng } from '../../../src/base/prng.js';
import { FIRST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import { ALWAYS, type KvRequest, type Lifetime, LIFETIME_CONDITIONS } from '../../../src/protocol/requests.js';
import { NODE_AUTH_CONTEXT } from '../../../src/service/access.js';
import { type Ask, awaitReply, type KvAnswer } from '../../../src/service/ask.js';
import { emulateWithOldRequests } from '../../../src/service/legacy/old-request-emulation.js';
import { VersionGate } from '../../../src/service/version-gate.js';
import { trueWallMs } from '../clock.js';
import { MAX_RETRIES, type StoreClient } from '../store-client.js';
import type { WorkloadRun } from './workload-run.js';
import type { Workload } from './workload.js';

/** No clock is wrong by half of this. */
const MONTH_MS = 30 * 86_400_000;
const COUNTER = 'old counter';
const RETRIES = 5;

const GATE = new VersionGate({
  features: () => featuresOf(FIRST_CLUSTER_VERSION),
  rejectIfInvalid: () => false,
  emulate: (ask, request) => emulateWithOldRequests(ask, request, Date.now),
});

export const OLD_REQUESTS: Workload = {
  name: 'old requests',
  weight: 0.6,
  cannotBear: [],
  covers: [],
  start(run) {
    const { prng, world } = run;
    const client = run.storeClient();
    let [pair, months, wasDisturbed] = [0, 0, world.disturbances.fromNow()];
    run.loop(async () => {
      const request = drawRequest(prng, trueWallMs(world.time), 1 + ((37 * months++) % 499));
      const keyOf = (name: string): Uint8Array => fromLatin1(`old${pair}.${name}`);
      const emulated = describe(await sendEmulated(client, { ...request, key: keyOf('emulated') }));
      const native = describe(await send(client, { ...request, key: keyOf('native') }).catch(asDcacheError));
      const isKnown = emulated !== undefined && native !== undefined && !wasDisturbed(`old${pair}.`);
      if (isKnown && emulated !== native)
        run.fail('an emulated request has the same reply', `${emulated} for ${native}`);
      if (isKnown) world.reach.count('emulated requests compared');
      // No two TTLs of a pair are equal, so their order does not depend on the clocks.
      if (!isKnown || months % 499 === 0) [pair, wasDisturbed] = [pair + 1, world.disturbances.fromNow()];
    });
    return startCounting(run);
  },
};

function startCounting(run: WorkloadRun): () => Promise<void> {
  const wasDisturbed = run.world.disturbances.fromNow();
  const key = fromLatin1(COUNTER);
  let [done, unknown] = [0, 0];
  for (const client of [run.storeClient(), run.storeClient()]) {
    run.loop(async () => {
      const reply = await sendEmulated(client, { type: 'add', key, delta: '1' });
      if (!(reply instanceof DcacheError)) done++;
      else if (reply.outcome === 'unknown') unknown++;
    }, 3 * run.thinkMs);
  }
  return async () => {
    const reply = await run.storeClient().send({ type: 'get', key }, MAX_RETRIES);
    if (reply instanceof DcacheError || reply.type !== 'get' || wasDisturbed(COUNTER)) return;
    const count = Number(reply.value && toLatin1(reply.value));
    if (count < done || count > done + unknown)
      run.fail('an emulated addition takes effect once', `${count} after ${done}, and ${unknown} in doubt`);
  };
}

type KeyedRequest = Extract<KvRequest, { readonly key: Uint8Array }>;

function drawRequest(prng: Prng, nowMs: number, months: number): KeyedRequest {
  const key = new Uint8Array(0);
  const value = fromLatin1(prng.pick(['', '7', '1.5', 'text']));
  const lifetime = prng.pick<Lifetime>([
    { type: 'forever' },
    { type: 'ttl', ttlMs: months * MONTH_MS },
    { type: 'until', atMs: nowMs + months * MONTH_MS },
    { type: 'until', atMs: nowMs + months * MONTH_MS },
    { type: 'until', atMs: nowMs - MONTH_MS },
  ]);
  const condition = prng.pick([ALWAYS, ALWAYS, { type: 'absent' }, { type: 'present' }] as const);
  return prng.pick<KeyedRequest>([
    { type: 'get', key },
    { type: 'get', key, range: { first: prng.between(-5, 5), last: prng.between(-5, 5) } },
    { type: 'get', key, hash: { type: 'any' } },
    { type: 'inspect', key, isUse: true },
    { type: 'set', key, value, lifetime, condition, returnOld: true },
    { type: 'set', key, value, lifetime, condition, returnOld: false },
    { type: 'delete', key, condition: ALWAYS, returnOld: true },
    { type: 'expire', key, lifetime, returnValue: true },
    { type: 'expire', key, lifetime, conditions: [prng.pick(LIFETIME_CONDITIONS)] },
    { type: 'add', key, delta: prng.pick(['2', '-0.25']) },
    { type: 'overwrite', key, offset: prng.below(6), value },
  ]);
}

async function send(client: StoreClient, request: KvRequest): ReturnType<Ask> {
  const reply = await client.send(request, RETRIES);
  if (reply instanceof DcacheError) throw reply;
  if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
  return reply;
}

function sendEmulated(client: StoreClient, request: KvRequest): Promise<KvAnswer | DcacheError> {
  if (!GATE.isTooNew(request)) return send(client, request).catch(asDcacheError);
  return awaitReply<KvAnswer>((caller) => {
    const again = (known: KvRequest): void =>
      void sendEmulated(client, known).then((reply) =>
        reply instanceof DcacheError ? caller.onFailure(reply) : caller.onReply(reply),
      );
    GATE.divert(NODE_AUTH_CONTEXT, request, caller, again, (part) => send(client, part));
  }).catch(asDcacheError);
}

/** Leaves out what differs between two keys. Returns undefined if the request has failed because of a fault. */
function describe(reply: KvAnswer | DcacheError): string | undefined {
  if (reply instanceof DcacheError)
    return ['INVALID_ARGUMENT', 'INTERNAL'].includes(reply.code) ? reply.code : undefined;
  const fields = Object.entries(reply).flatMap(([name, value]: [string, unknown]) => {
    if (['version', 'expiresAtMs', 'idleMs', 'storedBytes'].includes(name) || value === undefined) return [];
    if (name === 'ttlMs' && typeof value === 'number') return `${name}: ${Math.round(value / MONTH_MS)} months`;
    return `${name}: ${JSON.stringify(value instanceof Uint8Array ? toLatin1(value) : value)}`;
  });
  return fields.sort().join(', ');
}
