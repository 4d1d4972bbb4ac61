/** Tests compressed records of every kind. Clients see what they wrote, whichever form it is stored in. */
import { describe, expect, test, vi } from 'vitest';
import { concatBytes } from '../../../../src/base/bytes.js';
import { LIMITS } from '../../../../src/base/limits.js';
import { fieldsIn } from '../../../../src/protocol/fields.js';
import { sampleValues } from '../../../../src/core/store/compression/sample-values.js';
import { recordsNeeded } from '../../../../src/core/store/records-needed.js';
import { bytesOf } from '../../../../src/protocol/replies.js';
import { ALWAYS, NO_EXPIRY } from '../../../../src/protocol/requests.js';
import { offsetOf, segmentOf } from '../../../../src/core/store/segments/layout.js';
import { KeyEventBuffer } from '../../../../src/core/store/watch/key-event-buffer.js';
import { KeyWatch } from '../../../../src/core/store/watch/key-watch.js';
import { costOfWrite } from '../../../../src/core/store/write-cost.js';
import { ZSTANDARD } from '../../../support/compression.js';
import { noise } from '../../../support/noise.js';
import { bytes } from '../store-fixture.js';
import { CompressedStore, textOf } from './compressed-store.js';

const KIB = 1024;
const HOUR = { type: 'ttl', ttlMs: 3_600_000 } as const;
const isSame = (a: Uint8Array | null | undefined, b: Uint8Array): boolean => !!a && Buffer.compare(a, b) === 0;
const manyFields = (count: number, length: number): Record<string, Uint8Array> =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`f${i}`, textOf(length, i)]));

function opened(options: ConstructorParameters<typeof CompressedStore>[0] = {}): CompressedStore {
  const store = new CompressedStore(options);
  store.open();
  store.settle();
  return store;
}

function hasFields(store: CompressedStore, key: string, wanted: Record<string, Uint8Array>): boolean {
  const found = fieldsIn(store.get(key, { hash: { type: 'all' } }) ?? new Uint8Array());
  const isWanted = ({ name, value }: (typeof found)[number]): boolean =>
    isSame(wanted[Buffer.from(name).toString()], value);
  return found.length === Object.keys(wanted).length && found.every(isWanted);
}

describe.each([
  ['ecc', true],
  ['raft', false],
])('as in %s mode', (_, isImmediate) => {
  test.each([
    ['a small hash', 5, 150],
    ['a hash with buckets', 500, 150],
    ['elements above a bucket', 5, 5 * KIB],
    ['elements in overflow records', 3, 50 * KIB],
    ['an element above the limit of one step', 1, 2_000 * KIB],
  ])('%s takes less than half of its size', (_name, count, length) => {
    const store = opened({ isImmediate });
    const fields = manyFields(count, length);
    store.setFields('h', fields);
    store.settle();
    expect(store.liveBytes).toBeLessThan((count * length) / 2);
    expect(hasFields(store, 'h', fields)).toBe(true);
    if (!isImmediate) expect(store.follower.stateHash()).toBe(store.leader.stateHash());
  });

  test.each([16 * KIB + 1, 64 * KIB + 1, 256 * KIB + 1, 6_400 * KIB])('a string of %i bytes shrinks too', (length) => {
    const store = opened({ isImmediate });
    const value = textOf(length);
    store.set('s', value, HOUR);
    store.settle();
    expect(store.liveBytes).toBeLessThan(length / 3);
    expect(store.segments.values.expiringBytes).toBe(store.liveBytes);
    expect(isSame(store.get('s'), value)).toBe(true);
    expect(store.get('s', { range: { first: length - 5_000, last: length - 3 } })).toEqual(value.slice(-5_000, -2));
    if (!isImmediate) expect(store.follower.stateHash()).toBe(store.leader.stateHash());
  });

  test('incompressible records of every kind are neither compressed nor rewritten', () => {
    const compress = vi.spyOn(ZSTANDARD, 'compress');
    const store = opened({ isImmediate });
    store.set('small', noise(1, KIB));
    store.set('large', noise(2, 600 * KIB));
    store.setFields('h', { f: noise(3, KIB) });
    store.open();
    expect(store.settle()).toBe(0);
    expect(compress).not.toHaveBeenCalled();
    compress.mockRestore();
  });

  test('a new dictionary replaces the old one in all records, which keep their versions and expiry times', () => {
    const store = opened({ isImmediate });
    const hashes = { small: manyFields(3, 150), large: manyFields(300, 150), overflow: manyFields(2, 40 * KIB) };
    const strings = { short: textOf(100), whole: textOf(40 * KIB), paged: textOf(300 * KIB) };
    for (const [key, fields] of Object.entries(hashes)) store.setFields(key, fields);
    for (const [key, value] of Object.entries(strings)) store.set(key, value);
    const keys = Object.keys({ ...hashes, ...strings }).map(bytes);
    for (const key of keys) store.apply({ type: 'expire', key, lifetime: HOUR });
    const inspect = (): unknown => keys.map((key) => store.leader.read({ type: 'inspect', key }, 0));
    const before = inspect();
    store.settle();
    store.open();
    expect(store.recompression.clearedBelow).toBeLessThan(2);
    store.settle();
    expect([store.recompression.clearedBelow, store.dictionariesInUse()]).toEqual([2, [2]]);
    store.compressor.retainOnly(new Set([2]));
    expect(inspect()).toEqual(before);
    expect(store.segments.values.expiringBytes).toBe(store.liveBytes);
    for (const [key, fields] of Object.entries(hashes)) expect(hasFields(store, key, fields)).toBe(true);
    for (const [key, value] of Object.entries(strings)) expect(isSame(store.get(key), value)).toBe(true);
  });

  test('a renamed hash does not carry an old dictionary to a key that the pass has left behind', () => {
    const store = opened({ isImmediate });
    store.setFields('from', manyFields(3, 150));
    store.settle();
    store.open();
    store.apply({ type: 'change-hash', key: bytes('to'), change: { type: 'rename', from: bytes('from') } });
    expect(store.dictionariesInUse()).not.toContain(1);
    expect(hasFields(store, 'to', manyFields(3, 150))).toBe(true);
  });
});

describe('a compressed large string', () => {
  const VALUE = textOf(4_000 * KIB);

  function stored(usesBlocks = true): CompressedStore {
    const store = opened({ usesBlocks });
    store.set('s', VALUE);
    store.settle();
    return store;
  }

  test('is read and patched at the cost of one page', () => {
    // From cluster version 13 on it has blocks instead, which blocks.test.ts covers.
    const store = stored(false);
    const decompress = vi.spyOn(ZSTANDARD, 'decompress');
    expect(store.get('s', { range: { first: 3_000_000, last: 3_000_000 } })).toEqual(VALUE.slice(3_000_000, 3_000_001));
    store.apply({ type: 'overwrite', key: bytes('s'), offset: 2_000_000, value: bytes('x') });
    expect(decompress.mock.calls.map(([, , target]) => target.length)).toEqual([4 * KIB, 4 * KIB]);
    decompress.mockRestore();
    expect(isSame(store.get('s'), VALUE.with(2_000_000, 120))).toBe(true);
    // A page that changes in place is likely to change again.
    expect(store.settle()).toBe(0);
  });

  test('is pinned without being decompressed, and stays readable after its key and dictionary are gone', () => {
    const store = stored();
    const reply = store.leader.read({ type: 'get', key: bytes('s'), pin: true }, 0);
    const { parts } = reply.type === 'pinned' ? reply.value : expect.unreachable();
    expect(parts.filter((part) => part instanceof Uint8Array).length).toBeLessThan(parts.length / 20);
    store.set('s', bytes('gone'));
    store.compressor.retainOnly(new Set());
    expect(isSame(concatBytes(parts.map(bytesOf)), VALUE)).toBe(true);
  });

  test('is only described to a reader that must first claim memory for it', () => {
    const reply = stored().leader.read({ type: 'get', key: bytes('s'), pin: true, ifLarge: 'describe' }, 0);
    expect(reply).toMatchObject({ type: 'inspect', valueBytes: VALUE.length });
  });

  test('counts as growing when it is overwritten, because the new value may be incompressible', () => {
    const write = {
      key: bytes('s'),
      value: VALUE.subarray(0, 900 * KIB),
      lifetime: NO_EXPIRY,
      condition: ALWAYS,
      returnOld: false,
    };
    const set = { type: 'set', ...write } as const;
    const { segments } = stored();
    expect(costOfWrite(segments, set, 0).grows).toBe(true);
    expect(costOfWrite(segments, { type: 'transaction', key: set.key, unchanged: [], requests: [set] }, 0).grows).toBe(
      true,
    );
  });

  test('needs only its head to be described at an acting primary, unless it may have to be removed', () => {
    const store = stored();
    const { segments } = store;
    const { partition } = segments;
    // This seals the segments of the blocks.
    store.set('other', noise(1, 1_000 * KIB));
    store.apply({ type: 'expire', key: bytes('s'), lifetime: HOUR });
    for (const { number, state } of partition.table.all()) if (state === 'sealed') partition.dropBytes(number);
    const request = { type: 'get', key: bytes('s'), pin: true, ifLarge: 'describe' } as const;
    expect(recordsNeeded(segments, request, () => 0)).toEqual([]);
    const findFragment = vi.spyOn(partition, 'findFragment');
    segments.lookUp(bytes('s'), 0);
    expect(findFragment).not.toHaveBeenCalled();
    expect(recordsNeeded(segments, request, () => HOUR.ttlMs).length).toBeGreaterThan(100);
  });

  test('has the pages compressed that appends complete', () => {
    const store = stored();
    const before = store.liveBytes;
    for (let i = 0; i < 400; i++) store.apply({ type: 'append', key: bytes('s'), value: textOf(KIB, i) });
    store.settle();
    expect(store.liveBytes - before).toBeLessThan(150 * KIB);
  });
});

describe('a planned rewrite', () => {
  test('skips the records that have changed since, and applies the others (I69)', () => {
    const store = opened({ isImmediate: false });
    const fields = manyFields(100, 150);
    store.setFields('h', fields);
    store.setFields('small', manyFields(2, 150));
    const writes = [...store.plan(), ...store.plan()];
    const changed = { f1: textOf(150, 999) };
    for (const key of ['h', 'small']) store.setFields(key, changed);
    const before = store.liveBytes;
    for (const write of writes) store.apply(write);
    expect(store.liveBytes).toBeLessThan(0.6 * before);
    expect(hasFields(store, 'h', { ...fields, ...changed })).toBe(true);
    expect(hasFields(store, 'small', { ...manyFields(2, 150), ...changed })).toBe(true);
  });

  test('is ignored once its dictionary is closed (I22)', () => {
    const store = opened({ isImmediate: false });
    store.setFields('h', manyFields(2, 150));
    const writes = [...store.plan(), ...store.plan()];
    store.open();
    for (const write of writes) store.apply(write);
    expect([writes.length, store.dictionariesInUse()]).toEqual([1, []]);
  });

  test('keeps the root in the head of a paged collection, although an append may move the open segment', () => {
    const store = opened({ isImmediate: false });
    const fields = ['r', 'p1', 'p2', 'p3', 'p4'].map((name, i) => ({ name: bytes(name), value: textOf(400, i) }));
    store.apply({ type: 'change-hash', key: bytes('l'), change: { type: 'set', fields, of: 'list' } });
    const read = (): Uint8Array | null => store.get('l', { hash: { type: 'all', of: 'list' } });
    const before = read()!;
    const { partition } = store.segments;
    const writes = [...store.plan(), ...store.plan()];
    store.segments.lookUp(bytes('l'), 0);
    const { bytes: head, keyEnd, valueEnd } = partition.found;
    const append = partition.append.bind(partition);
    // The block that the segment leaves is reused at once.
    vi.spyOn(partition, 'append').mockImplementationOnce((...record) => {
      head.fill(0, keyEnd, valueEnd);
      return append(...record);
    });
    for (const write of writes) store.apply(write);
    expect([store.dictionariesInUse(), isSame(read(), before)]).toEqual([[1], true]);
  });

  test.each([true, false])('leaves a key that was read marked as used (S3-FIFO: %s)', (followsUse) => {
    const store = opened({ isImmediate: false });
    store.segments.limiter.formats.followsUse = followsUse;
    store.limit({ maxBytes: 4_000 * KIB, policy: 'lru' });
    store.setFields('h', manyFields(100, 150));
    store.segments.touch(bytes('h'));
    expect(store.settle()).toBeGreaterThan(0);
    store.segments.lookUp(bytes('h'), 0);
    const { entry, partition } = store.segments;
    const segment = partition.table.get(segmentOf(entry.location));
    expect(segment.isTouched(offsetOf(entry.location))).toBe(true);
  });

  test('is bounded in size whatever the length of its keys', () => {
    const store = opened({ isImmediate: false });
    for (let i = 0; i < 200; i++) store.setFields(String(i).padEnd(60_000), manyFields(1, 90));
    expect([...store.plan(), ...store.plan()].length).toBeLessThan(10);
  });

  test('notifies no watcher of the key', () => {
    // With blocks, the string would be compressed when it is set.
    const store = opened({ isImmediate: false, usesBlocks: false });
    store.setFields('h', manyFields(100, 150));
    store.set('s', textOf(100 * KIB));
    const events = (store.segments.values.keyEvents = new KeyEventBuffer(new KeyWatch()));
    const onPut = vi.spyOn(events, 'onPut');
    expect(store.settle()).toBeGreaterThan(1);
    expect(onPut).not.toHaveBeenCalled();
  });
});

test('records from before the first dictionary are compressed, except those of excluded keys', () => {
  const store = new CompressedStore({ isWantedFor: (key) => key[0] !== bytes('x')[0] });
  store.set('xs', textOf(KIB));
  store.setFields('xh', manyFields(50, 150));
  store.open();
  expect(store.settle()).toBe(0);
  const other = new CompressedStore();
  other.set('s', textOf(KIB));
  other.setFields('h', manyFields(50, 150));
  const before = other.liveBytes;
  other.open();
  other.settle();
  expect(other.liveBytes).toBeLessThan(before / 2);
});

test('flushed records are not sampled, although they are still indexed (I70)', () => {
  const store = new CompressedStore();
  store.set('s', textOf(100 * KIB));
  store.setFields('h', manyFields(100, 150));
  let seed = 0;
  const sample = (): number =>
    sampleValues([store.segments], 10_000, { random: () => (seed = (seed + 0.617) % 1), isExcluded: () => false })
      .length;
  expect(sample()).toBeGreaterThan(0);
  store.segments.flush(1_000);
  expect(sample()).toBe(0);
});

test('records that overflow the queue are left to a pass', () => {
  const store = opened({ isImmediate: false });
  for (let tag = 0; tag < 50_000; tag++) store.recompression.defer(tag, 1);
  store.setFields('h', manyFields(2, 150));
  store.settle();
  expect(store.dictionariesInUse()).toEqual([1]);
});

test('a small hash with expiring fields stays uncompressed, because replicas read their times', () => {
  const store = opened();
  const fields = [{ name: bytes('f'), value: textOf(500), expiresAtMs: 9_000 }];
  store.apply({ type: 'change-hash', key: bytes('h'), change: { type: 'set', fields } });
  store.open();
  store.settle();
  expect(store.dictionariesInUse()).toEqual([]);
});

test('without an open dictionary, records stay compressed unless theirs is retired (I70)', () => {
  let retiredBelow = 0;
  const store: CompressedStore = new CompressedStore({ obsoleteBelow: () => store.compressor.number || retiredBelow });
  store.open();
  const [value, fields] = [textOf(40 * KIB), manyFields(50, 150)];
  store.set('s', value);
  store.setFields('h', fields);
  store.compressor.take([], 0);
  store.leader.setDictionaries(0, new Set([1]));
  expect(store.settle()).toBe(0);
  retiredBelow = 2;
  store.settle();
  expect([store.recompression.clearedBelow, store.dictionariesInUse()]).toEqual([2, []]);
  expect([isSame(store.get('s'), value), hasFields(store, 'h', fields)]).toEqual([true, true]);
});

test.each([1, 40, 600])('a document of %i KiB keeps its type when its dictionary is replaced or retired', (size) => {
  const store: CompressedStore = new CompressedStore({ obsoleteBelow: () => store.compressor.number || 3 });
  const value = textOf(size * KIB);
  store.open();
  store.set('d', value, NO_EXPIRY, 'json');
  store.open();
  store.settle();
  expect([store.dictionariesInUse(), isSame(store.get('d', { as: 'json' }), value)]).toEqual([[2], true]);
  store.compressor.take([], 0);
  store.leader.setDictionaries(0, new Set([1, 2]));
  store.settle();
  expect([store.dictionariesInUse(), isSame(store.get('d', { as: 'json' }), value)]).toEqual([[], true]);
});

describe('a full store', () => {
  function full(policy: 'lru' | 'noeviction'): CompressedStore {
    const store = opened({ isImmediate: false });
    store.limit({ maxBytes: 4_096 * KIB, policy });
    for (let i = 0; i < 7_000; i++) {
      store.setFields(`h${i}`, {
        a: textOf(800, i),
        c: bytes('1'),
        b: concatBytes([textOf(200, i), bytes(noise(i, 400).toString('hex'))]),
      });
      if (i % 20 === 0) for (const write of store.plan()) store.apply(write);
    }
    store.settle();
    expect(store.liveBytes).toBeGreaterThan(0.9 * store.segments.limiter.liveLimitBytes);
    return store;
  }

  test('leaves recent dictionaries to eviction, and frees the oldest in time for the next', () => {
    const store = full('lru');
    store.open();
    expect(store.settle()).toBe(0);
    while (store.compressor.number <= LIMITS.maxDictionaries / 2) store.open();
    store.settle();
    expect([store.recompression.clearedBelow, store.dictionariesInUse()]).toEqual([2, [5]]);
  });

  test('recovers from a burst of removals that has left it full of uncompressed hashes', () => {
    const store = full('noeviction');
    const remove = (i: number): string | undefined =>
      store.apply({ type: 'change-hash', key: bytes(`h${i}`), change: { type: 'remove', names: [bytes('c')] } })?.type;
    let count = 0;
    while (count < 4_000 && remove(count) === 'change-hash') count++;
    expect(count).toBeLessThan(1_000);
    store.settle();
    expect(store.liveBytes).toBeLessThanOrEqual(store.segments.limiter.liveLimitBytes);
    expect(remove(count)).toBe('change-hash');
    expect(store.follower.stateHash()).toBe(store.leader.stateHash());
  });

  test('accepts removals from compressed hashes, although they are written uncompressed at first', () => {
    const store = full('noeviction');
    for (let i = 0; i < 500; i++) {
      const change = { type: 'remove', names: [bytes('a')] } as const;
      expect(store.apply({ type: 'change-hash', key: bytes(`h${i}`), change })?.type).toBe('change-hash');
      if (i % 20 === 0) for (const write of store.plan()) store.apply(write);
    }
    expect(store.follower.stateHash()).toBe(store.leader.stateHash());
  });
});

test('random values behind a short header are not sampled', () => {
  const store = new CompressedStore();
  for (let i = 0; i < 200; i++) store.set(`s${i}`, noise(i, KIB).fill(32, 0, 10));
  let seed = 0;
  const random = (): number => (seed = (seed + 0.617) % 1);
  expect(sampleValues([store.segments], 10_000, { random, isExcluded: () => false })).toEqual([]);
});
