/** Tests that a TTL change of a large value depends only on its head (docs/internals/storage.md). */
import { describe, expect, it, vi } from 'vitest';
import { KvDecisions } from '../../../../src/core/store/kv-decisions.js';
import { TransactionOverlay } from '../../../../src/core/store/overlay/transaction-overlay.js';
import { recordsNeeded } from '../../../../src/core/store/records-needed.js';
import { type KeyRequest, type KeyWrite, type Lifetime, NO_EXPIRY } from '../../../../src/protocol/requests.js';
import { STANDARD_LAYOUT } from '../../../../src/core/store/segments/layout.js';
import type { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import { costOfWrite } from '../../../../src/core/store/write-cost.js';
import { CompressedStore, textOf } from '../compression/compressed-store.js';
import { bytes, patterned, smallStore } from '../store-fixture.js';

const MIB = 2 ** 20;
const NOW_MS = 1_000;
const key = bytes('k');
const expire = (lifetime: Lifetime) => ({ type: 'expire', key, lifetime }) as const;
const inTransaction = (...requests: KeyRequest[]) => ({ type: 'transaction', key, unchanged: [], requests }) as const;
const SOON = expire({ type: 'ttl', ttlMs: 5 });
const CHANGES: readonly KeyWrite[] = [
  SOON,
  expire({ type: 'until', atMs: NOW_MS + 1 }),
  expire(NO_EXPIRY),
  inTransaction(SOON, expire(NO_EXPIRY), SOON),
  expire(NO_EXPIRY),
];

const VALUES: Record<string, (keys: KvDecisions) => unknown> = {
  'a plain string': (keys) => keys.put(key, patterned(4 * MIB, 1), Infinity),
  'a document': (keys) => keys.put(key, patterned(4 * MIB, 1), Infinity, false, 'json'),
  'a sparse string': (keys) => keys.write({ type: 'overwrite', key, offset: 60 * MIB, value: patterned(MIB, 1) }),
  'a patched string': (keys) => {
    keys.put(key, patterned(4 * MIB, 1), Infinity);
    for (let i = 0; i < 12; i++) keys.write({ type: 'overwrite', key, offset: i * 400_000, value: bytes('x') });
  },
};

function setUp(): [SegmentStore, KvDecisions] {
  const store = smallStore({ layout: STANDARD_LAYOUT });
  store.partition.verifiesBytes = true;
  store.advanceClock(NOW_MS);
  let version = 0;
  return [store, new KvDecisions({ segments: () => store, nextVersion: () => ++version, removesExpired: true })];
}

/** Leaves only the open segment local, which has the head, as on an acting primary. */
function dropSealed({ partition }: SegmentStore): void {
  for (const { number, state } of partition.table.all()) if (state === 'sealed') partition.dropBytes(number);
  expect(partition.table.droppedCount).toBeGreaterThan(0);
}

const neededNow = (store: SegmentStore, write: KeyWrite): readonly number[] =>
  recordsNeeded(store, write, () => NOW_MS);

function expectExactCount(store: SegmentStore): void {
  store.lookUp(key, NOW_MS);
  expect(store.values.expiringBytes).toBe(store.entry.expiresAtMs > 0 ? store.partition.table.liveBytes : 0);
}

describe.each(Object.entries(VALUES))('a TTL change of %s', (_, write) => {
  it.each([
    { logsOverrides: true, isLocal: true },
    { logsOverrides: true, isLocal: false },
    { logsOverrides: false, isLocal: true },
  ])('visits no fragment (%j)', ({ logsOverrides, isLocal }) => {
    const [store, keys] = setUp();
    store.partition.formats.logsOverrides = logsOverrides;
    write(keys);
    if (!isLocal) dropSealed(store);
    const version = keys.find(key)?.version;
    const lookups = vi.spyOn(store.partition, 'findFragment');
    for (const change of CHANGES) {
      expect(neededNow(store, change)).toEqual([]);
      expect(costOfWrite(store, change, NOW_MS).grows).toBe(false);
      expect(keys.write(change).type).toBe(change.type);
      expectExactCount(store);
    }
    expect(lookups).not.toHaveBeenCalled();
    expect(keys.find(key)).toEqual({ version, expiresAtMs: Infinity });
  });

  it('needs the fragments if it removes the value', () => {
    const [store, keys] = setUp();
    write(keys);
    keys.write(SOON);
    dropSealed(store);
    expect(neededNow(store, expire({ type: 'until', atMs: NOW_MS }))).not.toEqual([]);
    expect(recordsNeeded(store, expire(NO_EXPIRY), () => NOW_MS + 5)).not.toEqual([]);
  });

  it('from before cluster version 15 needs them only to add or remove the TTL', () => {
    const [store, keys] = setUp();
    store.limiter.formats.summarizesHeads = false;
    write(keys);
    store.limiter.formats.summarizesHeads = true;
    for (const change of [...CHANGES, SOON]) {
      keys.write(change);
      expectExactCount(store);
    }
    dropSealed(store);
    expect(neededNow(store, expire(NO_EXPIRY))).not.toEqual([]);
    const renewal = expire({ type: 'ttl', ttlMs: 9 });
    expect(neededNow(store, renewal)).toEqual([]);
    expect(keys.write(renewal)).toMatchObject({ changed: true });
    expectExactCount(store);
  });

  it('in a script reads and writes no value', () => {
    const [, keys] = setUp();
    write(keys);
    const overlay = new TransactionOverlay();
    overlay.begin((request) => keys.read(request, NOW_MS), NOW_MS, true);
    overlay.execute(SOON);
    expect(overlay.changes()).toEqual([expire({ type: 'until', atMs: NOW_MS + 5 })]);
    expect(overlay.usage.readBytes).toBe(0);
  });
});

it('GETEX needs the whole value, and a watched key only its head', () => {
  const [store, keys] = setUp();
  const version = keys.put(key, patterned(MIB, 1), Infinity);
  dropSealed(store);
  expect(neededNow(store, { ...SOON, returnValue: true })).not.toEqual([]);
  expect(neededNow(store, { ...inTransaction(SOON), unchanged: [{ key, version, expiresAtMs: null }] })).toEqual([]);
});

it.each([true, false])('the count follows the compression of fragments (immediate: %s)', (isImmediate) => {
  const store = new CompressedStore({ isImmediate });
  store.set('k', textOf(MIB));
  store.open();
  store.settle();
  expect(store.liveBytes).toBeLessThan(MIB / 2);
  store.apply(expire({ type: 'ttl', ttlMs: 1e9 }));
  expect(store.segments.values.expiringBytes).toBe(store.liveBytes);
});
