/** Changes TTLs in place while records move, holders fail and slots migrate (docs/internals/storage.md, I150). */
import { fromLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { ALWAYS, NO_EXPIRY } from '../../../src/core/store/requests.js';
import { MIN_OVERRIDDEN_BYTES } from '../../../src/core/store/segments/expiry-overrides.js';
import { hashOfPartition } from '../../../src/core/store/snapshot/state-hash.js';
import { A, type Director, type Scenario, setOf } from './director.js';
import { MOVES, narrowCluster, reshape } from './reshape-steps.js';
import { intercept, P, Q, replicaAt, restartEmpty } from './retained-steps.js';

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

export const OVERRIDE_SCENARIOS: Record<string, Scenario> = {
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
