/** Tests the paged layout against a Map: its conversion, scans, snapshots, and changes to a partly held collection. */
import { expect, test } from 'vitest';
import { fromLatin1, toLatin1 } from '../../../../src/base/bytes.js';
import { Prng } from '../../../../src/base/prng.js';
import { pagedBucketOf } from '../../../../src/core/store/collections/bucket-tables.js';
import { type Field, fieldsIn } from '../../../../src/protocol/fields.js';
import { decodePage } from '../../../../src/core/store/collections/hash-answers.js';
import { NO_LIMIT } from '../../../../src/core/store/reclaim/memory-limiter.js';
import { recordsNeeded } from '../../../../src/core/store/records-needed.js';
import { ALWAYS, type FieldQuery, type HashChange, type KeyWrite } from '../../../../src/protocol/requests.js';
import { SegmentKvStore } from '../../../../src/core/store/segment-kv-store.js';
import { segmentOf } from '../../../../src/core/store/segments/layout.js';
import { runs } from '../../../support/effort.js';
import { findLeaks } from '../../../support/leftovers.js';

const OLD_RULES = { ...NO_LIMIT, supportsCollections: true } as const;
const NEW_RULES = { ...OLD_RULES, hasSmallRecords: true } as const;
const NEWEST_RULES = { ...NEW_RULES, hasLargeElements: true } as const;

class Collection {
  readonly store = new SegmentKvStore();
  readonly model = new Map<string, string>();
  key = fromLatin1('key');

  constructor() {
    this.store.setMemoryRules(OLD_RULES);
  }

  get layout(): string {
    const { segmentStore } = this.store;
    if (segmentStore.lookUp(this.key, 0) !== 'hit') return 'missing';
    const { head } = segmentStore.hashes.found(this.key);
    if (head === undefined || head.pageBuckets === 0) return head === undefined ? 'one record' : 'unpaged';
    return head.isMixed ? 'mixed' : head.root === undefined ? 'large root' : 'paged';
  }

  /** Returns a random write, which the model has already applied. */
  nextWrite(prng: Prng, grows: boolean): KeyWrite {
    let change: HashChange;
    if (this.model.size === 0 || prng.chance(grows ? 9 : 1, 10)) {
      const fields = Array.from({ length: 1 + prng.below(5) }, () => {
        const name = prng.pick(['r', 's', ...['p', 'p', 'o1:p', 'n1:p', 'm'].map((kind) => kind + prng.below(60))]);
        const value = `${prng.below(1e6)}`.padEnd(prng.chance(1, 40) ? 20_000 : prng.pick([0, 50, 300, 900]));
        this.model.set(name, value);
        return { name: fromLatin1(name), value: fromLatin1(value) };
      });
      change = { type: 'set', fields, of: 'stream' };
    } else {
      const names = Array.from({ length: 1 + prng.below(5) }, () => prng.pick([...this.model.keys()]));
      for (const name of names) this.model.delete(name);
      change = { type: 'remove', names: names.map(fromLatin1), of: 'stream' };
    }
    return { type: 'change-hash', key: this.key, change };
  }

  /** Applies a write as an acting primary does, with only the sealed segments that it asks for. */
  applyDegraded(write: KeyWrite): void {
    const { segmentStore } = this.store;
    const { table } = segmentStore.partition;
    const sealed = [...table.all()].filter(({ state }) => state === 'sealed');
    const dropped = new Map(sealed.map(({ number, bytes, length }) => [number, bytes.slice(0, length)]));
    for (const number of dropped.keys()) table.dropBytes(number);
    const restore = (numbers: readonly number[]): boolean => {
      for (const number of numbers) {
        table.restoreBytes(number, dropped.get(number) ?? new Uint8Array(0));
        dropped.delete(number);
      }
      return numbers.length > 0;
    };
    while (restore([...new Set(recordsNeeded(segmentStore, write).map(segmentOf))]));
    this.store.apply(write);
    restore([...dropped.keys()]);
  }

  expectComplete(): void {
    const texts = (fields: readonly Field[]): string[] =>
      fields.map(({ name, value }) => `${toLatin1(name)} ${value.length} ${parseInt(toLatin1(value.slice(0, 6)))}`);
    const expected = [...this.model].map(([name, value]) => `${name} ${value.length} ${parseInt(value)}`).sort();
    expect(texts(fieldsIn(this.ask({ type: 'all' }) ?? new Uint8Array(0))).sort()).toEqual(expected);
    const scanned: Field[] = [];
    let from = 0;
    do {
      const page = decodePage(this.ask({ type: 'page', from, limit: 7 }));
      scanned.push(...page.fields);
      from = page.next;
    } while (from !== 0);
    expect(texts(scanned).sort()).toEqual(expected);
  }

  private ask(query: FieldQuery): Uint8Array | null {
    const reply = this.store.read({ type: 'get', key: this.key, hash: { ...query, of: 'stream' } }, 0);
    if (reply.type !== 'get') throw new Error(`a get was answered by ${reply.type}`);
    return reply.value;
  }
}

test.each(['whole', 'degraded'])('a %s collection keeps its fields in every layout, and leaks nothing', (state) => {
  const layouts = new Set<string>();
  for (let seed = 1; seed <= runs(8); seed++) {
    const [collection, prng] = [new Collection(), new Prng(seed)];
    const { store } = collection;
    for (let step = 0; step < 340; step++) {
      if (step === 30) store.setMemoryRules(NEW_RULES);
      if (step === (seed % 2 === 0 ? 30 : 180)) store.setMemoryRules(NEWEST_RULES);
      const write = collection.nextWrite(prng, step % 150 < 60);
      if (state === 'whole') store.apply(write);
      else collection.applyDegraded(write);
      if (prng.chance(1, 40)) {
        const [from, key] = [collection.key, fromLatin1(`key ${step}`)];
        store.apply({ type: 'change-hash', key, change: { type: 'rename', from, of: 'stream' } });
        collection.key = key;
      }
      layouts.add(collection.layout);
      if (step % 5 === 0) collection.expectComplete();
    }
    const { segmentStore } = store;
    while (segmentStore.values.lazyFree.isDue) segmentStore.values.lazyFree.step(Infinity);
    expect(findLeaks(segmentStore)).toBeUndefined();
    store.apply({ type: 'delete', key: collection.key, condition: ALWAYS });
    segmentStore.values.lazyFree.step(Infinity);
    expect(segmentStore.partition.index.size).toBe(0);
  }
  expect([...layouts].sort()).toEqual(['large root', 'missing', 'mixed', 'one record', 'paged', 'unpaged']);
});

test.each([NEW_RULES, NEWEST_RULES])(
  'a store that is restored from a snapshot keeps writing the same records: %#',
  (rules) => {
    const [collection, prng] = [new Collection(), new Prng(1)];
    const [{ store }, copy] = [collection, new SegmentKvStore()];
    for (let step = 0; step < 30; step++) store.apply(collection.nextWrite(prng, true));
    store.setMemoryRules(rules);
    const restore = copy.startRestore();
    for (const piece of store.snapshot().pieces()) restore.write(piece);
    restore.finish();
    for (let step = 0; step < 30; step++) {
      const write = collection.nextWrite(prng, true);
      for (const replica of [store, copy]) replica.apply(write);
    }
    expect(copy.stateHash()).toBe(store.stateHash());
  },
);

test.each([
  [1, 1],
  [64, 8],
  [1_024, 8],
])('pages whose numbers are %i apart are at most %i to a bucket', (stride, maximum) => {
  const tables = { buckets: 1, pageBuckets: 1_038, isMixed: false };
  const counts = new Map<number | undefined, number>();
  for (let i = 0; i < 1_000; i++) {
    const bucket = pagedBucketOf(tables, fromLatin1(`p${1 + i * stride}`));
    counts.set(bucket, 1 + (counts.get(bucket) ?? 0));
  }
  expect(Math.max(...counts.values())).toBeLessThanOrEqual(maximum);
});
