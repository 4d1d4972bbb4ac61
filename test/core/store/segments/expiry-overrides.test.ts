/** Tests TTL changes that leave the record in place (docs/internals/storage.md, I150). */
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { fromLatin1, toLatin1 } from '../../../../src/base/bytes.js';
import { costOfEntry } from '../../../../src/core/replication/codecs/entry-codec.js';
import {
  areValidOverrides,
  ExpiryOverrides,
  MIN_OVERRIDDEN_BYTES,
  OVERRIDE_BYTES,
} from '../../../../src/core/store/segments/expiry-overrides.js';
import type { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import { stringsIn } from '../../../support/memory-spool.js';
import { NOW_MS, OneNode } from '../../../support/one-node-capture.js';
import { recordedStore } from '../../replication/entry-fixture.js';
import { bytes, patterned, smallStore } from '../store-fixture.js';

const VALUE = patterned(500, 1);
const keyOf = (i: number): Uint8Array => bytes(`key-${i}`);

function fill(store: SegmentStore, count: number, expiresAtMs = 0): void {
  for (let i = 0; i < count; i++) store.set(keyOf(i), VALUE, i + 1, 1, expiresAtMs);
}

describe('the table of overrides', () => {
  it('behaves like a map, also after encoding', () => {
    const change = fc.tuple(
      fc.nat(200),
      fc.option(
        fc.maxSafeNat().map((time) => time % 2 ** 48),
        { nil: undefined },
      ),
    );
    fc.assert(
      fc.property(fc.array(change, { maxLength: 400, size: 'max' }), (changes) => {
        const [table, model] = [new ExpiryOverrides(), new Map<number, number | undefined>()];
        for (const [unit, time] of changes) {
          table.set(unit * 1_300, time);
          model.set(unit * 1_300, time);
        }
        const encoded = table.encode();
        const decoded = new ExpiryOverrides(encoded);
        for (let offset = 0; offset <= 260_000; offset += 1_300) expect(decoded.get(offset)).toBe(model.get(offset));
        expect(encoded === undefined || areValidOverrides(encoded, 2 ** 18)).toBe(true);
      }),
    );
  });

  it('is invalid if it is empty, cut off, out of order or beyond its segment', () => {
    const table = new ExpiryOverrides();
    for (const offset of [0, 400]) table.set(offset, 7);
    const encoded = table.encode() ?? new Uint8Array();
    const swapped = Uint8Array.of(...encoded.subarray(OVERRIDE_BYTES), ...encoded.subarray(0, OVERRIDE_BYTES));
    for (const invalid of [new Uint8Array(), encoded.subarray(1), swapped])
      expect(areValidOverrides(invalid, 404)).toBe(false);
    expect([areValidOverrides(encoded, 400), areValidOverrides(encoded, 404)]).toEqual([false, true]);
  });
});

describe('a TTL change', () => {
  it.each([MIN_OVERRIDDEN_BYTES, 500, 30_000])('logs a few bytes for a value of %i', (length) => {
    const { store, recorder } = recordedStore();
    store.set(keyOf(0), patterned(length, 1), 1, 1);
    for (const expiresAtMs of [5_000, 9_000, 0]) {
      recorder.takeEntry();
      expect(store.setExpiry(keyOf(0), expiresAtMs, 1)).toBe(true);
      expect(Buffer.concat(recorder.takeEntry()).length).toBeLessThan(128);
    }
  });

  it('adds little to the memory that members must grant for cleaning', () => {
    const costs = [false, true].map((isRenewed) => {
      const { store, recorder } = recordedStore();
      const { table } = store.partition;
      fill(store, 200, 5_000);
      if (isRenewed) for (let i = 0; i < 200; i++) store.setExpiry(keyOf(i), 9_000, 1);
      recorder.takeEntry();
      for (const { number } of [...table.all()].slice(0, 8)) {
        store.cleaner.empty(number);
      }
      const predicted = recorder.costBytes;
      const cost = recorder.takeEntry().reduce((sum, entry) => sum + costOfEntry(entry, table.layout), 0);
      expect(store.cleaner.movedBytes).toBeGreaterThan(30_000);
      expect(cost).toBeLessThanOrEqual(predicted);
      return cost;
    });
    expect(costs[1]).toBeLessThan(1.1 * costs[0]!);
  });

  it('evicts nothing from a full store', () => {
    const store = smallStore({ maxBytes: 200_000, policy: 'lru' });
    fill(store, 1_000, 5_000);
    const keys = store.values.keyCount;
    for (let round = 1; round < 20; round++)
      for (let i = 0; i < 1_000; i++) store.setExpiry(keyOf(i), 5_000 + round, 1);
    expect(store.values.keyCount).toBeGreaterThan(0.95 * keys);
  });

  it('is honoured by the sweep, wherever that is in the segment', () => {
    for (let budget = 100; budget < 3_000; budget += 300) {
      const store = smallStore();
      fill(store, 40, 9_000);
      store.setExpiry(keyOf(3), 100, 1);
      store.tick(100, budget);
      store.setExpiry(keyOf(0), 200, 100);
      store.setExpiry(keyOf(1), 20_000, 100);
      for (let i = 0; i < 10; i++) store.tick(100, 2 ** 20);
      store.tick(200, 2 ** 20);
      expect(store.values.keyCount).toBe(38);
      store.tick(9_000, 2 ** 20);
      expect(store.values.keyCount).toBe(1);
    }
  });

  it('makes a key evictable under a volatile policy', () => {
    const store = smallStore({ maxBytes: 200_000, policy: 'volatile-lru' });
    expect(() => fill(store, 1_000)).toThrow(expect.objectContaining({ code: 'STORE_FULL' }));
    for (let i = 0; i < 100; i++) store.setExpiry(keyOf(i), 9_000, 1);
    for (let i = 0; i < 50; i++) expect(store.set(keyOf(1_000 + i), VALUE, 2_000 + i, 1)).toBe(true);
  });
});

describe('a backup', () => {
  const texts = Array.from({ length: 600 }, (_, i) => `${i}`.padEnd(i % 100 === 0 ? 70_000 : 300 + 3 * i, '.'));
  const renewed = (i: number): number => (i % 3 === 0 ? 0 : NOW_MS + 10 + i);

  it('has the expiry times of its cut', async () => {
    const node = new OneNode();
    texts.forEach((text, i) => node.set(`${i}`, text, i % 2 === 0 ? 0 : NOW_MS - 1));
    texts.forEach((_, i) => node.store.setExpiry(fromLatin1(`${i}`), renewed(i), 0));
    const capture = await node.capture((step) => {
      if (step === 'read') texts.forEach((_, i) => node.store.setExpiry(fromLatin1(`${i}`), 77, 0));
    });
    const times = new Map(Array.from(capture.keys(), ({ name, expiresAtMs }) => [toLatin1(name), expiresAtMs ?? 0]));
    expect(times).toEqual(new Map(texts.map((_, i) => [`${i}`, renewed(i)])));
    expect(stringsIn(capture)).toEqual(Object.fromEntries(texts.entries()));
  });
});
