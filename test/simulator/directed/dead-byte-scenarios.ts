/** Lets dead records fill the memory limit, and then needs that memory (docs/internals/storage.md, I151). */
import { DcacheError } from '../../../src/base/errors.js';
import { minMemoryLimitBytes } from '../../../src/core/replication/memory/memory-reserve.js';
import type { EvictionPolicy } from '../../../src/core/store/reclaim/eviction-policy.js';
import { ECC, faultFreeEcc } from './calm-parameters.js';
import { A, B, type Director, type Scenario, setOf, type Steps } from './director.js';
import { countPresent, fillOf } from './healing-scenarios.js';
import { setReuse } from './plug-steps.js';
import { expectRejoin } from './replay-scenarios.js';
import { holder, intercept, P, pauseUntilRemoved, replicaAt, set } from './retained-steps.js';

const CODE = { k: 3, m: 2 };
const VALUE = 'x'.repeat(1_900);
const DATA_BYTES = 1.25 * 1024 * 1024;
const BATCH = 20;
const REPLACE_AFTER_MS = 1_000;
const REPLACING_MS = 30_000;

const keyOf = (i: number): string => `key${i}`;

async function writeAll(sim: Director, keys: readonly string[]): Promise<void> {
  const replies = await Promise.all(keys.map((key) => sim.ask(sim.primary(key), setOf(key, VALUE))));
  sim.expect(
    'I151: dead records refuse no write',
    replies.find((reply) => reply instanceof DcacheError)?.message ?? '',
    '',
  );
}

async function addKeys(sim: Director, keys: string[]): Promise<void> {
  const added = Array.from({ length: BATCH }, (_, i) => keyOf(keys.length + i));
  keys.push(...added);
  await writeAll(sim, added);
}

/** Returns the keys, which fill half of the capacity for data. Their dead records take most of the rest. */
async function fillWithDead(sim: Director): Promise<string[]> {
  const keys: string[] = [];
  const halfFull = (1 + fillOf(sim)) / 2;
  while (fillOf(sim) < halfFull) await addKeys(sim, keys);
  // Merges would leave hardly any dead records.
  await setReuse(sim, 0, 'no');
  for (let i = 0; i < 1.5 * keys.length; i += BATCH)
    await writeAll(
      sim,
      Array.from({ length: BATCH }, () => keyOf(sim.world.prng.below(keys.length))),
    );
  sim.expect('I151: dead records take the free memory', fillOf(sim) > 0.9);
  await setReuse(sim, 1, 'yes');
  return keys;
}

async function grow(sim: Director): Promise<void> {
  const keys = await fillWithDead(sim);
  for (const count = 1.5 * keys.length; keys.length < count;) await addKeys(sim, keys);
  sim.expect('I151: dead records evict nothing', await countPresent(sim, keys), keys.length);
}

async function leaveAndReturn(sim: Director): Promise<void> {
  await fillWithDead(sim);
  const resume = await pauseUntilRemoved(sim, P);
  const movedBytes = (): number | undefined => replicaAt(sim, 0).primary(0)?.store.cleaner.movedBytes;
  const before = movedBytes();
  await sim.pass(4_000);
  sim.expect('I151 b: idle cleaning waits for the holder', movedBytes(), before);
  await expectRejoin(sim, 'replays', resume);
}

async function replaceDeadNode(sim: Director): Promise<void> {
  const keys = await fillWithDead(sim);
  const failed = sim.follower;
  const deadlineMs = sim.world.time.nowMs + REPLACE_AFTER_MS + REPLACING_MS;
  failed.crash();
  const isRedundant = (): boolean =>
    sim.ecc.map.groups.every(
      ({ holders, inSync }) => holders.every((holder) => holder !== failed.host) && inSync.length === holders.length,
    );
  // These writes keep the partitions from being idle, and earn hardly any cleaning.
  for (let i = 0; !isRedundant(); await sim.pass(100)) {
    sim.expect('I151: dead records delay no replacement', sim.world.time.nowMs < deadlineMs);
    await Promise.all(Array.from({ length: 2 * BATCH }, () => sim.ask(sim.leader, setOf(`small${i++ % 80}`, 'x'))));
  }
  sim.expect('I151: dead records evict nothing', await countPresent(sim, keys), keys.length);
  await sim.ask(sim.leader, { type: 'flush' });
  failed.start();
}

/** A parity holder needs the memory of the dead records of A, whose primary is too slow to clean them in time. */
async function writeBesideSlowCleaning(sim: Director): Promise<void> {
  const keys = Array.from({ length: 250 }, (_, i) => `${A}${i}`);
  await setReuse(sim, 0, 'no');
  for (let i = 0; i < keys.length; i += BATCH) await writeAll(sim, keys.slice(i, i + BATCH));
  while (fillOf(sim) < 0.9)
    await writeAll(
      sim,
      Array.from({ length: BATCH }, () => sim.world.prng.pick(keys)),
    );
  let isStalled = true;
  intercept(sim, 0, (message) => !isStalled || message.type !== 'append-reply');
  const tags = Array.from({ length: 100 }, (_, i) => `{${i}}`);
  const own = tags.find((tag) => sim.primary(tag) === holder(sim, P)) ?? '';
  let outcome: number | string = 0;
  for (let i = 0; typeof outcome === 'number'; i++) outcome = await set(sim, `${own}${i}`, VALUE);
  const outcomes = [await set(sim, B, VALUE), outcome];
  sim.expect('I151 a: writes that wait for cleaning may be retried', outcomes, ['OVERLOADED', 'OVERLOADED']);
  isStalled = false;
  await sim.until('the write succeeds', async () => typeof (await set(sim, B, VALUE)) === 'number');
}

function limited(policy: EvictionPolicy, steps: Steps, spareNodes = 0): Scenario {
  const maxBytes = minMemoryLimitBytes({ ...CODE, layout: ECC.layout }) + DATA_BYTES;
  const base = faultFreeEcc({ code: CODE, ...(spareNodes > 0 && { replaceAfterMs: REPLACE_AFTER_MS }) });
  return [{ ...base, nodes: base.nodes + spareNodes, memoryRules: [{ maxBytes, policy }] }, steps];
}

export const DEAD_BYTE_SCENARIOS: Record<string, Scenario> = {
  'new keys need the memory of dead records': limited('noeviction', grow),
  'new keys need the memory of dead records in a cache that evicts': limited('lru', grow),
  'a node is replaced while dead records fill the limit': limited('lru', replaceDeadNode, 1),
  'a write needs memory that another primary is slow to clean': limited('noeviction', writeBesideSlowCleaning),
  'a node leaves and returns while dead records fill the limit': limited('noeviction', leaveAndReturn),
};
