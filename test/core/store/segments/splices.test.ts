/** Tests splices of large documents against a plain array, and the differences from which they are made (I121). */
import { expect, test } from 'vitest';
import { bytesEqual, concatBytes, EMPTY_BYTES } from '../../../../src/base/bytes.js';
import { finished } from '../../../../src/base/paced.js';
import { Prng } from '../../../../src/base/prng.js';
import { KvDecisions } from '../../../../src/core/store/kv-decisions.js';
import { type RequestOf, NO_EXPIRY } from '../../../../src/protocol/requests.js';
import { costOfPatches } from '../../../../src/core/store/operations/patch-cost.js';
import { splicesBetween } from '../../../../src/core/store/overlay/document-diff.js';
import { recordsNeeded } from '../../../../src/core/store/records-needed.js';
import { Extents } from '../../../../src/core/store/segments/extents.js';
import { decodeHeadValue } from '../../../../src/core/store/segments/fragments.js';
import { STANDARD_LAYOUT, segmentOf } from '../../../../src/core/store/segments/layout.js';
import type { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import { costOfWrite } from '../../../../src/core/store/write-cost.js';
import { noise } from '../../../support/noise.js';
import { bytes, Mirror, smallStore } from '../store-fixture.js';

type Splice = RequestOf<'overwrite'>;

const KIB = 1024;
const key = bytes('k');
const splice = (offset: number, removedBytes: number, value = EMPTY_BYTES): Splice => ({
  type: 'overwrite',
  key,
  offset,
  value,
  removedBytes,
});
const spliced = (text: Uint8Array, { offset, removedBytes = 0, value }: Splice): Uint8Array =>
  concatBytes([text.subarray(0, offset), value, text.subarray(offset + removedBytes)]);
const diff = (before: Uint8Array, after: Uint8Array): Splice[] | undefined =>
  finished(splicesBetween(key, before, after));

function storeWith(text: Uint8Array): [SegmentStore, KvDecisions] {
  const store = smallStore({ layout: STANDARD_LAYOUT, intercept: (partition) => new Mirror(partition) });
  let version = 0;
  const keys = new KvDecisions({ segments: () => store, nextVersion: () => ++version });
  keys.put(key, text, 9e9, false, 'json');
  return [store, keys];
}

function holds(keys: KvDecisions, text: Uint8Array): boolean {
  const reply = keys.read({ type: 'get', key, as: 'json' }, 0);
  return reply.type === 'get' && reply.value !== null && bytesEqual(reply.value, text);
}

test.each([1, 2, 3])('random edits match an array, stay within their cost and leave nothing (seed %i)', (seed) => {
  const random = new Prng(seed);
  // One text repeats itself, which misleads the search for differences.
  let text: Uint8Array = Buffer.alloc(400 * KIB, noise(seed, seed === 3 ? 100 : 400 * KIB));
  const [store, keys] = storeWith(text);
  const length = (): number => random.below(random.chance(1, 6) ? 40 * KIB : 3);
  let spliceCount = 0;
  for (let step = 0; step < 150; step++) {
    const before = text;
    for (let left = random.below(4); left > 0; left--) {
      const offset = Math.min(text.length, Math.max(0, random.below(text.length + 40 * KIB) - 20 * KIB));
      text = spliced(text, splice(offset, length(), noise(step, length())));
    }
    const splices = diff(before, text);
    if (splices === undefined) keys.put(key, text, 9e9, false, 'json');
    else {
      const limit = store.maintenance.recentBytes + costOfPatches(store, splices).bytes;
      for (const each of splices) keys.write(each);
      expect(store.maintenance.recentBytes).toBeLessThanOrEqual(limit);
      spliceCount += splices.length;
    }
    expect(holds(keys, text)).toBe(true);
  }
  expect(spliceCount).toBeGreaterThan(100);
  expect([store.values.expiringBytes, store.partition.headless.count]).toEqual([store.partition.table.liveBytes, 0]);
  store.delete(key, 0);
  expect(store.partition.table.liveBytes).toBe(0);
});

test('distant changes are separate splices, and changes everywhere are none', () => {
  const before = noise(1, 1024 * KIB);
  const edits = [splice(1000 * KIB, 1, bytes('10')), splice(300 * KIB, 90 * KIB), splice(8, 2, bytes('11'))];
  expect(diff(before, edits.reduce(spliced, before))).toEqual(edits);
  expect(
    diff(
      before,
      before.map((byte, at) => byte + Number(at % 128 === 0)),
    ),
  ).toBeUndefined();
});

test('a growing number rewrites one fragment at first, and then 16 KiB', () => {
  const [store, keys] = storeWith(noise(1, 4096 * KIB));
  for (const maximum of [260 * KIB, 17 * KIB]) {
    store.maintenance.recentBytes = 0;
    keys.write(splice(2000 * KIB, 1, bytes('10')));
    expect(store.maintenance.recentBytes).toBeLessThan(maximum);
  }
});

test('a removal is no growth, and frees its memory', () => {
  const [store, keys] = storeWith(noise(1, 4096 * KIB));
  const grows = (write: Splice): boolean =>
    costOfWrite(store, { type: 'transaction', key, unchanged: [], requests: [write] }, 0).grows;
  expect([splice(9, 0, bytes('1')), splice(9, 4000 * KIB)].map(grows)).toEqual([true, false]);
  keys.write(splice(9, 4000 * KIB));
  expect(store.partition.table.liveBytes).toBeLessThan(98 * KIB);
});

test('a document that grows and shrinks keeps few fragments', () => {
  const [store, keys] = storeWith(noise(1, 100 * KIB));
  const added = noise(2, 40 * KIB);
  for (let end = 100 * KIB; end < 100 * KIB + 200; end++) {
    keys.write(splice(end, 0, added));
    keys.write(splice(end, added.length - 1));
  }
  store.lookUp(key, 0);
  expect(Extents.of(store.partition, store.partition.found)?.count).toBeLessThan(16);
});

test('a splice needs the fragments around it and the empty ones, but not the rest', () => {
  const [store, keys] = storeWith(noise(1, 4096 * KIB));
  const { partition } = store;
  // The first removal divides a fragment, and the second empties most of its parts.
  for (const removedBytes of [1, 200 * KIB]) keys.write(splice(9, removedBytes));
  keys.put(bytes('other'), noise(2, 512 * KIB), Infinity);
  store.lookUp(key, 0);
  const { version } = decodeHeadValue(partition.found);
  const extents = Extents.of(partition, partition.found)!;
  const drop = (number: number | undefined): number => {
    const location = partition.findFragment(key, partition.keyTag(key), version, number!);
    partition.table.dropBytes(segmentOf(location));
    return location;
  };
  // A document that may expire needs all its fragments.
  keys.write({ type: 'expire', key, lifetime: NO_EXPIRY });
  partition.verifiesBytes = true;
  const [previous, span] = extents.spans(2048 * KIB, Infinity);
  const neighbour = drop(previous?.number);
  expect(recordsNeeded(store, splice(span!.offset + 1, span!.bytes - 2))).toEqual([neighbour]);
  expect(recordsNeeded(store, splice(1024 * KIB, 1))).toEqual([]);
  const empty = drop(extents.unlisted()[0]);
  expect(recordsNeeded(store, splice(1024 * KIB, 1))).toContain(empty);
});

test('the pages of an earlier release keep their numbers around a splice', () => {
  const extents = new Extents(STANDARD_LAYOUT);
  extents.growTo(17 * KIB);
  expect(extents.replace(4 * KIB, 12 * KIB, [5])).toEqual([1]);
  const spans = extents.spans(0, Infinity).map((span) => `${span.number}:${span.bytes}`);
  expect(spans).toEqual(['0:4096', '1:5', '3:4096', '4:1024']);
});

test('a splice rewrites a document of one record, and does not recreate an evicted one', () => {
  const [store, keys] = storeWith(bytes('[9,2]'));
  keys.write(splice(1, 1, bytes('10')));
  expect(holds(keys, bytes('[10,2]'))).toBe(true);
  store.delete(key, 0);
  keys.write(splice(0, 1, bytes('1')));
  expect(keys.find(key)).toBeUndefined();
});
