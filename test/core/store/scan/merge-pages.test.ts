import fc from 'fast-check';
import { expect, test } from 'vitest';
import { EMPTY_BYTES } from '../../../../src/base/bytes.js';
import { LIMITS } from '../../../../src/base/limits.js';
import { mergePages } from '../../../../src/core/store/scan/merge-pages.js';
import { decodePosition, encodePosition } from '../../../../src/core/store/scan/scan-cursor.js';
import type { ScanReply } from '../../../../src/core/store/scan/scan-page.js';

/** A key is one byte. Four keys share a tag, so the order of a scan is that of the bytes. */
const tagOf = ([byte = 0]: Uint8Array): number => (byte >> 2) - 32;

function pageOf(
  keys: readonly number[],
  cursor: Uint8Array,
  limit: number,
  value: Uint8Array = EMPTY_BYTES,
): ScanReply {
  const [after = -1] = decodePosition(cursor).after;
  const left = keys.filter((key) => key > after).sort((a, b) => a - b);
  const entries = left.slice(0, limit).map((key) => ({ key: Uint8Array.of(key), value, version: 1, ttlMs: null }));
  const last = left.length > limit ? entries.at(-1)?.key : undefined;
  return {
    type: 'scan',
    entries,
    cursor: last === undefined ? EMPTY_BYTES : encodePosition({ tag: tagOf(last), after: last }),
  };
}

test('merged pages have each key once and in order, however the keys are divided between two pages', () => {
  const someLimit = fc.integer({ min: 1, max: 8 });
  fc.assert(
    fc.property(
      fc.uniqueArray(fc.nat(255), { maxLength: 60, size: 'max' }),
      someLimit,
      someLimit,
      (keys, limit, storeLimit) => {
        const seen: number[] = [];
        let cursor: Uint8Array = EMPTY_BYTES;
        do {
          const stores = 1 + (seen.length % 3);
          const from = cursor;
          const pages = Array.from({ length: stores }, (_, i) =>
            pageOf(
              keys.filter((key) => key % stores === i),
              from,
              storeLimit,
            ),
          );
          const page = mergePages(pages, limit, tagOf);
          expect(page.entries.length).toBeLessThanOrEqual(limit);
          seen.push(...page.entries.flatMap(({ key }) => [...key]));
          cursor = page.cursor;
        } while (cursor.length > 0);
        expect(seen).toEqual(keys.toSorted((a, b) => a - b));
      },
    ),
  );
});

test('a merged page ends at the size limit, but has at least one key', () => {
  const value = new Uint8Array(LIMITS.maxScanPageBytes);
  const { entries, cursor } = mergePages(
    [2, 1].map((key) => pageOf([key], EMPTY_BYTES, 9, value)),
    9,
    tagOf,
  );
  expect([entries.length, decodePosition(cursor).after]).toEqual([1, Uint8Array.of(1)]);
});
