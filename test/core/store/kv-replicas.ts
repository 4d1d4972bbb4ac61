/**
 * Runs Raft mode stores that apply the same log. Occasionally one is replaced by a store that was restored from a
 * snapshot and has caught up. All must give the same reply to every request.
 */
import { isDeepStrictEqual } from 'node:util';
import { expect } from 'vitest';
import { EMPTY_BYTES, toHex } from '../../../src/base/bytes.js';
import { fieldsIn } from '../../../src/protocol/fields.js';
import { keyIn } from '../../../src/protocol/databases.js';
import type { KvStore, StoreSnapshot } from '../../../src/core/store/store.js';
import type { MapStore } from '../../oracle/map-store.js';
import { KEYS, type Step } from './kv-steps.js';
import { founded, newStore, restoreInto } from './kv-store-fixture.js';

export class Replicas {
  /** It has no memory limit, so it predicts replies only for runs without one. */
  private readonly plain: MapStore | undefined;
  private readonly first = founded();
  /** The store that is replaced. */
  private late = founded();
  private timeMs = 1_000;
  private cut: { readonly snapshot: StoreSnapshot; readonly since: ((store: KvStore) => void)[] } | undefined;

  constructor(plain?: MapStore) {
    this.plain = plain;
  }

  play(next: Step): void {
    switch (next.type) {
      case 'write': {
        const replies = this.apply((store) => store.apply(next.write));
        for (const reply of replies) expectSame(reply, replies[0]);
        return;
      }
      case 'rules':
        this.apply((store) => store.setMemoryRules(next.rules));
        return;
      case 'read': {
        this.first.read({ type: 'get', key: next.key }, this.timeMs);
        const marks = this.first.takeReadMarks();
        this.apply((store) => store.applyReadMarks(marks));
        return;
      }
      case 'time': {
        const timeMs = this.timeMs + next.byMs;
        this.timeMs = timeMs;
        this.apply((store) => store.advanceTime(timeMs));
        return;
      }
      case 'cut':
        this.cut?.snapshot.release();
        this.cut = { snapshot: this.first.snapshot(), since: [] };
        return;
      case 'restore':
        return this.restore(next.pieceBytes);
      case 'scan': {
        const scanned = this.all().map((store) => scanAll(store, next, this.timeMs));
        for (const each of scanned) expectSame(each, scanned[0]);
      }
    }
  }

  /** Compares the read-only queries of all stores. */
  compare(): void {
    const { plain } = this;
    for (const store of [this.first, this.late]) {
      const other = plain ?? this.first;
      for (const each of KEYS) {
        for (const type of ['get', 'inspect'] as const) {
          expectSame(store.read({ type, key: each }, this.timeMs), other.read({ type, key: each }, this.timeMs));
        }
        expectSame(fieldsOf(store, each), fieldsOf(other, each));
      }
      expect(store.read({ type: 'count' }, 0)).toEqual(other.read({ type: 'count' }, 0));
      expect(store.timeMs).toBe(other.timeMs);
      if (plain !== undefined && plain.maintenanceDueMs < Infinity)
        expect(store.isMaintenanceDueAt(plain.maintenanceDueMs)).toBe(true);
      if (plain !== undefined) expect(store.maintenanceDueMs).toBeLessThanOrEqual(plain.maintenanceDueMs);
    }
    expect(this.late.stateHash()).toBe(this.first.stateHash());
  }

  private all(): KvStore[] {
    return this.plain === undefined ? [this.first, this.late] : [this.plain, this.first, this.late];
  }

  private apply<Reply>(change: (store: KvStore) => Reply): Reply[] {
    this.cut?.since.push(change);
    return this.all().map(change);
  }

  private restore(pieceBytes: number): void {
    if (this.cut === undefined) return;
    const { snapshot, since } = this.cut;
    this.late = newStore();
    restoreInto(this.late, snapshot, pieceBytes);
    snapshot.release();
    this.cut = undefined;
    for (const change of since) change(this.late);
    expect(this.late.stateHash()).toBe(this.first.stateHash());
  }
}

/** `toEqual` is slow on long byte strings, so it is called only for values that differ. */
function expectSame(actual: unknown, expected: unknown): void {
  if (!isDeepStrictEqual(actual, expected)) expect(actual).toEqual(expected);
}

/** Sorts the fields by name. */
function fieldsOf(store: KvStore, key: Uint8Array): unknown {
  const reply = store.read({ type: 'get', key, hash: { type: 'all' } }, 0);
  if (reply.type !== 'get' || reply.value === null) return reply;
  return sortedFields(reply.value);
}

function sortedFields(encoded: Uint8Array): unknown {
  const fields = fieldsIn(encoded).map(({ name, value }) => [toHex(name), toHex(value)] as const);
  return fields.sort(([a], [b]) => (a < b ? -1 : 1));
}

function scanAll(store: KvStore, request: Extract<Step, { type: 'scan' }>, nowMs: number): unknown[] {
  const { limit, withValues } = request;
  const found: unknown[] = [];
  let cursor = EMPTY_BYTES;
  do {
    const what = { prefix: keyIn(request.database, request.prefix), withValues, withHashes: true } as const;
    const page = store.read({ type: 'scan', cursor, limit, ...what }, nowMs);
    if (page.type !== 'scan') throw new Error('a scan is answered by a page');
    expect(page.entries.length).toBeLessThanOrEqual(limit);
    for (const { key: name, value: content, ...rest } of page.entries) {
      const value = rest.isHash === true ? sortedFields(content) : content;
      found.push({ key: toHex(name), value, ...rest });
    }
    cursor = page.cursor;
  } while (cursor.length > 0);
  return found.sort((a, b) => ((a as { key: string }).key < (b as { key: string }).key ? -1 : 1));
}
