/** Tests scans with numeric cursors over partitions whose keys are added and removed between pages. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { scanAll } from '../../src/actors/ecc/all-partitions.js';
import { evenSlotTable, type SlotTable } from '../../src/core/cluster/map/slot-table.js';
import type { KvRequest } from '../../src/protocol/requests.js';
import { decodePosition, encodePosition } from '../../src/core/store/scan/scan-cursor.js';
import type { ScanReply, ScanRequest } from '../../src/core/store/scan/scan-page.js';
import { numberedScan, type NumberedPage } from '../../src/service/numbered-scan.js';

const NO_BYTES = new Uint8Array();

interface Key {
  readonly tag: number;
  readonly name: string;
}

/** Pages as src/core/store/scan/scan-page.ts makes them: they may end between two keys of one tag. */
function pageOf(keys: readonly Key[], { cursor, limit }: ScanRequest): ScanReply {
  const { tag, after } = decodePosition(cursor);
  const position = Buffer.from(after).toString();
  const left = keys
    .filter((key) => key.tag > tag || (key.tag === tag && key.name > position))
    .sort((a, b) => a.tag - b.tag || (a.name < b.name ? -1 : 1));
  const page = left.slice(0, limit);
  const next = left[limit];
  const last = page.at(-1);
  const entries = page.map(({ name }) => ({ key: Buffer.from(name), value: NO_BYTES, version: 1, ttlMs: null }));
  if (next === undefined) return { type: 'scan', entries, cursor: NO_BYTES };
  const isWithin = last?.tag === next.tag;
  return {
    type: 'scan',
    entries,
    cursor: encodePosition({ tag: next.tag, after: Buffer.from(isWithin ? last.name : '') }),
  };
}

class Cache {
  readonly partitions: Key[][];
  readonly space: SlotTable | undefined;

  constructor(partitions: number) {
    this.partitions = Array.from({ length: Math.max(1, partitions) }, () => []);
    this.space = partitions > 0 ? evenSlotTable(partitions) : undefined;
  }

  page(from: number, limit: number, space = this.space): Promise<NumberedPage> {
    const request = { type: 'scan', prefix: NO_BYTES, limit, withValues: false } as const;
    return numberedScan(from, space, request, (scanRequest) => {
      if (space === undefined) return Promise.resolve(pageOf(this.partitions[0] ?? [], scanRequest));
      const ask = (one: KvRequest): Promise<ScanReply> => {
        if (one.type !== 'scan') throw new Error('only scans are asked for');
        return Promise.resolve(pageOf(this.partitions[one.partition ?? 0] ?? [], one));
      };
      return scanAll(
        { slots: () => evenSlotTable(this.partitions.length), ask, tagOf: () => 0, sleep: () => Promise.resolve() },
        scanRequest,
      );
    });
  }
}

/** There are few tags, so that many keys share one. They include the lowest and the highest. */
const someTag = fc.constantFrom(-(2 ** 31), -1, 0, 1, 77, 2 ** 31 - 1);
const someKeys = fc.uniqueArray(
  fc.record({
    name: fc.string({ minLength: 1, maxLength: 3 }),
    tag: someTag,
    partition: fc.nat(),
    stays: fc.boolean(),
  }),
  { selector: ({ name }) => name, maxLength: 40 },
);

describe.each([
  ['raft mode', 0],
  ['ecc mode', 5],
])('a scan in %s', (_, partitions) => {
  test('returns each key that exists throughout exactly once, and terminates', async () => {
    await fc.assert(
      fc.asyncProperty(someKeys, fc.integer({ min: 1, max: 12 }), async (keys, limit) => {
        const cache = new Cache(partitions);
        const place = (key: { partition: number }): Key[] =>
          cache.partitions[key.partition % cache.partitions.length] ?? [];
        for (const key of keys) place(key).push(key);
        const leaving = keys.filter(({ stays }) => !stays);
        const seen: string[] = [];
        let from = 0;
        let pages = 0;
        do {
          const { entries, next } = await cache.page(from, limit);
          seen.push(...entries.map(({ key }) => Buffer.from(key).toString()));
          expect(next === 0 || next > from).toBe(true);
          expect(Number.isSafeInteger(next)).toBe(true);
          from = next;
          const removed = leaving.pop();
          if (removed !== undefined) place(removed).splice(place(removed).indexOf(removed), 1);
        } while (from !== 0 && ++pages <= keys.length);
        expect(from).toBe(0);
        expect(new Set(seen).size).toBe(seen.length);
        expect(seen).toEqual(expect.arrayContaining(keys.filter(({ stays }) => stays).map(({ name }) => name)));
      }),
    );
  });

  test('terminates for an unknown cursor', async () => {
    const cache = new Cache(partitions);
    cache.partitions[0]?.push({ tag: 5, name: 'a' });
    for (const from of [1, 12_345, 2 ** 32, 2 ** 53 - 1, 2 ** 64]) {
      let next = from;
      for (let pages = 0; next !== 0 && pages < 3; pages++) ({ next } = await cache.page(next, 10));
      expect(next).toBe(0);
    }
  });
});

test('a node that does not know the partitions yet does not report a scan as complete', async () => {
  const cache = new Cache(2);
  cache.partitions[1]?.push({ tag: 5, name: 'a' });
  const { entries } = await cache.page(1 + 2 ** 32, 10, evenSlotTable(0));
  expect(entries).toHaveLength(1);
});
