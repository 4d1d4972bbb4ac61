/** Cleaning goes along with writes; what is dead when they end is given back all the same. RS(2,1), on virtual time. */
import { afterEach, expect, test } from 'vitest';
import { ALWAYS, FOREVER, type KvRequest } from '../../../src/store/requests.js';
import { newMap } from '../../cluster/some-maps.js';
import { VirtualNodes } from './virtual-nodes.js';

const KEYS = Array.from({ length: 1_000 }, (_, i) => new TextEncoder().encode(`key ${i}`));
const set = (key: Uint8Array): KvRequest => {
  return { type: 'set', key, value: new Uint8Array(2_000), lifetime: FOREVER, condition: ALWAYS, returnOld: false };
};
const del = (key: Uint8Array): KvRequest => ({ type: 'delete', key, condition: ALWAYS });

let cluster: VirtualNodes;
afterEach(() => {
  expect(cluster.nodes.flatMap((node) => node.failures)).toEqual([]);
});

/** What is dead, and the log, copies of open segments and parity, for whatever it was. */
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

test('memory of deleted values comes back though nobody writes any more, and then all is at rest', async () => {
  cluster = new VirtualNodes(3);
  await cluster.tellMap(5, newMap(2, 1));
  await cluster.executeAll(KEYS.map(set), 2_000, () => undefined);
  await cluster.executeAll(KEYS.slice(10).map(del), 2_000, () => undefined);
  expect(wasteBytes()).toBeGreaterThan(1_000_000);
  await cluster.scheduler.advance(5_000);
  expect(wasteBytes()).toBeLessThan(100_000);
  const before = logged();
  await cluster.scheduler.advance(20_000);
  expect(logged()).toBe(before);
});

const SURVIVORS = 1_500;
const MANY_KEYS = Array.from({ length: 4 * SURVIVORS }, (_, i) => new TextEncoder().encode(`key ${i}`));
const sumOf = (part: 'live' | 'parity'): number =>
  cluster.nodes.reduce((sum, { side }) => sum + (side.storeStats.bytesFor[part] ?? 0), 0);

test('stripes are compacted without a memory limit', async () => {
  cluster = new VirtualNodes(3);
  await cluster.tellMap(5, newMap(2, 1));
  await cluster.executeAll(MANY_KEYS.map(set), 2_000, () => undefined);
  // The newest values stay. They lie in the highest segments, which have no dead bytes and are never cleaned.
  await cluster.executeAll(MANY_KEYS.slice(0, -SURVIVORS).map(del), 2_000, () => undefined);
  await cluster.scheduler.advance(15_000);
  expect(sumOf('parity') / sumOf('live')).toBeLessThan(0.6);
  const before = logged();
  await cluster.scheduler.advance(20_000);
  expect(logged()).toBe(before);
});
