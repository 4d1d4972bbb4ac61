/** Tests appends that write short fragments, against a plain array. */
import { describe, expect, it } from 'vitest';
import { bytesEqual, concatBytes, EMPTY_BYTES } from '../../../../src/base/bytes.js';
import { Prng } from '../../../../src/base/prng.js';
import { undoEntry } from '../../../../src/core/replication/undo-entry.js';
import { KvDecisions } from '../../../../src/core/store/kv-decisions.js';
import { overwritten } from '../../../../src/core/store/operations/append.js';
import { costOfPatches } from '../../../../src/core/store/operations/patch-cost.js';
import { TransactionOverlay } from '../../../../src/core/store/overlay/transaction-overlay.js';
import { recordsNeeded } from '../../../../src/core/store/records-needed.js';
import { ALWAYS, type KeyRequest, NO_EXPIRY } from '../../../../src/protocol/requests.js';
import { segmentOf, STANDARD_LAYOUT } from '../../../../src/core/store/segments/layout.js';
import { PartitionStore } from '../../../../src/core/store/segments/partition-store.js';
import type { SegmentStore } from '../../../../src/core/store/segments/segment-store.js';
import { SlabPool } from '../../../../src/core/store/segments/slab-pool.js';
import { hashOfPartition } from '../../../../src/core/store/snapshot/state-hash.js';
import { stringsIn } from '../../../support/memory-spool.js';
import { OneNode } from '../../../support/one-node-capture.js';
import { apply, emptyPartition, HASH, recordedStore } from '../../replication/entry-fixture.js';
import { CompressedStore, textOf } from '../compression/compressed-store.js';
import { bytes, patterned, smallStore } from '../store-fixture.js';

const KIB = 1024;
const key = bytes('log:0123456789');
const append = (value: Uint8Array) => ({ type: 'append', key, value }) as const;
const overwrite = (offset: number, value: Uint8Array) => ({ type: 'overwrite', key, offset, value }) as const;
const inTransaction = (requests: readonly KeyRequest[]) =>
  ({ type: 'transaction', key, unchanged: [], requests }) as const;
const RENEWAL = { type: 'expire', key, lifetime: { type: 'until', atMs: 9e9 } } as const;

function decisionsOf(store: SegmentStore): KvDecisions {
  let version = 0;
  return new KvDecisions({ segments: () => store, nextVersion: () => ++version });
}

function valueIn(keys: KvDecisions): Uint8Array {
  const reply = keys.read({ type: 'get', key }, 0);
  return (reply.type === 'get' && reply.value) || EMPTY_BYTES;
}

/** Returns a write at or near the end of a string, or sometimes anywhere in it. */
function drawWrite(random: Prng, length: number): ReturnType<typeof append | typeof overwrite> {
  const value = patterned(1 + random.below(random.chance(1, 8) ? 400 : 24), random.below(1_000));
  if (random.chance(3, 4)) return random.chance(1, 2) ? append(value) : overwrite(length, value);
  return overwrite(random.chance(1, 2) ? length + random.below(200) : random.below(length + 1), value);
}

const after = (model: Uint8Array, write: ReturnType<typeof drawWrite>): Uint8Array =>
  overwritten(model, write.type === 'append' ? model.length : write.offset, write.value);

describe('short appends', () => {
  it.each([1, 4, 20, 1_024])('to %i KiB log a few hundred bytes, and keep the records few', (kib) => {
    const { store, recorder } = recordedStore({ partition: new PartitionStore(new SlabPool(), STANDARD_LAYOUT, HASH) });
    const keys = decisionsOf(store);
    const parts = [patterned(kib * KIB, 1)];
    keys.put(key, parts[0]!, Infinity);
    const records = store.partition.index.size;
    store.maintenance.defersCleaning = true;
    recorder.takeEntry();
    let loggedBytes = 0;
    for (let i = 1; i <= 2_000; i++) {
      parts.push(patterned(50, i));
      keys.write(append(parts[i]!));
      loggedBytes += concatBytes(recorder.takeEntry()).length;
      expect(store.partition.index.size).toBeLessThanOrEqual(records + 8 + (kib < 4 ? 1 : 0) + (50 * i) / (4 * KIB));
    }
    expect(loggedBytes / 2_000).toBeLessThan(450);
    expect(bytesEqual(valueIn(keys), concatBytes(parts))).toBe(true);
    store.lookUp(key, 0);
    expect(store.entry.storedBytes).toBeLessThan(100);
  });

  it.each([
    { why: 'it is short', length: 400, appendsTails: true },
    { why: 'the cluster version is below 15', length: 4 * KIB, appendsTails: false },
  ])('leave a string in one record if $why', ({ length, appendsTails }) => {
    const store = smallStore({ layout: STANDARD_LAYOUT });
    store.limiter.formats.appendsTails = appendsTails;
    const keys = decisionsOf(store);
    keys.put(key, patterned(length, 1), Infinity);
    keys.write(append(bytes('x')));
    expect(store.partition.index.size).toBe(1);
  });

  it('to many small strings fit in one transaction', () => {
    const keys = decisionsOf(smallStore({ layout: STANDARD_LAYOUT }));
    const requests = Array.from({ length: 1_000 }, (_, i) => ({ ...append(bytes('x')), key: bytes(`{a}${i}`) }));
    for (const request of requests) keys.put(request.key, patterned(900, 1), Infinity);
    expect(keys.write(inTransaction(requests)).type).toBe('transaction');
  });
});

describe.each([1, 2, 3, 4, 5, 6])('random writes near the end (seed %i)', (seed) => {
  it('match an array, stay within their cost, reach a replica and can be rolled back', () => {
    const random = new Prng(seed);
    const { store, recorder } = recordedStore();
    const [keys, replica] = [decisionsOf(store), emptyPartition()];
    const { partition } = store;
    store.maintenance.defersCleaning = true;
    const history: { readonly hash: unknown; readonly entries: readonly Uint8Array[] }[] = [];
    let model: Uint8Array = EMPTY_BYTES;
    for (let step = 0; step < 500; step++) {
      const hash = hashOfPartition(partition);
      if (step % 100 === 0)
        keys.put(key, (model = patterned(random.below(step % 200 === 0 ? 500 : 20_000), step)), 9e9);
      const write = drawWrite(random, model.length);
      const cost = costOfPatches(store, [write]);
      const [written, live] = [store.maintenance.recentBytes, partition.table.liveBytes];
      model = after(model, write);
      expect(keys.write(write)).toMatchObject({ valueBytes: model.length });
      if (cost.others.length === 0) {
        expect(store.maintenance.recentBytes - written).toBeLessThanOrEqual(cost.bytes);
        expect(partition.table.liveBytes - live).toBeLessThanOrEqual(cost.growth);
      }
      expect(bytesEqual(valueIn(keys), model)).toBe(true);
      expect([store.values.expiringBytes, partition.headless.count]).toEqual([partition.table.liveBytes, 0]);
      keys.write({ ...RENEWAL, lifetime: NO_EXPIRY });
      expect(store.values.expiringBytes).toBe(0);
      keys.write(RENEWAL);
      const entries = recorder.takeEntry();
      for (const entry of entries) apply(replica, entry);
      history.push({ hash, entries });
    }
    expect(hashOfPartition(replica)).toEqual(hashOfPartition(partition));
    for (const { hash, entries } of history.toReversed()) {
      for (const entry of entries.toReversed()) undoEntry(partition, entry);
      expect(hashOfPartition(partition)).toEqual(hash);
    }
  });

  it('in transactions touch no segment but those of the records that they need', () => {
    const random = new Prng(seed);
    const store = smallStore();
    const keys = decisionsOf(store);
    const { partition } = store;
    partition.verifiesBytes = store.maintenance.defersCleaning = true;
    let model: Uint8Array = EMPTY_BYTES;
    for (let step = 0; step < 200; step++) {
      if (step % 50 === 0) keys.put(key, (model = patterned(random.below(step % 100 === 0 ? 500 : 20_000), step)), 9e9);
      const writes = Array.from({ length: random.between(1, 3) }, () => {
        const write = drawWrite(random, model.length);
        model = after(model, write);
        return write;
      });
      store.placement.seal('write');
      const dropped = new Map<number, Uint8Array>();
      for (const { number, bytes: held, length } of partition.table.all()) dropped.set(number, held.slice(0, length));
      for (const number of dropped.keys()) partition.dropBytes(number);
      const restore = (numbers: Iterable<number>): void => {
        for (const number of new Set(numbers)) {
          partition.restoreBytes(number, dropped.get(number)!);
          dropped.delete(number);
        }
      };
      const needed = (): readonly number[] => recordsNeeded(store, inTransaction(writes), () => 0);
      while (needed().length > 0) restore(needed().map(segmentOf));
      expect(keys.write(inTransaction(writes)).type).toBe('transaction');
      restore(dropped.keys());
      expect(bytesEqual(valueIn(keys), model)).toBe(true);
    }
  });
});

it.each([true, false])('a tail is compressed, and leaves an old dictionary (immediate: %s)', (isImmediate) => {
  const store = new CompressedStore({ isImmediate });
  store.open();
  const text = textOf(60 * KIB);
  store.set('log:0123456789', text.subarray(0, 6 * KIB));
  for (let at = 6 * KIB; at < text.length; at += 100) {
    store.apply(append(text.subarray(at, at + 100)));
    if (at % 1_000 === 44) store.settle();
  }
  store.open();
  store.settle();
  expect(store.liveBytes).toBeLessThan(text.length / 3);
  expect(store.dictionariesInUse()).toEqual([2]);
  expect(bytesEqual(store.get('log:0123456789')!, text)).toBe(true);
  store.apply(RENEWAL);
  expect(store.segments.values.expiringBytes).toBe(store.liveBytes);
  if (!isImmediate) expect(store.follower.stateHash()).toBe(store.leader.stateHash());
});

it('a backup has the tail of a string', async () => {
  const node = new OneNode();
  node.set('s', 'a'.repeat(2_000), 0);
  const keys = decisionsOf(node.store);
  for (let i = 0; i < 100; i++) keys.write({ type: 'append', key: bytes('s'), value: bytes('b'.repeat(37)) });
  expect(node.store.partition.index.size).toBeGreaterThan(2);
  expect(stringsIn(await node.capture())).toEqual({ s: 'a'.repeat(2_000) + 'b'.repeat(3_700) });
});

describe('a script', () => {
  function changesOf(...scripts: KeyRequest[][]): readonly KeyRequest[] {
    const keys = decisionsOf(smallStore({ layout: STANDARD_LAYOUT }));
    keys.put(key, patterned(2_000, 1), Infinity);
    const overlay = new TransactionOverlay();
    overlay.begin((request) => keys.read(request, 0), 0, true);
    for (const requests of scripts) {
      overlay.nextScript();
      for (const request of requests) overlay.execute(request);
    }
    return overlay.changes();
  }
  const [a, b, both] = [append(bytes('a')), append(bytes('b')), append(bytes('ab'))];

  it('that appends and renews writes only that', () => {
    expect(changesOf([a, RENEWAL, b])).toEqual([both, RENEWAL]);
    expect(changesOf([RENEWAL, a], [b, RENEWAL])).toEqual([a, RENEWAL, b]);
    expect(changesOf([a], [RENEWAL])).toEqual([a, RENEWAL]);
  });

  it.each<KeyRequest>([
    { type: 'delete', key, condition: ALWAYS },
    { type: 'expire', key, lifetime: { type: 'until', atMs: 0 } },
    { type: 'set', key, value: EMPTY_BYTES, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false },
  ])('that empties the string by $type in between replaces it', (between) => {
    expect(changesOf([a, between, b])).toMatchObject([{ type: 'set', value: bytes('b') }]);
  });
});
