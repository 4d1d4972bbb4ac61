/**
 * What the store has to know of a command: how it is checked, what it costs, how it is decided, and how it stands in the log of raft
 * mode. Each has a file in this folder; key-commands.ts and commands.ts list them. What requests and replies look like is in requests.ts.
 */
import { assert } from '../../base/assert.js';
import type { ByteReader } from '../../base/byte-reader.js';
import type { ByteWriter } from '../../base/byte-writer.js';
import type {
  KeyReply,
  KeyRequest,
  KeyWrite,
  KvRequest,
  ReadReply,
  ReadRequest,
  Rejection,
  WriteReply,
} from '../requests.js';
import type { Collection } from '../collection.js';
import type { HashDraft } from '../hashes/hash-draft.js';
import type { SegmentStore } from '../segments/segment-store.js';
import type { FragmentRun } from '../segments/values.js';
import type { StoredEntry } from '../segments/stored-entry.js';
import type { Present } from './write-options.js';

/** Writes that may be part of a transaction. */
export type SingleWrite = Exclude<KeyWrite['type'], 'transaction'>;
export type RequestOf<Type extends KvRequest['type']> = Extract<KvRequest, { readonly type: Type }>;

// Methods throughout: so a table of all commands can be asked for one that takes any request.
export interface Command<Request extends KvRequest> {
  /** Throws INVALID_ARGUMENT, KEY_TOO_LARGE or VALUE_TOO_LARGE, naming the field and the limit. */
  check(request: Request): void;
  /** Whether release 0.1.0 does not know the request: a cluster is not asked for it before it has version 2. */
  isOfVersion2(request: Request): boolean;
}

export interface LoggedCommand<Request extends KvRequest> extends Command<Request> {
  /** The first bytes of its forms in the log. They are on disk: none is ever changed, or given to another command. 7 to 9 are write-batch.ts's. */
  readonly kinds: readonly number[];
  /** The kind, and what it takes to read the request again. */
  encode(writer: ByteWriter, request: Request): void;
  /** What follows the kind. Throws MalformedBytes. Keys and values are views of what is read. */
  decode(reader: ByteReader, kind: number): Request;
}

/** A command that may be part of a transaction. */
export interface KeyCommand<Request extends KvRequest> extends LoggedCommand<Request> {
  /** `lifetime`: of a large value only the head is written again. `fields`: some of a hash, whose others stay. */
  readonly writes: 'value' | 'fields' | 'lifetime' | 'nothing';
  /** Length of what it writes, at most; of fields, of what it adds. @param before length of the value that the key has, 0 if it has none */
  writtenBytes(request: Request, before: number): number;
  /** Length of the value that it answers, at most. */
  answeredBytes(request: Request, before: number): number;
}

/** Decided on the newest state of its keys, and carried out at once. What cannot be is answered as a rejection, and changes no value. */
export interface WriteCommand<Request extends KeyWrite> extends LoggedCommand<Request> {
  decide(keys: Keyspace, request: Request): WriteReply;
}

export interface ReadCommand<Request extends ReadRequest> extends Command<Request> {
  /** @param nowMs tells the time left; what exists is decided by the store's clock. Everything in the reply is the caller's. */
  decide(keys: Keyspace, request: Request, nowMs: number): ReadReply;
}

export type KeyWriteCommand<Type extends SingleWrite> = KeyCommand<RequestOf<Type>> & WriteCommand<RequestOf<Type>>;
export type KeyReadCommand<Type extends 'get' | 'inspect'> = KeyCommand<RequestOf<Type>> & ReadCommand<RequestOf<Type>>;

/** One that needs no more of its key than a draft has. */
export type ValueWriteCommand<Type extends SingleWrite> = KeyCommand<RequestOf<Type>> & {
  decide(keys: ValueKeys, request: RequestOf<Type>): WriteReply;
};

/** What commands about strings and about keys as such find and change: of a store, or of a draft (drafts/overlay-key.ts). */
export interface ValueKeys {
  /** Its `entry` is what `find` has found last. */
  readonly segments: Pick<SegmentStore, 'delete' | 'setExpiry' | 'dropRun'> & {
    readonly entry: Pick<StoredEntry, 'value' | 'copyOfValue' | 'part' | 'valueBytes'>;
  };
  /** The store's clock. */
  readonly timeMs: number;
  /** What is added to an absolute time of a client to get a time of the store's clock (log-clock.ts). */
  readonly clockOffsetMs: number;
  /** What the key has now. */
  find(key: Uint8Array): Present | undefined;
  /** As `find`, for a command that looks at the value. Throws WRONG_TYPE if it is that of a hash. */
  findString(key: Uint8Array): Present | undefined;
  /** Returns the version of the new value. @param isPacked as in a set */
  put(key: Uint8Array, value: Uint8Array, expiresAtMs: number, isPacked?: boolean): number;
  /** As `put`, of a value that has been written in fragments. */
  putRun(run: FragmentRun, expiresAtMs: number): number;
}

/** What any command finds and changes (kv-decisions.ts). */
export interface Keyspace extends ValueKeys {
  /** The store now. */
  readonly segments: SegmentStore;
  /** A get has found the value that `segments.entry` describes. */
  onHit(): void;
  /**
   * Changes the hash of the key, or begins one (SegmentStore.editHash). `version`: that it has now, 0 if it does not exist.
   * @param changedBytes what the fields take that it is about. @param of which kind of collection it is; left out: a hash
   */
  editHash<Result>(
    key: Uint8Array,
    changedBytes: readonly number[],
    edit: (draft: HashDraft) => Result,
    of?: Collection,
  ): { readonly result: Result; readonly version: number };
  /** As `SegmentStore.renameHash`. Returns the version that `to` has then, 0 if it does not exist. */
  renameHash(from: Uint8Array, to: Uint8Array): number;
  /** What `work` throws as a refusal is returned as one. */
  attempt<Result>(work: () => Result): Result | Rejection;
  /** Where a write has to remove what is over, this does (I2). */
  dropExpired(key: Uint8Array): void;
  /** The same before a request is answered; also of a hash that has lost what it asks for. */
  dropOver(request: KeyRequest): void;
  /** One request of a transaction. */
  part(request: KeyRequest): KeyReply;
}

/** The commands by the kinds of their forms in the log. */
export function byKind<Request extends KvRequest>(
  commands: readonly LoggedCommand<Request>[],
): ReadonlyMap<number, LoggedCommand<Request>> {
  const found = new Map<number, LoggedCommand<Request>>();
  for (const command of commands) {
    for (const kind of command.kinds) {
      assert(!found.has(kind), 'every kind in the log is that of one command');
      found.set(kind, command);
    }
  }
  return found;
}
