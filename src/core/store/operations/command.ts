/**
 * This module defines what the store needs to know about a command: how it is validated, what it costs, how it is
 * executed, and how it is encoded in the log of raft mode. Each command has a file in this directory, and
 * key-commands.ts and commands.ts list them. requests.ts defines the requests and replies.
 */
import { assert } from '../../../base/assert.js';
import type { ByteReader } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import type { Collection } from '../../../protocol/collection.js';
import type { CollectionDraft } from '../collections/collection-draft.js';
import type { DocumentKind } from '../../../protocol/data-types.js';
import type { ExpiryPause } from '../log/expiry-pause.js';
import type { KeyReply, ReadReply, Rejection, WriteReply } from '../../../protocol/replies.js';
import type { KeyRequest, KeyWrite, KvRequest, ReadRequest, RequestOf } from '../../../protocol/requests.js';
import type { SegmentStore } from '../segments/segment-store.js';
import type { StoredEntry } from '../segments/stored-entry.js';
import type { FragmentRun } from '../segments/values.js';
import type { CurrentValue } from './write-options.js';

/** The writes that may be part of a transaction. */
export type SingleWrite = Exclude<KeyWrite['type'], 'transaction'>;

export interface HexRule {
  /** Is called when an addition finds a hexadecimal value, and returns whether that counts as a number. */
  admitHex(): boolean;
}

// These are methods, whose parameters are bivariant, so that one table can hold all commands.
export interface LoggedCommand<Request extends KvRequest> {
  /**
   * The first bytes of the command's log encodings. They are stored on disk, and must never be changed or reassigned.
   * write-batch.ts uses 7 to 9, 18 and 31 to 34.
   */
  readonly kinds: readonly number[];
  /** Writes the kind, followed by everything needed to decode the request. */
  encode(writer: ByteWriter, request: Request): void;
  /**
   * Decodes the bytes after the kind. Keys and values are views of the input. Throws MalformedBytes on invalid input.
   */
  decode(reader: ByteReader, kind: number): Request;
}

/** A command that may be part of a transaction. */
export interface KeyCommand<Request extends KvRequest> extends LoggedCommand<Request> {
  /**
   * What the command writes. With `lifetime`, only the head of a large value is rewritten. With `fields`, some fields
   * of a hash change and the others stay.
   */
  readonly writes: 'value' | 'fields' | 'lifetime' | 'nothing';
  /**
   * Returns the maximum number of bytes written or, for fields, added.
   * @param before The length of the key's current value, or 0 if it has none.
   */
  writtenBytes(request: Request, before: number): number;
  /** Returns the maximum length of the value in the reply. */
  replyBytes(request: Request, before: number): number;
}

/**
 * A write, which is decided on the newest state of its keys and applied atomically. A write that cannot be applied
 * returns a rejection and changes no value.
 */
export interface WriteCommand<Request extends KeyWrite> extends LoggedCommand<Request> {
  decide(keys: StoreKeys, request: Request): WriteReply;
}

export interface ReadCommand<Request extends ReadRequest> {
  /**
   * Executes the read. The caller owns everything in the reply.
   * @param nowMs The time from which the remaining TTL is computed. The store's clock decides which keys exist.
   */
  decide(keys: StoreKeys, request: Request, nowMs: number): ReadReply;
}

export type KeyWriteCommand<Type extends SingleWrite> = KeyCommand<RequestOf<Type>> & WriteCommand<RequestOf<Type>>;
export type KeyReadCommand<Type extends 'get' | 'inspect'> = KeyCommand<RequestOf<Type>> & ReadCommand<RequestOf<Type>>;

/** A write that needs no more of its key than an overlay provides. */
export type ValueWriteCommand<Type extends SingleWrite> = KeyCommand<RequestOf<Type>> & {
  decide(keys: ValueKeys, request: RequestOf<Type>): WriteReply;
};

/**
 * The state that string commands and generic key commands read and change. It is provided by a store or by an overlay
 * (overlay/overlay-key.ts).
 */
export interface ValueKeys extends HexRule {
  /** The storage operations. `entry` is the last result of `find`. */
  readonly segments: Pick<SegmentStore, 'delete' | 'setExpiry' | 'dropRun' | 'maxValueBytes'> & {
    readonly entry: Pick<StoredEntry, 'value' | 'copyOfValue' | 'part' | 'valueBytes'>;
  };
  /** The store's clock. */
  readonly timeMs: number;
  /** What is added to an absolute time of a client to get a time of the store's clock (log-clock.ts). */
  readonly clockOffsetMs: number;
  readonly expiryPause: ExpiryPause | undefined;
  /** Returns the key's current state. */
  find(key: Uint8Array): CurrentValue | undefined;
  /** Like `find`, but throws WRONG_TYPE unless the key holds a string, or with `as` such a document. */
  findString(key: Uint8Array, as?: DocumentKind): CurrentValue | undefined;
  /**
   * Stores a value and returns its version.
   * @param isCompressed Whether the value is already compressed, as in a set request.
   */
  put(key: Uint8Array, value: Uint8Array, expiresAtMs: number, isCompressed?: boolean, as?: DocumentKind): number;
  /** Writes a part of a string without rewriting the rest. Returns undefined, without effect, if it cannot. */
  tryPatch(request: RequestOf<'append' | 'overwrite'>): WriteReply | undefined;
  /** Like `put`, for a value that has been written in fragments. */
  putRun(run: FragmentRun, expiresAtMs: number, as?: DocumentKind): number;
}

/** The state that any command reads and changes (kv-decisions.ts). */
export interface StoreKeys extends ValueKeys {
  /** The current store. */
  readonly segments: SegmentStore;
  /** Whether the log holds requests, as in raft mode, rather than the records that they write. */
  readonly logsRequests: boolean;
  /** Records that a get has found the value that `segments.entry` describes. */
  onHit(): void;
  /**
   * Changes the key's hash, or creates one (SegmentStore.editHash). The returned `version` is its version afterwards,
   * or 0 if it does not exist.
   * @param changedBytes The sizes of the affected fields.
   * @param of The kind of collection; a hash by default.
   */
  editHash<Result>(
    key: Uint8Array,
    changedBytes: readonly number[],
    edit: (draft: CollectionDraft) => Result,
    of?: Collection,
  ): { readonly result: Result; readonly version: number };
  /**
   * Renames a collection like `SegmentStore.renameHash`. Returns the resulting version of `to`, or 0 if it does not
   * exist.
   */
  renameHash(from: Uint8Array, to: Uint8Array): number;
  /** Runs `work`, and returns any refusal that it throws as a rejection. */
  attempt<Result>(work: () => Result): Result | Rejection;
  /** Removes the key if it has expired, where a write is required to do that (I2). */
  dropExpired(key: Uint8Array): void;
  /**
   * Removes an expired key before a request is answered, and also a hash that has lost the part that the request needs.
   */
  dropExpiredKeysOf(request: KeyRequest): void;
  /** Executes one request of a transaction. */
  part(request: KeyRequest): KeyReply;
}

/** Indexes the commands by the kinds of their log encodings. */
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
