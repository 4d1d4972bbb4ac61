/**
 * This module executes hash changes within a transaction. Consecutive changes to one hash are written once. The total
 * size of all writes is computed before anything is done, because a bucket may be rewritten many times and everything
 * goes into one log entry.
 */
import { bytesEqual, toLatin1 } from '../../../base/bytes.js';
import { appended, NO_ITEMS } from '../../../base/short-lists.js';
import type { Collection } from '../../../protocol/collection.js';
import { largeBytesFor, stepsFor } from '../collections/bucket-sizes.js';
import { BucketMissing, type CollectionDraft } from '../collections/collection-draft.js';
import { type HashCost, inlineBytesFor, NO_COST } from '../collections/collection-store.js';
import { decodeHashHead } from '../collections/hash-head.js';
import type { KeyReply } from '../../../protocol/replies.js';
import type { HashChange, KeyRequest } from '../../../protocol/requests.js';
import { RECORD_BUCKET, RECORD_COLLECTION_HEAD, recordBytes } from '../segments/record.js';
import type { SegmentStore } from '../segments/segment-store.js';
import { applyChange, changedBytes } from './change-hash.js';
import type { StoreKeys } from './command.js';

type ChangeHash = Extract<KeyRequest, { readonly type: 'change-hash' }>;
type Run = readonly [ChangeHash, ...ChangeHash[]];

const NO_RUNS = { ...NO_COST, growth: 0, overflowBytes: 0 } as const;

/** Returns the requests in order, grouping consecutive changes to one hash. */
function runsOf(requests: readonly KeyRequest[]): readonly (KeyRequest | Run)[] {
  let parts: readonly (KeyRequest | Run)[] = NO_ITEMS;
  let run: [ChangeHash, ...ChangeHash[]] | undefined;
  for (const request of requests) {
    const isChange = request.type === 'change-hash' && request.change.type !== 'rename';
    if (isChange && run !== undefined && isSameHash(run[0], request)) run.push(request);
    else {
      run = isChange ? [request] : undefined;
      parts = appended(parts, run ?? request);
    }
  }
  return parts;
}

function isSameHash(one: ChangeHash, other: ChangeHash): boolean {
  return (one.change.of ?? 'hash') === (other.change.of ?? 'hash') && bytesEqual(one.key, other.key);
}

const isRun = (part: KeyRequest | Run): part is Run => Array.isArray(part);

/** Executes requests whose cost is known to be within the limits. */
export function executeAll(keys: StoreKeys, requests: readonly KeyRequest[]): readonly KeyReply[] {
  let replies: readonly KeyReply[] = NO_ITEMS;
  const parts = runsOf(requests);
  keys.segments.hashes.asOneRequest(parts.filter(isRun).length, () => {
    for (const part of parts) {
      if (!isRun(part)) replies = appended(replies, keys.part(part));
      else if (part.length === 1) replies = appended(replies, keys.part(part[0]));
      else for (const reply of changeAsBatch(keys, part)) replies = appended(replies, reply);
    }
  });
  return replies;
}

/** Signals that the hash is deleted between two changes, and its TTL with it. */
class DeletedMidRun extends Error {}

function changeAsBatch(keys: StoreKeys, run: Run): readonly KeyReply[] {
  try {
    return writeOnce(keys, run);
  } catch (error) {
    if (!(error instanceof DeletedMidRun)) throw error;
    return run.map((request) => keys.part(request));
  }
}

function writeOnce(keys: StoreKeys, run: Run): readonly KeyReply[] {
  const changes = run.map(({ change }) => change);
  const reply = keys.attempt(() => {
    const { result, version } = keys.editHash(
      run[0].key,
      changes.flatMap(changedBytes),
      (draft) =>
        changes.map((change, i) => {
          const changed = applyChange(draft, change, keys);
          if (draft.fieldCount === 0 && i < changes.length - 1) throw new DeletedMidRun();
          return changed;
        }),
      run[0].change.of,
    );
    // The hash has existed until the last change, even if it was never stored (I180 b).
    if (version === 0) keys.segments.values.keyEvents?.watch.misses.onWritten(run[0].key);
    return result.map((each): KeyReply => ('type' in each ? each : { type: 'change-hash', ...each, version }));
  });
  // Some of the requests may succeed alone.
  return 'type' in reply ? run.map((request) => keys.part(request)) : reply;
}

/**
 * Returns the most that the hash changes can write, whatever else is done to their keys, and how much the hashes grow.
 * It changes nothing.
 */
export function costOfRuns(
  store: SegmentStore,
  requests: readonly KeyRequest[],
): HashCost & { readonly growth: number; readonly overflowBytes: number } {
  if (!requests.some(({ type }) => type === 'change-hash')) return NO_RUNS;
  const parts = runsOf(requests);
  return store.hashes.asOneRequest(parts.filter(isRun).length, () => costOfParts(store, parts));
}

function costOfParts(store: SegmentStore, parts: readonly (KeyRequest | Run)[]): ReturnType<typeof costOfRuns> {
  // Null marks a key that has been deleted or overwritten.
  const drafts = new Map<string, CollectionDraft | null>();
  let [bytes, records, growth, overflowBytes] = [0, 0, 0, 0];
  for (const part of parts) {
    if (!isRun(part)) {
      if (part.type === 'change-hash' && part.change.type === 'rename') {
        // This covers the head record, at the largest size that earlier changes may give it, and a key pointer.
        const keyBytes = part.key.length + originOf(store, part.change.from).length;
        bytes += 2 * recordBytes(RECORD_BUCKET, keyBytes, store.partition.table.layout.fragmentAboveBytes, true);
        records += 2;
      }
      if (part.type === 'delete' || part.type === 'set') drafts.set(toLatin1(part.key), null);
      continue;
    }
    const [
      {
        key,
        change: { of },
      },
    ] = part;
    const changes = part.map(({ change }) => change);
    const name = toLatin1(key);
    let draft = drafts.get(name) ?? draftOf(store, key, of, drafts.has(name));
    const steps = stepsFor(changes.flatMap(changedBytes), largeBytesFor(store.partition.table.layout, key));
    const before = draft.valueBytes;
    if (!dryRun(store, draft, steps, changes)) dryRun(store, (draft = draftOf(store, key, of, true)), steps, changes);
    drafts.set(name, draft);
    const written = draft.touchedBuckets;
    const empty = recordBytes(RECORD_BUCKET, Math.max(key.length, originOf(store, key).length), 0, true);
    // The head record is written too.
    bytes += draft.touchedBytes + (written + 2) * empty;
    if (draft.hasUntouchedRoot) bytes += inlineBytesFor(store.partition.table.layout);
    overflowBytes += draft.touchedOverflowBytes + draft.touchedOverflowRecords * empty;
    records += written + 1 + draft.touchedOverflowRecords;
    growth += Math.max(0, draft.valueBytes - before) + (before === 0 && draft.fieldCount > 0 ? empty : 0);
  }
  return { bytes: bytes + overflowBytes, records, grows: growth > 0, growth, overflowBytes };
}

/** Returns the key that a collection's buckets carry. */
function originOf(store: SegmentStore, key: Uint8Array): Uint8Array {
  const { found } = store.partition;
  const isLarge = store.lookUp(key, store.clockMs) === 'hit' && found.kind === RECORD_COLLECTION_HEAD;
  return (isLarge ? decodeHashHead(found).origin : undefined) ?? key;
}

/**
 * Returns a draft for a dry run of changes on the hash at `key`, or on an empty hash.
 * @param isNew Whether to start empty regardless of what is stored.
 */
function draftOf(store: SegmentStore, key: Uint8Array, of: Collection | undefined, isNew: boolean): CollectionDraft {
  const exists = !isNew && store.lookUp(key, store.clockMs) === 'hit' && store.entry.isHash;
  return store.hashes.draft(key, exists ? store.hashes.found(key) : undefined, 0, of);
}

/**
 * Applies the changes to the draft. Returns false if part of the hash is lost, in which case the hash is deleted and a
 * new one starts.
 */
function dryRun(store: SegmentStore, draft: CollectionDraft, steps: number, changes: readonly HashChange[]): boolean {
  try {
    draft.begin(steps);
    for (const change of changes) applyChange(draft, change, store.limiter);
    return true;
  } catch (error) {
    if (error instanceof BucketMissing) return false;
    throw error;
  }
}
