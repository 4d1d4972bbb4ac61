/** Tests requests that span all partitions, using fake partitions. */
import { describe, expect, test } from 'vitest';
import { countAll, flushAll, type Partitions, scanAll } from '../../../src/actors/ecc/all-partitions.js';
import { DcacheError } from '../../../src/base/errors.js';
import { slotOf } from '../../../src/base/slots.js';
import { markOf } from '../../../src/protocol/databases.js';
import { evenSlotTable, type OwnedRange, slotTableOf } from '../../../src/core/cluster/map/slot-table.js';
import type { ScanRequest } from '../../../src/core/store/scan/scan-page.js';
import { begun, migrated } from '../../core/cluster/some-reshapes.js';

const bytes = (...values: number[]): Uint8Array => Uint8Array.from(values);
const REQUEST: ScanRequest = { type: 'scan', prefix: bytes(), cursor: bytes(), limit: 4, withValues: false };

type RouteRequest = Partitions['ask'];

const even = (count: number, ask: RouteRequest): Partitions => ({
  slots: () => evenSlotTable(count),
  ask,
  tagOf: () => 0,
  sleep: () => Promise.resolve(),
});

/** Partition p has `keys[p]` keys: [p, 1], [p, 2], ... Its cursor is the number of keys that were walked. */
function partitionsOf(keys: readonly number[]): { ask: RouteRequest; queried: number[] } {
  const queried: number[] = [];
  const ask: RouteRequest = (request) => {
    if (request.type !== 'scan' || request.partition === undefined) return Promise.reject(new Error('no such request'));
    const { partition, limit } = request;
    queried.push(partition);
    const from = request.cursor[0] ?? 0;
    const end = Math.min(keys[partition] ?? 0, from + limit);
    const entries = Array.from({ length: end - from }, (_, i) => {
      return { key: bytes(partition, from + i + 1), value: bytes(), version: 1, ttlMs: null };
    });
    return Promise.resolve({ type: 'scan', entries, cursor: end === keys[partition] ? bytes() : bytes(end) });
  };
  return { ask, queried };
}

async function walk(keys: readonly number[], request: ScanRequest): Promise<number[][][]> {
  const { ask } = partitionsOf(keys);
  const pages: number[][][] = [];
  let cursor = bytes();
  do {
    const page = await scanAll(even(keys.length, ask), { ...request, cursor });
    pages.push(page.entries.map(({ key }) => [...key]));
    cursor = page.cursor.slice();
  } while (cursor.length > 0);
  return pages;
}

describe('a scan', () => {
  test('iterates over the partitions in order, each key once, in full pages', async () => {
    const pages = await walk([2, 0, 5, 1], REQUEST);
    expect(pages.flat()).toEqual([
      [0, 1],
      [0, 2],
      [2, 1],
      [2, 2],
      [2, 3],
      [2, 4],
      [2, 5],
      [3, 1],
    ]);
    expect(pages.map((page) => page.length)).toEqual([4, 4]);
  });

  test('with values ends a page with the partition, but skips empty ones', async () => {
    const pages = await walk([2, 0, 1], { ...REQUEST, withValues: true });
    expect(pages).toEqual([
      [
        [0, 1],
        [0, 2],
      ],
      [[2, 1]],
    ]);
  });

  test('of an empty keyspace returns one empty page', async () => {
    const { ask, queried } = partitionsOf([0, 0, 0]);
    expect(await scanAll(even(3, ask), REQUEST)).toEqual({ type: 'scan', entries: [], cursor: bytes() });
    expect(queried).toEqual([0, 1, 2]);
  });

  test('finishes the partition of its cursor, although the node no longer has it', async () => {
    const { ask, queried } = partitionsOf([1, 2, 1]);
    const within = evenSlotTable(3).ranges.slice(0, 1);
    const page = await scanAll(even(3, ask), { ...REQUEST, cursor: bytes(0, 1, 1), within });
    expect([page.entries.map(({ key }) => [...key]), queried]).toEqual([[[1, 2]], [1]]);
  });

  test('with maxVisits examines no more in all partitions together', async () => {
    const allowed: number[] = [];
    const ask: RouteRequest = (request) => {
      const { maxVisits = 0 } = request as ScanRequest;
      allowed.push(maxVisits);
      const cursor = maxVisits < 400 ? bytes(9) : bytes();
      return Promise.resolve({ type: 'scan', entries: [], cursor, visits: Math.min(400, maxVisits) });
    };
    const page = await scanAll(even(8, ask), { ...REQUEST, maxVisits: 1_000 });
    expect([allowed, page.cursor]).toEqual([[1_000, 600, 200], bytes(0, 2, 9)]);
  });

  test('of a database with one slot asks one partition', async () => {
    const { ask, queried } = partitionsOf([0, 0, 0, 0]);
    await scanAll(even(4, ask), { ...REQUEST, prefix: markOf(9) });
    expect(queried).toEqual([evenSlotTable(4).indexOf(slotOf(markOf(9)))]);
  });

  test('refuses a cursor behind the last partition', async () => {
    const { ask } = partitionsOf([1]);
    const attempt = scanAll(even(1, ask), { ...REQUEST, cursor: bytes(0, 1, 5) });
    await expect(attempt).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });
});

test('count sums over the partitions', async () => {
  const ask: RouteRequest = (request) => {
    const keys = 'partition' in request ? (request.partition ?? 0) + 1 : 0;
    return Promise.resolve({ type: 'count', keys });
  };
  expect(await countAll(even(3, ask), { type: 'count' })).toEqual({ type: 'count', keys: 6 });
});

const FLUSH = { type: 'flush', database: 3 } as const;

describe('flush', () => {
  const flushing = (failing: readonly number[]): RouteRequest => {
    return (request) => {
      const partition = 'partition' in request ? (request.partition ?? 0) : 0;
      const failure = new DcacheError('NO_LEADER', 'no primary');
      return failing.includes(partition) ? Promise.reject(failure) : Promise.resolve({ type: 'flush', removed: 10 });
    };
  };

  test('sums the keys removed by all partitions', async () => {
    expect(await flushAll(even(3, flushing([])), FLUSH)).toEqual({ type: 'flush', removed: 30 });
  });

  test('of a database with one slot asks one partition', async () => {
    expect(await flushAll(even(3, flushing([])), { ...FLUSH, database: 9 })).toEqual({ type: 'flush', removed: 10 });
  });

  test('that fails in all partitions is not applied', async () => {
    await expect(flushAll(even(3, flushing([0, 1, 2])), FLUSH)).rejects.toMatchObject({ code: 'NO_LEADER' });
  });

  test('is repeated only for a partition that has refused it briefly', async () => {
    const failing = [1];
    const sleep = (): Promise<void> => Promise.resolve(void failing.pop());
    expect(await flushAll({ ...even(3, flushing(failing)), sleep }, FLUSH)).toEqual({ type: 'flush', removed: 30 });
  });

  test('that succeeds in some partitions has an unknown outcome', async () => {
    await expect(flushAll(even(3, flushing([1])), FLUSH)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });
});

test('a scan without matches returns its cursor before the request times out', async () => {
  let queried = 0;
  const ask: RouteRequest = () => Promise.resolve({ type: 'scan', entries: [], cursor: Uint8Array.of(++queried) });
  const none = new Uint8Array(0);
  const page = await scanAll(
    even(3, ask),
    { type: 'scan', prefix: none, cursor: none, limit: 10, withValues: false },
    () => queried === 5,
  );
  expect(page).toEqual({ type: 'scan', entries: [], cursor: Uint8Array.of(0, 0, 5) });
});

describe('a switch during a request', () => {
  /** The first request finds that the two lowest partitions have been divided. Each partition has one key. */
  function switching(): Partitions & { readonly served: OwnedRange[] } {
    const [before, after] = [slotTableOf(begun()), slotTableOf(migrated())];
    const served: OwnedRange[] = [];
    let table = before;
    const ask: RouteRequest = async (request) => {
      await Promise.resolve();
      table = after;
      const range = 'key' in request ? undefined : after.at(request.partition ?? -1);
      if (range === undefined) throw new DcacheError('WRONG_NODE', 'no partition has those slots');
      served.push(range);
      return request.type === 'count' ? { type: 'count', keys: 1 } : { type: 'flush', removed: 1 };
    };
    return { slots: () => table, ask, tagOf: () => 0, sleep: () => Promise.resolve(), served };
  }

  test('starts a count again', async () => {
    expect(await countAll(switching(), { type: 'count' })).toEqual({ type: 'count', keys: 8 });
  });

  test('repeats a flush only for the new owners', async () => {
    const partitions = switching();
    expect(await flushAll(partitions, { type: 'flush' })).toEqual({ type: 'flush', removed: 8 });
    expect(partitions.served.toSorted((a, b) => a.first - b.first)).toEqual(partitions.slots().ranges);
  });
});
