/** Tests values that are stored compressed. Clients see what they wrote, whatever operations are applied. */
import { beforeEach, describe, expect, test } from 'vitest';
import { ValueCompressor } from '../../../../src/core/compression/value-compressor.js';
import { recompressed, Recompression, storeRecompressed } from '../../../../src/core/store/segments/recompression.js';
import { RECORD_PACKED, RECORD_VALUE } from '../../../../src/core/store/segments/record.js';
import type { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import { bytes, smallStore } from '../store-fixture.js';

const COMMON = '{"cookie":{"originalMaxAge":86400000,"httpOnly":true,"path":"/","sameSite":"lax"},"user":"';
const valueOf = (i: number): Uint8Array => bytes(`${COMMON}${i}"}`);
const NOW = 1_000;

let packer = new ValueCompressor();
let store: SegmentStore = smallStore();

beforeEach(() => {
  packer = new ValueCompressor();
  packer.take([{ number: 1, bytes: bytes(COMMON) }], 1);
  store = smallStore({ packer });
});

function put(name: string, value: Uint8Array, version: number, expiresAtMs = 0): void {
  const packed = packer.compress(value, 500);
  store.set(bytes(name), packed ?? value, version, NOW, expiresAtMs, undefined, packed !== undefined);
}

function kindOf(name: string): number {
  expect(store.lookUp(bytes(name), NOW)).toBe('hit');
  return store.partition.found.kind;
}

test('a compressed value is read, measured, copied and pinned as it was written', () => {
  put('k', valueOf(1), 5);
  expect(kindOf('k')).toBe(RECORD_PACKED);
  const { entry } = store;
  expect(entry.valueBytes).toBe(valueOf(1).length);
  expect(entry.storedBytes).toBeLessThan(20);
  expect(entry.value()).toEqual(valueOf(1));
  const target = new Uint8Array(valueOf(1).length + 2);
  entry.copyValue(target, 1);
  expect(target.subarray(1, -1)).toEqual(valueOf(1));
  expect(entry.pin().parts).toEqual([valueOf(1)]);
});

test('it stays compressed when its expiry time changes', () => {
  put('k', valueOf(1), 5);
  expect(store.setExpiry(bytes('k'), NOW + 50, 5, NOW)).toBe(true);
  expect(kindOf('k')).toBe(RECORD_PACKED);
  expect(store.entry.value()).toEqual(valueOf(1));
  expect(store.lookUp(bytes('k'), NOW + 51)).toBe('expired');
});

describe('with a new dictionary', () => {
  const KEYS = Array.from({ length: 700 }, (_, i) => `key ${i}`);

  function repackAll(): number {
    const repacking = new Recompression(packer);
    expect(repacking.clearedBelow).toBe(0);
    let steps = 0;
    for (; repacking.isDue; steps++) {
      repacking.step(store, (key) => {
        const value = recompressed(store, key, (plain) => packer.compress(plain, 500));
        if (value !== undefined) storeRecompressed(store, key, value);
      });
    }
    expect(repacking.clearedBelow).toBe(2);
    return steps;
  }

  test('all values are recompressed in small steps, and the old dictionary can be dropped', () => {
    KEYS.forEach((name, i) => put(name, valueOf(i), i + 1, i % 3 === 0 ? NOW + 9_000 : 0));
    put('plain', bytes('short'), 900);
    packer.take([{ number: 2, bytes: bytes(`and more ${COMMON}`) }], 2);
    expect(repackAll()).toBeGreaterThan(4);
    packer.retainOnly(new Set([2]));
    KEYS.forEach((name, i) => {
      expect(kindOf(name)).toBe(RECORD_PACKED);
      const { entry } = store;
      expect(entry.value()).toEqual(valueOf(i));
      expect([entry.version, entry.expiresAtMs]).toEqual([i + 1, i % 3 === 0 ? NOW + 9_000 : 0]);
    });
    expect(kindOf('plain')).toBe(RECORD_VALUE);
  });

  test('a value that no longer compresses is stored uncompressed', () => {
    put('k', valueOf(1), 5);
    packer.take([{ number: 2, bytes: bytes('nothing of the kind') }], 2);
    repackAll();
    expect(kindOf('k')).toBe(RECORD_VALUE);
    expect(store.entry.value()).toEqual(valueOf(1));
  });

  test('values from before the first dictionary are compressed too', () => {
    const before = new ValueCompressor();
    store.set(bytes('k'), valueOf(1), 5, NOW);
    const repacking = new Recompression(before);
    before.take([{ number: 1, bytes: bytes(COMMON) }], 1);
    while (repacking.isDue) {
      repacking.step(store, (key) =>
        storeRecompressed(
          store,
          key,
          recompressed(store, key, (plain) => before.compress(plain, 500))!,
        ),
      );
    }
    expect(kindOf('k')).toBe(RECORD_PACKED);
    expect(store.entry.value()).toEqual(valueOf(1));
  });
});
