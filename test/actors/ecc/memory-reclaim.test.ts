/**
 * Tests which values nodes have evicted after being full for a while. The nodes use RS(2,1) and run real cores and
 * stores in virtual time.
 */
import { afterEach, expect, test } from 'vitest';
import { MemoryReclaim } from '../../../src/actors/ecc/memory-reclaim.js';
import { DcacheError } from '../../../src/base/errors.js';
import { Prng } from '../../../src/base/prng.js';
import { GroupReplica } from '../../../src/core/replication/group-replica.js';
import { NodeMemory } from '../../../src/core/replication/memory/node-memory.js';
import { PartitionHistory } from '../../../src/core/replication/memory/reclaim-planner.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../src/protocol/requests.js';
import { STANDARD_LAYOUT } from '../../../src/core/store/segments/layout.js';
import { SlabPool } from '../../../src/core/store/segments/slab-pool.js';
import { newMap } from '../../core/cluster/some-maps.js';
import { FakePartition } from './partition/fake-partition.js';
import { type Outcome, VirtualNodes } from './virtual-nodes.js';

const MIB = 1024 * 1024;
const CONCURRENCY = 96;

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const get = (key: string): KvRequest => ({ type: 'get', key: bytes(key) });
const set = (key: string, size: number): KvRequest => ({
  type: 'set',
  key: bytes(key),
  value: new Uint8Array(size).fill(7),
  lifetime: NO_EXPIRY,
  condition: ALWAYS,
  returnOld: false,
});
const setFields = (key: string, names: readonly string[], size: number): KvRequest => ({
  type: 'change-hash',
  key: bytes(key),
  change: { type: 'set', fields: names.map((name) => ({ name: bytes(name), value: new Uint8Array(size).fill(5) })) },
});
const getField = (key: string, name: string): KvRequest => ({
  type: 'get',
  key: bytes(key),
  hash: { type: 'fields', names: [bytes(name)] },
});

const isSet = (outcome: Outcome): boolean => !(outcome instanceof DcacheError) && outcome?.type === 'set';

let cluster = new VirtualNodes(0);

async function start(limitMib: number): Promise<void> {
  cluster = new VirtualNodes(3, () => ({ maxBytes: limitMib * MIB, policy: 'lru' }));
  await cluster.updateMap(5, newMap(2, 1));
}

const all = (requests: readonly KvRequest[]): Promise<Outcome[]> => {
  return cluster.executeAll(requests, 5_000, () => undefined);
};
const valueBytes = (outcome: Outcome): number => {
  return outcome !== undefined && 'value' in outcome && outcome.value instanceof Uint8Array ? outcome.value.length : 0;
};
const isHit = (outcome: Outcome): boolean => valueBytes(outcome) > 0;
const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);

/** The live bytes of each partition. */
function primaryBytes(): number[] {
  const stores = cluster.nodes.flatMap(({ replicas }) => {
    return replicas.flatMap((replica) => [0, 1].map((position) => replica.primary(position)?.store));
  });
  return stores.flatMap((store) => (store === undefined ? [] : [store.partition.table.liveBytes]));
}

afterEach(() => {
  expect(cluster.nodes.flatMap((node) => node.failures)).toEqual([]);
});

test('with lru, partitions stay balanced under sustained random reads and writes of strings and hashes', async () => {
  await start(20);
  const prng = new Prng(1);
  const some = (): KvRequest => {
    const key = `key ${prng.below(10_000)}`;
    if (prng.chance(1, 2)) return get(key);
    return prng.chance(3, 4)
      ? set(key, prng.below(16_000))
      : setFields(`hash ${prng.below(1_000)}`, [`${prng.below(50)}`], 600);
  };
  for (let round = 0; round < 400; round++) {
    await all(Array.from({ length: CONCURRENCY }, some));
  }
  const bytesByPartition = primaryBytes();
  expect(bytesByPartition).toHaveLength(6);
  expect(Math.max(...bytesByPartition)).toBeLessThan(2 * Math.min(...bytesByPartition));
});

test('with lru, a hot hash of any size is retained among unread strings', async () => {
  await start(20);
  const names = Array.from({ length: 30_000 }, (_, i) => `member:${i}`);
  for (let first = 0; first < names.length; first += 100) {
    await cluster.execute(1, setFields('tag', names.slice(first, first + 100), 1), 10);
  }
  const getAll: KvRequest = { type: 'get', key: bytes('tag'), hash: { type: 'all' } };
  const before = await cluster.execute(1, getAll, 10);
  for (let round = 0; round < 300; round++) {
    const strings = Array.from({ length: CONCURRENCY }, (_, i) => set(`${round} ${i}`, 1_500));
    const outcomes = await all([getField('tag', 'member:1'), ...strings]);
    expect(outcomes.filter(isSet)).toHaveLength(CONCURRENCY);
  }
  expect(valueBytes(before)).toBeGreaterThan(names.length);
  const after = await cluster.execute(1, getAll, 10);
  expect(valueBytes(after)).toBe(valueBytes(before));
});

test('with lru, large values evict about their size of small ones, and no key that is read', async () => {
  await start(64);
  const read = Array.from({ length: 50 }, (_, i) => `read ${i}`);
  await all(read.map((key) => set(key, 300)));
  for (let round = 0; round < 90; round++) {
    await all(Array.from({ length: 100 }, (_, i) => set(`${round} ${i}`, 15_000)));
    if (round % 10 === 0) await all(read.map(get));
  }
  const before = sum(primaryBytes());
  for (let i = 0; i < 8; i++) {
    expect((await all([...read.map(get), set(`large ${i}`, 4 * MIB)])).filter(isSet)).toHaveLength(1);
  }
  // The data holder and the parity holder of the value.
  expect(sum(primaryBytes())).toBeGreaterThan(before - 32 * MIB);
  expect((await all(read.map(get))).filter(isHit)).toHaveLength(read.length);
});

test('with lru, large values that are read are protected in place, and the other members learn that', async () => {
  await start(32);
  const hot = ['hot 0', 'hot 1'];
  await all(hot.map((key) => set(key, 2 * MIB)));
  for (let round = 0; round < 40; round++) {
    expect((await all(hot.map(get))).filter(isHit)).toHaveLength(hot.length);
    await all(Array.from({ length: 100 }, (_, i) => set(`${round} ${i}`, 15_000)));
  }
  await cluster.scheduler.advance(100);
  const replicas = cluster.nodes.flatMap((node) => node.replicas).filter((each) => each instanceof GroupReplica);
  const tables = replicas.flatMap((each) => [0, 1].flatMap((position) => each.state(position)?.store.table ?? []));
  const primaries = replicas.flatMap((each) => [0, 1].flatMap((position) => each.primary(position)?.store ?? []));
  expect(sum(primaries.map(({ evictor }) => evictor.sparedBytes))).toBeLessThan(2 * MIB);
  // The hot values are the oldest of their partitions.
  const firstSegments = tables.flatMap((table) => [...table.all()].filter(({ serial }) => serial <= 2));
  expect(firstSegments.length).toBeGreaterThan(0);
  expect(firstSegments.filter(({ isProtected }) => !isProtected).length).toBe(0);
});

test('a node that is low on memory skips a partition that it is still taking over', () => {
  const primary = new FakePartition();
  primary.serving = false;
  Object.defineProperty(primary, 'store', {
    get: () => {
      throw new Error('it has none yet');
    },
  });
  const memory = new NodeMemory(
    new SlabPool(),
    { maxBytes: MIB, policy: 'lru' },
    { k: 2, m: 1, layout: STANDARD_LAYOUT },
  );
  expect(memory.isShort).toBe(true);
  new MemoryReclaim({
    memory,
    partitions: () => [{ primary, history: new PartitionHistory(), mayChange: false, reclaim: () => false }],
    nowMs: () => 0,
    trimCaches: () => undefined,
    reportPressure: () => undefined,
    onPartitionFull: () => undefined,
  }).step();
  expect(memory.pressure).toBe('full');
});

test('with lru, a key in a near cache counts as read without any request', async () => {
  await start(20);
  await all([set('held', 100), set('unread', 100)]);
  const [held] = cluster.nodes.flatMap(({ side }) => side.holdable(bytes('held')) ?? []);
  expect(held?.holds.issueHold({ recall: () => undefined }, held.tag)).toBeGreaterThan(0);
  await cluster.scheduler.advance(600);
  const stores = cluster.nodes
    .flatMap(({ replicas }) => replicas)
    .flatMap((replica) => [0, 1].flatMap((position) => replica.primary(position)?.store ?? []));
  const isRead = (key: string): boolean =>
    stores.some(
      (store) => store.lookUp(bytes(key), 0) === 'hit' && store.values.use.creditOf(store.entry.location) > 0,
    );
  expect([isRead('held'), isRead('unread')]).toEqual([true, false]);
});
