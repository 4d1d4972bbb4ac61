/** Overwrites keys in a primary's store whose entries a member applies, and counts the bytes of those entries. */
import { describe, expect, it } from 'vitest';
import { undoEntry } from '../../../../src/core/replication/undo-entry.js';
import type { EvictionPolicy } from '../../../../src/core/store/reclaim/eviction-policy.js';
import { hashOfPartition } from '../../../../src/core/store/snapshot/state-hash.js';
import { seededRandom } from '../../../support/seeds.js';
import { apply, emptyPartition, recordedStore } from '../../replication/entry-fixture.js';
import { bytes, patterned } from '../store-fixture.js';

const KEYS = 1_500;
const VALUE_BYTES = 300;

interface Workload {
  readonly policy?: EvictionPolicy;
  readonly mayPlug?: boolean;
  /** The share by which sizes differ from `VALUE_BYTES`. */
  readonly spread?: number;
  readonly ttlMs?: number;
}

class Overwrites {
  readonly recorded = recordedStore({ cleansWhenIdle: true });
  readonly member = emptyPartition();
  readonly values = new Map<number, Uint8Array>();
  /** The entries that no member has applied, so that they can be rolled back. */
  readonly uncommitted: Uint8Array[] = [];
  private readonly random = seededRandom();
  private readonly workload: Workload;
  private version = 0;

  constructor(workload: Workload = {}) {
    const { policy = 'noeviction', mayPlug = true } = workload;
    this.workload = workload;
    this.recorded.store.limiter.share({
      policy,
      mayPlug,
      isTight: false,
      isAmple: false,
      mayClean: true,
      isReleasing: false,
      mayOpenForMoves: () => true,
      frees: () => true,
      isShared: () => false,
    });
    for (let key = 0; key < KEYS; key++) {
      this.write(key);
      this.commit();
    }
  }

  write(key = Math.floor(KEYS * this.random())): void {
    const { spread = 0, ttlMs } = this.workload;
    const value = patterned(Math.round(VALUE_BYTES * (1 + spread * (2 * this.random() - 1))), ++this.version);
    this.values.set(key, value);
    this.recorded.store.set(keyOf(key), value, this.version, 1, ttlMs);
    this.uncommitted.push(...this.recorded.recorder.takeEntry().map((entry) => entry.slice()));
  }

  /** Returns the size of the entries. */
  commit(): number {
    const { partition } = this.recorded.store;
    const entries = this.uncommitted.splice(0);
    for (const entry of entries) apply(this.member, entry, { onSealed: (number) => this.member.dropBytes(number) });
    for (const number of partition.releasingNumbers()) partition.finishRelease(number);
    partition.predecessors.clear();
    return entries.reduce((sum, { length }) => sum + length, 0);
  }

  /** Overwrites as many keys as there are, and returns the logged bytes per byte of a value. */
  pass(): number {
    let loggedBytes = 0;
    for (let i = 0; i < KEYS; i++) {
      this.write();
      loggedBytes += this.commit();
    }
    return loggedBytes / (KEYS * VALUE_BYTES);
  }

  expectAllValues(): void {
    const { store } = this.recorded;
    const wrong = [...this.values].filter(
      ([key, value]) => store.lookUp(keyOf(key), 1) !== 'hit' || Buffer.compare(store.entry.value(), value) !== 0,
    );
    expect(wrong.map(([key]) => key)).toEqual([]);
  }
}

function keyOf(number: number): Uint8Array {
  return bytes(`key-${String(number).padStart(4, '0')}`);
}

function steadyCostOf(workload: Workload): number {
  const overwrites = new Overwrites(workload);
  overwrites.pass();
  const cost = overwrites.pass();
  overwrites.expectAllValues();
  expect(hashOfPartition(overwrites.member)).toBe(hashOfPartition(overwrites.recorded.store.partition));
  return cost;
}

it('new keys are not plugged into segments that are about to expire', () => {
  const { recorded, member } = new Overwrites({ ttlMs: 1 });
  const { store, recorder } = recorded;
  const random = seededRandom();
  for (let nowMs = 2; nowMs < 4 * KEYS; nowMs++) {
    const expiresAtMs = nowMs + Math.round(KEYS * (1 + random() / 10));
    store.set(keyOf(KEYS + nowMs), patterned(VALUE_BYTES, nowMs), KEYS + nowMs, nowMs, expiresAtMs);
    for (const entry of recorder.takeEntry()) apply(member, entry.slice());
    for (const number of store.partition.releasingNumbers()) store.partition.finishRelease(number);
    store.partition.predecessors.clear();
  }
  expect(store.plugger.pluggedBytes).toBeLessThan((KEYS * VALUE_BYTES) / 10);
});

describe('overwrites in a store that is short of memory', () => {
  it.each([
    ['of one size', {}, 2.7],
    ['of varying sizes', { spread: 0.3 }, 3.2],
    ['under lru, which allows no merges', { policy: 'lru' }, 3.5],
  ] as const)('log each value little more than twice: %s', (_, workload, maxCost) => {
    expect(steadyCostOf(workload)).toBeLessThan(maxCost);
  });

  it('log it more than five times if holes are not reused', () => {
    expect(steadyCostOf({ mayPlug: false })).toBeGreaterThan(5);
  });

  it('leave no key that outlives its TTL', () => {
    const overwrites = new Overwrites({ ttlMs: 1_000 });
    overwrites.pass();
    const { store } = overwrites.recorded;
    for (let i = 0; i < 100; i++) store.tick(1_001 + i, 1 << 20);
    expect(store.values.keyCount).toBe(0);
  });

  it('can be rolled back, with all their plugs', () => {
    const overwrites = new Overwrites({ spread: 0.3 });
    overwrites.pass();
    const { partition } = overwrites.recorded.store;
    const values = new Map(overwrites.values);
    for (let i = 0; i < KEYS / 5; i++) overwrites.write();
    expect(partition.predecessors.size).toBeGreaterThan(10);
    for (const entry of overwrites.uncommitted.toReversed()) undoEntry(partition, entry);
    expect(partition.predecessors.size).toBe(0);
    expect(hashOfPartition(partition)).toBe(hashOfPartition(overwrites.member));
    for (const [key, value] of values) overwrites.values.set(key, value);
    overwrites.expectAllValues();
  });

  it('keep at most 32 predecessors for a member that lags (I156 a)', () => {
    const overwrites = new Overwrites();
    for (let i = 0; i < 2 * KEYS; i++) overwrites.write();
    expect(overwrites.recorded.store.partition.predecessors.size).toBe(32);
    overwrites.expectAllValues();
  });
});
