/**
 * Tests collections of any size. They are deleted and renamed through their heads, and those of release 0.2.0 are
 * converted in place.
 */
import { beforeEach, describe, expect, test } from 'vitest';
import { fieldsIn } from '../../../../src/protocol/fields.js';
import { decodeValues } from '../../../../src/core/store/collections/hash-answers.js';
import { type MemoryRules, NO_LIMIT } from '../../../../src/core/store/reclaim/memory-limiter.js';
import { ALWAYS, NO_EXPIRY, type HashChange, type WriteRequest } from '../../../../src/protocol/requests.js';
import { SegmentKvStore } from '../../../../src/core/store/segment-kv-store.js';
import { SegmentLayout } from '../../../../src/core/store/segments/layout.js';
import { findLeaks } from '../../../support/leftovers.js';
import { NEWEST_FORMATS } from '../../../support/newest-formats.js';
import { bytes } from '../store-fixture.js';

let store: SegmentKvStore;
const applyRules = (rules: MemoryRules = NO_LIMIT): void => store.setMemoryRules({ ...rules, ...NEWEST_FORMATS });
beforeEach(() => {
  store = new SegmentKvStore();
  applyRules();
});

const changing = (key: string, change: HashChange): WriteRequest => ({ type: 'change-hash', key: bytes(key), change });
const renaming = (from: string, to: string): WriteRequest => changing(to, { type: 'rename', from: bytes(from) });
const deleting = (key: string): WriteRequest => ({ type: 'delete', key: bytes(key), condition: ALWAYS });
const expiring = (key: string, atMs: number): WriteRequest => ({
  type: 'expire',
  key: bytes(key),
  lifetime: { type: 'until', atMs },
});
const setting = (key: string): WriteRequest => {
  return {
    type: 'set',
    key: bytes(key),
    value: new Uint8Array(1_000),
    lifetime: NO_EXPIRY,
    condition: ALWAYS,
    returnOld: false,
  };
};

function fill(key: string, count: number, valueBytes = 500, from = 0): void {
  for (let i = from; i < from + count; i++) {
    const reply = store.apply(
      changing(key, { type: 'set', fields: [{ name: bytes(`${i}`), value: Buffer.alloc(valueBytes, i) }] }),
    );
    if (reply.type === 'rejected') throw new Error(reply.message);
  }
}

/** How many fields have the bytes that `fill` gives them. */
function countIntactFields(key: string): number {
  const reply = store.read({ type: 'get', key: bytes(key), hash: { type: 'all' } }, 0);
  const fields = fieldsIn((reply.type === 'get' && reply.value) || bytes(''));
  return fields.filter(({ name, value }) =>
    Buffer.alloc(value.length, Number(Buffer.from(name).toString())).equals(value),
  ).length;
}

const records = (): number => store.segmentStore.partition.index.size;

function settle(): void {
  while (store.maintenanceDueMs <= store.timeMs) store.advanceTime(store.timeMs);
  expect(findLeaks(store.segmentStore)).toBeUndefined();
}

function expectEqualCopy(resume: (each: SegmentKvStore) => void): void {
  const copy = new SegmentKvStore();
  const restore = copy.startRestore();
  for (const piece of store.snapshot().pieces()) restore.write(piece);
  restore.finish();
  [store, copy].forEach(resume);
  expect(copy.stateHash()).toBe(store.stateHash());
}

describe('a large collection', () => {
  test.each([
    ['is deleted', deleting('h'), 0],
    ['expires', expiring('h', 1), 0],
    ['is written over', setting('h'), 1],
    ['gives way to one that is renamed', renaming('small', 'h'), 0],
  ])('%s by its head, and the rest is freed in steps', (_, write, more) => {
    fill('small', 1);
    fill('h', 5_000);
    const before = records();
    store.apply(write);
    expect(before - records()).toBeLessThan(4);
    store.advanceTime(1);
    expect(countIntactFields('h')).toBeLessThan(2);
    expect(records()).toBeGreaterThan(before / 2);
    settle();
    expect(records()).toBe(1 + more);
    expect(store.segmentStore.counters).toMatchObject({ keys: 1 + more, expiringBytes: 0 });
  });

  test('that is created while its predecessor is freed inherits nothing and loses nothing', () => {
    fill('h', 3_000);
    store.apply(deleting('h'));
    fill('h', 100);
    expectEqualCopy((each) => each.advanceTime(1));
    settle();
    expect(countIntactFields('h')).toBe(100);
  });

  test('is renamed by two records, with its TTL, and coexists with a new one under its old name', () => {
    fill('h', 1_000);
    store.apply(expiring('h', 50));
    const { table } = store.segmentStore.partition;
    const before = table.liveBytes;
    store.apply(renaming('h', 'other'));
    expect(table.liveBytes - before).toBeLessThan(50);
    fill('h', 200);
    fill('other', 100, 500, 1_000);
    store.apply(renaming('other', 'third'));
    expect(['h', 'other', 'third'].map(countIntactFields)).toEqual([200, 0, 1_100]);
    store.advanceTime(50);
    settle();
    expect(store.segmentStore.counters).toMatchObject({ keys: 1, expiringBytes: 0 });
  });

  test('exceeds the size limit of a value, with a head that stays small', () => {
    fill('h', 70, 1_000_000);
    store.segmentStore.lookUp(bytes('h'), 0);
    expect(store.segmentStore.entry.storedBytes).toBeLessThanOrEqual(32);
    const one = store.read({ type: 'get', key: bytes('h'), hash: { type: 'fields', names: [bytes('69')] } }, 0);
    expect(one.type === 'get' && decodeValues(one.value, 1)[0]?.length).toBe(1_000_000);
    expect(store.read({ type: 'get', key: bytes('h'), hash: { type: 'all' } }, 0)).toMatchObject({
      code: 'VALUE_TOO_LARGE',
    });
  });

  test('of release 0.2.0, with fragmented buckets, grows beyond their record numbers', () => {
    store = new SegmentKvStore({ layout: new SegmentLayout([{ count: 1, bytes: 4_096 }]), maxKeyBytes: 16 });
    fill('h', 500, 600);
    applyRules();
    fill('h', 8_000, 128, 500);
    store.apply(renaming('h', 'other'));
    expect(records()).toBeGreaterThan(2 ** 16);
    expect(countIntactFields('other')).toBe(8_500);
    store.apply(deleting('other'));
    settle();
    expect(records()).toBe(0);
  });

  test('that is deleted frees memory immediately in a full store', () => {
    applyRules({ maxBytes: 4_000_000, policy: 'noeviction' });
    expect(() => fill('h', 10_000)).toThrow('no free memory');
    store.apply(deleting('h'));
    fill('other', 3_000);
    expect(countIntactFields('other')).toBe(3_000);
  });
});

test('pages of a collection that was deleted meanwhile do not recreate it', () => {
  store.apply(changing('h', { type: 'edit', fields: [{ name: bytes('r'), value: bytes('') }], names: [], of: 'list' }));
  expect(records()).toBe(0);
});

describe('eviction', () => {
  beforeEach(() => applyRules({ maxBytes: 4_000_000, policy: 'lru', keepsLarge: true }));

  test('evicts strings and keys with a TTL, and keeps collections without one, however cold', () => {
    fill('small', 1);
    fill('old name', 1_000);
    store.apply(renaming('old name', 'large'));
    fill('ending', 500);
    store.apply(expiring('ending', 1e9));
    for (let i = 0; i < 10_000; i++) store.apply(setting(`string ${i}`));
    expectEqualCopy((each) => {
      for (let i = 0; i < 1_000; i++) each.apply(setting(`more ${i}`));
    });
    expect(['small', 'large', 'ending'].map(countIntactFields)).toEqual([1, 1_000, 0]);
    settle();
  });

  test('evicts those too when nothing else is left, each in its entirety', () => {
    for (let i = 0; i < 100; i++) fill(`h${i}`, 100);
    const left = Array.from({ length: 100 }, (_, i) => countIntactFields(`h${i}`));
    expect(new Set(left)).toEqual(new Set([0, 100]));
    expect(left.at(-1)).toBe(100);
    settle();
  });
});
