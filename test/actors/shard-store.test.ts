/** Tests the data sides of three nodes with RS(2,1), using real cores and stores in virtual time. */
import { beforeEach, describe, expect, test } from 'vitest';
import { DcacheError } from '../../src/base/errors.js';
import { partitionOfSlot, slotOf } from '../../src/base/slots.js';
import type { ClusterMap } from '../../src/core/cluster/map/cluster-map.js';
import { ALWAYS, NO_EXPIRY, type KvRequest } from '../../src/protocol/requests.js';
import { applyAll, declared, groupOf, incarnationOf, newMap } from '../core/cluster/some-maps.js';
import { execute } from '../support/callers.js';
import { VirtualNodes } from './ecc/virtual-nodes.js';

const MAP = newMap(2, 1);
/** n2 has left all groups. */
const WITHOUT_N2: ClusterMap = applyAll(
  MAP,
  [0, 1, 2].map((group) => ({ type: 'remove', group, epoch: 1, member: incarnationOf(2) }) as const),
);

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
const partitionOf = (key: string): string => {
  const { group, position } = partitionOfSlot(slotOf(bytes(key)), 3, 2);
  return `${group}.${position}`;
};
/** Returns `count` keys of a partition. */
function keysIn(partition: string, count: number): string[] {
  const keys: string[] = [];
  for (let i = 0; keys.length < count; i++) if (partitionOf(`key-${i}`) === partition) keys.push(`key-${i}`);
  return keys;
}

let cluster: VirtualNodes;

beforeEach(async () => {
  cluster = new VirtualNodes(3);
  await cluster.updateMap(5, MAP);
});

const failures = (): unknown[] => cluster.nodes.flatMap((node) => node.failures);

describe('a node', () => {
  const checksIn = async (ms: number): Promise<number> => {
    const before = cluster.node(1).checks;
    await cluster.scheduler.advance(ms);
    return cluster.node(1).checks - before;
  };

  test('that is idle wakes up twice a second, until it gets a request', async () => {
    expect(await checksIn(100)).toBe(10);
    await cluster.scheduler.advance(200);
    expect(await checksIn(1_000)).toBe(2);
    const [own = ''] = keysIn('0.0', 1);
    expect(await cluster.execute(1, set(own, '1'), 10)).toMatchObject({ applied: true });
    expect(await checksIn(100)).toBe(2);
  });

  test('with a learner that sends nothing wakes up as often as under traffic', async () => {
    await cluster.updateMap(6, WITHOUT_N2);
    const joined = { type: 'join', group: 0, epoch: 2, member: incarnationOf(2, 2), replaces: 0 } as const;
    await cluster.updateMap(7, applyAll(WITHOUT_N2, [joined]));
    await cluster.scheduler.advance(1_000);
    expect(await checksIn(100)).toBe(2);
  });
});

describe('three nodes', () => {
  test('serve every key through every node', async () => {
    for (const [i, key] of ['a', 'b', 'c', 'd', 'e', 'f'].entries()) {
      expect(await cluster.execute((i % 3) + 1, set(key, `value of ${key}`))).toMatchObject({ applied: true });
      expect(await cluster.execute(((i + 1) % 3) + 1, get(key))).toMatchObject({ value: bytes(`value of ${key}`) });
    }
    expect(failures()).toEqual([]);
  });

  test('count, scan and flush all partitions', async () => {
    const keys = Array.from({ length: 30 }, (_, i) => `key-${i}`);
    await Promise.all(keys.map((key) => cluster.execute(1, set(key, 'v'), 0)));
    await cluster.scheduler.advance(200);
    expect(await cluster.execute(2, { type: 'count' })).toEqual({ type: 'count', keys: 30 });
    const scan = { type: 'scan', prefix: bytes('key-'), cursor: bytes(''), limit: 100, withValues: false } as const;
    const page = await cluster.execute(3, scan);
    const found =
      page !== undefined && 'entries' in page ? page.entries.map(({ key }) => Buffer.from(key).toString()) : [];
    expect(found.sort()).toEqual([...keys].sort());
    expect(await cluster.execute(1, { type: 'flush' })).toEqual({ type: 'flush', removed: 30 });
    expect(await cluster.execute(2, { type: 'count' })).toEqual({ type: 'count', keys: 0 });
    expect(cluster.nodes.map(({ side }) => side.storeStats.keys)).toEqual([0, 0, 0]);
  });

  test('keep links to the nodes with which they share a group', () => {
    expect(cluster.node(1).peers).toEqual(['n2', 'n3']);
  });

  test('report their memory by purpose, in numbers that add up', async () => {
    await cluster.execute(1, set('a', 'x'.repeat(1_000)));
    for (const { side } of cluster.nodes) {
      const { bytes: total, bytesFor } = side.storeStats;
      expect(Object.values(bytesFor).reduce((sum, each) => sum + each, 0)).toBe(total);
      expect(Object.values(bytesFor).every((each) => each >= 0)).toBe(true);
    }
  });
});

test.each([
  ['it reads that it was removed', true],
  ['a snapshot skips that', false],
])('a node that is removed from a group can get another position in it: %s', async (_, seesLeaving) => {
  // n9 does not exist. It replaces n3 at the parity position, and n3 replaces n2.
  const [n3, n9] = [incarnationOf(3), incarnationOf(9)];
  const group = 0;
  const without3 = applyAll(MAP, [
    { type: 'remove', group, epoch: 1, member: n3 },
    { type: 'replace-holder', group, epoch: 2, holder: n3.nodeId, by: n9.nodeId },
    { type: 'join', group, epoch: 2, member: n9, replaces: 0 },
  ]);
  const joinIndex = groupOf(without3).joining[0]?.joinIndex ?? 0;
  const declarations = [0, 1].map((position) => declared(without3, group, position, n9, joinIndex));
  const moved = applyAll(without3, [
    { type: 'promote', group, epoch: 2, member: n9, joinIndex, declarations },
    { type: 'remove', group, epoch: 3, member: incarnationOf(2) },
    { type: 'replace-holder', group, epoch: 4, holder: incarnationOf(2).nodeId, by: n3.nodeId },
    { type: 'join', group, epoch: 4, member: n3, replaces: 0 },
  ]);
  if (seesLeaving) await cluster.updateMap(6, without3);
  expect(cluster.node(3).side.ecc.primaryCount).toBe(2);
  await cluster.updateMap(7, moved);
  await cluster.scheduler.advance(200);
  expect(failures()).toEqual([]);
});

describe('when a node dies', () => {
  test('its partitions are rebuilt and served by others once the map changes', async () => {
    // With data in both partitions of the group, decoding needs another node.
    const keys = [...keysIn('1.0', 40), ...keysIn('1.1', 40)];
    for (const key of keys) void cluster.execute(1, set(key, key.repeat(200)), 0);
    await cluster.scheduler.advance(300);
    cluster.kill(2);
    const [first = ''] = keys;
    const early = cluster.execute(3, get(first), 0);
    await cluster.updateMap(6, WITHOUT_N2);
    await cluster.scheduler.advance(500);
    await early;
    for (const key of keys) {
      expect(await cluster.execute(3, get(key))).toMatchObject({ value: bytes(key.repeat(200)) });
    }
    expect(cluster.sent.get('range-reply')).toBeGreaterThan(0);
    expect(await cluster.execute(1, set(first, 'new'))).toMatchObject({ applied: true });
    expect(await cluster.execute(3, get(first))).toMatchObject({ value: bytes('new') });
    expect(failures()).toEqual([]);
  });
});

describe('a node that comes back', () => {
  test('resyncs, is declared complete, and becomes primary of its partitions again', async () => {
    const keys = keysIn('1.0', 40);
    for (const key of keys) void cluster.execute(1, set(key, key.repeat(200)), 0);
    await cluster.scheduler.advance(300);
    cluster.kill(2);
    await cluster.updateMap(6, WITHOUT_N2);
    await cluster.scheduler.advance(200);
    const joining = applyAll(
      WITHOUT_N2,
      [0, 1, 2].map((group) => ({ type: 'join', group, epoch: 2, member: incarnationOf(2, 2), replaces: 0 }) as const),
    );
    await cluster.restartEmpty(2, 20, joining);
    for (const key of keys.slice(0, 10)) void cluster.execute(3, set(key, 'new'), 0);
    await cluster.scheduler.advance(3_000);
    const declarations = [1, 3].flatMap((number) => {
      const { self, reports } = cluster.node(number);
      return (reports.at(-1)?.declarations ?? []).map((declaration) => ({ ...declaration, by: self }));
    });
    expect(failures()).toEqual([]);
    expect(declarations).toHaveLength(4);
    const promoted = applyAll(
      joining,
      joining.groups.map(({ id, epoch, joining: [learner] }) => {
        const joinIndex = learner?.joinIndex ?? 0;
        const own = declarations.filter(({ group }) => group === id);
        return {
          type: 'promote',
          group: id,
          epoch,
          member: incarnationOf(2, 2),
          joinIndex,
          declarations: own,
        } as const;
      }),
    );
    await cluster.updateMap(21, promoted);
    await cluster.scheduler.advance(200);
    for (const [i, key] of keys.entries()) {
      expect(await cluster.execute(2, get(key))).toMatchObject({ value: bytes(i < 10 ? 'new' : key.repeat(200)) });
    }
    expect(cluster.node(2).side.storeStats.keys).toBeGreaterThanOrEqual(keys.length);
    expect(failures()).toEqual([]);
  });
});

describe('the lease', () => {
  const [own = ''] = keysIn('0.0', 1);

  test('keeps reads waiting, but not writes', async () => {
    await cluster.execute(1, set(own, '1'));
    cluster.node(1).lease = { leaseStartMs: 0, leaseEndMs: Infinity, leaseMapIndex: 99, exceptGroups: [] };
    const unusable = new VirtualNodes(3);
    for (const node of unusable.nodes)
      node.lease = { leaseStartMs: 0, leaseEndMs: Infinity, leaseMapIndex: 9, exceptGroups: [] };
    await unusable.updateMap(5, MAP);
    expect(await unusable.execute(1, set(own, '1'))).toMatchObject({ applied: true });
    expect(await unusable.execute(1, get(own))).toBeUndefined();
    await unusable.updateMap(9, MAP);
    expect(await unusable.execute(1, get(own))).toMatchObject({ value: bytes('1') });
  });
});

describe('the control side', () => {
  test('is notified when the map is applied, and immediately of state that a map change may depend on', async () => {
    const node = cluster.node(1);
    expect(node.confirmed).toEqual([5]);
    expect(node.reports.at(-1)).toMatchObject({ mapIndex: 5, letGo: [] });
    const before = node.reports.length;
    node.side.onEvents([{ type: 'let-go', groups: [{ group: 0, epoch: 1 }] }]);
    expect(node.reports.slice(before)).toMatchObject([{ letGo: [{ group: 0, epoch: 1 }] }]);
    const [own = ''] = keysIn('0.0', 1);
    expect(await cluster.execute(1, set(own, '1'))).toBeUndefined();
    const renewed = applyAll(MAP, [{ type: 'renew', group: 0, epoch: 1 }]);
    await cluster.updateMap(6, renewed);
    expect(await cluster.execute(1, set(own, '1'))).toMatchObject({ applied: true });
  });

  test('is notified that the node is leaving, and that it has released its partitions once all requests are answered', async () => {
    const node = cluster.node(1);
    const [own = '', other = ''] = keysIn('0.0', 2);
    let hasLeft = false;
    void node.side.leave().then(() => (hasLeft = true));
    expect(node.reports.at(-1)).toMatchObject({ leaving: true, letGo: [] });
    const write = execute(node.side, set(own, '1'));
    node.side.onEvents([{ type: 'hand-over', groups: [{ group: 0, epoch: 1 }] }]);
    let late: unknown;
    void execute(node.side, set(other, '2')).then((reply) => (late = reply));
    await cluster.scheduler.advance(50);
    expect(await write).toMatchObject({ applied: true });
    expect(node.reports.at(-1)).toMatchObject({ letGo: [{ group: 0, epoch: 1 }] });

    const out = applyAll(
      MAP,
      [0, 1, 2].map((group) => ({ type: 'remove', group, epoch: 1, member: incarnationOf(1) }) as const),
    );
    await cluster.updateMap(6, out);
    await cluster.scheduler.advance(100);
    expect(late).toMatchObject({ applied: true });
    expect(hasLeft).toBe(true);
    expect(await cluster.execute(2, get(other))).toMatchObject({ value: bytes('2') });
    expect(failures()).toEqual([]);
  });

  test('gets statistics at most every 40 ms while they change, otherwise twice a second', async () => {
    const node = cluster.node(1);
    const reportsOf = async (work: () => Promise<unknown>): Promise<number> => {
      const before = node.reports.length;
      await work();
      return node.reports.length - before;
    };
    const whileChanging = await reportsOf(async () => {
      for (const key of keysIn('0.0', 20)) await cluster.execute(1, set(key, '1'), 10);
    });
    expect(whileChanging).toBeGreaterThan(2);
    expect(whileChanging).toBeLessThanOrEqual(5);
    await cluster.scheduler.advance(500);
    const whileQuiet = await reportsOf(() => cluster.scheduler.advance(2_000));
    expect(whileQuiet).toBeGreaterThan(2);
    expect(whileQuiet).toBeLessThanOrEqual(4);
  });

  test('gets a snapshot when one is due, of the index and term that were applied last', async () => {
    const node = cluster.node(1);
    const entries = [{ index: 7, term: 3, type: 'normal', data: new Uint8Array(0) } as const];
    node.side.onEvents([{ type: 'committed', entries }, { type: 'map', index: 7, map: MAP }, { type: 'snapshot-due' }]);
    await cluster.scheduler.advance(20);
    expect(node.written).toMatchObject([{ index: 7, term: 3 }]);
    node.files.failure = new DcacheError('DISK_FULL', 'full');
    node.side.onEvents([{ type: 'snapshot-due' }]);
    await cluster.scheduler.advance(20);
    expect(node.written.at(-1)).toBeUndefined();
  });
});
