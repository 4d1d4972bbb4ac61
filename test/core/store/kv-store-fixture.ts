/** Provides Raft mode stores with small segments, and test helpers for them. */
import { expect } from 'vitest';
import { concatBytes } from '../../../src/base/bytes.js';
import { ALWAYS, NO_EXPIRY, type Lifetime } from '../../../src/protocol/requests.js';
import type { SegmentKvStore } from '../../../src/core/store/segment-kv-store.js';
import type { KvStore, StoreSnapshot } from '../../../src/core/store/store.js';
import { newestStore } from '../../support/newest-formats.js';
import { bytes, SMALL_LAYOUT, SMALL_MAX_KEY_BYTES } from './store-fixture.js';

export const CLUSTER = '0123456789abcdef0123456789abcdef';

/** Creates a store that does not know its cluster yet. */
export function newStore(): SegmentKvStore {
  return newestStore({ layout: SMALL_LAYOUT, maxKeyBytes: SMALL_MAX_KEY_BYTES });
}

export function founded(clusterId = CLUSTER): SegmentKvStore {
  const store = newStore();
  store.onFounded(clusterId);
  return store;
}

/** Restores a store from chunks of that size, as they come from a file or a peer. */
export function restoreInto(store: KvStore, snapshot: StoreSnapshot, pieceBytes: number): void {
  const whole = concatBytes([...snapshot.pieces()]);
  const restore = store.startRestore();
  for (let at = 0; at < whole.length; at += pieceBytes) restore.write(whole.subarray(at, at + pieceBytes));
  restore.finish();
}

/** Applies a write that must succeed. */
export function set(store: KvStore, name: string, content: Uint8Array, ttlMs?: number): void {
  const lifetime: Lifetime = ttlMs === undefined ? NO_EXPIRY : { type: 'ttl', ttlMs };
  const reply = store.apply({
    type: 'set',
    key: bytes(name),
    value: content,
    lifetime: lifetime,
    condition: ALWAYS,
    returnOld: false,
  });
  expect(reply).toMatchObject({ applied: true });
}
