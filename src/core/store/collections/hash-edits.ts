/** This module changes collections in a segment store, each change in one step of its log. */
import type { Collection } from '../../../protocol/collection.js';
import { wrongTypeError } from '../../../protocol/replies.js';
import type { SegmentStore } from '../segments/segment-store.js';
import { BucketMissing, type CollectionDraft } from './collection-draft.js';
import type { HashPlan } from './collection-store.js';
import type { StoredCollection } from './stored-collection.js';

/**
 * Applies `edit` to the hash at `key` in one step, creating the hash if necessary. A hash without fields is deleted.
 * `version` is assigned if anything changed. If `edit` throws, the hash is unchanged. `edit` may be called again on an
 * empty hash if the existing one has to be evicted to free space.
 * @param steps The result of `stepsFor`.
 * @param of The kind of the existing or new collection.
 * @throws DcacheError WRONG_TYPE, VALUE_TOO_LARGE or STORE_FULL.
 */
export function editHash<Result>(
  store: SegmentStore,
  key: Uint8Array,
  version: number,
  nowMs: number,
  steps: number,
  edit: (draft: CollectionDraft) => Result,
  of: Collection = 'hash',
): { readonly result: Result; readonly isChanged: boolean } {
  store.advanceClock(nowMs);
  store.checkSizes(key, 0);
  for (;;) {
    const prepared = prepareEdit(store, key, hashToEdit(store, key, of), steps, edit, of);
    if (prepared === undefined) {
      // A bucket was lost with its segment, and the collection with it.
      store.delete(key, nowMs);
      continue;
    }
    const { before, draft, plan, result } = prepared;
    if (plan === undefined) {
      const isDeleted = draft.isChanged && before !== undefined;
      if (isDeleted) store.delete(key, nowMs);
      return { result, isChanged: isDeleted };
    }
    if (!store.hashes.makeSpace(key, before, draft, plan, store.clockMs)) continue;
    writeEdit(store, prepared, plan, version);
    return { result, isChanged: true };
  }
}

/** An edit that has been computed but not written. It is valid until the collection changes. */
export interface PreparedEdit<Result> {
  readonly key: Uint8Array;
  readonly of: Collection;
  readonly before: StoredCollection | undefined;
  readonly draft: CollectionDraft;
  /** Undefined if the edit changes nothing or removes the last field. */
  readonly plan: HashPlan | undefined;
  readonly result: Result;
}

/** Applies `edit` to a draft, and changes nothing. Returns undefined if a bucket that it needs is missing. */
export function prepareEdit<Result>(
  { hashes }: SegmentStore,
  key: Uint8Array,
  before: StoredCollection | undefined,
  steps: number,
  edit: (draft: CollectionDraft) => Result,
  of: Collection = 'hash',
): PreparedEdit<Result> | undefined {
  const draft = hashes.draft(key, before, steps, of);
  let result: Result;
  try {
    result = edit(draft);
  } catch (error) {
    if (error instanceof BucketMissing) return undefined;
    throw error;
  }
  const plan = draft.isChanged && draft.fieldCount > 0 ? hashes.plan(key, before, draft) : undefined;
  return { key, of, before, draft, plan, result };
}

/** Writes an edit for whose plan there is space. */
export function writeEdit(store: SegmentStore, edit: PreparedEdit<unknown>, plan: HashPlan, version: number): void {
  store.hashes.write(edit.key, edit.before, edit.draft, plan, version, edit.of);
  store.maintenance.afterChange(plan.bytes);
}

/**
 * Moves the collection at `from`, with its TTL, to `to`, replacing what is there. If there is no such collection, `to`
 * is deleted, as if it had been evicted after the rename.
 * @throws DcacheError KEY_TOO_LARGE or STORE_FULL.
 */
export function renameHash(store: SegmentStore, from: Uint8Array, to: Uint8Array, version: number): boolean {
  store.checkSizes(to, 0);
  const exists = (): boolean => store.lookUp(from, store.clockMs) === 'hit' && store.entry.isHash;
  const bytes = exists() ? store.hashes.renamingBytes(from, to) : 0;
  if (bytes > 0) store.allocator.makeSpace(Math.min(bytes, store.partition.table.layout.largestBytes));
  if (!exists()) {
    store.delete(to, store.clockMs);
    return false;
  }
  store.hashes.rename(store.entry.location, to, version, bytes);
  store.maintenance.afterChange(bytes);
  return true;
}

/** Returns the collection to edit, if there is one. An expired value at the key is removed. */
function hashToEdit(store: SegmentStore, key: Uint8Array, of: Collection): StoredCollection | undefined {
  const found = store.lookUp(key, store.clockMs);
  if (found === 'hit') {
    const { collection } = store.entry;
    if (collection === of) return store.hashes.found(key);
    throw wrongTypeError(collection ?? store.entry.document);
  }
  if (store.partition.find(store.partition.keyTag(key), key, 0, key.length) !== 0) store.delete(key, store.clockMs);
  return undefined;
}
