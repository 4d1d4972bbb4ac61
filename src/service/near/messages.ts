/**
 * This module defines the messages between a near cache and a node (docs/internals/near-caches.md, I30). One link
 * carries both directions in order, and the protocol relies on that: each `read` and `renew` is answered or deferred
 * before the next, and a holder that receives a renewal has already received all earlier invalidations.
 */
import type { InvalidatedKeys } from '../../protocol/invalidated-keys.js';

/** The maximum duration of a hold, counted from when it was requested. */
export const NEAR_LEASE_MS = 300;

/** A key as the node tracks it. Keys that share a tag are held and invalidated together. */
export interface HeldKey {
  readonly partition: number;
  readonly tag: number;
}

export type ToNode =
  | { readonly type: 'read'; readonly key: Uint8Array }
  /**
   * `dropped` lists the keys that the cache has evicted. `hits` counts the hits since its last report to any node.
   */
  | { readonly type: 'renew'; readonly hits: number; readonly dropped: readonly HeldKey[] }
  /** Acknowledges the oldest unacknowledged invalidation. */
  | { readonly type: 'released' }
  /** The cache holds nothing any more and ignores anything still in flight. */
  | { readonly type: 'goodbye' };

/** A promise that everything held from a partition stays valid for `durationMs` unless it is invalidated. */
export interface LeaseTerm {
  readonly partition: number;
  readonly durationMs: number;
}

export interface LeasedKey extends HeldKey, LeaseTerm {
  /** The value's remaining TTL, or 0 if it never expires. */
  readonly ttlMs: number;
}

export interface Found {
  /** The value, or null if the key does not exist. */
  readonly value: Uint8Array | null;
  readonly version: number;
}

export type ReadResult =
  /** The result of a read. It is not cached without a hold. */
  | ({ readonly type: 'found'; readonly hold: LeasedKey | undefined } & Found)
  /** The read must be sent as an ordinary request. */
  | { readonly type: 'declined' };

export type ToHolder =
  | ReadResult
  /** The key is changing, so the reply follows as `late`. The deferred reads of a link are numbered from 0. */
  | { readonly type: 'put-off' }
  | { readonly type: 'late'; readonly number: number; readonly answer: ReadResult }
  | { readonly type: 'renewed'; readonly terms: readonly LeaseTerm[] }
  | { readonly type: 'recall'; readonly partition: number; readonly tag: InvalidatedKeys };
