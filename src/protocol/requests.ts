/**
 * This module defines the cache's requests as one closed union; replies.ts has their replies. The client library, the
 * listeners, the router and the store share them. Keys and values are byte strings. The sender of a request hands its
 * buffers over and must not modify them afterwards.
 */
import type { SlotRange } from '../base/slots.js';
import type { Collection } from './collection.js';
import type { Field } from './fields.js';
import type { WriteId } from './write-ids.js';
import type { DocumentKind } from './data-types.js';

/** The condition that must hold on the key's newest value for a write to happen. */
export type Condition =
  | { readonly type: 'always' }
  /**
   * `miss` is the token returned by a get with `notesMiss`. It requires that the key has not been written since
   * (noted-misses.ts). It never appears in logs.
   */
  | { readonly type: 'absent'; readonly miss?: string }
  | { readonly type: 'present' }
  | { readonly type: 'version'; readonly version: number };

export const ALWAYS: Condition = { type: 'always' };

/** What happens to a key's TTL when its value is set. */
export type Lifetime =
  | { readonly type: 'forever' }
  | { readonly type: 'keep' }
  /** `ttlMs` counts from the moment that the write is decided, and is in the range 1..maxTtlMs. */
  | { readonly type: 'ttl'; readonly ttlMs: number }
  /** An absolute time in ms since the Unix epoch. A time in the past deletes the key immediately. */
  | { readonly type: 'until'; readonly atMs: number };

export const NO_EXPIRY: Lifetime = { type: 'forever' };

/**
 * The conditions on a new TTL: that the key has none or has one, or that the new one is longer or shorter. A key
 * without a TTL counts as the longest-lived.
 */
export const LIFETIME_CONDITIONS = ['none', 'some', 'longer', 'shorter'] as const;
export type LifetimeCondition = (typeof LIFETIME_CONDITIONS)[number];

/** An inclusive byte range of a value. Negative offsets count from the end, so -1 is the last byte. */
export interface ByteRange {
  readonly first: number;
  readonly last: number;
}

/** A query on a hash. collections/hash-answers.ts defines how its reply is encoded as a value. */
export type FieldQuery = (
  | { readonly type: 'fields'; readonly names: readonly Uint8Array[] }
  | { readonly type: 'all' }
  /** Returns whatever the key holds, including a string. */
  | { readonly type: 'any' }
  /** Returns about `limit` fields from a cursor, which is 0 at first and then taken from the previous reply. */
  | { readonly type: 'page'; readonly from: number; readonly limit: number }
  /** Returns some adjacent fields, in the same form as `all`. From a random position they are a fair sample. */
  | { readonly type: 'some'; readonly at: number }
) &
  OfCollection;

/** The kind of collection that a request is for; a hash by default. */
interface OfCollection {
  readonly of?: Collection;
}

/** A change to an existing or new hash. The hash keeps its TTL, and is deleted when it has no fields. */
export type HashChange =
  /** Sets fields. With `onlyNew`, an existing field keeps its value. */
  (
    | {
        readonly type: 'set';
        readonly fields: readonly Field[];
        readonly onlyNew?: true;
        /** The total `fieldBytes`. It promises that no name repeats, so that an overlay need not visit the fields. It is not encoded. */
        readonly distinctBytes?: number;
      }
    | { readonly type: 'remove'; readonly names: readonly Uint8Array[] }
    /** These change a field as the requests `increment` and `add` change a value. */
    | { readonly type: 'increment'; readonly name: Uint8Array; readonly delta: bigint }
    | { readonly type: 'add'; readonly name: Uint8Array; readonly delta: string }
    /**
     * Sets `fields` and removes `names` in an existing collection. It never creates one, because a few pages of a
     * collection that was just evicted would be meaningless.
     */
    | { readonly type: 'edit'; readonly fields: readonly Field[]; readonly names: readonly Uint8Array[] }
    /**
     * Replaces the key's value with the collection at `from`, which is deleted. Like `edit`, it comes only from
     * overlays (transaction-overlay.ts), never from clients.
     */
    | { readonly type: 'rename'; readonly from: Uint8Array }
    /** Removes some expired fields (collections/field-expiry.ts). The reply has a `value` if the sweep is unfinished. */
    | { readonly type: 'sweep' }
  ) &
    OfCollection;

/** The state of a key as a client or script has seen it. */
export interface SeenKey {
  readonly key: Uint8Array;
  /** The version, or 0 if the key did not exist. */
  readonly version: number;
  /** The expiry time in ms since 1970, or null if there was none. */
  readonly expiresAtMs: number | null;
  /** The absence of a missing key that is watched (I180). Only an overlay sets it, and it is never encoded. */
  readonly absence?: number;
}

/** What a read of strings has found under a key. A large string comes without its content. */
export type FoundValue =
  | 'missing'
  | 'other-type'
  | { readonly version: number; readonly bytes: number; readonly content: Uint8Array | undefined };

/**
 * A program that runs where a transaction is executed, and determines the requests that it consists of
 * (store/scripts.ts).
 */
export interface Script {
  readonly program: Uint8Array;
  /** The approximate size of a program that is encoded only on demand, as for a lone command. */
  readonly bytes?: number;
  /** Whether the script is forbidden to write. */
  readonly readsOnly: boolean;
  /**
   * Returns the result of MGET without an overlay. Only the node that has received the command has it.
   * @param found The state of the request's keys at one moment, which is handed over.
   */
  replyToValues?(found: FoundValue[]): Uint8Array;
  /** The keys as the client has named them, if `requests` omits some or their repetitions. It is never encoded. */
  readonly namedKeys?: readonly Uint8Array[];
  /** Aborts once the client has abandoned a staged program that only reads (I68 j). It is never encoded. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * The Redis flag letters of event classes: generic, string, list, set, hash, sorted set, stream, expired, evicted,
 * new and module.
 */
export type EventClass = 'g' | '$' | 'l' | 's' | 'h' | 'z' | 't' | 'x' | 'e' | 'n' | 'd';

/** A keyspace event (watch/key-events.ts). */
export interface KeyEvent {
  readonly of: EventClass;
  readonly name: string;
  /** The key in its stored form. */
  readonly key: Uint8Array;
}

/** Consecutive sets as codecs/request-codec.ts encodes them. */
export interface PackedSets {
  readonly count: number;
  readonly bytes: Uint8Array;
}

export type WriteRequest =
  | {
      readonly type: 'set';
      readonly key: Uint8Array;
      readonly value: Uint8Array;
      /**
       * The value has been compressed as a whole or in blocks (compression/blocks.ts). This occurs only at the deciding
       * node and in logs, never from clients or between nodes.
       */
      readonly isCompressed?: true;
      /** Stores a document instead of a string. */
      readonly as?: DocumentKind | undefined;
      /** With `as`, refuses a key of another type instead of replacing it. */
      readonly keepsType?: true;
      readonly lifetime: Lifetime;
      readonly condition: Condition;
      readonly returnOld: boolean;
    }
  | { readonly type: 'delete'; readonly key: Uint8Array; readonly condition: Condition; readonly returnOld?: true }
  /** Sets the key's TTL to `lifetime` if all `conditions` hold. */
  | {
      readonly type: 'expire';
      readonly key: Uint8Array;
      readonly lifetime: Lifetime;
      readonly conditions?: readonly LifetimeCondition[];
      readonly returnValue?: true;
    }
  /** The value is a decimal 64-bit signed integer. A missing key counts as 0 and gets no TTL. */
  | { readonly type: 'increment'; readonly key: Uint8Array; readonly delta: bigint }
  /** Works like `increment`, for decimal fractions in ordinary text notation (number-values.ts). */
  | { readonly type: 'add'; readonly key: Uint8Array; readonly delta: string }
  | { readonly type: 'append'; readonly key: Uint8Array; readonly value: Uint8Array }
  /** Writes `value` at `offset`. Any gap before it is filled with zero bytes. */
  | {
      readonly type: 'overwrite';
      readonly key: Uint8Array;
      readonly offset: number;
      readonly value: Uint8Array;
      /**
       * Makes it a *splice*: `value` takes the place of this many bytes of a document, and a missing key stays missing.
       * Only the effects of a program contain splices (I121).
       */
      readonly removedBytes?: number;
      /** Set if the `value` of a splice lists the parts of its range to keep (segments/splice-content.ts). */
      readonly isFilter?: true;
    }
  | { readonly type: 'change-hash'; readonly key: Uint8Array; readonly change: HashChange }
  /**
   * Executes `requests` atomically and in order if all keys in `unchanged` are still as they were seen. The keys must
   * be in the same hash slot. No partial result is ever visible, whatever fails. A request that is rejected because of
   * its key's value does not undo the others.
   */
  | {
      readonly type: 'transaction';
      /** One of the keys, by which the transaction is routed. */
      readonly key: Uint8Array;
      readonly unchanged: readonly SeenKey[];
      readonly requests: readonly KeyRequest[];
      /**
       * A script that takes the place of `requests`, which are then gets of the keys that it may use. It never appears
       * in logs.
       */
      readonly script?: Script;
      /**
       * Makes it a *bulk set*, which consists of plain sets of strings. Their keys need to share only a partition, which
       * its primary checks. The flag never appears in logs.
       */
      readonly isBulk?: true;
      /** Lets a bulk set be answered by one reply that stands for all its sets. */
      readonly sharesReply?: true;
      /** The sets of a bulk set in their encoded form, in place of `requests`. Only the sender has this field. */
      readonly packed?: PackedSets;
      /**
       * In the log of raft mode, the transaction does nothing unless it is the first write of the entry with this
       * index. Only releases up to 0.11.0 write it.
       */
      readonly atIndex?: number;
      /** With `atIndex`, the keys to delete after `requests` if the transaction is executed (last-deletes.ts). */
      readonly lastDeletes?: Uint8Array;
      /**
       * Marks the writes of a consumer, which may exceed the memory limit by a bounded reserve. It is set where a
       * script has run, never by clients.
       */
      readonly mayUseReserve?: true;
      /**
       * The events of the script that produced these writes. They exist only at the deciding node, never in logs or
       * between nodes.
       */
      readonly events?: readonly KeyEvent[];
    }
  /**
   * `partition` restricts the flush to one partition, between nodes in ecc mode (ecc-router.ts). `database` is the
   * Redis database (databases.ts), 0 by default. `fromTag` is where a multi-step flush continues.
   */
  | {
      readonly type: 'flush';
      readonly partition?: number;
      readonly database?: number;
      readonly fromTag?: number;
      /**
       * Makes a step remove the database's keys with these ascending tags, instead of searching the index. If any keys
       * remain, the flush continues at `nextTag`. It occurs only in the log of raft mode.
       */
      readonly listed?: { readonly tags: readonly number[]; readonly nextTag: number | undefined };
    };

export type ReadRequest =
  /** Reads a value. With `pin`, a large value may be returned as `pinned`, which the caller must release. */
  | {
      readonly type: 'get';
      readonly key: Uint8Array;
      readonly pin?: true;
      /** Reads a document instead of a string. */
      readonly as?: DocumentKind | undefined;
      /**
       * With `describe`, a large value that would take working memory is answered like an inspect. The caller then
       * claims that memory, and asks again with `claimed`. With `stream`, the caller passes the value on in pieces, and
       * needs no such memory. It is never sent to another node. See also `borrowsValue`.
       */
      readonly ifLarge?: 'describe' | 'claimed' | 'stream';
      readonly range?: ByteRange;
      /** A query on the hash that the key holds. It cannot be combined with the other options. */
      readonly hash?: FieldQuery;
      /** Requests that the reply for a missing key include a `miss`, on which a set can depend. */
      readonly notesMiss?: true;
      /** Makes that `miss` the key's absence, for WATCH (I180). It needs `notesMiss`. */
      readonly watchesMiss?: true;
      /** See service/claims.ts. The store ignores it, and only sessions carry it. It needs `notesMiss`. */
      readonly claim?: {
        readonly durationMs: number;
        readonly version: number;
        readonly id?: number | undefined;
        readonly isShared?: boolean | undefined;
      };
      /** Keeps the read from counting as a use. Only an overlay sets it, on the node that has the key. */
      readonly isNoTouch?: true;
    }
  /**
   * `opens` asks for the `reader` of a collection. Only an overlay sets it, on the node that has the key. Only with
   * `opens` or `isUse` does the request count as a use of the key.
   */
  | {
      readonly type: 'inspect';
      readonly key: Uint8Array;
      readonly opens?: boolean;
      readonly isUse?: true;
      readonly isNoTouch?: true;
    }
  | {
      readonly type: 'scan';
      /** The key prefix, which includes a database's mark to scan that database (databases.ts). */
      readonly prefix: Uint8Array;
      /** The opaque cursor of the previous page, or empty for the first page. */
      readonly cursor: Uint8Array;
      /** The maximum number of keys, 1..maxScanPage. */
      readonly limit: number;
      /**
       * Ends the page once it has examined about this many index entries, even if it is empty. Only frames carry it.
       */
      readonly maxVisits?: number;
      readonly withValues: boolean;
      /**
       * Requests that collections and documents be flagged. With values, they are returned too, a collection with `all`
       * its fields as the value. Without this option, values are returned only for strings.
       */
      readonly withHashes?: true;
      /** Requests that the fields of hashes keep their expiry times. */
      readonly withFieldExpiry?: true;
      /** States that the client can tell documents from strings. */
      readonly withDocuments?: true;
      /** Leaves collections out of a scan with values, despite `withHashes`. */
      readonly skipsCollections?: true;
      /**
       * Invalidates the values that are being computed for keys with the prefix, because the caller is about to delete
       * or move such keys (I14 c).
       */
      readonly invalidates?: true;
      /** Restricts the scan to this partition. The cursor is then that of its store (all-partitions.ts). */
      readonly partition?: number;
      /**
       * In ecc mode, skips the partitions that have none of these slots, except that of the cursor. It is never sent to
       * another node.
       */
      readonly within?: readonly SlotRange[] | undefined;
    }
  | {
      readonly type: 'count';
      readonly partition?: number;
      readonly onlyExpiring?: true;
      /** In ecc mode, counts only the partitions whose first slot is one of these. It is never sent to another node. */
      readonly within?: readonly SlotRange[];
    };

export type KvRequest = (ReadRequest | WriteRequest) & {
  /** Set by the issuer of a write that it sends to a node. Executors use `PendingRequest.writeId`. */
  readonly writeId?: WriteId;
};

/** What a scan does besides reading. */
export type ScanEffect = Pick<Extract<ReadRequest, { readonly type: 'scan' }>, 'invalidates'>;

/** A write that names its keys. */
export type KeyWrite = Exclude<WriteRequest, { readonly type: 'flush' }>;

/** A request that can be part of a transaction. */
export type KeyRequest = Exclude<Extract<KvRequest, { readonly key: Uint8Array }>, { readonly type: 'transaction' }>;

export type SetRequest = Extract<WriteRequest, { readonly type: 'set' }>;
type Transaction = Extract<WriteRequest, { readonly type: 'transaction' }>;
export type GetRequest = Extract<ReadRequest, { readonly type: 'get' }>;

/**
 * Returns the request for a caller that accepts a `pinned` reply. The common case is an object literal, because V8 may
 * give each spread object its own shape, which slows down the code that reads it.
 */
export function withPin(request: GetRequest): GetRequest {
  const { key, range, hash, notesMiss, as } = request;
  // A part is copied anyway.
  if (range !== undefined || (hash !== undefined && hash.type !== 'all')) return request;
  if ((hash ?? notesMiss) !== undefined) return { ...request, pin: true };
  return as === undefined ? { type: 'get', key, pin: true } : { type: 'get', key, as, pin: true };
}

/** Returns the request for a caller that wants to know the size of a large value before it is read. */
export function withDescribe(request: GetRequest): GetRequest {
  const { key, hash, pin, notesMiss, as } = request;
  if (pin === undefined || notesMiss !== undefined) return request;
  const ifLarge = 'describe';
  if (hash !== undefined) return { type: 'get', key, hash, pin, ifLarge };
  return as === undefined ? { type: 'get', key, pin, ifLarge } : { type: 'get', key, as, pin, ifLarge };
}

/** Returns the read of a string or document for a caller that passes a large value on in pieces. */
export function withStream(request: GetRequest): GetRequest {
  const { key, range, notesMiss, as } = request;
  if ((range ?? notesMiss ?? as) !== undefined) return withPin(request);
  return { type: 'get', key, pin: true, ifLarge: 'stream' };
}

/** Returns whether the caller sends a string straight on, and so accepts it `pinned` above `LIMITS.borrowedValueBytes`. */
export function borrowsValue({ ifLarge, hash, as }: GetRequest): boolean {
  return ifLarge !== undefined && hash === undefined && as === undefined;
}

export function isWrite(request: KvRequest): request is WriteRequest {
  switch (request.type) {
    case 'get':
    case 'inspect':
    case 'scan':
    case 'count':
      return false;
    default:
      return true;
  }
}

/**
 * Returns whether a request may modify data. A transaction takes the write path whatever it contains, so its contents
 * decide.
 */
export function mayChange(request: KvRequest): boolean {
  if (request.type !== 'transaction') return isWrite(request);
  const { script, requests, isBulk } = request;
  return script === undefined ? isBulk === true || requests.some(isWrite) : !script.readsOnly;
}

export type BulkSet = Transaction & { readonly isBulk: true };

export type PackedBulkSet = BulkSet & { readonly packed: PackedSets };

export function isBulkSet(request: KvRequest): request is BulkSet {
  return request.type === 'transaction' && request.isBulk === true;
}

export function isDocumentRequest(request: KvRequest): boolean {
  if (request.type === 'transaction') return request.requests.some(isDocumentRequest);
  return (request.type === 'get' || request.type === 'set') && request.as !== undefined;
}

/** Returns the write that replaces whatever the key holds by a string or document. */
export function replacement(
  key: Uint8Array,
  value: Uint8Array,
  lifetime: Lifetime,
  as: DocumentKind | undefined,
): SetRequest {
  return as === undefined
    ? { type: 'set', key, value, lifetime, condition: ALWAYS, returnOld: false }
    : { type: 'set', key, value, as, lifetime, condition: ALWAYS, returnOld: false };
}

/** Completes a decoded set of a document. */
export function documentSet(set: SetRequest, as: DocumentKind | undefined, keepsType: boolean): SetRequest {
  const { type, key, value, lifetime, condition, returnOld } = set;
  return keepsType
    ? { type, key, value, as, keepsType, lifetime, condition, returnOld }
    : { type, key, value, as, lifetime, condition, returnOld };
}

export type RequestOf<Type extends KvRequest['type']> = Extract<KvRequest, { readonly type: Type }>;

/**
 * This module maps fields to buckets by linear hashing (Litwin, "Linear hashing: a new tool for file and table
 * addressing", VLDB 1980). The mapping depends only on the number of buckets, and buckets are split or merged one at a
 * time, so no change is large.
 *
 * A scan visits the fields in bit-reversed order of their tags. In that order each bucket is a contiguous range,
 * whatever the number of buckets, so a field that exists throughout is returned exactly once even if buckets are split
 * meanwhile.
 */

/** The scan position after the last field. */
export const SCAN_END = 2 ** 32;
