/** Copies slots out of stores that keep changing, and compares the result with them (docs/internals/reshaping.md, I72). */
import { describe, expect, test } from 'vitest';
import { Prng } from '../../../../src/base/prng.js';
import { ALL_SLOTS, slotOf, type SlotRange } from '../../../../src/base/slots.js';
import { headerOf } from '../../../../src/core/replication/codecs/entry-codec.js';
import { EntryRecorder } from '../../../../src/core/replication/recorded-store.js';
import { keyIn } from '../../../../src/protocol/databases.js';
import { SipKeyHash } from '../../../../src/core/store/index/key-hash.js';
import { KvDecisions } from '../../../../src/core/store/kv-decisions.js';
import { subtractTotals, sumOfTotals } from '../../../../src/core/store/migration/key-totals.js';
import { RecordExport } from '../../../../src/core/store/migration/record-export.js';
import { RecordImport } from '../../../../src/core/store/migration/record-import.js';
import { ALWAYS, type HashChange, type KeyWrite, NO_EXPIRY } from '../../../../src/protocol/requests.js';
import { RecordView } from '../../../../src/core/store/segments/record.js';
import { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import { runs } from '../../../support/effort.js';
import { withNewestFormats } from '../../../support/newest-formats.js';
import { noise } from '../../../support/noise.js';

const NOW_MS = 1_000_000;
const ROUND_BYTES = 24 * 1024;
const SIZES = { roundBytes: ROUND_BYTES, largeValueBytes: 64 * 1024 };
const text = (value: string): Uint8Array => new TextEncoder().encode(value);

class Partition {
  readonly store: SegmentStore;
  readonly decisions: KvDecisions;
  recorder!: EntryRecorder;
  private version = 0;

  constructor() {
    this.store = new SegmentStore({
      hash: new SipKeyHash({ low: 1, high: 2 }),
      intercept: (partition) => (this.recorder = new EntryRecorder(partition, () => headerOf(this.store))),
    });
    withNewestFormats(this.store);
    this.decisions = new KvDecisions({
      segments: () => this.store,
      nextVersion: () => ++this.version,
      onHit: () => undefined,
      removesExpired: true,
    });
  }

  write(request: KeyWrite): void {
    this.store.tick(NOW_MS, 0);
    this.decisions.write(request);
    this.recorder.takeEntry();
  }

  describe(key: Uint8Array): unknown {
    const { decisions } = this;
    return [
      decisions.read({ type: 'inspect', key }, NOW_MS),
      decisions.read({ type: 'get', key, hash: { type: 'any' } }, NOW_MS),
    ];
  }

  /** Removes every expired or moved key, and the buckets of deleted collections. */
  settle(): void {
    for (let i = 0; i < 1_000 && this.store.expirer.isDueAt(NOW_MS); i++) this.store.tick(NOW_MS, 2 ** 24);
  }
}

const times = (count: number, write: () => KeyWrite): (() => KeyWrite)[] => Array.from({ length: count }, () => write);

function someWrite(prng: Prng, keys: readonly Uint8Array[]): KeyWrite {
  const pick = <Item>(items: readonly Item[]): Item => items[prng.below(items.length)] as Item;
  const key = pick(keys);
  const bytes = (...sizes: number[]): Uint8Array => noise(prng.below(1_000), 1 + prng.below(pick(sizes)));
  // The kind follows from the key, so that most writes apply.
  const of = (key.at(-1) ?? 0) % 2 === 0 ? 'hash' : 'zset';
  const names = (count: number): Uint8Array[] => {
    const first = prng.below(300);
    return Array.from({ length: 1 + prng.below(count) }, (_, i) => text(`${pick(['p', 'f'])}${1 + first + i}`));
  };
  const change = (what: HashChange): KeyWrite => ({ type: 'change-hash', key, change: { ...what, of } });
  const lifetime = pick([NO_EXPIRY, { type: 'ttl', ttlMs: 1 + prng.below(1e6) } as const]);
  return pick<() => KeyWrite>([
    () => ({ type: 'set', key, value: bytes(50, 90_000), lifetime, condition: ALWAYS, returnOld: false }),
    () => ({ type: 'delete', key, condition: ALWAYS }),
    ...times(3, () => ({ type: 'expire', key, lifetime })),
    () => ({ type: 'append', key, value: bytes(50, 9_000) }),
    () => ({ type: 'overwrite', key, offset: prng.below(80_000), value: bytes(50, 9_000) }),
    ...times(5, () => change({ type: 'set', fields: names(150).map((name) => ({ name, value: bytes(150) })) })),
    ...times(2, () => change({ type: 'set', fields: names(3).map((name) => ({ name, value: bytes(40_000) })) })),
    ...times(3, () => change({ type: 'remove', names: names(300) })),
    () => change({ type: 'rename', from: pick(keys.filter((other) => other !== key)) }),
  ])();
}

interface Source {
  readonly partition: Partition;
  readonly keys: readonly Uint8Array[];
  readonly records: RecordExport;
}

const TARGETS: readonly SlotRange[] = [
  { first: 0, last: 5_999 },
  { first: 6_000, last: 11_999 },
];
const targetOf = (key: Uint8Array): number => TARGETS.findIndex(({ last }) => slotOf(key) <= last);

function newSource(prng: Prng, source: number): Source {
  const partition = new Partition();
  const keys = Array.from({ length: 10 }, (_, i) =>
    keyIn(i % 5 === 0 ? 1 : 0, text(`${prng.below(1e6)}:${source}${i}`)),
  );
  for (let i = 0; i < 80; i++) partition.write(someWrite(prng, keys));
  const records = new RecordExport(partition.store, { ranges: TARGETS, source, sources: 2, ...SIZES });
  partition.recorder.observer = records;
  return { partition, keys, records };
}

function sendRound({ records }: Source, name: string, imports: readonly RecordImport[]): void {
  records.writeRound();
  expect(records.failure).toBeUndefined();
  records.batches.forEach((batch, i) => imports[i]?.apply(name, batch.take(), () => undefined));
}

test.each(Array.from({ length: runs(40) }, (_, seed) => seed + 1))(
  'the targets of two sources end with their keys, and with nothing else (seed %i)',
  (seed) => {
    const prng = new Prng(seed);
    const sources = [newSource(prng, 0), newSource(prng, 1)];
    const targets = TARGETS.map(() => new Partition());
    const imports = targets.map(({ store }) => new RecordImport(store));
    for (let round = 0; round < 60 || sources.some(({ records }) => records.pendingBytes > 0); round++) {
      for (const [i, source] of sources.entries()) {
        for (let left = round < 60 ? prng.below(4) : 0; left > 0; left--)
          source.partition.write(someWrite(prng, source.keys));
        sendRound(source, `${i}`, imports);
      }
    }

    for (const { partition, keys } of sources)
      for (const key of keys.filter((each) => targetOf(each) >= 0))
        expect(targets[targetOf(key)]?.describe(key)).toEqual(partition.describe(key));
    for (const [i, { partition, keys }] of sources.entries()) {
      partition.recorder.observer = undefined;
      subtractTotals(partition.store.values, imports.map((each) => each.totalsOf(`${i}`)).reduce(sumOfTotals));
      partition.store.onSlotsMoved(12_000);
      expectNothingLeft(
        partition,
        keys.filter((key) => targetOf(key) < 0),
      );
    }
    for (const [i, target] of targets.entries()) {
      expect(target.store.partition.headless.count).toBe(0);
      expectNothingLeft(
        target,
        sources.flatMap(({ keys }) => keys).filter((key) => targetOf(key) === i),
      );
    }
  },
);

/** Checks that the partition counts exactly these keys, and has no record without them. */
function expectNothingLeft(partition: Partition, keys: readonly Uint8Array[]): void {
  const { store } = partition;
  const present = keys.filter((key) => store.lookUp(key, NOW_MS) === 'hit');
  expect(store.values.keyCount).toBe(present.length);
  expect(store.values.otherDbKeys[0] ?? 0).toBe(present.filter((key) => key[0] === 0xff).length);
  const storedBytes = (key: Uint8Array): number => {
    store.lookUp(key, NOW_MS);
    const [{ tag, location }, head] = [store.entry, new RecordView()];
    store.partition.readAt(location, head);
    return head.expiresAtMs > 0 ? store.values.storedBytes(tag, location, head) : 0;
  };
  expect(store.values.expiringBytes).toBe(present.reduce((sum, key) => sum + storedBytes(key), 0));
  for (const key of present) partition.write({ type: 'delete', key, condition: ALWAYS });
  partition.settle();
  expect(store.partition.table.liveBytes).toBe(0);
}

describe('an export', () => {
  const set = (key: string, bytes: number, lifetime = NO_EXPIRY): KeyWrite => {
    return { type: 'set', key: text(key), value: noise(1, bytes), lifetime, condition: ALWAYS, returnOld: false };
  };
  const exportOf = (partition: Partition): RecordExport => {
    const options = { ranges: [ALL_SLOTS], source: 0, sources: 1, ...SIZES };
    return (partition.recorder.observer = new RecordExport(partition.store, options));
  };

  test('subtracts the clock offset from expiry times, and fails if it changes', () => {
    const [source, target] = [new Partition(), new Partition()];
    source.store.clockOffsetMs = 5_000;
    source.write(set('a', 10, { type: 'ttl', ttlMs: 60_000 }));
    const records = exportOf(source);
    sendRound({ partition: source, keys: [], records }, '0', [new RecordImport(target.store)]);
    expect(target.store.lookUp(text('a'), 0)).toBe('hit');
    expect(target.store.entry.expiresAtMs).toBe(NOW_MS + 55_000);
    source.store.clockOffsetMs = 0;
    records.writeRound();
    expect(records.failure).toMatch(/clock/);
  });

  test('finds a large field that a merge moves into a bucket which it has already listed', () => {
    const [source, target] = [new Partition(), new Partition()];
    const key = text('h');
    const fields = (letter: string, count: number, bytes: number) =>
      Array.from({ length: count }, (_, i) => ({ name: text(`${letter}${i}`), value: noise(i, bytes) }));
    const small = fields('s', 3_000, 50);
    source.write({ type: 'change-hash', key, change: { type: 'set', fields: [...small, ...fields('l', 12, 20_000)] } });
    const copied = { partition: source, keys: [], records: exportOf(source) };
    const imports = [new RecordImport(target.store)];
    for (let round = 0; round < 4; round++) sendRound(copied, '0', imports);
    for (const { name } of small) source.write({ type: 'change-hash', key, change: { type: 'remove', names: [name] } });
    while (copied.records.pendingBytes > 0) sendRound(copied, '0', imports);
    expect(target.describe(key)).toEqual(source.describe(key));
  });

  test('asks writes to wait while they outpace it, but only if its target answers', () => {
    const source = new Partition();
    const records = exportOf(source);
    records.writeRound();
    for (let i = 0; i < 20; i++) source.write(set(`k${i}`, 10_000));
    expect(records.isBehind).toBe(false);
    records.mayThrottle = true;
    expect(records.isBehind).toBe(true);
    while (records.pendingBytes > ROUND_BYTES) records.writeRound();
    expect(records.isBehind).toBe(false);
  });

  test('copies a large string that is replaced whenever it allows, without delaying small writes', () => {
    const [source, target] = [new Partition(), new Partition()];
    for (const key of ['hot', 'a', 'b', 'c']) source.write(set(key, 1_000_000));
    const records = exportOf(source);
    const imports = [new RecordImport(target.store)];
    records.mayThrottle = true;
    for (let round = 0; records.pendingBytes > 0; round++) {
      expect([round < 300, records.isBehind]).toEqual([true, false]);
      if (!records.delaysLargeWrite(text('hot'))) source.write(set('hot', 1_000_000 + round));
      sendRound({ partition: source, keys: [], records }, '0', imports);
    }
    expect(target.describe(text('hot'))).toEqual(source.describe(text('hot')));
    expect(records.delaysLargeWrite(text('hot'))).toBe(false);
    records.isSettling = true;
    expect(records.delaysLargeWrite(text('hot'))).toBe(true);
  });

  test('copies a large hash whose writers change more than a round sends', () => {
    const [source, target] = [new Partition(), new Partition()];
    const [key, prng] = [text('h'), new Prng(1)];
    const setFields = (numbers: readonly number[]): void => {
      const fields = numbers.map((n) => ({ name: text(`f${n}`), value: noise(prng.below(1_000), 100) }));
      source.write({ type: 'change-hash', key, change: { type: 'set', fields } });
    };
    for (let i = 0; i < 10; i++) setFields(Array.from({ length: 1_000 }, (_, n) => 1_000 * i + n));
    const records = exportOf(source);
    const imports = [new RecordImport(target.store)];
    records.mayThrottle = true;
    for (let round = 0; records.pendingBytes > 0; round++) {
      expect(round).toBeLessThan(500);
      for (let i = 0; i < 100 && !records.isBehind; i++) setFields([prng.below(10_000)]);
      sendRound({ partition: source, keys: [], records }, '0', imports);
    }
    expect(target.describe(key)).toEqual(source.describe(key));
  });

  test('fails before the keys that its target has not taken fill the heap', () => {
    const source = new Partition();
    const records = exportOf(source);
    records.writeRound();
    for (let i = 0; i < 40_000; i++) source.write(set(`${i}`.padEnd(1_000), 1));
    expect(records.failure).toMatch(/too far behind/);
  });

  test('fails at a corrupt record', () => {
    const source = new Partition();
    source.store.partition.verifiesBytes = true;
    for (let i = 0; i < 20; i++) source.write(set(`k${i}`, 1_000));
    const { bytes } = source.store.partition.table.get(1);
    bytes[10] = (bytes[10] ?? 0) ^ 1;
    const records = exportOf(source);
    records.writeRound();
    expect(records.failure).toMatch(/corrupt/);
  });
});
