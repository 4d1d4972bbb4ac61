/**
 * What a client can ask of the cache and what it is told: one closed union each, shared by client library, doors,
 * router and store. Keys and values are byte strings; whoever makes a request hands its buffers over and does not write
 * to them again; buffers in a reply belong to the receiver.
 */
import { DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { MarkedCounts } from './databases.js';
import type { Collection } from './collection.js';
import type { Field } from './hashes/fields.js';

/** What must hold, on the newest value of the key, for a write to happen. */
export type Condition =
  | { readonly type: 'always' }
  /** `miss`: what a get with `notesMiss` was told; nobody has written to the key since (kv-decisions.ts). Not in logs. */
  | { readonly type: 'absent'; readonly miss?: string }
  | { readonly type: 'present' }
  | { readonly type: 'version'; readonly version: number };

export const ALWAYS: Condition = { type: 'always' };

/** What happens to a key's time to live when its value is set. */
export type Lifetime =
  | { readonly type: 'forever' }
  | { readonly type: 'keep' }
  /** `ttlMs` counts from the moment that the write is decided. 1..maxTtlMs. */
  | { readonly type: 'ttl'; readonly ttlMs: number }
  /** A time, in ms since 1970. One that is over ends the key at once: there is none afterwards. */
  | { readonly type: 'until'; readonly atMs: number };

export const FOREVER: Lifetime = { type: 'forever' };

/** On what a new time to live depends: on there being one, or on its being longer or shorter. A key without end lives longest. */
export const LIFETIME_CONDITIONS = ['none', 'some', 'longer', 'shorter'] as const;
export type LifetimeCondition = (typeof LIFETIME_CONDITIONS)[number];

/** Of a value, both ends included; negative places count from its end, -1 is its last byte. */
export interface ByteRange {
  readonly first: number;
  readonly last: number;
}

/** What is asked of a hash; hashes/hash-answers.ts says how it is answered in the bytes of a value. */
export type FieldQuery = (
  | { readonly type: 'fields'; readonly names: readonly Uint8Array[] }
  | { readonly type: 'all' }
  /** Whatever the key holds, as it is: a string as well. */
  | { readonly type: 'any' }
  /** About `limit` fields from a place on: 0 at first, then what the answer before has named. */
  | { readonly type: 'page'; readonly from: number; readonly limit: number }
  /** Some fields that lie together; answered as `all`. At a place at random they are a fair sample. */
  | { readonly type: 'some'; readonly at: number }
) &
  OfCollection;

/** A hash if left out. */
interface OfCollection {
  readonly of?: Collection;
}

/** What is changed of a hash, or of a new one. Its time to live stays; without fields it ends. */
export type HashChange =
  /** `onlyNew`: a field that is there keeps its value. */
  (
    | { readonly type: 'set'; readonly fields: readonly Field[]; readonly onlyNew?: true }
    | { readonly type: 'remove'; readonly names: readonly Uint8Array[] }
    /** As the requests `increment` and `add` do with a value. */
    | { readonly type: 'increment'; readonly name: Uint8Array; readonly delta: bigint }
    | { readonly type: 'add'; readonly name: Uint8Array; readonly delta: string }
    /** Sets `fields` and removes `names` of a collection that is there. None begins with it: some pages of one that was just evicted would be nonsense. */
    | { readonly type: 'edit'; readonly fields: readonly Field[]; readonly names: readonly Uint8Array[] }
    /** The key gets the collection of `from`, which ends, in place of what it has. Like `edit` it comes of drafts only (transaction-overlay.ts), never from clients. */
    | { readonly type: 'rename'; readonly from: Uint8Array }
  ) &
    OfCollection;

/** A key as somebody has seen it. */
export interface SeenKey {
  readonly key: Uint8Array;
  /** 0: it did not exist. */
  readonly version: number;
  /** When it was to end, in ms since 1970; null: never. */
  readonly expiresAtMs: number | null;
}

/** A program that decides, where a transaction is carried out, of which requests it is made (store/scripts.ts). */
export interface Script {
  readonly program: Uint8Array;
  /** It may not write. */
  readonly readsOnly: boolean;
}

/** Redis' letters: any type, strings, lists, sets, hashes, sorted sets, streams; expired, evicted, new. */
export type EventClass = 'g' | '$' | 'l' | 's' | 'h' | 'z' | 't' | 'x' | 'e' | 'n';

/** Something that has happened to a key (watch/key-events.ts). */
export interface KeyEvent {
  readonly of: EventClass;
  readonly name: string;
  /** As the store has it. */
  readonly key: Uint8Array;
}

export type WriteRequest =
  | {
      readonly type: 'set';
      readonly key: Uint8Array;
      readonly value: Uint8Array;
      /** The value is as compression/value-packer.ts has made it. Where it is decided only, and in logs: not from clients, nor between nodes. */
      readonly isPacked?: true;
      readonly lifetime: Lifetime;
      readonly condition: Condition;
      readonly returnOld: boolean;
    }
  | { readonly type: 'delete'; readonly key: Uint8Array; readonly condition: Condition; readonly returnOld?: true }
  /** `lifetime` says what the key's time to live becomes, if all of `conditions` hold. */
  | {
      readonly type: 'expire';
      readonly key: Uint8Array;
      readonly lifetime: Lifetime;
      readonly conditions?: readonly LifetimeCondition[];
      readonly returnValue?: true;
    }
  /** The value is a decimal 64-bit signed integer. A missing key counts as 0 and keeps no time to live. */
  | { readonly type: 'increment'; readonly key: Uint8Array; readonly delta: bigint }
  /** The same for decimal fractions (number-values.ts), in text as people write them. */
  | { readonly type: 'add'; readonly key: Uint8Array; readonly delta: string }
  | { readonly type: 'append'; readonly key: Uint8Array; readonly value: Uint8Array }
  /** Writes `value` over what stands at `offset`; bytes that are missing before it become 0. */
  | { readonly type: 'overwrite'; readonly key: Uint8Array; readonly offset: number; readonly value: Uint8Array }
  | { readonly type: 'change-hash'; readonly key: Uint8Array; readonly change: HashChange }
  /**
   * All of `requests` at once, in their order, if all of `unchanged` are still as they were seen; for keys of one slot. Nobody sees a part of it,
   * whatever fails. A request that is refused for what its value is leaves the others in force.
   */
  | {
      readonly type: 'transaction';
      /** One of the keys: by it the transaction is taken to its place. */
      readonly key: Uint8Array;
      readonly unchanged: readonly SeenKey[];
      readonly requests: readonly KeyRequest[];
      /** Stands for `requests`, which are gets of the keys that it may use. Not in logs. */
      readonly script?: Script;
      /** In the log of raft mode: nothing is done unless it is the first write of the entry with this index. Of long scripts only. */
      readonly atIndex?: number;
      /** With `atIndex`: keys that go if it is carried out, behind `requests` (last-deletes.ts). */
      readonly lastDeletes?: Uint8Array;
      /** The writes of a consumer, which may exceed the memory limit by a bounded reserve. Set where a script has run; never by clients. */
      readonly mayUseReserve?: true;
      /** What the script has done whose writes these are. Where it is decided only: not in logs, nor between nodes. */
      readonly events?: readonly KeyEvent[];
    }
  /**
   * `partition`: only that one; between nodes of ecc mode (ecc-router.ts). `database`: of Redis' clients (databases.ts); 0 if it is left out. `fromTag`: in
   * raft mode, where to go on with what is too much for one step.
   */
  | { readonly type: 'flush'; readonly partition?: number; readonly database?: number; readonly fromTag?: number };

export type ReadRequest =
  /** `pin`: a large value may be answered by `pinned`, for a caller that releases it. */
  | {
      readonly type: 'get';
      readonly key: Uint8Array;
      readonly pin?: true;
      readonly range?: ByteRange;
      /** The key holds a hash. Not together with the others. */
      readonly hash?: FieldQuery;
      /** A missing key is answered with a `miss`, on which a set can depend. */
      readonly notesMiss?: true;
    }
  | { readonly type: 'inspect'; readonly key: Uint8Array }
  | {
      readonly type: 'scan';
      /** With the mark of a database for keys of that one (databases.ts). */
      readonly prefix: Uint8Array;
      /** Empty for the first page, then the cursor of the page before. Opaque. */
      readonly cursor: Uint8Array;
      /** 1..maxScanPage. */
      readonly limit: number;
      readonly withValues: boolean;
      /** Entries of hashes say so; with values, they come as well, and their value is that of `all` fields. Else values are those of strings. */
      readonly withHashes?: true;
      /** Only that one; the cursor is that of its store (ecc-router.ts). */
      readonly partition?: number;
    }
  | { readonly type: 'count'; readonly partition?: number };

export type KvRequest = ReadRequest | WriteRequest;

/** A write to keys that it names. */
export type KeyWrite = Exclude<WriteRequest, { readonly type: 'flush' }>;

/** What a transaction is made of. */
export type KeyRequest = Exclude<Extract<KvRequest, { readonly key: Uint8Array }>, { readonly type: 'transaction' }>;

export type WriteReply =
  | {
      readonly type: 'set';
      /** False when the condition did not hold. */
      readonly applied: boolean;
      /** Version that the key has now, 0 when it does not exist. */
      readonly version: number;
      /** The value before, null when there was none or it was not asked for. */
      readonly old: Uint8Array | null;
    }
  /** `old`: the value that was deleted, null if there was none; only if it was asked for. */
  | { readonly type: 'delete'; readonly deleted: boolean; readonly old?: Uint8Array | null }
  | {
      readonly type: 'expire';
      readonly changed: boolean;
      /** The key exists and all conditions hold: it ends as was asked, or did so before. */
      readonly applied: boolean;
      /** Null if the key does not exist; only if it was asked for. */
      readonly value?: Uint8Array | null;
    }
  | { readonly type: 'increment'; readonly value: bigint; readonly version: number }
  | { readonly type: 'add'; readonly value: string; readonly version: number }
  | { readonly type: 'append'; readonly valueBytes: number; readonly version: number }
  | { readonly type: 'overwrite'; readonly valueBytes: number; readonly version: number }
  /** `count`: of the fields that are new, or gone. `value`: the sum as text, null if none was asked for. `version`: 0 when the hash does not exist. */
  | {
      readonly type: 'change-hash';
      readonly count: number;
      readonly value: Uint8Array | null;
      readonly version: number;
    }
  /** `replies`: in the order of the requests; null when a key was not as it had been seen, and nothing is done. */
  | {
      readonly type: 'transaction';
      readonly replies: readonly KeyReply[] | null;
      /** What the script has answered, if there was one. */
      readonly encodedReply?: Uint8Array;
    }
  /** `nextTag`: in raft mode, where to go on; there are more. */
  | { readonly type: 'flush'; readonly removed: number; readonly nextTag?: number }
  | Rejection;

const REJECTIONS = [
  'INVALID_ARGUMENT',
  'KEY_TOO_LARGE',
  'VALUE_TOO_LARGE',
  'STORE_FULL',
  'OVERLOADED',
  'WRONG_TYPE',
] as const;

/** Decided, and nothing changed: the request asks for what cannot be, or there is no memory for it. */
export interface Rejection {
  readonly type: 'rejected';
  readonly code: (typeof REJECTIONS)[number];
  readonly message: string;
}

export function rejected(code: Rejection['code'], message: string): Rejection {
  return { type: 'rejected', code, message };
}

/** How one request of a transaction failed, as another node has told. */
export function asRejection({ code, message }: DcacheError): Rejection {
  const isKnown = REJECTIONS.some((known) => known === code);
  return { type: 'rejected', code: isKnown ? (code as Rejection['code']) : 'INVALID_ARGUMENT', message };
}

export interface ScanEntry {
  readonly key: Uint8Array;
  /** Empty unless values were asked for; also of a collection that is larger than a value may be, which is read page by page. */
  readonly value: Uint8Array;
  readonly version: number;
  /** Time left in ms, null when the key lives for ever. */
  readonly ttlMs: number | null;
  /** It is a collection. Only if it was asked for. */
  readonly isHash?: true;
  /** Which kind; left out: a hash. */
  readonly of?: Collection;
}

/** A value without a copy of it, to be sent piece by piece. */
export interface PinnedValue {
  /** Together the value. They stay as they are until `release`, whatever is written meanwhile. */
  readonly parts: readonly Uint8Array[];
  readonly bytes: number;
  /** To be called when the parts are not needed any more. Idempotent. */
  release(): void;
}

export type GetRequest = Extract<ReadRequest, { readonly type: 'get' }>;

/**
 * The request, for a caller that takes a `pinned` answer. The usual one is written out: for each object that is spread V8 may make a shape of its
 * own, and whoever looks at it then is slow.
 */
export function pinning(request: GetRequest): GetRequest {
  const { key, range, hash, notesMiss } = request;
  // A part is copied anyway.
  if (range !== undefined || (hash !== undefined && hash.type !== 'all')) return request;
  return (hash ?? notesMiss) === undefined ? { type: 'get', key, pin: true } : { ...request, pin: true };
}

export type ReadReply =
  /** `value` is null when the key does not exist; `version` is 0 then. */
  | {
      readonly type: 'get';
      readonly value: Uint8Array | null;
      readonly version: number;
      readonly miss?: string;
      /** Of a draft, to a question about no fields. */
      readonly openCollections?: OpenCollectionCache;
    }
  /** To a get with `pin`. Whoever has it releases the value, or hands it on (`releaseReply`). */
  | { readonly type: 'pinned'; readonly value: PinnedValue; readonly version: number }
  | {
      readonly type: 'inspect';
      readonly found: boolean;
      readonly version: number;
      readonly valueBytes: number;
      /** Time left in ms, null when the key lives for ever. */
      readonly ttlMs: number | null;
      /** When it ends, in ms since 1970. Null when it lives for ever. */
      readonly expiresAtMs: number | null;
      /** How many fields it has; only of a collection. */
      readonly fieldCount?: number;
      /** Which kind; left out: a hash. */
      readonly of?: Collection;
    }
  /** `cursor` is empty after the last page. */
  | { readonly type: 'scan'; readonly entries: readonly ScanEntry[]; readonly cursor: Uint8Array }
  /** `marked`: those of other databases, which `keys` leaves out, if there are any. */
  | { readonly type: 'count'; readonly keys: number; readonly marked?: MarkedCounts }
  | Rejection;

/** Where a command may leave what it has made of a collection in a draft, for the next one. */
export interface OpenCollectionCache {
  /** Rises with each change of a field. */
  readonly changeCount: number;
  opened: unknown;
}

/** What most gets are answered: a copy of the value. */
export type GetReply = Extract<ReadReply, { readonly type: 'get' }>;

export type KvReply = ReadReply | WriteReply;

/** To a request of a transaction. */
export type KeyReply = Exclude<KvReply, { readonly type: 'pinned' | 'scan' | 'count' | 'flush' | 'transaction' }>;

/** Nobody will send `reply`: lets go of what it holds. */
export function releaseReply(reply: KvReply): void {
  if (reply.type === 'pinned') reply.value.release();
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

/** Whether it is about a hash, which only newer nodes know. */
export function isAboutHash(request: KvRequest): boolean {
  switch (request.type) {
    case 'change-hash':
      return true;
    case 'get':
      return request.hash !== undefined && request.hash.type !== 'any';
    case 'scan':
      return request.withHashes === true;
    case 'transaction':
      return request.requests.some(isAboutHash);
    default:
      return false;
  }
}

/** Whether it is about a collection that is no hash. */
export function isAboutCollection(request: KvRequest): boolean {
  switch (request.type) {
    case 'change-hash':
      return (request.change.of ?? 'hash') !== 'hash';
    case 'get':
      return request.hash !== undefined && (request.hash.of ?? 'hash') !== 'hash';
    case 'transaction':
      return request.requests.some(isAboutCollection);
    default:
      return false;
  }
}

/** What else each part of a transaction takes. */
const PART_BYTES = 48;

/** Of each field of a hash that is named. */
const FIELD_BYTES = 8;

function namesBytes(names: readonly Uint8Array[]): number {
  return names.reduce((sum, { length }) => sum + length + FIELD_BYTES, 0);
}

function fieldsBytes(fields: readonly Field[]): number {
  return fields.reduce((sum, { name, value }) => sum + name.length + value.length + FIELD_BYTES, 0);
}

function changeBytes(change: HashChange): number {
  switch (change.type) {
    case 'set':
      return fieldsBytes(change.fields);
    case 'edit':
      return fieldsBytes(change.fields) + namesBytes(change.names);
    case 'rename':
      return change.from.length + FIELD_BYTES;
    case 'remove':
      return namesBytes(change.names);
    case 'increment':
      return change.name.length + FIELD_BYTES;
    case 'add':
      return change.name.length + change.delta.length + FIELD_BYTES;
  }
}

/** Bytes of key and value that the request carries: what bounded queues count. */
export function requestBytes(request: KvRequest): number {
  switch (request.type) {
    case 'set':
    case 'append':
    case 'overwrite':
      return request.key.length + request.value.length;
    case 'add':
      return request.key.length + request.delta.length;
    case 'change-hash':
      return request.key.length + changeBytes(request.change);
    case 'transaction': {
      const seen = request.unchanged.reduce((sum, { key }) => sum + key.length + PART_BYTES, 0);
      const whole = (request.script?.program ?? request.lastDeletes)?.length ?? 0;
      return request.requests.reduce((sum, part) => sum + requestBytes(part) + PART_BYTES, seen + whole);
    }
    case 'scan':
      return request.prefix.length + request.cursor.length;
    case 'count':
    case 'flush':
      return 0;
    case 'get':
      return request.key.length + (request.hash?.type === 'fields' ? namesBytes(request.hash.names) : 0);
    case 'inspect':
    case 'delete':
    case 'expire':
    case 'increment':
      return request.key.length;
  }
}

/** The value of a request that is large enough to travel in pieces. Borrowed. */
export function largeValueOf(request: KvRequest): Uint8Array | undefined {
  if (request.type !== 'set' && request.type !== 'append' && request.type !== 'overwrite') return undefined;
  return request.value.length > LIMITS.largeValueBytes ? request.value : undefined;
}

/** Whether a value can exist under the key. To Redis clients any other key is a missing one. */
export function isStorableKey(key: Uint8Array): boolean {
  return key.length >= 1 && key.length <= LIMITS.maxKeyBytes;
}

/** Throws KEY_TOO_LARGE. */
export function checkKey(key: Uint8Array): void {
  if (key.length >= 1 && key.length <= LIMITS.maxKeyBytes) return;
  const what = key.length === 0 ? 'the key is empty' : `the key has ${key.length} bytes`;
  throw new DcacheError('KEY_TOO_LARGE', `${what}; a key has 1 to ${LIMITS.maxKeyBytes} bytes`);
}

/** Throws VALUE_TOO_LARGE. */
export function checkValueBytes(bytes: number): void {
  if (bytes <= LIMITS.maxValueBytes) return;
  throw new DcacheError(
    'VALUE_TOO_LARGE',
    `the value has ${bytes} bytes, at most ${LIMITS.maxValueBytes} are allowed; split it over several keys`,
  );
}

/** Throws INVALID_ARGUMENT. @param what names the number */
export function checkWhole(what: string, value: number, low: number, high: number): void {
  if (Number.isSafeInteger(value) && value >= low && value <= high) return;
  throw invalid(`${what} is ${value}; it must be an integer from ${low} to ${high}`);
}

/** What keys, values and numbers must keep to, whichever command they belong to (commands/). */
export function invalid(message: string): DcacheError {
  return new DcacheError('INVALID_ARGUMENT', message);
}

/**
 * Whoever asks a node something, and hears once what became of it. An object that is handed on, not a promise at every step: a request passes
 * many hands, and what they would keep for it is most of the garbage of a busy node.
 */
export interface Caller<Reply = KvReply> {
  onReply(reply: Reply): void;
  /** The error's `outcome` says whether the request may have had an effect. */
  onFailure(error: DcacheError): void;
  /** A write has its place in a log of this node: what is decided from now on comes after it. Not told by all ways. */
  onPlaced?(): void;
}

/** What is said where a key holds a value of another kind than the request is about. */
export function wrongTypeError(held: Collection | undefined): DcacheError {
  const { code, message } = wrongType(held);
  return new DcacheError(code, message);
}

const TOLD: Readonly<Record<Collection, string>> = {
  hash: 'a hash, not a string: use a Redis client, with commands such as HGET and HSET',
  set: 'a set: use a Redis client, with commands such as SMEMBERS and SADD',
  zset: 'a sorted set: use a Redis client, with commands such as ZRANGE and ZADD',
  list: 'a list: use a Redis client, with commands such as LRANGE and LPUSH',
  stream: 'a stream: use a Redis client, with commands such as XRANGE and XADD',
};

/** @param held undefined: a string */
export function wrongType(held: Collection | undefined): Rejection {
  const message = `the key holds ${held === undefined ? 'a string, not a hash' : TOLD[held]}`;
  return rejected('WRONG_TYPE', message);
}
