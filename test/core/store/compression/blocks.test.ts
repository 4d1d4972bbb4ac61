import { describe, expect, test, vi } from 'vitest';
import { concatBytes, EMPTY_BYTES } from '../../../../src/base/bytes.js';
import type { LoggedWrite } from '../../../../src/core/store/log/logged-writes.js';
import { ALWAYS, NO_EXPIRY } from '../../../../src/protocol/requests.js';
import { costOfWrite } from '../../../../src/core/store/write-cost.js';
import { ZSTANDARD } from '../../../support/compression.js';
import { noise } from '../../../support/noise.js';
import { bytes } from '../store-fixture.js';
import { CompressedStore, textOf } from './compressed-store.js';

const KIB = 1024;
const BLOCK = 32 * KIB;
const TEXT = textOf(4 * BLOCK);
const key = bytes('s');
const SET = { type: 'set', key, value: EMPTY_BYTES, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false } as const;

function opened(isImmediate: boolean, options: ConstructorParameters<typeof CompressedStore>[0] = {}): CompressedStore {
  const store = new CompressedStore({ isImmediate, ...options });
  store.open();
  store.settle();
  return store;
}

/** Checks the value and the replica, and returns the lengths that the read has decompressed. */
function expectValue(store: CompressedStore, value: Uint8Array, first = 0, end = value.length): readonly number[] {
  const decompress = vi.spyOn(ZSTANDARD, 'decompress');
  const found = store.get('s', end - first < value.length ? { range: { first, last: end - 1 } } : {});
  const lengths = decompress.mock.calls.map(([, , target]) => target.length);
  decompress.mockRestore();
  expect(Buffer.compare(found ?? EMPTY_BYTES, value.subarray(first, end))).toBe(0);
  if (!store.recompression.isImmediate) expect(store.follower.stateHash()).toBe(store.leader.stateHash());
  return lengths;
}

describe.each([
  ['ecc', true],
  ['raft', false],
])('a large string in %s mode', (_, isImmediate) => {
  test('is stored once, in blocks, of which a range reads only its own', () => {
    const store = opened(isImmediate);
    store.set('s', TEXT);
    expect(store.segments.partition.table.writtenBytes).toBeLessThan(TEXT.length / 3);
    expect(store.settle()).toBe(0);
    expect(expectValue(store, TEXT)).toEqual([BLOCK, BLOCK, BLOCK, BLOCK]);
    expect(expectValue(store, TEXT, 2 * BLOCK - 5, 2 * BLOCK + 5)).toEqual([BLOCK, BLOCK]);
  });

  test('keeps the blocks that gain little uncompressed, also under a new dictionary', () => {
    const store = opened(isImmediate);
    const base64 = bytes(Buffer.from(noise(1, 3 * BLOCK)).toString('base64'));
    const value = concatBytes([base64, textOf(BLOCK), noise(2, 300 * KIB)]);
    store.set('s', value);
    expect(expectValue(store, value)).toEqual([BLOCK]);
    store.open();
    store.settle();
    expect([expectValue(store, value), store.dictionariesInUse()]).toEqual([[BLOCK], [2]]);
  });

  test('is divided into pages only where it is patched, within the cost of the patch', () => {
    const store = opened(isImmediate);
    store.set('s', TEXT);
    const patch = { type: 'overwrite', key, offset: BLOCK, value: bytes('x') } as const;
    const maxBytes = store.liveBytes + (costOfWrite(store.segments, patch, 0).growthBytes ?? 0);
    store.apply(patch);
    expect(store.liveBytes).toBeLessThanOrEqual(maxBytes);
    store.settle();
    expect(expectValue(store, TEXT.with(BLOCK, 120))).toEqual([BLOCK, ...Array<number>(7).fill(4 * KIB), BLOCK, BLOCK]);
  });

  test('that is older than the first dictionary is rewritten in blocks', () => {
    const store = new CompressedStore({ isImmediate });
    store.set('s', TEXT);
    store.open();
    store.settle();
    expect(expectValue(store, TEXT)).toEqual([BLOCK, BLOCK, BLOCK, BLOCK]);
  });

  test('is decompressed when its dictionary is retired', () => {
    let retiredBelow = 0;
    const store = opened(isImmediate, { obsoleteBelow: () => retiredBelow, retiredBelow: () => retiredBelow });
    store.set('s', TEXT);
    store.compressor.take([], 0);
    retiredBelow = 2;
    store.settle();
    expect([expectValue(store, TEXT), store.recompression.clearedBelow]).toEqual([[], 2]);
  });
});

describe('blocks in the Raft log', () => {
  const totalBytes = 2 * TEXT.length;
  const finish = { type: 'finish', upload: 1, totalBytes, write: SET } as const;
  function pieceAt({ writes }: CompressedStore, at: number): LoggedWrite {
    return { type: 'piece', upload: 1, key, totalBytes, at, bytes: writes.packed(key, TEXT)!, isCompressed: true };
  }

  test('continue an upload after a snapshot', () => {
    const store = opened(false);
    store.apply(pieceAt(store, 0));
    const [snapshot, restore] = [store.leader.snapshot(), store.follower.startRestore()];
    for (const piece of snapshot.pieces()) restore.write(piece);
    restore.finish();
    snapshot.release();
    store.apply(pieceAt(store, TEXT.length));
    store.apply(finish);
    expect(expectValue(store, concatBytes([TEXT, TEXT]))).toHaveLength(8);
  });

  test('keep their dictionary while their upload is unfinished', () => {
    const store = opened(false);
    store.apply(pieceAt(store, 0));
    store.open();
    store.settle();
    expect(store.recompression.clearedBelow).toBeLessThan(2);
  });

  test('are decompressed after their dictionary is closed, and rejected after it is dropped (I22)', () => {
    const store = opened(false);
    const [set, ...pieces] = [store.writes.of({ ...SET, value: TEXT }), pieceAt(store, 0), pieceAt(store, TEXT.length)];
    store.open();
    store.apply(set);
    expect(expectValue(store, TEXT)).toEqual([]);
    for (const write of [...pieces, finish]) store.apply(write);
    expect(expectValue(store, concatBytes([TEXT, TEXT]))).toEqual([]);
    store.leader.setDictionaries(2, new Set([2]));
    for (const write of [set, ...pieces]) expect(store.leader.apply(write)).toMatchObject({ code: 'OVERLOADED' });
  });
});
