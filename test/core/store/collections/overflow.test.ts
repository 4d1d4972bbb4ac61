/** Tests fields in overflow records. bucket-tables.test.ts compares them with a model. */
import { expect, test, vi } from 'vitest';
import { fromLatin1, toLatin1 } from '../../../../src/base/bytes.js';
import { decodePage, decodeValues } from '../../../../src/core/store/collections/hash-answers.js';
import { editHash } from '../../../../src/core/store/collections/hash-edits.js';
import { OVERFLOW_NUMBERS } from '../../../../src/core/store/collections/overflow.js';
import { StoredCollection } from '../../../../src/core/store/collections/stored-collection.js';
import { NO_LIMIT } from '../../../../src/core/store/reclaim/memory-limiter.js';
import type { WriteReply } from '../../../../src/protocol/replies.js';
import { ALWAYS, type FieldQuery } from '../../../../src/protocol/requests.js';
import { SegmentKvStore } from '../../../../src/core/store/segment-kv-store.js';
import { findLeaks } from '../../../support/leftovers.js';

const OLD_RULES = { ...NO_LIMIT, supportsCollections: true, hasSmallRecords: true } as const;
const RULES = { ...OLD_RULES, hasLargeElements: true } as const;
const key = fromLatin1('key');
const large = (end: string, bytes = 100_000): string => end.padStart(bytes, '.');

class Hash {
  readonly store = new SegmentKvStore();

  constructor(rules: typeof OLD_RULES = RULES) {
    this.store.setMemoryRules(rules);
  }

  set(name: string, value: string): WriteReply {
    const change = { type: 'set', fields: [{ name: fromLatin1(name), value: fromLatin1(value) }] } as const;
    const requests = [{ type: 'change-hash', key, change }] as const;
    return this.store.apply({ type: 'transaction', key, unchanged: [], requests });
  }

  ask(hash: FieldQuery): Uint8Array | null {
    const reply = this.store.read({ type: 'get', key, hash }, 0);
    return reply.type === 'get' ? reply.value : null;
  }

  get(name: string): string | undefined {
    const [value] = decodeValues(this.ask({ type: 'fields', names: [fromLatin1(name)] }), 1);
    return value ? toLatin1(value) : undefined;
  }
}

test('a log of an earlier cluster version keeps its layout and its limit', () => {
  const hash = new Hash(OLD_RULES);
  hash.set('a', large('a'));
  expect(hash.store.read({ type: 'inspect', key, opens: true }, 0)).toMatchObject({ reader: { overflowBytes: 0 } });
  expect(hash.set('b', large('b', 2e6))).toMatchObject({ code: 'VALUE_TOO_LARGE' });
  hash.store.setMemoryRules(RULES);
  hash.set('b', large('b', 2e6));
  expect([hash.get('a'), hash.get('b')]).toEqual([large('a'), large('b', 2e6)]);
});

test('fields whose names collide are distinguished, and are scanned together', ({ onTestFinished }) => {
  const spy = vi.spyOn(StoredCollection.prototype, 'tagOf').mockReturnValue(7);
  onTestFinished(() => spy.mockRestore());
  const hash = new Hash();
  for (const [name = '', value = ''] of ['a1', 'b2', 'a3']) hash.set(large(name, 600_000), value);
  expect(['a', 'b', 'c'].map((name) => hash.get(large(name, 600_000)))).toEqual(['3', '2', undefined]);
  expect(decodePage(hash.ask({ type: 'page', from: 0, limit: 1 })).fields).toHaveLength(2);
});

test('a scan page ends after a large element, even within a bucket', ({ onTestFinished }) => {
  const spy = vi.spyOn(StoredCollection.prototype, 'tagOf').mockImplementation((name) => (name[0] ?? 0) << 20);
  onTestFinished(() => spy.mockRestore());
  const hash = new Hash();
  for (const name of 'abc') hash.set(name, large(name, 1_100_000));
  const pages: string[] = [];
  let from = 0;
  do {
    const { next, fields } = decodePage(hash.ask({ type: 'page', from, limit: 10 }));
    pages.push(fields.map(({ name }) => toLatin1(name)).join());
    from = next;
  } while (from !== 0);
  expect(pages.sort()).toEqual(['', 'a', 'b', 'c']);
});

test('record numbers that wrap around skip those in use', () => {
  const hash = new Hash();
  hash.set('old', large('old'));
  editHash(hash.store.segmentStore, key, 9, 0, 0, (draft) => {
    draft.nextOverflow = OVERFLOW_NUMBERS - 2;
    draft.set({ name: fromLatin1('new'), value: fromLatin1(large('new')) });
  });
  expect([hash.get('old'), hash.get('new')]).toEqual([large('old'), large('new')]);
  expect(findLeaks(hash.store.segmentStore)).toBeUndefined();
});

test('an acting primary frees all overflow records of a deleted hash, fetching one segment at a time', () => {
  const hash = new Hash();
  for (let i = 0; i < 20; i++) hash.set(`${i}`, large(`${i}`));
  const { partition, values } = hash.store.segmentStore;
  const sealed = [...partition.table.all()].filter(({ state }) => state === 'sealed');
  const dropped = new Map(sealed.map(({ number, bytes, length }) => [number, bytes.slice(0, length)]));
  for (const number of dropped.keys()) partition.table.dropBytes(number);
  hash.store.apply({ type: 'delete', key, condition: ALWAYS });
  values.lazyFree.step(Infinity);
  for (let steps = 0; values.lazyFree.segmentToFetch !== 0 && steps < 1_000; steps++) {
    const number = values.lazyFree.segmentToFetch;
    partition.table.restoreBytes(number, dropped.get(number) ?? new Uint8Array(0));
    values.lazyFree.step(Infinity);
    partition.table.dropBytes(number);
  }
  expect(partition.index.size).toBe(0);
});

test('a full store refuses a large field without effect, and lets one be removed', () => {
  const hash = new Hash({ ...RULES, maxBytes: 8e6 });
  let count = 0;
  while (hash.set(`${count}`, large('', 1_500_000)).type !== 'rejected') count++;
  expect([count > 1, hash.get(`${count}`)]).toEqual([true, undefined]);
  hash.store.apply({ type: 'change-hash', key, change: { type: 'remove', names: [fromLatin1('0')] } });
  expect(hash.set('again', large('', 1_500_000)).type).toBe('transaction');
  expect(findLeaks(hash.store.segmentStore)).toBeUndefined();
});
