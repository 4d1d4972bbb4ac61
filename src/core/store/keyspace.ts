/** The keys as a command sees them. Every access is synchronous; one that lacks bytes aborts the command, which reruns. */
import { EMPTY_BYTES } from '../../base/bytes.js';
import type { Collection } from '../../protocol/collection.js';
import type { KeyReply } from '../../protocol/replies.js';
import type { KeyRequest } from '../../protocol/requests.js';

/** The reply to a request that was not rejected. */
export type KeyAnswer = Exclude<KeyReply, { readonly type: 'rejected' }>;
export type RequestOfType<Type extends KeyRequest['type']> = Extract<KeyRequest, { readonly type: Type }>;
export type AnswerTo<Type extends KeyRequest['type']> = Extract<KeyAnswer, { readonly type: Type }>;

/** The rank indexes (types/rank-index.ts) of one state of a collection's main B-tree, by the branch's page number. */
export interface BranchMemo {
  get(number: number): object | undefined;
  /** May keep the index. */
  offer(number: number, index: object): void;
}

/** Fields by their names in Latin-1. Values are shared and must not be modified. */
export interface Fields {
  /** Whether all nodes read the trees that large elements need (types/counted-btree.ts). */
  readonly allowsLargeElements: boolean;
  /** Whether a field cannot be read back once it is set. Trees may then only be appended to. */
  readonly isWriteOnly?: boolean | undefined;
  /** It is set only for a command that changes nothing. */
  readonly branches?: BranchMemo | undefined;
  get(name: string): Uint8Array | undefined;
  set(name: string, value: Uint8Array): void;
  delete(name: string): void;
  /**
   * Announces fields that will be read next, and returns the bytes that this has read. It is set only where each read
   * costs a round trip.
   */
  readonly readAhead?: ((names: readonly string[]) => number) | undefined;
}

/** The fields in which a list, sorted set or stream is stored. */
export interface CollectionFields extends Fields {
  readonly key: Uint8Array;
  /** Whether all nodes read every form of types/tree-root.ts. */
  readonly allowsCompactTrees: boolean;
  /** Keeps the changes, which are otherwise dropped when the command ends. A collection without fields is deleted. */
  save(): void;
}

/** The decoded form of a collection (types/). */
export interface OpenCollection {
  /** Whether the next command may use this object instead of decoding the collection again. */
  readonly isReusable: boolean;
}

export interface Keyspace {
  /**
   * Executes a request on one key.
   * @throws DcacheError if the request is rejected.
   */
  ask<Type extends KeyRequest['type']>(request: RequestOfType<Type>): AnswerTo<Type>;
  /**
   * Returns the decoded form of a collection. A missing key has no fields.
   * @throws DcacheError WRONG_TYPE
   */
  open<Open extends OpenCollection>(key: Uint8Array, of: Collection, decode: (fields: CollectionFields) => Open): Open;
}

const ANSWERS_FOR_MISSING_KEY: { readonly [Type in KeyRequest['type']]: AnswerTo<Type> } = {
  get: { type: 'get', value: null, version: 0 },
  inspect: { type: 'inspect', found: false, version: 0, valueBytes: 0, ttlMs: null, expiresAtMs: null },
  set: { type: 'set', applied: true, version: 0, old: null },
  delete: { type: 'delete', deleted: false },
  expire: { type: 'expire', changed: false, applied: false },
  increment: { type: 'increment', value: 0n, version: 0 },
  add: { type: 'add', value: '0', version: 0 },
  append: { type: 'append', valueBytes: 0, version: 0 },
  overwrite: { type: 'overwrite', valueBytes: 0, version: 0 },
  'change-hash': { type: 'change-hash', count: 0, value: EMPTY_BYTES, version: 0 },
};

/** Returns a placeholder for an answer that is not known yet. The reply that a command builds from it is discarded. */
export function placeholderFor<Type extends KeyRequest['type']>(request: RequestOfType<Type>): AnswerTo<Type> {
  return ANSWERS_FOR_MISSING_KEY[request.type];
}
