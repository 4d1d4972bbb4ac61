/**
 * Cleaning is driven by writes. These tests check that dead bytes are still freed after the writes stop, with RS(2,1)
 * in virtual time.
 */
import { afterEach, expect, test } from 'vitest';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../src/protocol/requests.js';
import { newMap } from '../../core/cluster/some-maps.js';
import { VirtualNodes } from './virtual-nodes.js';

const KEYS = Array.from({ length: 1_000 }, (_, i) => new TextEncoder().encode(`key ${i}`));
const set = (key: Uint8Array): KvRequest => {
  return { type: 'set', key, value: new Uint8Array(2_000), lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
};
const del = (key: Uint8Array): KvRequest => ({ type: 'delete', key, condition: ALWAYS });

let cluster: VirtualNodes;
afterEach(() => {
  expect(cluster.nodes.flatMap((node) => node.failures)).toEqual([]);
});

/** The allowance for dead bytes, the log, copies of open segments, and parity. */
const wasteBytes = (): number =>
  cluster.nodes.reduce((sum, { side }) => {
    const { dead = 0, tail = 0, parity = 0 } = side.storeStats.bytesFor;
    return sum + dead + tail + parity;
  }, 0);
const logged = (): number => {
  let sum = 0;
  for (const { replicas } of cluster.nodes) {
    for (const replica of replicas) for (const position of [0, 1]) sum += replica.primary(position)?.lastIndex ?? 0;
  }
  return sum;
};

test('the memory of deleted values is returned without further writes, and then the node is idle', async () => {
  cluster = new VirtualNodes(3);
  await cluster.updateMap(5, newMap(2, 1));
  await cluster.executeAll(KEYS.map(set), 2_000, () => undefined);
  await cluster.executeAll(KEYS.slice(10).map(del), 2_000, () => undefined);
  expect(wasteBytes()).toBeGreaterThan(1_000_000);
  await cluster.scheduler.advance(5_000);
  expect(wasteBytes()).toBeLessThan(100_000);
  const before = logged();
  await cluster.scheduler.advance(20_000);
  expect(logged()).toBe(before);
});

const BATCH = 6_000;
const sumOf = (part: 'live' | 'parity'): number =>
  cluster.nodes.reduce((sum, { side }) => sum + (side.storeStats.bytesFor[part] ?? 0), 0);

async function executeInBatches(requests: readonly KvRequest[]): Promise<void> {
  for (let from = 0; from < requests.length; from += BATCH) {
    await cluster.executeAll(requests.slice(from, from + BATCH), 2_000, () => undefined);
  }
}

/**
 * Position 0 keeps its older half and position 1 its newer half. No segment needs cleaning then, but every stripe is half empty, and
 * parity is as large as the live data instead of half of it.
 */
async function startWithHalfEmptyStripes(keyCount: number): Promise<void> {
  cluster = new VirtualNodes(3);
  await cluster.updateMap(5, newMap(2, 1));
  const keys = Array.from({ length: keyCount }, (_, i) => new TextEncoder().encode(`large ${i}`));
  await executeInBatches(keys.map(set));
  const stores = cluster.nodes.flatMap(({ replicas }) =>
    replicas.flatMap((replica) => replica.primary(0)?.store ?? []),
  );
  const isAtPosition0 = (key: Uint8Array): boolean => stores.some((store) => store.lookUp(key, 0) === 'hit');
  await executeInBatches(keys.filter((key, i) => isAtPosition0(key) === i >= keyCount / 2).map(del));
}

test('stripes are compacted without a memory limit, and then the node is idle', async () => {
  await startWithHalfEmptyStripes(24_000);
  await cluster.scheduler.advance(15_000);
  expect(sumOf('parity') / sumOf('live')).toBeLessThan(0.6);
  const before = logged();
  await cluster.scheduler.advance(20_000);
  expect(logged()).toBe(before);
});

test('stripes are compacted while writes continue', async () => {
  await startWithHalfEmptyStripes(24_000);
  // Small writes reach every partition five times a second, and fill none of the gaps.
  const trickle = KEYS.slice(0, 60).map((key) => ({ ...set(key), value: new Uint8Array(1) }));
  for (let round = 0; round < 75; round++) {
    await executeInBatches(trickle);
    await cluster.scheduler.advance(200);
  }
  expect(sumOf('parity') / sumOf('live')).toBeLessThan(0.7);
});
