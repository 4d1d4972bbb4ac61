/** Tests an acting primary, which replaces the data holder and lacks the bytes of the segments that it has folded. */
import { isDeepStrictEqual } from 'node:util';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { bytesEqual, EMPTY_BYTES, toLatin1 } from '../../../src/base/bytes.js';
import { KvDecisions } from '../../../src/core/store/kv-decisions.js';
import type { SharedMemory } from '../../../src/core/store/reclaim/memory-limiter.js';
import { recordsNeeded } from '../../../src/core/store/records-needed.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import { pageNeeds } from '../../../src/core/store/scan/page-needs.js';
import { segmentOf } from '../../../src/core/store/segments/layout.js';
import type { PartitionStore } from '../../../src/core/store/segments/partition-store.js';
import type { SegmentStore } from '../../../src/core/store/segments/segment-store.js';
import { hashOfPartition } from '../../../src/core/store/snapshot/state-hash.js';
import { runs } from '../../support/effort.js';
import { collidingHash } from '../store/store-fixture.js';
import { DecidingPrimary, KEYS, requestOf, steps } from './deciding-primary.js';
import { apply, emptyPartition, HASH, recordedStore } from './entry-fixture.js';

describe('a primary that has folded and dropped its segments', () => {
  it('decides like one that has all segments, given those that each request needs', () => {
    let fetched = 0;
    const property = (hash: typeof HASH): void => {
      fc.assert(
        fc.property(steps, steps, (before, after) => {
          const options = { hash, maxEntryBytes: 20_000 };
          const first = new DecidingPrimary(recordedStore(options));
          const [member, witness, complete] = [emptyPartition(hash), emptyPartition(hash), emptyPartition(hash)];
          for (const step of before) {
            for (const entry of first.play(step)) for (const each of [member, witness, complete]) apply(each, entry);
          }
          for (const { number } of member.sealedListings()) member.dropBytes(number);
          const { timeMs: clockMs, ...counters } = first.lastHeader;
          const state = { clockMs, ...counters };
          const acting = new DecidingPrimary(recordedStore({ ...options, partition: member, state }));
          const other = new DecidingPrimary(recordedStore({ ...options, partition: complete, state }));
          acting.follow(first);
          other.follow(first);
          for (const step of after) {
            if (step.type === 'write') fetched += fetchFor(acting.store, requestOf(step), witness);
            for (const entry of acting.play(step)) apply(witness, entry);
            other.play(step);
            const isSame = isDeepStrictEqual(acting.lastReply, other.lastReply);
            if (!isSame) expect(acting.lastReply).toEqual(other.lastReply);
          }
          expect(hashOfPartition(witness)).toBe(hashOfPartition(member));
          expect(scanAll(acting, witness)).toEqual(scanAll(other, witness));
        }),
        { numRuns: runs(30) },
      );
    };
    property(HASH);
    property(collidingHash(3));
    expect(fetched).toBeGreaterThan(0);
  });
});

it.each(['lru', 'ttl'] as const)('evicts resident segments by policy %s, and its members follow', (policy) => {
  let dropped = 0;
  fc.assert(
    fc.property(steps, fc.integer({ min: 2, max: 4 }), (list, every) => {
      const primary = new DecidingPrimary(recordedStore({ maxBytes: 110_000, policy }));
      const { partition } = primary.store;
      const witness = emptyPartition();
      for (const [i, step] of [...list, ...list].entries()) {
        if (step.type === 'write') fetchFor(primary.store, requestOf(step), witness);
        for (const entry of primary.play(step)) apply(witness, entry);
        primary.finishReleases(0);
        for (const { number } of partition.sealedListings()) {
          if (!partition.table.get(number).isRaw || (i + number) % every === 0) continue;
          partition.dropBytes(number);
          dropped++;
        }
        // Dropped segments use no memory, so the memory limit alone does not bound what is fetched again.
        expect(primary.store.limiter.chargedBytes).toBeLessThan(200_000);
      }
      expect(hashOfPartition(witness)).toBe(hashOfPartition(partition));
    }),
    { numRuns: runs(40), endOnFailure: true },
  );
  expect(dropped).toBeGreaterThan(0);
});

/** Shared memory with nothing left, as on a full node. */
const EXHAUSTED: Omit<SharedMemory, 'policy'> = {
  isTight: true,
  isAmple: false,
  mayClean: true,
  isReleasing: false,
  mayOpenForMoves: () => true,
  frees: (number) => number % 3 !== 0,
  isShared: (number) => number % 3 === 0,
};

const SEED_WITH_BROKEN = 1;

it.each(['noeviction', 'lru', 'ttl'] as const)(
  'evicts non-resident segments by policy %s, and all members reply identically',
  (policy) => {
    const done = { expiry: 0, eviction: 0, emptying: 0 };
    let [evicted, broken] = [0, 0];
    const property = fc.property(
      steps,
      fc.array(fc.nat({ max: 3 }), { minLength: 40, maxLength: 40 }),
      (list, reclaims) => {
        const primary = new DecidingPrimary(recordedStore());
        const { store } = primary;
        store.limiter.share({ ...EXHAUSTED, policy });
        const witness = emptyPartition();
        const changed = (): void => {
          for (const entry of primary.takeEntries()) apply(witness, entry);
          primary.finishReleases(0);
        };
        for (const [i, step] of [...list, ...list].entries()) {
          if (step.type === 'write') fetchFor(store, requestOf(step), witness);
          for (const entry of primary.play(step)) apply(witness, entry);
          primary.finishReleases(0);
          for (const { number } of store.partition.sealedListings()) {
            if (store.partition.table.get(number).isRaw) store.partition.dropBytes(number);
          }
          for (let reclaim = reclaims[i % reclaims.length] ?? 0; reclaim > 0; reclaim--) {
            const wanted = store.segmentToReclaim(store.clockMs, reclaim === 1);
            if (wanted === undefined) break;
            done[wanted.for]++;
            giveBack(store, wanted.number, witness);
            store.reclaimIn(wanted, store.clockMs);
            changed();
          }
        }
        evicted += store.evictor.evicted;
        expect(hashOfPartition(witness)).toBe(hashOfPartition(store.partition));
        const { timeMs: clockMs, ...counters } = primary.lastHeader;
        const other = new DecidingPrimary(recordedStore({ partition: witness, state: { clockMs, ...counters } }));
        for (const key of KEYS) {
          const request = { type: 'get' as const, key };
          fetchFor(store, request, witness);
          const found = store.lookUp(key, store.clockMs);
          // The fragments of an expired value are not fetched, so the primary does not know whether it is complete.
          expect(found === 'expired' ? ['expired', 'miss'] : [found]).toContain(other.store.lookUp(key, store.clockMs));
          if (found === 'hit') expect(toLatin1(other.store.entry.value())).toBe(toLatin1(store.entry.value()));
          const exists = witness.find(witness.hash.keyTag(key, 0, key.length), key, 0, key.length) !== 0;
          if (found !== 'miss' || !exists) continue;
          broken++;
          // A value with an evicted fragment is missing, and cannot be deleted.
          expect(other.store.delete(key, other.store.clockMs)).toBe(false);
        }
      },
    );
    fc.assert(property, { numRuns: runs(25), endOnFailure: true });
    // Not every seed produces a value that has lost a fragment, but this one does.
    if (broken === 0 && policy === 'lru') fc.assert(property, { seed: SEED_WITH_BROKEN, numRuns: runs(25) });
    expect(done.expiry).toBeGreaterThan(0);
    expect(done.emptying).toBeGreaterThan(0);
    expect(done.eviction > 0 && evicted > 0).toBe(policy !== 'noeviction');
    if (policy === 'lru') expect(broken).toBeGreaterThan(0);
  },
);

function giveBack(store: SegmentStore, number: number, from: PartitionStore): void {
  if (store.partition.table.get(number).isRaw) return;
  const { bytes, length } = from.table.get(number);
  store.partition.restoreBytes(number, bytes.subarray(0, length));
}

/** Restores the segments that a request needs, as degraded reads do, and returns their count. */
function fetchFor(store: SegmentStore, request: KvRequest, from: PartitionStore): number {
  let fetched = 0;
  for (;;) {
    const needed = request.type === 'scan' ? pageNeeds(store, request, 0).locations : recordsNeeded(store, request);
    if (needed.length === 0) return fetched;
    for (const number of new Set(needed.map(segmentOf))) giveBack(store, number, from);
    fetched += needed.length;
  }
}

/** Scans all keys and values, restoring the segments that each page needs, and checks that each key occurs once. */
function scanAll(primary: DecidingPrimary, from: PartitionStore): Map<string, string> {
  const { store } = primary;
  const decisions = new KvDecisions({ segments: () => store, nextVersion: () => 0 });
  const found = new Map<string, string>();
  let cursor = EMPTY_BYTES;
  do {
    const request = { type: 'scan' as const, prefix: EMPTY_BYTES, cursor, limit: 3, withValues: true };
    fetchFor(store, request, from);
    const page = decisions.read(request, store.clockMs);
    if (page.type !== 'scan') throw new Error('a scan is answered by a page');
    for (const { key, value } of page.entries) {
      expect(found.has(toLatin1(key))).toBe(false);
      found.set(toLatin1(key), toLatin1(value));
    }
    expect(page.cursor.length === 0 || !bytesEqual(page.cursor, cursor)).toBe(true);
    cursor = page.cursor;
  } while (cursor.length > 0);
  return found;
}
