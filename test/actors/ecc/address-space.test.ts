/**
 * Tests a partition that fills its address space while the nodes have memory to spare. The nodes use RS(2,1) and run
 * real cores and stores in virtual time, with a layout of few segments.
 */
import { afterEach, describe, expect, test } from 'vitest';
import { fromLatin1 } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { type Logger, NULL_LOGGER } from '../../../src/base/log.js';
import { Prng } from '../../../src/base/prng.js';
import { newGroupReplica } from '../../../src/core/replication/replica.js';
import type { EvictionPolicy } from '../../../src/core/store/reclaim/eviction-policy.js';
import { ALWAYS, type KvRequest, type Lifetime, NO_EXPIRY } from '../../../src/protocol/requests.js';
import { SegmentLayout } from '../../../src/core/store/segments/layout.js';
import { KeyWatch } from '../../../src/core/store/watch/key-watch.js';
import { NodeScripts } from '../../../src/redis/server/node-scripts.js';
import { asStaged } from '../../simulator/as-staged.js';
import { commandsRequest } from '../../simulator/transaction-clients.js';
import { type Outcome, VirtualNodes } from './virtual-nodes.js';
import { ACTING, dropFolded, keysOf, loseN2, MAP, tableOf } from './without-n2.js';

const KIB = 1024;
const LAYOUT = new SegmentLayout(
  [
    { count: 4, bytes: 16 * KIB },
    { count: 60, bytes: 256 * KIB },
  ],
  64,
);
const VALUE_BYTES = 12_000;
/** About this many values fill the address space. */
const CAPACITY = Math.floor(LAYOUT.addressBytes / VALUE_BYTES);
const WRITERS = 40;
const [TAG = ''] = keysOf('tag', 1);
/** A key of another partition. */
const ELSEWHERE = 'a';
const ONE_DAY: Lifetime = { type: 'ttl', ttlMs: 86_400_000 };

const keyOf = (name: number | string): string => `{${TAG}}${name}`;
const get = (key: string): KvRequest => ({ type: 'get', key: fromLatin1(key) });
const del = (key: string): KvRequest => ({ type: 'delete', key: fromLatin1(key), condition: ALWAYS });
const set = (key: string, lifetime: Lifetime = NO_EXPIRY, size = VALUE_BYTES): KvRequest => ({
  type: 'set',
  key: fromLatin1(key),
  value: new Uint8Array(size).fill(7),
  lifetime,
  condition: ALWAYS,
  returnOld: false,
});
const range = (from: number, count: number): string[] => Array.from({ length: count }, (_, i) => keyOf(from + i));
const errorsIn = (outcomes: readonly Outcome[]): string[] =>
  outcomes.filter((outcome) => outcome === undefined || outcome instanceof DcacheError).map(String);
const isHit = (outcome: Outcome): boolean => outcome !== undefined && 'value' in outcome && outcome.value !== null;

let cluster: VirtualNodes;
let logged: string[];
let leastFreeBytes: number;

async function start(maxBytes: number, policy: EvictionPolicy): Promise<void> {
  logged = [];
  leastFreeBytes = Infinity;
  const log = (_: unknown, message: string): void => void logged.push(message);
  const logger: Logger = { ...NULL_LOGGER, warn: log, error: log, child: () => logger };
  cluster = new VirtualNodes(
    3,
    () => ({ maxBytes, policy }),
    (number) => {
      const watch = new KeyWatch();
      const { engine } = new NodeScripts(NULL_LOGGER, watch);
      return {
        watch,
        logger,
        scripts: engine,
        layout: LAYOUT,
        newReplica: (group, spec, port) =>
          (cluster.node(number).replicas[group.id] = newGroupReplica(group, { ...spec, ...{ layout: LAYOUT } }, port)),
      };
    },
  );
  await cluster.updateMap(5, MAP);
}

/** Sends the requests, `WRITERS` at a time. */
async function all(requests: readonly KvRequest[]): Promise<Outcome[]> {
  const outcomes: Outcome[] = [];
  const observe = (): void => {
    leastFreeBytes = Math.min(
      leastFreeBytes,
      tableOf(cluster, cluster.node(2).isUp ? 2 : ACTING).numbers.freeAddressBytes,
    );
  };
  for (let at = 0; at < requests.length; at += WRITERS)
    outcomes.push(...(await cluster.executeAll(requests.slice(at, at + WRITERS), 5_000, observe)));
  return outcomes;
}

/** Writes until a write is refused, and returns the accepted keys. */
async function fill(): Promise<string[]> {
  const keys: string[] = [];
  for (let at = 0; at === keys.length && at < 2 * CAPACITY; at += WRITERS) {
    const tried = range(at, WRITERS);
    const outcomes = await all(tried.map((key) => set(key)));
    keys.push(...tried.filter((_, i) => !(outcomes[i] instanceof DcacheError)));
  }
  return keys;
}

afterEach(() => {
  expect(cluster.nodes.flatMap((node) => node.failures)).toEqual([]);
  expect(leastFreeBytes).toBeGreaterThan(0);
  expect([...new Set(logged)]).toEqual([expect.stringContaining('a partition has filled its address space')]);
});

describe.each([
  ['a limit of 64 GiB', 2 ** 36],
  ['no limit', Infinity],
])('with %s', (_, maxBytes) => {
  test('a full partition refuses new keys, and serves reads, overwrites, deletes and then new keys', async () => {
    await start(maxBytes, 'noeviction');
    const keys = await fill();
    expect(keys.length).toBeGreaterThan(0.8 * CAPACITY);
    expect(await cluster.execute(1, set(keyOf('more')), 50)).toMatchObject({
      code: 'STORE_FULL',
      message: expect.stringMatching(/partition .* address space of 15.0 MiB.* choose an eviction policy/) as unknown,
    });
    expect(errorsIn(await all([set(ELSEWHERE)]))).toEqual([]);
    const prng = new Prng(1);
    const overwritten = keys.slice(0, CAPACITY / 4).map(() => keys[prng.uint32() % keys.length] ?? '');
    expect(errorsIn(await all(overwritten.map((key) => set(key))))).toEqual([]);
    expect((await all(keys.map(get))).filter(isHit)).toHaveLength(keys.length);
    expect(errorsIn(await all(keys.filter((_, i) => i % 2 === 0).map(del)))).toEqual([]);
    expect(errorsIn(await all(range(2 * CAPACITY, keys.length / 3).map((key) => set(key))))).toEqual([]);
    expect(logged).toHaveLength(1);
  });

  test('a cross-partition transaction or staged batch that meets a full partition is refused as a whole', async () => {
    await start(maxBytes, 'noeviction');
    await fill();
    const keys = [ELSEWHERE, keyOf('more')];
    const commands = keys.map((key) => ['set', key, 'x'.repeat(VALUE_BYTES)]);
    const request = commandsRequest(keys.map(fromLatin1), commands, false);
    for (const each of [request, asStaged(request)]) expect(await all([each])).toMatchObject([{ code: 'STORE_FULL' }]);
    expect(await all(keys.map(get))).toMatchObject([{ value: null }, { value: null }]);
  });
});

test.each([
  ['lru', NO_EXPIRY],
  ['ttl', ONE_DAY],
  ['volatile-lru', ONE_DAY],
] as const)('with %s, a full partition evicts only as many of its own keys as writes need', async (policy, life) => {
  await start(2 ** 36, policy);
  await all([set(ELSEWHERE, life)]);
  const keys = range(0, 2 * CAPACITY);
  expect(errorsIn(await all(keys.map((key) => set(key, life))))).toEqual([]);
  expect((await all(keys.map(get))).filter(isHit).length).toBeGreaterThan(0.7 * CAPACITY);
  expect((await all([get(ELSEWHERE)])).filter(isHit)).toHaveLength(1);
});

test('with lru, values of several fragments are written to a full partition', async () => {
  await start(2 ** 36, 'lru');
  const keys = range(0, 160);
  expect(errorsIn(await all(keys.map((key) => set(key, NO_EXPIRY, 200 * KIB))))).toEqual([]);
  expect((await all(keys.map(get))).filter(isHit).length).toBeGreaterThan(50);
});

test('with ttl, a full partition without expiring keys refuses writes', async () => {
  await start(2 ** 36, 'ttl');
  const keys = await fill();
  expect((await all(keys.map(get))).filter(isHit)).toHaveLength(keys.length);
  expect(await all([set(keyOf('more'))])).toMatchObject([{ code: 'STORE_FULL' }]);
});

test('an acting primary evicts from a full partition whose segments it has to rebuild', async () => {
  await start(2 ** 36, 'lru');
  expect(errorsIn(await all(range(0, CAPACITY).map((key) => set(key))))).toEqual([]);
  await loseN2(cluster);
  dropFolded(cluster);
  const keys = range(CAPACITY, CAPACITY / 2);
  expect(errorsIn(await all(keys.map((key) => set(key))))).toEqual([]);
  expect((await all(keys.map(get))).filter(isHit)).toHaveLength(keys.length);
});

test('a hash change of several segments uses free numbers below the highest one ever used', async () => {
  await start(2 ** 36, 'noeviction');
  await all((await fill()).map(del));
  await cluster.scheduler.advance(2_000);
  const fields = range(0, 300).map((name) => ({ name: fromLatin1(name), value: new Uint8Array(VALUE_BYTES) }));
  const change: KvRequest = { type: 'change-hash', key: fromLatin1(keyOf('hash')), change: { type: 'set', fields } };
  expect(await all([change])).toMatchObject([{ type: 'change-hash' }]);
});
