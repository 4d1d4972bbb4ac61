/**
 * Tests that no node ever exceeds its memory limit. The nodes use RS(2,1) and run real cores and stores in virtual
 * time.
 */
import { afterEach, expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import { Prng } from '../../../src/base/prng.js';
import { partitionOfSlot, slotOf } from '../../../src/base/slots.js';
import { fieldsIn } from '../../../src/protocol/fields.js';
import type { EvictionPolicy } from '../../../src/core/store/reclaim/eviction-policy.js';
import { ALWAYS, NO_EXPIRY, type KvRequest, type Lifetime } from '../../../src/protocol/requests.js';
import { applyAll, incarnationOf, newMap } from '../../core/cluster/some-maps.js';
import { VirtualNodes, type Outcome } from './virtual-nodes.js';
import { loseN2 } from './without-n2.js';

const MIB = 1024 * 1024;
const MAP = newMap(2, 1);
const WRITERS = 12;

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const get = (key: string): KvRequest => ({ type: 'get', key: bytes(key) });
const del = (key: string): KvRequest => ({ type: 'delete', key: bytes(key), condition: ALWAYS });
const set = (key: string, size: number): KvRequest => ({
  type: 'set',
  key: bytes(key),
  value: new Uint8Array(size).fill(7),
  lifetime: NO_EXPIRY,
  condition: ALWAYS,
  returnOld: false,
});

/** A TTL, so that the `ttl` policy may evict the key. */
const withTtl = (policy: EvictionPolicy): { lifetime: Lifetime } => {
  return { lifetime: policy === 'ttl' ? { type: 'ttl', ttlMs: 86_400_000 } : NO_EXPIRY };
};

let cluster: VirtualNodes;
let limits: readonly number[];

async function start(policy: EvictionPolicy, ...mib: readonly number[]): Promise<void> {
  limits = mib.map((each) => each * MIB);
  cluster = new VirtualNodes(3, (number) => ({ maxBytes: limits[number - 1] ?? 0, policy }));
  await cluster.updateMap(5, MAP);
}

function expectWithinLimits(): void {
  for (const [i, { side }] of cluster.nodes.entries()) {
    expect(side.storeStats.bytes, `bytes of n${i + 1}`).toBeLessThanOrEqual(limits[i] ?? 0);
  }
}

/** Sends all requests at once, round-robin to the nodes. */
function all(requests: readonly KvRequest[], ms = 4_000): Promise<Outcome[]> {
  return cluster.executeAll(requests, ms, expectWithinLimits);
}

const isRefused = (outcome: Outcome): boolean => outcome instanceof DcacheError && outcome.code === 'STORE_FULL';
const isApplied = (outcome: Outcome): boolean => !(outcome instanceof DcacheError) && outcome?.type === 'set';

/** Writes until every writer is refused, and returns the accepted keys. */
async function fill(size: number): Promise<string[]> {
  const keys: string[] = [];
  for (let round = 0; round < 2_000; round++) {
    const tried = Array.from({ length: WRITERS }, (_, i) => `${size} ${round} ${i}`);
    const outcomes = await all(tried.map((key) => set(key, size)));
    for (const [i, key] of tried.entries()) if (isApplied(outcomes[i])) keys.push(key);
    expect(outcomes.every((outcome) => isApplied(outcome) || isRefused(outcome))).toBe(true);
    if (!outcomes.some(isApplied)) return keys;
  }
  throw new Error('never full');
}

afterEach(() => {
  expect(cluster.nodes.flatMap((node) => node.failures)).toEqual([]);
});

test('a full cluster refuses writes, serves reads and deletes, and accepts writes again after deletes', async () => {
  await start('noeviction', 16, 16, 16);
  const keys = await fill(4_000);
  expect(keys.length * 4_000).toBeGreaterThan(10 * MIB);
  for (const key of keys.slice(0, 20)) expect(await cluster.execute(1, get(key), 10)).toMatchObject({ type: 'get' });
  // Refused writes must not keep the free memory as their grants.
  for (const size of [200_000, 2_000_000])
    expect((await all(keys.slice(0, 12).map((key) => set(key, size)))).filter(isRefused)).toHaveLength(12);
  // Overwriting does not make the data larger.
  expect((await all(keys.slice(0, 200).map((key) => set(key, 4_000)))).filter(isApplied)).toHaveLength(200);
  const halved = keys.filter((_, i) => i % 2 === 0);
  expect(await all(halved.map(del))).toEqual(halved.map(() => ({ type: 'delete', deleted: true })));
  await cluster.scheduler.advance(3_000);
  expectWithinLimits();
  const again = Array.from({ length: halved.length / 2 }, (_, i) => `again ${i}`);
  expect((await all(again.map((key) => set(key, 4_000)))).filter(isApplied)).toHaveLength(again.length);
  expect(
    (await all([...keys.filter((_, i) => i % 2 !== 0), ...again].map(get))).filter((outcome) => {
      return outcome !== undefined && 'value' in outcome && outcome.value !== null;
    }),
  ).toHaveLength(keys.length - halved.length + again.length);
});

test('a full cluster accepts patches within the pages of a large string, and refuses those that lengthen it', async () => {
  const key = bytes('bitmap');
  const patch = (offset: number): KvRequest => ({ type: 'overwrite', key, offset, value: Uint8Array.of(1) });
  const offsets = Array.from({ length: 600 }, (_, i) => 97 * i);
  await start('noeviction', 16, 16, 16);
  await all([set('bitmap', 60_000)]);
  // The first patch of a fragment divides it into pages, whose headers are growth.
  await all(offsets.map(patch));
  await fill(4_000);
  await cluster.scheduler.advance(1_000);
  expect(await all(offsets.map(patch))).toMatchObject(offsets.map(() => ({ type: 'overwrite', valueBytes: 60_000 })));
  expect(await all([patch(200_000)])).toMatchObject([{ code: 'STORE_FULL' }]);
});

test.each(['noeviction', 'ttl'] as const)(
  'a full cluster with %s and nothing to evict refuses a write immediately, for any partition',
  async (policy) => {
    await start(policy, 16, 16, 16);
    await fill(3_000);
    await cluster.scheduler.advance(1_000);
    for (let i = 0; i < 60; i++) {
      const outcome = await cluster.execute((i % 3) + 1, set(`one ${i}`, 3_000), 50);
      expect(outcome, `value ${i}`).toMatchObject({ code: 'STORE_FULL' });
    }
  },
);

test('with lru, writes always succeed, and keys that are read stay', async () => {
  await start('lru', 16, 16, 16);
  await all([set('hot', 4_000)]);
  for (let round = 0; round < 150; round++) {
    const outcomes = await all(Array.from({ length: 60 }, (_, i) => set(`${round} ${i}`, 4_000)));
    expect(outcomes.filter((outcome) => !isApplied(outcome)).map(String)).toEqual([]);
    expect(await cluster.execute(1, get('hot'), 20)).not.toMatchObject({ value: null });
  }
  expect(await cluster.execute(1, get('0 0'), 20)).toMatchObject({ value: null });
  expect(await cluster.execute(2, get('149 59'), 20)).not.toMatchObject({ value: null });
});

test('with lru, unread collections without a TTL outlast strings', async () => {
  await start('lru', 16, 16, 16);
  const tags = Array.from({ length: 20 }, (_, i) => {
    const fields = Array.from({ length: 1 + 10 * i }, (_, j) => ({ name: bytes(`${j}`), value: new Uint8Array(100) }));
    return { type: 'change-hash', key: bytes(`tag ${i}`), change: { type: 'set', fields } } as const;
  });
  await all(tags);
  for (let round = 0; round < 20; round++)
    await all(Array.from({ length: 400 }, (_, i) => set(`${round} ${i}`, 4_000)));
  expect(await cluster.execute(1, get('0 0'), 20)).toMatchObject({ value: null });
  const found = await all(tags.map(({ key }) => ({ type: 'get', key, hash: { type: 'all' } })));
  expect(
    found.map((each) => each && 'value' in each && each.value instanceof Uint8Array && fieldsIn(each.value).length),
  ).toEqual(tags.map(({ change }) => change.fields.length));
});

test('with lru, writes succeed although all keys are being read, and no node exceeds its limit', async () => {
  await start('lru', 16, 16, 16);
  const keys: string[] = [];
  for (let round = 0; round < 20; round++) {
    const added = Array.from({ length: 400 }, (_, i) => `${round} ${i}`);
    keys.push(...added);
    const outcomes = await all(added.map((key) => set(key, 4_000)));
    expect(outcomes.filter((outcome) => !isApplied(outcome)).map(String)).toEqual([]);
    await all(keys.map(get));
  }
});

/** Keys of one partition, or of all partitions of one group. */
function keysOf(scope: 'one partition' | 'one group', count: number): string[] {
  const names: string[] = [];
  for (let i = 0; names.length < count; i++) {
    const { group, position } = partitionOfSlot(slotOf(bytes(`key ${i}`)), 3, 2);
    if (group === 1 && (scope === 'one group' || position === 0)) names.push(`key ${i}`);
  }
  return names;
}

test('large values of a node that is down are readable although no node has more than a segment free', async () => {
  await start('noeviction', 16, 16, 16);
  const keys = await fill(100_000);
  await loseN2(cluster);
  for (const key of keys.slice(0, 30)) {
    const [outcome] = await all([get(key)], 1_000);
    const value = outcome !== undefined && 'type' in outcome && outcome.type === 'get' ? outcome.value : null;
    expect(value?.length).toBe(100_000);
  }
});

test.each(['all partitions', 'one partition', 'one group'] as const)(
  'under the minimum limit, deleting all values of %s frees memory for others, whatever their sizes',
  async (scope) => {
    await start('noeviction', 8, 8, 8);
    const prng = new Prng(1);
    const others = Array.from({ length: 300 }, (_, i) => `other ${i}`);
    const keys = scope === 'all partitions' ? others : keysOf(scope, 300);
    for (let round = 0; round < 100; round++) {
      const sizes = Array.from({ length: 60 }, () => (prng.chance(1, 50) ? 100_000 : prng.between(10, 10_000)));
      await all(sizes.map((size) => (prng.chance(1, 10) ? del(prng.pick(keys)) : set(prng.pick(keys), size))));
    }
    await all(keys.map(del));
    await cluster.scheduler.advance(3_000);
    expect((await all(others.map((key) => set(key, 1_000)))).filter(isApplied)).toHaveLength(others.length);
  },
);

test.each([
  ['lru', 'one partition'],
  ['lru', 'one group'],
  ['ttl', 'one group'],
] as const)(
  'with %s, writes always succeed although all are in %s, and cold keys are evicted',
  async (policy, scope) => {
    await start(policy, 16, 16, 16);
    const keys = keysOf(scope, scope === 'one group' ? 9_000 : 5_000);
    for (let first = 0; first < keys.length; first += 50) {
      const requests = keys.slice(first, first + 50).map((key) => ({ ...set(key, 4_000), ...withTtl(policy) }));
      const outcomes = await all(requests);
      expect(outcomes.filter((outcome) => !isApplied(outcome)).map(String)).toEqual([]);
    }
    // Nothing is evicted needlessly: the primaries could hold more, but the parity holder is full.
    const found = await all(keys.map(get));
    const present = found.filter(
      (outcome) => outcome !== undefined && 'value' in outcome && outcome.value !== null,
    ).length;
    expect(present * 4_000).toBeGreaterThan((scope === 'one group' ? 12 : 6) * MIB);
    const exists = (i: number): boolean =>
      !(found[i] instanceof DcacheError) && found[i]?.type === 'get' && found[i].value !== null;
    expect(exists(keys.length - 1)).toBe(true);
    if (policy === 'lru') expect(exists(0)).toBe(false);
  },
);

test('with ttl and no expiring keys, a write to a full member is refused promptly', async () => {
  await start('ttl', 16, 16, 16);
  const keys = keysOf('one group', 9_000);
  let refused = 0;
  for (let first = 0; refused === 0; first += 60) {
    const outcomes = await all(
      keys.slice(first, first + 60).map((key) => set(key, 4_000)),
      1_000,
    );
    expect(outcomes.every((outcome) => isApplied(outcome) || isRefused(outcome))).toBe(true);
    refused = outcomes.filter(isRefused).length;
  }
  expect(await cluster.execute(1, get(keys[0] ?? ''), 20)).not.toMatchObject({ value: null });
});

test("with different limits, the smallest one bounds its node's share", async () => {
  await start('noeviction', 12, 40, 40);
  const keys = await fill(4_000);
  expect(keys.length * 4_000).toBeLessThan(30 * MIB);
});

test('a value whose shard no node could hold is refused immediately, and one that fits is accepted', async () => {
  await start('noeviction', 16, 16, 16);
  expect(isRefused((await all([set('huge', 20 * MIB)]))[0])).toBe(true);
  expect(isApplied((await all([set('large', MIB)]))[0])).toBe(true);
  expect(await cluster.execute(2, get('huge'), 20)).toMatchObject({ value: null });
});

test('a node whose limit cannot hold its share reports that, stays within it, and retries after a pause', async () => {
  await start('noeviction', 40, 40, 40);
  for (let round = 0; round < 100; round++) {
    const outcomes = await all(Array.from({ length: 50 }, (_, i) => set(`${round} ${i}`, 4_000)));
    expect(outcomes.every(isApplied)).toBe(true);
  }
  cluster.kill(2);
  const remove = MAP.groups.map(
    ({ id, epoch }) => ({ type: 'remove', group: id, epoch, member: incarnationOf(2) }) as const,
  );
  const without = applyAll(MAP, remove);
  await cluster.updateMap(6, without);
  limits = [40, 12, 40].map((each) => each * MIB);
  const join = without.groups.map(({ id, epoch }) => {
    return { type: 'join', group: id, epoch, member: incarnationOf(2, 2), replaces: 0 } as const;
  });
  await cluster.restartEmpty(2, 20, applyAll(without, join));
  const paused: boolean[] = [];
  for (let step = 0; step < 400; step++) {
    await cluster.scheduler.advance(10);
    expectWithinLimits();
    const { refillPaused, brokenJoins } = cluster.node(2).reports.at(-1) ?? {};
    if (refillPaused === true) expect(brokenJoins?.length).toBeGreaterThan(0);
    paused.push(refillPaused === true);
  }
  expect(paused).toContain(true);
  expect(await cluster.execute(1, get('0 0'), 50)).toMatchObject({ type: 'get' });
});
