/** Counts what an acting primary without cached segments receives from other holders, on three virtual nodes. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { MetricName } from '../../../src/base/metrics.js';
import type { KvReply } from '../../../src/protocol/replies.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../src/protocol/requests.js';
import { offsetOf, segmentOf } from '../../../src/core/store/segments/layout.js';
import type { SegmentStore } from '../../../src/core/store/segments/segment-store.js';
import { VirtualNodes } from '../ecc/virtual-nodes.js';
import { ACTING, dropFolded, keysOf, loseN2, MAP, replicaOf, tableOf } from '../ecc/without-n2.js';

const KEYS = keysOf('key', 600);
const [FIRST = '', SPECIAL = ''] = [KEYS[0], ...keysOf('special', 1)];
const valueOf = (key: string, bytes: number): Uint8Array => fromLatin1(key.padEnd(bytes, key));
const get = (key: string) => ({ type: 'get', key: fromLatin1(key) }) as const;

let cluster: VirtualNodes;

async function all(requests: readonly KvRequest[]): Promise<KvReply[]> {
  return (await cluster.executeAll(requests, 5_000, () => undefined)).map((outcome) => {
    if (outcome === undefined || outcome instanceof DcacheError) throw outcome ?? new Error('no reply');
    return outcome;
  });
}

async function write(keys: readonly string[], bytes: number): Promise<void> {
  const options = { type: 'set', lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false } as const;
  await all(keys.map((key) => ({ ...options, key: fromLatin1(key), value: valueOf(key, bytes) })));
}

async function start(): Promise<void> {
  cluster = new VirtualNodes(3);
  await cluster.updateMap(5, MAP);
  // The other data position of the group fills the same stripes.
  await write(
    Array.from({ length: 3_000 }, (_, i) => `other ${i}`),
    3_000,
  );
}

async function scan(withValues: boolean, prefix = ''): Promise<Map<string, Uint8Array>> {
  const found = new Map<string, Uint8Array>();
  let cursor = EMPTY_BYTES;
  do {
    const [page] = await all([
      { type: 'scan', partition: 2, prefix: fromLatin1(prefix), cursor, limit: 100, withValues },
    ]);
    if (page?.type !== 'scan') throw new Error('no page');
    for (const { key, value } of page.entries) found.set(toLatin1(key), value);
    ({ cursor } = page);
  } while (cursor.length > 0);
  return found;
}

function storeAt(node: number): SegmentStore {
  return replicaOf(cluster, node)?.primary(0)?.store ?? expect.unreachable('the node is primary');
}

/** Returns a counter of the acting primary by the value of its label. */
function countsOf(name: MetricName): Record<string, number> {
  const series = cluster.node(ACTING).metrics.countersOf(name);
  return Object.fromEntries(series.map(({ labels, value }) => [Object.values(labels).join(), value.total]));
}

beforeEach(start);
afterEach(() => expect(cluster.nodes.flatMap(({ failures }) => failures)).toEqual([]));

/** Returns keys of the partition whose stripes have both data segments. */
const sharedKeys = async (): Promise<string[]> => [...(await scan(false, 'other 1')).keys()];

test('the reads of one iteration share a request, and those of one key a range', async () => {
  const keys = (await sharedKeys()).slice(0, 10);
  await loseN2(cluster);
  const requested = [...keys, ...keys];
  expect(await all(requested.map(get))).toMatchObject(requested.map((key) => ({ value: valueOf(key, 3_000) })));
  expect(cluster.sent.get('range-request')).toBe(1);
  expect(cluster.decodingBytes).toBeLessThan(1.1 * keys.length * 3_000);
});

test('metrics count the decoded records and the bytes received for them', async () => {
  const keys = (await sharedKeys()).slice(0, 10);
  await loseN2(cluster);
  await all(keys.map(get));
  expect(countsOf('degradedReads')).toEqual({ range: keys.length, segment: 0 });
  expect((countsOf('degradedBytes')['range'] ?? 0) / (keys.length * 3_000)).toBeCloseTo(1, 1);
});

test('a scan decodes only headers, also of long keys, and each value once', async () => {
  await write(keysOf('long'.repeat(200), 3), 1_000);
  await write([SPECIAL], 100_000);
  await write(KEYS, 200);
  const [keys, values] = [await scan(false), await scan(true)];
  await loseN2(cluster);
  expect(await scan(false)).toEqual(keys);
  expect(cluster.decodingBytes).toBeLessThan(150 * keys.size);
  expect([...(await scan(false, 'special')).keys()]).toEqual([SPECIAL]);
  cluster.decodingBytes = 0;
  expect(await scan(true)).toEqual(values);
  expect(cluster.decodingBytes).toBeLessThan(1.1 * tableOf(cluster, ACTING).liveBytes);
});

test('a value far above the window is decoded once, and its memory is returned', async () => {
  const bytes = 6 * 1024 * 1024;
  await write([SPECIAL], bytes);
  await loseN2(cluster);
  await cluster.scheduler.advance(3_000);
  const before = cluster.node(ACTING).side.storeStats.bytes;
  expect(await all([get(SPECIAL)])).toMatchObject([{ value: valueOf(SPECIAL, bytes) }]);
  expect(cluster.sent.has('shard-request')).toBe(false);
  await cluster.scheduler.advance(3_000);
  expect(cluster.node(ACTING).side.storeStats.bytes).toBeLessThanOrEqual(before);
});

test('a segment that is read often is rebuilt while memory is free', async () => {
  await write(KEYS, 500);
  await loseN2(cluster);
  const { droppedCount } = tableOf(cluster, ACTING);
  await all(KEYS.slice(0, 10).map(get));
  expect(tableOf(cluster, ACTING).droppedCount).toBe(droppedCount);
  await all(KEYS.slice(10, 100).map(get));
  expect(tableOf(cluster, ACTING).droppedCount).toBeLessThan(droppedCount);
});

test('a decoded record that is damaged in the cache is decoded again', async () => {
  await write(KEYS, 500);
  await loseN2(cluster);
  await all([get(FIRST)]);
  const store = storeAt(ACTING);
  expect(store.lookUp(fromLatin1(FIRST), 0)).toBe('hit');
  const { location } = store.entry;
  expect(
    store.partition.table.get(segmentOf(location)).decodedAt(offsetOf(location))?.bytes.fill(0, 100, 101),
  ).toBeDefined();
  expect(await all([get(FIRST)])).toMatchObject([{ value: valueOf(FIRST, 500) }]);
});

test('a corrupt shard without a substitute gives an error, never a wrong value', async () => {
  await write(KEYS, 500);
  expect(storeAt(2).lookUp(fromLatin1(FIRST), 0)).toBe('hit');
  const { location } = storeAt(2).entry;
  await loseN2(cluster);
  replicaOf(cluster, ACTING)
    ?.parity?.shard(segmentOf(location))
    ?.fill(255, offsetOf(location) + 100, offsetOf(location) + 104);
  expect(await cluster.execute(ACTING, get(FIRST), 6_000)).toBeInstanceOf(DcacheError);
  expect(countsOf('rangeReadFailures')).toMatchObject({ wrong: 1 });
});

test('a range of a patched string needs only its pages', async () => {
  const key = fromLatin1(SPECIAL);
  const patch = (offset: number, value: string): KvRequest => ({
    type: 'overwrite',
    key,
    offset,
    value: fromLatin1(value),
  });
  await all([patch(100_000, 'x'.repeat(400_000))]);
  await write(KEYS, 500);
  await loseN2(cluster);
  await all([patch(200_001, 'y')]);
  const [reply] = await all([{ type: 'get', key, range: { first: 200_000, last: 200_002 } }]);
  expect(reply).toMatchObject({ value: fromLatin1('xyx') });
  const store = storeAt(ACTING);
  store.lookUp(key, 0);
  expect(store.values.isWhole(store.partition.found)).toBe(false);
});

test('a hash that grows during an outage keeps its bucket size', async () => {
  const key = fromLatin1(SPECIAL);
  const grow = (from: number, count: number): Promise<unknown> => {
    const fields = Array.from({ length: count }, (_, i) => ({
      name: fromLatin1(`${from + i}`),
      value: valueOf('v', 50),
    }));
    return all([{ type: 'change-hash', key, change: { type: 'set', fields } }]);
  };
  const bucketsAt = (node: number): number => {
    storeAt(node).lookUp(key, 0);
    return storeAt(node).hashes.found(key).buckets;
  };
  await grow(0, 2_000);
  const before = bucketsAt(2);
  await write(KEYS, 500);
  await loseN2(cluster);
  for (let from = 2_000; from < 3_000; from += 10) {
    dropFolded(cluster);
    await grow(from, 10);
  }
  expect(bucketsAt(ACTING)).toBeGreaterThan(1.45 * before);
});
