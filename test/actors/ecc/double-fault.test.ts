/**
 * Tests the loss of less than a whole member: a bit flips in the only parity shard of a stripe while one of its
 * segments is unavailable. Three nodes with RS(2,1) run real cores and stores in virtual time.
 */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { DcacheError } from '../../../src/base/errors.js';
import type { ClusterMap } from '../../../src/core/cluster/map/cluster-map.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../src/protocol/requests.js';
import { applyAll, incarnationOf } from '../../core/cluster/some-maps.js';
import { VirtualNodes, type Outcome } from './virtual-nodes.js';
import { ACTING, dropFolded, keysOf, MAP, replicaOf, tableOf } from './without-n2.js';

const KEYS = keysOf('key', 120);
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const get = (key: string): KvRequest => ({ type: 'get', key: bytes(key) });
const valueOf = (key: string): Uint8Array => bytes(`${key} `.repeat(80));
const set = (key: string): KvRequest => {
  return {
    type: 'set',
    key: bytes(key),
    value: valueOf(key),
    lifetime: NO_EXPIRY,
    condition: ALWAYS,
    returnOld: false,
  };
};
const isUndecodable = (outcome: Outcome): boolean =>
  outcome instanceof DcacheError && outcome.code === 'ECC_UNDECODABLE';
const isMiss = (outcome: Outcome): boolean =>
  !(outcome instanceof DcacheError) && outcome?.type === 'get' && outcome.value === null;

let cluster: VirtualNodes;
beforeEach(async () => {
  cluster = new VirtualNodes(3);
  await cluster.updateMap(5, MAP);
});
afterEach(() => {
  expect(cluster.nodes.flatMap((node) => node.failures)).toEqual([]);
});

const without = (map: ClusterMap): ClusterMap =>
  applyAll(
    map,
    map.groups.map(({ id, epoch }) => ({ type: 'remove', group: id, epoch, member: incarnationOf(2) }) as const),
  );
const readAll = (): Promise<Outcome[]> => cluster.executeAll(KEYS.map(get), 9_000, () => undefined);
const damaged = (): unknown => cluster.node(ACTING).reports.at(-1)?.damaged;

/**
 * Kills n2 under this map, and flips a bit.
 * @returns The segment that can no longer be decoded.
 */
async function corruptOne(map: ClusterMap): Promise<number> {
  await cluster.executeAll(KEYS.map(set), 1_000, () => undefined);
  cluster.kill(2);
  await cluster.updateMap(7, without(map));
  await cluster.scheduler.advance(100);
  dropFolded(cluster);
  const segment = [...tableOf(cluster, ACTING).all()].find(({ state, isRaw }) => state === 'sealed' && !isRaw);
  const shard = replicaOf(cluster, ACTING)?.parity?.shard(segment?.number ?? 0);
  if (segment === undefined || shard === undefined) throw new Error('no sealed segment has been folded into parity');
  shard[100] = (shard[100] ?? 0) ^ 4;
  return segment.number;
}

// Range reads fail only for the record at the flipped bit.
test('it is reported as a loss, and its keys become writable misses only once that is declared', async () => {
  const number = await corruptOne(MAP);
  const first = await readAll();
  const failed = KEYS.filter((_, i) => isUndecodable(first[i]));
  for (const [i, key] of KEYS.entries())
    if (!failed.includes(key)) expect(first[i]).toMatchObject({ value: valueOf(key) });
  await cluster.scheduler.advance(4_000);
  expect(damaged()).toEqual([{ group: 1, epoch: 2 }]);
  expect(cluster.node(ACTING).side.ecc.lostGroups).toEqual([1]);
  await cluster.scheduler.advance(10_000);
  expect(tableOf(cluster, ACTING).maybe(number)?.state).toBe('sealed');

  const survivors = [incarnationOf(1), incarnationOf(3)];
  const declared = applyAll(without(MAP), [{ type: 'accept-loss', group: 1, epoch: 2, survivors, emptyMembers: [] }]);
  await cluster.updateMap(8, declared);
  await cluster.scheduler.advance(5_000);
  const second = await readAll();
  const lost = KEYS.filter((_, i) => isMiss(second[i]));
  // The declaration discards the whole segment.
  expect(lost.length).toBeGreaterThan(3);
  expect(lost.length).toBeLessThan(KEYS.length / 2);
  expect(lost).toEqual(expect.arrayContaining(failed));
  expect(failed).toHaveLength(1);
  for (const [i, key] of KEYS.entries())
    if (!lost.includes(key)) expect(second[i]).toMatchObject({ value: valueOf(key) });
  expect(damaged()).toEqual([]);
  await cluster.executeAll(lost.map(set), 1_000, () => undefined);
  for (const [i, outcome] of (await readAll()).entries())
    expect(outcome).toMatchObject({ value: valueOf(KEYS[i] ?? '') });
});

test('an earlier declaration does not cover a new loss', async () => {
  const survivors = [1, 2, 3].map((number) => incarnationOf(number));
  const earlier = applyAll(MAP, [{ type: 'accept-loss', group: 1, epoch: 1, survivors, emptyMembers: [] }]);
  await cluster.updateMap(6, earlier);
  const number = await corruptOne(earlier);
  await readAll();
  await cluster.scheduler.advance(10_000);
  expect(damaged()).toEqual([{ group: 1, epoch: 3 }]);
  expect(tableOf(cluster, ACTING).maybe(number)?.state).toBe('sealed');
});
