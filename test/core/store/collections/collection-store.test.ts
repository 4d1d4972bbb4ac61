/**
 * Tests hashes in a segment store: what a change writes, and that a scan returns every field once for any number of
 * buckets.
 */
import fc from 'fast-check';
import { beforeEach, describe, expect, test } from 'vitest';
import { decodePage, decodeValues } from '../../../../src/core/store/collections/hash-answers.js';
import { NO_LIMIT } from '../../../../src/core/store/reclaim/memory-limiter.js';
import { ALWAYS, type HashChange, type FieldQuery, type KeyRequest } from '../../../../src/protocol/requests.js';
import { SegmentKvStore } from '../../../../src/core/store/segment-kv-store.js';
import { newestStore } from '../../../support/newest-formats.js';
import { bytes } from '../store-fixture.js';

const KEY = bytes('h');
let store: SegmentKvStore;
beforeEach(() => {
  store = newestStore();
});

/** Before cluster version 5 buckets hold large fields, and are freed at once. lazy-free.test.ts covers later versions. */
const useFirstFormats = (): void => void (store = new SegmentKvStore());

const change = (what: HashChange): unknown => store.apply({ type: 'change-hash', key: KEY, change: what });
const fieldNamed = (number: number, value = `value of ${number}`) => ({
  name: bytes(`field ${number}`),
  value: bytes(value),
});
const fill = (from: number, to: number): void => {
  const fields = Array.from({ length: to - from }, (_, i) => fieldNamed(from + i));
  for (let at = 0; at < fields.length; at += 500) change({ type: 'set', fields: fields.slice(at, at + 500) });
};
const ask = (hash: FieldQuery): Uint8Array | null => {
  const reply = store.read({ type: 'get', key: KEY, hash }, 0);
  if (reply.type !== 'get') throw new Error(`answered by ${reply.type}`);
  return reply.value;
};
const get = (number: number): string | undefined => {
  const [value] = decodeValues(ask({ type: 'fields', names: [fieldNamed(number).name] }), 1);
  return value ? Buffer.from(value).toString() : undefined;
};
const written = (work: () => unknown): number => {
  const { table } = store.segmentStore.partition;
  const before = [...table.all()].reduce((sum, { length }) => sum + length, 0);
  work();
  return [...table.all()].reduce((sum, { length }) => sum + length, 0) - before;
};

describe('a change', () => {
  test('of one field writes about as much with ten thousand fields as with ten', () => {
    fill(0, 10);
    const few = written(() => change({ type: 'set', fields: [fieldNamed(3, 'another value')] }));
    fill(10, 10_000);
    const many = written(() => change({ type: 'set', fields: [fieldNamed(3, 'another value')] }));
    expect(few).toBeLessThan(1_000);
    expect(many).toBeLessThan(3_000);
    expect(get(3)).toBe('another value');
    expect(get(9_999)).toBe('value of 9999');
    expect(get(10_000)).toBeUndefined();
  });

  test('of large fields rewrites only those', () => {
    const large = 'x'.repeat(100_000);
    for (let i = 0; i < 50; i++) change({ type: 'set', fields: [fieldNamed(i, `${large}${i}`)] });
    expect(written(() => change({ type: 'set', fields: [fieldNamed(50, 'small')] }))).toBeLessThan(500_000);
    for (let i = 0; i < 50; i++) expect(get(i)).toBe(`${large}${i}`);
  });

  test('that removes the last field deletes the key', () => {
    useFirstFormats();
    fill(0, 300);
    const names = Array.from({ length: 300 }, (_, i) => fieldNamed(i).name);
    expect(change({ type: 'remove', names })).toMatchObject({ count: 300, version: 0 });
    expect(store.read({ type: 'count' }, 0)).toEqual({ type: 'count', keys: 0 });
    expect(store.stats().bytesFor.live).toBe(0);
  });
});

describe('a transaction', () => {
  const setOne = (number: number, value?: string): KeyRequest => {
    return { type: 'change-hash', key: KEY, change: { type: 'set', fields: [fieldNamed(number, value)] } };
  };
  const transact = (requests: readonly KeyRequest[]): unknown =>
    store.apply({ type: 'transaction', key: KEY, unchanged: [], requests });

  test('writes consecutive changes of one hash once', () => {
    fill(0, 10);
    const changes = Array.from({ length: 1_000 }, (_, i) => setOne(i % 10, `changed ${i}`));
    expect(written(() => transact(changes))).toBeLessThan(1_000);
    expect([0, 9].map(get)).toEqual(['changed 990', 'changed 999']);
  });

  test('that would rewrite large fields repeatedly is refused without effect', () => {
    useFirstFormats();
    change({ type: 'set', fields: [fieldNamed(0, 'x'.repeat(900_000))] });
    // The field stays in the first bucket whatever else is added to it.
    const among = Array.from({ length: 4_000 }, (_, i) => [
      setOne(i + 1),
      { type: 'inspect', key: KEY } satisfies KeyRequest,
    ]).flat();
    expect(transact(among)).toMatchObject({ type: 'rejected', code: 'VALUE_TOO_LARGE' });
    expect(get(1)).toBeUndefined();
  });
});

test('a hash with most of its fields deleted uses little memory, and eventually is one record', () => {
  fill(0, 5_000);
  for (let i = 5; i < 5_000; i++) change({ type: 'remove', names: [fieldNamed(i).name] });
  expect(store.segmentStore.partition.index.size).toBe(1);
  expect([0, 1, 2, 3, 4, 5].map(get)).toEqual([0, 1, 2, 3, 4].map((i) => `value of ${i}`).concat([undefined as never]));
});

test('a delete or an overwrite frees even the largest hash completely', () => {
  useFirstFormats();
  fill(0, 20_000);
  store.apply({ type: 'delete', key: KEY, condition: ALWAYS });
  expect(store.stats().bytesFor.live).toBe(0);
});

test('a scan returns every field that exists throughout exactly once, while buckets are split and merged', () => {
  fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.integer({ min: -2_000, max: 2_000 }), fc.integer({ min: 1, max: 400 }))),
      (steps) => {
        store = newestStore();
        fill(0, 300);
        let others = 300;
        const found: string[] = [];
        let from = 0;
        for (let step = 0; ; step++) {
          const page = decodePage(ask({ type: 'page', from, limit: steps[step]?.[1] ?? 100 }));
          found.push(...page.fields.map(({ name }) => Buffer.from(name).toString()));
          from = page.next;
          if (from === 0) break;
          const by = steps[step]?.[0] ?? 0;
          if (by > 0) fill(others, others + by);
          else {
            const names = Array.from(
              { length: Math.min(-by, others - 300) },
              (_, i) => fieldNamed(others - 1 - i).name,
            );
            if (names.length > 0) change({ type: 'remove', names });
          }
          others = Math.max(300, others + by);
        }
        const stayed = found.filter((name) => Number(name.slice(6)) < 300);
        expect(stayed.length).toBe(300);
        expect(new Set(stayed).size).toBe(300);
      },
    ),
    { numRuns: 30 },
  );
});

describe('a hash with the buckets of an earlier cluster version', () => {
  const buckets = (): number => store.segmentStore.partition.index.size - 1;
  const overwriting = (number: number): KeyRequest => ({
    type: 'change-hash',
    key: KEY,
    change: { type: 'set', fields: [fieldNamed(number)] },
  });
  const many = Array.from({ length: 2_000 }, (_, i) => overwriting(i));
  beforeEach(() => {
    useFirstFormats();
    fill(0, 10_000);
    store.setMemoryRules({ ...NO_LIMIT, supportsCollections: true, hasSmallRecords: true });
  });

  test('gets small buckets as it is written to', () => {
    const before = buckets();
    for (let i = 0; i < 400; i++) change({ type: 'set', fields: [fieldNamed(i)] });
    expect(buckets()).toBeGreaterThan(4 * before);
    expect(get(9_999)).toBe('value of 9999');
  });

  test.each<[string, readonly KeyRequest[]]>([
    ['together', many],
    ['one by one', many.flatMap((each): KeyRequest[] => [each, { type: 'inspect', key: KEY }])],
  ])('is converted only a little by a request that writes many fields %s', (_, requests) => {
    const before = buckets();
    expect(store.apply({ type: 'transaction', key: KEY, unchanged: [], requests }).type).toBe('transaction');
    expect(buckets() - before).toBeLessThan(200);
  });
});
