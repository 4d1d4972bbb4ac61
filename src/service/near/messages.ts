/**
 * What a near cache and a node say to each other (docs/internals/replication.md, I30). One link carries both ways in order, and the rule builds on that:
 * each `read` and `renew` is answered or put off before the next, and whoever hears that a promise goes on has heard of all recalls before it.
 */
import type { InvalidatedKeys } from '../../store/watch/invalidations.js';

/** The longest that a promise lasts, from when it was asked for. */
export const PROMISE_MS = 300;

/** A key as the node knows it: keys that share a tag are held and recalled together. */
export interface HeldKey {
  readonly partition: number;
  readonly tag: number;
}

export type ToNode =
  | { readonly type: 'read'; readonly key: Uint8Array }
  /** `forgotten`: what it has dropped to make room. `hits`: since it last told any node. */
  | { readonly type: 'renew'; readonly hits: number; readonly forgotten: readonly HeldKey[] }
  /** Answers the oldest recall that has no answer. */
  | { readonly type: 'released' }
  /** It holds nothing any more, and takes nothing that is on its way. */
  | { readonly type: 'goodbye' };

/** All that is held of a partition is true for so long, unless it is recalled. */
export interface Term {
  readonly partition: number;
  readonly forMs: number;
}

export interface Promised extends HeldKey, Term {
  /** What the value has left; 0: it lives for ever. */
  readonly ttlMs: number;
}

export interface Found {
  /** Null: the key does not exist. */
  readonly value: Uint8Array | null;
  readonly version: number;
}

export type ReadAnswer =
  /** Without a promise it is not kept. */
  | ({ readonly type: 'found'; readonly promised: Promised | undefined } & Found)
  /** The read has to go the usual way. */
  | { readonly type: 'declined' };

export type ToHolder =
  | ReadAnswer
  /** The key is changing: the answer comes `late`. Such reads of a link are numbered from 0. */
  | { readonly type: 'put-off' }
  | { readonly type: 'late'; readonly number: number; readonly answer: ReadAnswer }
  | { readonly type: 'renewed'; readonly terms: readonly Term[] }
  | { readonly type: 'recall'; readonly partition: number; readonly tag: InvalidatedKeys };
