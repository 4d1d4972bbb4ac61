/** Tests deletion in a store that may lack the bytes of sealed segments, as on an acting primary. */
import { beforeEach, describe, expect, test } from 'vitest';
import { editHash } from '../../../src/core/store/collections/hash-edits.js';
import { FIRST_TAG } from '../../../src/core/store/index/hash-index.js';
import { seedOfCluster, SipKeyHash } from '../../../src/core/store/index/key-hash.js';
import { neededFor } from '../../../src/core/store/records-needed.js';
import { removeKeys } from '../../../src/core/store/remove-keys.js';
import { segmentOf } from '../../../src/core/store/segments/layout.js';
import { NO_STRIPE } from '../../../src/core/store/segments/segment.js';
import { SegmentStore } from '../../../src/core/store/segments/segment-store.js';
import { withNewestFormats } from '../../support/newest-formats.js';

const KEYS = 500;
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

let store: SegmentStore;
/** The dropped segments, which are restored later. */
let dropped: Map<number, Uint8Array>;

beforeEach(() => {
  store = withNewestFormats(new SegmentStore({ hash: new SipKeyHash(seedOfCluster('0'.repeat(32))) }));
  for (let i = 0; i < KEYS; i++) store.set(bytes(`key-${i}`), new Uint8Array(100).fill(i), i + 1, 0);
  store.set(bytes('large'), new Uint8Array(200_000).fill(7), KEYS + 1, 0);
  dropped = new Map();
});

function dropSealed(): void {
  const { table } = store.partition;
  for (const segment of [...table.all()]) {
    if (segment.state === 'open') table.seal(segment.number, NO_STRIPE);
    dropped.set(segment.number, segment.bytes.slice(0, segment.length));
    table.dropBytes(segment.number);
  }
}

function giveBack(numbers: readonly number[]): void {
  for (const number of numbers) {
    store.partition.table.restoreBytes(number, dropped.get(number) ?? new Uint8Array(0));
    dropped.delete(number);
  }
}

describe('the removal of all keys', () => {
  test('removes a few keys at a time', () => {
    let from: number | undefined = FIRST_TAG;
    let removed = 0;
    for (let calls = 0; from !== undefined; calls++) {
      const step = removeKeys(store, from, 64);
      expect(step.removed).toBeLessThanOrEqual(64);
      expect(step.missing).toEqual([]);
      removed += step.removed;
      from = step.nextTag;
      expect(calls).toBeLessThan(20);
    }
    expect(removed).toBe(KEYS + 1);
    expect(store.values.keyCount).toBe(0);
    expect(store.partition.index.size).toBe(0);
  });

  test('reports the segments that it needs, and resumes once they are loaded', () => {
    dropSealed();
    let from: number | undefined = FIRST_TAG;
    let removed = 0;
    while (from !== undefined) {
      const step = removeKeys(store, from, 64);
      removed += step.removed;
      giveBack([...new Set(step.missing.slice(0, step.required).map(segmentOf))]);
      from = step.nextTag;
    }
    expect(removed).toBe(KEYS + 1);
    expect(store.partition.index.size).toBe(0);
  });
});

describe('a hash whose buckets are mostly not resident', () => {
  const hash = bytes('hash');
  const value = bytes('v');

  beforeEach(() => {
    for (let i = 0; i < 2_000; i++) {
      const field = { name: bytes(`field-${i}`), value: new Uint8Array(100) };
      editHash(store, hash, KEYS + 2 + i, 0, 8, (draft) => draft.set(field));
    }
    store.placement.seal('write');
    store.placement.seal('move');
    dropSealed();
    giveBack([...neededFor(store.partition, hash, false)].map(segmentOf));
    expect(dropped.size).toBeGreaterThan(1);
  });

  /** Checks that only `keys` remain after all segments are restored and time has advanced. */
  function expectLeft(keys: number): void {
    giveBack([...dropped.keys()]);
    const { partition, values } = store;
    for (let i = 0; i < KEYS; i++) store.delete(bytes(`key-${i}`), 10);
    store.delete(bytes('large'), 10);
    for (let i = 0; i < 1_000 && partition.index.size > keys; i++) store.tick(10 + i, 1_000_000);
    expect(partition.index.size).toBe(keys);
    expect(values.keyCount).toBe(keys);
  }

  test('is deleted at once, and its remains are freed later', () => {
    expect(store.delete(hash, 5)).toBe(true);
    expect(store.lookUp(hash, 5)).toBe('miss');
    expect(store.values.keyCount).toBe(KEYS + 1);
    expectLeft(0);
  });

  test('can be replaced by a string, and by another hash', () => {
    store.set(hash, value, 10_000, 5);
    expect(store.lookUp(hash, 5)).toBe('hit');
    expect(store.entry.value()).toEqual(value);
    store.delete(hash, 5);
    editHash(store, hash, 10_001, 5, 8, (draft) => draft.set({ name: value, value }));
    expect(store.lookUp(hash, 5)).toBe('hit');
    expect(store.hashes.found(hash).fieldCount).toBe(1);
    expectLeft(1);
  });
});
