/**
 * This module defines the replies to the cache's requests (requests.ts) as one closed union, and the caller that receives
 * them. The buffers in a reply belong to the receiver.
 */
import { DcacheError } from '../base/errors.js';
import { UndecodableValue } from '../core/compression/undecodable-value.js';
import type { CompressedPart } from '../core/compression/value-compressor.js';
import type { Collection } from './collection.js';
import type { Field } from './fields.js';
import { DATA_TYPES, type DataType, type DocumentKind } from './data-types.js';
import type { OtherDbCounts } from './databases.js';

export type WriteReply =
  | {
      readonly type: 'set';
      /** Whether the write happened. It is false if the condition did not hold. */
      readonly applied: boolean;
      /** The key's current version, or 0 if it does not exist. */
      readonly version: number;
      /** The previous value, or null if there was none or it was not requested. */
      readonly old: Uint8Array | null;
    }
  /** `old` is the deleted value, or null if there was none. It is present only if requested. */
  | { readonly type: 'delete'; readonly deleted: boolean; readonly old?: Uint8Array | null }
  | {
      readonly type: 'expire';
      readonly changed: boolean;
      /** Whether the key exists and all conditions hold, so that it now has, or already had, the requested expiry. */
      readonly applied: boolean;
      /** The value, present only if it was requested. It is null if the key does not exist. */
      readonly value?: Uint8Array | null;
    }
  | { readonly type: 'increment'; readonly value: bigint; readonly version: number }
  | { readonly type: 'add'; readonly value: string; readonly version: number }
  | { readonly type: 'append'; readonly valueBytes: number; readonly version: number }
  | { readonly type: 'overwrite'; readonly valueBytes: number; readonly version: number }
  /**
   * `count` is the number of fields added or removed. `value` is the sum as text, or null if none was requested.
   * `version` is 0 if the hash does not exist.
   */
  | {
      readonly type: 'change-hash';
      readonly count: number;
      readonly value: Uint8Array | null;
      readonly version: number;
    }
  /** `replies` is in request order, or null if a key had changed, in which case nothing was executed. */
  | {
      readonly type: 'transaction';
      readonly replies: readonly KeyReply[] | null;
      /** The script's reply, if there was a script. */
      readonly encodedReply?: Uint8Array;
    }
  /** `nextTag` is set for a step after which keys remain, and says where to continue. */
  | { readonly type: 'flush'; readonly removed: number; readonly nextTag?: number }
  | Rejection;

const REJECTIONS = [
  'INVALID_ARGUMENT',
  'KEY_TOO_LARGE',
  'VALUE_TOO_LARGE',
  'STORE_FULL',
  'OVERLOADED',
  'WRONG_TYPE',
  'CHECKSUM_MISMATCH',
] as const;

/**
 * The reply to a request that was decided and changed nothing, because it asks for something impossible or there is no
 * memory for it.
 */
export interface Rejection {
  readonly type: 'rejected';
  /** The last three are the outcomes of void writes in raft mode, which leave the node as errors (I166). */
  readonly code: (typeof REJECTIONS)[number] | 'INTERNAL' | 'INTERNAL_NOT_APPLIED' | 'QUARANTINED';
  readonly message: string;
}

export function rejected(code: Rejection['code'], message: string): Rejection {
  return { type: 'rejected', code, message };
}

/** Converts the failure of one request in a transaction, as another node reported it, to a rejection. */
export function asRejection({ code, message }: DcacheError): Rejection {
  const isKnown = REJECTIONS.some((known) => known === code);
  return { type: 'rejected', code: isKnown ? (code as Rejection['code']) : 'INVALID_ARGUMENT', message };
}

/** For callers that would take the rejection of a read for a missing or changed key. */
export function throwIfUndecodable(reply: KvReply): void {
  if (reply.type === 'rejected' && reply.code === 'CHECKSUM_MISMATCH') throw new UndecodableValue(reply.message);
}

export interface ScanEntry {
  readonly key: Uint8Array;
  /**
   * The value. It is empty unless values were requested, and also for a collection above the value limit, which is read
   * page by page.
   */
  readonly value: Uint8Array;
  readonly version: number;
  /** The remaining TTL in ms, or null if the key never expires. */
  readonly ttlMs: number | null;
  /** Marks a collection. It is set only if that was requested. */
  readonly isHash?: true;
  /** The kind of collection; a hash by default. */
  readonly of?: Collection;
  /** Marks a document. It is set only if that was requested. */
  readonly as?: DocumentKind;
}

export type ValuePart = Uint8Array | CompressedPart;

export function bytesOf(part: ValuePart): Uint8Array {
  return part instanceof Uint8Array ? part : part.decompress();
}

/** A value that is referenced without copying, to be sent piece by piece. */
export interface PinnedValue {
  /** The parts of the value. They stay unchanged until `release`, whatever is written meanwhile. */
  readonly parts: readonly ValuePart[];
  readonly bytes: number;
  /** Set if the parts lie in segments: the size of those, and how much of that the store has freed since. */
  readonly segments?: { readonly bytes: number; freedBytes(): number };
  /** Ends the value's claim on working memory, if it has one, because its holder is now charged for it. */
  readonly onCharged?: () => void;
  /** Releases the parts once they are no longer needed. It is idempotent. */
  release(): void;
}

export type ReadReply =
  /** The reply to a get. If the key does not exist, `value` is null and `version` is 0. */
  | {
      readonly type: 'get';
      readonly value: Uint8Array | null;
      readonly version: number;
      readonly miss?: string;
      /** Whether the request has got its `claim`, if one was due. */
      readonly isClaimed?: boolean;
    }
  /** The reply to a get with `pin`. Its owner must release the value or pass it on (`releaseReply`). */
  | { readonly type: 'pinned'; readonly value: PinnedValue; readonly version: number }
  | {
      readonly type: 'inspect';
      readonly found: boolean;
      readonly version: number;
      readonly valueBytes: number;
      /** The remaining TTL in ms, or null if the key never expires. */
      readonly ttlMs: number | null;
      /** The expiry time in ms since 1970, or null if the key never expires. */
      readonly expiresAtMs: number | null;
      /** The number of fields, present only for a collection. */
      readonly fieldCount?: number;
      /** The kind of collection; a hash by default. */
      readonly of?: Collection;
      /** Present only for a document. */
      readonly as?: DocumentKind;
      readonly reader?: FieldReader;
      /** With `opens`, `fieldCount` includes this many expired fields, which an overlay has to know about. */
      readonly expiredCount?: number;
      /** With `opens`, the absence of a missing key that is watched (I180). It is never encoded. */
      readonly absence?: number;
    }
  /** `cursor` is empty after the last page. */
  /** `visits` is the number of index entries examined, if the request has `maxVisits`. */
  | {
      readonly type: 'scan';
      readonly entries: readonly ScanEntry[];
      readonly cursor: Uint8Array;
      readonly visits?: number;
    }
  /** `otherDbKeys` counts the keys of other databases, if there are any. `keys` excludes them. */
  | { readonly type: 'count'; readonly keys: number; readonly otherDbKeys?: OtherDbCounts }
  | Rejection;

/** Reads single fields straight from a stored collection. It is valid until the next change to the store. */
export interface FieldReader {
  /** The total size of the fields that have overflow records (collections/overflow.ts). */
  readonly overflowBytes: number;
  /**
   * Returns a view of the value, or null if there is no such field. Returns undefined if the field needs a query, because
   * it may expire, is not local and intact, or is in overflow records and exceeds `LIMITS.largeElementBytes`.
   */
  field(name: Uint8Array): Uint8Array | null | undefined;
  /** Works like `field` for a hash, and includes the expiry time, even if that has passed. */
  fieldWithExpiry(name: Uint8Array): Field | null | undefined;
  /** Returns a view of the fields of the bucket at a scan position, or undefined if they need a query. */
  sample(at: number): Uint8Array | undefined;
}

/** Marks an entry as that of a collection. A spread would cost more than the rest of the scan. */
export function collectionEntry({ key, value, version, ttlMs }: ScanEntry, of: Collection): ScanEntry {
  return of === 'hash'
    ? { key, value, version, ttlMs, isHash: true }
    : { key, value, version, ttlMs, isHash: true, of };
}

/** The usual reply to a get, which holds a copy of the value. */
export type GetReply = Extract<ReadReply, { readonly type: 'get' }>;

export type KvReply = ReadReply | WriteReply;

/** A reply that holds its value itself. */
export type InlineReply = Exclude<KvReply, { type: 'pinned' }>;

/** The reply to one request of a transaction. */
export type KeyReply = Exclude<KvReply, { readonly type: 'pinned' | 'scan' | 'count' | 'flush' | 'transaction' }>;

/** Releases the resources of a reply that will not be sent. */
export function releaseReply(reply: KvReply): void {
  if (reply.type === 'pinned') reply.value.release();
}

/**
 * The issuer of a request, which is notified once of its outcome. One object is passed along instead of creating a
 * promise at every step, because a request goes through many layers, and their per-request state would be most of a
 * busy node's garbage.
 */
export interface Caller<Reply = KvReply> {
  /** The number of the client's connection. Clients take turns, and 0 stands for the node itself. */
  readonly clientNumber?: number;
  /**
   * False for a client that cannot state a timeout. Its requests wait for as long as their queue advances (I89), and the
   * router retries those that were not executed.
   */
  readonly hasDeadline?: boolean;
  onReply(reply: Reply): void;
  /** Reports a failure. The error's `outcome` says whether the request may have had an effect. */
  onFailure(error: DcacheError): void;
  /**
   * Reports that an internal error may have interrupted `onReply` or `onFailure`, so that the client would wait in vain.
   * A caller without it gets `onFailure` instead, which it must ignore if it has replied.
   */
  onReplyLost?(): void;
  /**
   * Reports that a write has its position in a log of this node, so that anything decided later is ordered after it.
   * Not every path calls it.
   */
  onPlaced?(): void;
  /** Reports that the request leaves its usual path, as over a Session, and so loses its order with other reads (I40). */
  onDetour?(): void;
  /** Restarts the caller's timeout, unless it has a deadline. */
  extendDeadline?(nowMs: number): void;
}

/** Returns the error for a key that holds a different type than the request expects. */
export function wrongTypeError(held: DataType | undefined): DcacheError {
  const { code, message } = wrongType(held);
  return new DcacheError(code, message);
}

/** @param held The type that the key holds, or undefined for a string. */
export function wrongType(held: DataType | undefined): Rejection {
  return rejected('WRONG_TYPE', `the key holds ${DATA_TYPES[held ?? 'string'].mismatch}`);
}
