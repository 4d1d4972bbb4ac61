/** Changes TTLs in place while records move, holders fail and slots migrate (docs/internals/storage.md, I150). */
import { fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { ALWAYS, type KvRequest, NO_EXPIRY } from '../../../src/protocol/requests.js';
import { MIN_OVERRIDDEN_BYTES } from '../../../src/core/store/segments/expiry-overrides.js';
import type { Segment } from '../../../src/core/store/segments/segment.js';
import { hashOfPartition } from '../../../src/core/store/snapshot/state-hash.js';
import { Renewals } from '../../../src/service/renewals.js';
import { A, type Director, type Scenario, setOf } from './director.js';
import { MOVES, narrowCluster, reshape } from './reshape-steps.js';
import { holder, intercept, P, Q, replicaAt, restartEmpty } from './retained-steps.js';

/** It is too large to be rewritten, and too small to be split into fragments. */
const VALUE = 'x'.repeat(MIN_OVERRIDDEN_BYTES);
const DAY_MS = 86_400_000;
const keysOf = (tag: string): string[] => Array.from({ length: 80 }, (_, i) => `${tag}${i}`);

/** The days that each key has to live, where 0 means forever. */
type Lifetimes = ReadonlyMap<string, number>;

function expire(sim: Director, key: string, days: number): Promise<unknown> {
  const lifetime = days === 0 ? NO_EXPIRY : ({ type: 'ttl', ttlMs: days * DAY_MS } as const);
  return sim.ask(sim.primary(key), { type: 'expire', key: fromLatin1(key), lifetime });
}

/** Writes keys with and without a TTL, and then adds, changes or removes it. */
async function writeAndRenew(sim: Director, tag = A): Promise<Lifetimes> {
  const keys = keysOf(tag);
  for (const [i, key] of keys.entries()) {
    const lifetime = i % 2 === 0 ? NO_EXPIRY : ({ type: 'ttl', ttlMs: DAY_MS } as const);
    await sim.ask(sim.primary(key), { ...setOf(key, VALUE), lifetime });
  }
  const lifetimes = new Map(keys.map((key, i) => [key, i % 3 === 0 ? 0 : 2 + i]));
  for (const [key, days] of lifetimes) await expire(sim, key, days);
  await sim.pass();
  return lifetimes;
}

async function expectLifetimes(sim: Director, lifetimes: Lifetimes): Promise<void> {
  for (const [key, days] of lifetimes) {
    const reply = await sim.ask(sim.primary(key), { type: 'inspect', key: fromLatin1(key) });
    const found = reply instanceof DcacheError || reply.type !== 'inspect' || !reply.found ? undefined : reply;
    sim.expect(`I150: ${key} has its last TTL`, found && Math.round((found.ttlMs ?? 0) / DAY_MS), days);
  }
}

/** Deletes most keys, and waits until the others have moved. */
async function thinOut(sim: Director, lifetimes: Lifetimes): Promise<Lifetimes> {
  const kept = new Map([...lifetimes].filter((_, i) => i % 5 === 1));
  for (const key of lifetimes.keys())
    if (!kept.has(key)) await sim.ask(sim.primary(key), { type: 'delete', key: fromLatin1(key), condition: ALWAYS });
  const cleaner = replicaAt(sim, 0).primary(0)?.store.cleaner;
  await sim.until('the cleaner moves records', () => (cleaner?.movedBytes ?? 0) >= 4 * VALUE.length);
  return kept;
}

const SESSION = 'x'.repeat(3_000);

function renewalOf(days: number): Extract<KvRequest, { type: 'expire' }> {
  return { type: 'expire', key: fromLatin1(A), lifetime: { type: 'ttl', ttlMs: days * DAY_MS }, returnValue: true };
}

/** Returns the value or the error message. */
function valueIn(reply: KvReply | DcacheError): string | null | undefined {
  if (reply instanceof DcacheError) return reply.message;
  return reply.type === 'expire' ? reply.value && toLatin1(reply.value) : reply.type;
}

/** Renews A at a node other than its primary, which has seen large values. */
function renewRemotely(sim: Director, days: number): Promise<KvReply> {
  const renewals = new Renewals();
  renewals.observe(4 * SESSION.length);
  return renewals.execute(renewalOf(days), async (request) => {
    const reply = await sim.ask(holder(sim, 1), request);
    if (reply instanceof DcacheError || reply.type === 'rejected') throw new Error(reply.message);
    return reply;
  });
}

const SESSION_TTL = { type: 'ttl', ttlMs: 1_000 } as const;

/**
 * Keeps sessions alive for longer than their TTL, and then replaces their primary. Returns the segments that the new
 * one rebuilds.
 * @param othersMs If it is positive, other keys lie between the sessions, and the primary lives this much longer.
 */
async function renewAndFailOver(sim: Director, lastTtlMs: number, othersMs: number): Promise<readonly Segment[]> {
  const keys = keysOf(A);
  for (const key of keys) {
    await sim.ask(sim.primary(key), { ...setOf(key, VALUE), lifetime: SESSION_TTL });
    // A record without an override keeps a parity holder from knowing the expiry times of its segment.
    if (othersMs > 0) await sim.ask(sim.primary(key), setOf(`${key}other`, 'x'));
  }
  const renewAll = (ttlMs: number): Promise<unknown> =>
    Promise.all(
      keys.map((key) =>
        sim.ask(sim.primary(key), { type: 'expire', key: fromLatin1(key), lifetime: { type: 'ttl', ttlMs } }),
      ),
    );
  for (let round = 0; round < 5; round++) {
    await sim.pass(SESSION_TTL.ttlMs / 3);
    await renewAll(SESSION_TTL.ttlMs);
  }
  await renewAll(lastTtlMs);
  await sim.pass(othersMs);
  const former = await sim.failOver(A);
  const { store } = replicaAt(sim, P).primary(0) ?? replicaAt(sim, Q).primary(0) ?? {};
  const rebuilt = new Set<Segment>();
  // The rebuild of all segments begins later.
  for (let passedMs = 0; passedMs < 1_400; passedMs += 5, await sim.pass(5))
    for (const segment of store?.partition.table.all() ?? []) if (segment.isCleanable) rebuilt.add(segment);
  const lasting = (lastTtlMs === DAY_MS ? keys.length : 0) + (othersMs > 0 ? keys.length : 0);
  await sim.until('the acting primary removes the keys that have expired', () => store?.values.keyCount === lasting);
  former.start();
  return [...rebuilt];
}

export const OVERRIDE_SCENARIOS: Record<string, Scenario> = {
  'a primary fails long after TTLs were renewed': async (sim) => {
    sim.expect('I160: no segment is rebuilt', (await renewAndFailOver(sim, DAY_MS, 2 * SESSION_TTL.ttlMs)).length, 0);
  },

  'a primary fails right after TTLs were renewed': async (sim) => {
    sim.expect('I160 b: no segment is rebuilt', (await renewAndFailOver(sim, DAY_MS, 0)).length, 0);
  },

  'keys with renewed TTLs expire after a failover': async (sim) => {
    await renewAndFailOver(sim, 1.5 * SESSION_TTL.ttlMs, 0);
  },

  'a value is read and renewed at its primary and at another node': async (sim) => {
    await sim.ask(sim.primary(A), setOf(A, SESSION));
    for (const [i, renew] of [() => renewRemotely(sim, 10), () => sim.ask(sim.primary(A), renewalOf(11))].entries()) {
      const log = replicaAt(sim, 0).state(0)?.log;
      const loggedBytes = (): number => log?.costAt(log.lastIndex) ?? NaN;
      const before = loggedBytes();
      sim.expect('the reply has the value', valueIn(await renew()) === SESSION);
      sim.expect('I152: the value is not logged', loggedBytes() - before < SESSION.length / 2);
      await expectLifetimes(sim, new Map([[A, 10 + i]]));
    }
  },

  'a value is replaced between the two steps of its renewal': async (sim) => {
    await sim.ask(sim.primary(A), setOf(A, SESSION));
    sim.world.holdRequest = async (_host, request) => {
      if (request.type === 'transaction' && request.requests[0]?.type === 'expire')
        await sim.ask(sim.primary(A), setOf(A, 'new'));
    };
    sim.expect('I152: a renewal returns the value that it renews', valueIn(await renewRemotely(sim, 9)), 'new');
    await expectLifetimes(sim, new Map([[A, 9]]));
  },

  'a primary is deposed before its renewal is acknowledged': async (sim) => {
    await sim.ask(sim.primary(A), setOf(A, SESSION));
    let isHeld = true;
    intercept(sim, 0, (message) => message.type !== 'append-reply' || !isHeld);
    const reply = sim.ask(sim.primary(A), renewalOf(9));
    await sim.pass();
    const former = await sim.depose(A);
    await sim.ask(sim.primary(A), setOf(A, 'new'));
    isHeld = false;
    former.proc?.controlThread.resume();
    sim.expect('I152: the issuer has kept the reply', valueIn(await reply) === SESSION);
  },

  'TTLs change in place, and each holder is rebuilt': async (sim) => {
    const lifetimes = await writeAndRenew(sim);
    for (const position of [P, Q, 0]) {
      restartEmpty(sim, position);
      await sim.pass(500);
      await sim.untilHealthy();
    }
    await expectLifetimes(sim, lifetimes);
  },

  'records with changed TTLs move while a learner lacks their segments': async (sim) => {
    const lifetimes = await writeAndRenew(sim);
    let isHeld = true;
    const held: (() => void)[] = [];
    const replica = replicaAt(sim, 0);
    const deliver = replica.onMessage.bind(replica);
    // No segment is sent before this message.
    replica.onMessage = (from, message, nowMs) => {
      if (isHeld && message.type === 'transfer-kept') held.push(() => deliver(from, message, sim.world.time.nowMs));
      else deliver(from, message, nowMs);
    };
    restartEmpty(sim, P);
    await sim.until('the transfer begins', () => held.length > 0);
    const kept = await thinOut(sim, lifetimes);
    isHeld = false;
    for (const resume of held) resume();
    await sim.untilHealthy();
    const [own, rebuilt] = [0, P].map((position) => replicaAt(sim, position).state(0)?.store);
    sim.expect('I150: the learner has the overrides', rebuilt && hashOfPartition(rebuilt), own && hashOfPartition(own));
    await sim.failOver(A);
    await expectLifetimes(sim, kept);
  },

  'a TTL change is rolled back': async (sim) => {
    const lifetimes = await writeAndRenew(sim);
    const primary = replicaAt(sim, 0).primary(0);
    const epoch = replicaAt(sim, 0).state(0)?.log.lastEpoch ?? 0;
    for (const position of [P, Q])
      intercept(sim, position, (message) => message.type !== 'append' || message.position > 0 || message.epoch > epoch);
    // The changes have no client, because a router would send them again to the next primary.
    primary?.change(() => {
      for (const key of lifetimes.keys()) primary.store.setExpiry(fromLatin1(key), 2 ** 44, primary.store.clockMs);
    });
    replicaAt(sim, 0).flush(sim.world.time.nowMs);
    await sim.pass();
    const former = await sim.depose(A);
    former.proc?.controlThread.resume();
    await sim.untilHealthy();
    await sim.until('the holder serves again', () => sim.primary(A) === former);
    await expectLifetimes(sim, lifetimes);
  },

  'records with changed TTLs migrate': [
    narrowCluster(),
    async (sim) => {
      const lifetimes = await writeAndRenew(sim, MOVES);
      await reshape(sim);
      await expectLifetimes(sim, lifetimes);
    },
  ],
};
