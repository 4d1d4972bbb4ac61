/**
 * Tests what remains of a group after a declared loss. The data sides of five nodes with RS(3,2) run real cores and
 * stores in virtual time.
 */
import { expect, test } from 'vitest';
import { partitionOfSlot, slotOf } from '../../../src/base/slots.js';
import type { ClusterMap } from '../../../src/core/cluster/map/cluster-map.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../../src/protocol/requests.js';
import { applyAll, incarnationOf, newMap } from '../../core/cluster/some-maps.js';
import { VirtualNodes } from '../ecc/virtual-nodes.js';

const MAP = newMap(3, 2);
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const get = (key: string): KvRequest => ({ type: 'get', key: bytes(key) });
const set = (key: string, value: string): KvRequest => {
  return {
    type: 'set',
    key: bytes(key),
    value: bytes(value),
    lifetime: NO_EXPIRY,
    condition: ALWAYS,
    returnOld: false,
  };
};
const valueOf = (key: string): string => `${key} ${'v'.repeat(400)}`;

/** `count` keys of a data position of group 0, whose holders are n1, n2, n3 and, for parity, n4 and n5. */
function keysAt(position: number, count: number): string[] {
  const keys: string[] = [];
  for (let i = 0; keys.length < count; i++) {
    const found = partitionOfSlot(slotOf(bytes(`key-${i}`)), MAP.groups.length, MAP.k);
    if (found.group === 0 && found.position === position) keys.push(`key-${i}`);
  }
  return keys;
}

/** Declares the loss of group 0. The other groups restart empty, so that only group 0 is examined. */
function lossOf(dead: readonly number[], survivors: readonly number[]): ClusterMap {
  const lost = applyAll(MAP, [
    {
      type: 'accept-loss',
      group: 0,
      epoch: 1,
      survivors: survivors.map((number) => incarnationOf(number)),
      emptyMembers: [],
    },
  ]);
  const incarnations = [1, 2, 3, 4, 5].map((number) => incarnationOf(number, dead.includes(number) ? 2 : 1));
  const groups = lost.groups.map((group) => {
    if (group.id === 0) return group;
    const inSync = group.holders.flatMap((id) => incarnations.filter(({ nodeId }) => nodeId === id));
    return { ...group, inSync, epoch: 2, logStarts: [9, 9, 9] };
  });
  return { ...lost, groups };
}

interface Written {
  readonly position: number;
  readonly key: string;
}

/**
 * Restarts three nodes without their data, and declares the loss.
 * @returns The remaining keys by position.
 */
async function lose(cluster: VirtualNodes, dead: readonly number[], counts: readonly number[]): Promise<Written[]> {
  const survivors = [1, 2, 3, 4, 5].filter((number) => !dead.includes(number));
  await cluster.updateMap(5, MAP);
  const written = counts.flatMap((count, position) => keysAt(position, count).map((key) => ({ position, key })));
  for (const { key } of written) void cluster.execute(1, set(key, valueOf(key)), 0);
  await cluster.scheduler.advance(500);
  for (const number of dead) cluster.kill(number);
  const after = lossOf(dead, survivors);
  for (const number of dead) await cluster.restartEmpty(number, 6, after);
  await cluster.scheduler.advance(8_000);
  const left: Written[] = [];
  for (const location of written) {
    const reply = await cluster.execute(survivors[0] ?? 1, get(location.key), 20);
    expect(reply).toMatchObject({ type: 'get' });
    if (reply === undefined || !('value' in reply) || reply.value === null) continue;
    expect(Buffer.from(reply.value as Uint8Array).toString()).toBe(valueOf(location.key));
    left.push(location);
  }
  expect(await cluster.execute(survivors[0] ?? 1, { type: 'count' }, 50)).toEqual({ type: 'count', keys: left.length });
  for (const { key } of written) {
    expect(await cluster.execute(survivors[0] ?? 1, set(key, 'new'), 20)).toMatchObject({ applied: true });
    expect(await cluster.execute(survivors[0] ?? 1, get(key), 20)).toMatchObject({ value: bytes('new') });
  }
  expect(cluster.nodes.flatMap((node) => node.failures)).toEqual([]);
  return left;
}

const countAt = (left: readonly Written[], at: number): number => left.filter(({ position }) => position === at).length;

test('with one data and one parity holder left, stripes with one unknown are kept, and the others are declared lost', async () => {
  const left = await lose(new VirtualNodes(5), [1, 3, 4], [120, 60, 40]);
  expect(countAt(left, 1)).toBe(60);
  // The first stripes hold segments of both lost positions. Beyond the end of the shorter position there is only one
  // unknown.
  expect(countAt(left, 0)).toBeGreaterThan(60);
  expect(countAt(left, 0)).toBeLessThan(120);
  expect(countAt(left, 2)).toBeLessThan(20);
});

test('with both parity holders left, stripes with two unknowns are kept, and those with three are declared lost', async () => {
  const left = await lose(new VirtualNodes(5), [1, 2, 3], [120, 120, 40]);
  expect(countAt(left, 0)).toBeGreaterThan(60);
  expect(countAt(left, 0)).toBeLessThan(120);
  expect(countAt(left, 1)).toBeGreaterThan(60);
  expect(countAt(left, 2)).toBeLessThan(20);
});

test('if another survivor dies during the sweep, only what remains decodable is kept', async () => {
  const cluster = new VirtualNodes(5);
  await cluster.updateMap(5, MAP);
  const keys = [0, 1, 2].flatMap((position) => keysAt(position, [120, 60, 60][position] ?? 0));
  for (const key of keys) void cluster.execute(1, set(key, valueOf(key)), 0);
  await cluster.scheduler.advance(500);
  for (const number of [1, 2, 3]) cluster.kill(number);
  const first = lossOf([1, 2, 3], [4, 5]);
  for (const number of [1, 2, 3]) await cluster.restartEmpty(number, 6, first);
  // Two of the three rounds are over.
  await cluster.scheduler.advance(1_500);
  cluster.kill(4);
  const second = applyAll(first, [
    { type: 'accept-loss', group: 0, epoch: 2, survivors: [incarnationOf(5)], emptyMembers: [] },
  ]);
  // n4 keeps its positions in the other groups, which are empty.
  await cluster.restartEmpty(4, 7, second);
  await cluster.scheduler.advance(8_000);
  let left = 0;
  for (const key of keys) {
    const reply = await cluster.execute(5, get(key), 20);
    expect(reply).toMatchObject({ type: 'get' });
    if (reply === undefined || !('value' in reply) || reply.value === null) continue;
    expect(Buffer.from(reply.value as Uint8Array).toString()).toBe(valueOf(key));
    left++;
  }
  // This counts the open segments of all three, and the stripes of the longest beyond the ends of the others.
  expect(left).toBeGreaterThan(40);
  expect(left).toBeLessThan(120);
  for (const key of keys) expect(await cluster.execute(5, set(key, 'new'), 20)).toMatchObject({ applied: true });
  expect(cluster.nodes.flatMap((node) => node.failures)).toEqual([]);
});

test('the keys are recounted after a loss that includes fragments', async () => {
  const cluster = new VirtualNodes(5);
  await cluster.updateMap(5, MAP);
  const [[large = '', ...small], [other = '']] = [keysAt(0, 6), keysAt(2, 1)];
  for (const key of [large, other]) await cluster.execute(1, set(key, 'v'.repeat(900_000)), 100);
  for (const key of small) void cluster.execute(1, set(key, valueOf(key)), 0);
  await cluster.scheduler.advance(500);
  const dead = [1, 3, 4];
  for (const number of dead) cluster.kill(number);
  for (const number of dead) await cluster.restartEmpty(number, 6, lossOf(dead, [2, 5]));
  await cluster.scheduler.advance(8_000);
  expect(await cluster.execute(2, { type: 'inspect', key: bytes(large) }, 20)).toMatchObject({ found: false });
  for (const key of [large, other, ...small]) await cluster.execute(2, set(key, 'new'), 20);
  await cluster.scheduler.advance(1_000);
  expect(await cluster.execute(2, { type: 'count' }, 50)).toEqual({ type: 'count', keys: 7 });
});
