/**
 * This module determines which records must be local before a request can be decided in ecc mode, where an acting
 * primary has dropped the bytes of the segments that it has folded. Those records are decoded (a degraded read) and the
 * request restarts, because once the key is local its value may turn out to need more. In raft mode no record is ever
 * needed.
 *
 * Removing a string takes all its fragments. Any request removes a string that has expired or is broken, so every key
 * passes `neededForRemains`, and the rules for each type of request deal only with values that exist (I159).
 *
 * Reads are also verified here. Every record that the request will access is checked against what was sealed, and a
 * segment with a corrupt record is dropped, so that the record becomes needed.
 */
import { LIMITS } from '../../base/limits.js';
import { KEY_POINTER } from './collections/bucket-records.js';
import { bucketsFor, namesIn } from './collections/hash-answers.js';
import { StoredCollection } from './collections/stored-collection.js';
import { namesOf } from './operations/change-hash.js';
import { partOf } from './operations/get.js';
import { isSplice } from './operations/patch-cost.js';
import { expiryOf } from './operations/write-options.js';
import type {
  ByteRange,
  HashChange,
  FieldQuery,
  GetRequest,
  KeyRequest,
  KvRequest,
  Lifetime,
} from '../../protocol/requests.js';
import { Extents, pageBytesOf } from './segments/extents.js';
import { decodeHeadValue, fragmentBytesOf } from './segments/fragments.js';
import type { Location } from './segments/layout.js';
import type { PartitionStore } from './segments/partition-store.js';
import { patchOf } from './segments/patches.js';
import { RECORD_FRAGMENT, RECORD_COLLECTION_HEAD, RECORD_HEAD, recordBytes, RecordView } from './segments/record.js';
import type { SegmentStore } from './segments/segment-store.js';
import { tailOf } from './segments/tails.js';

/** The most splits or merges of one table for which a change decodes buckets. */
const MAX_RESIZE_STEPS = 64;

const UNKNOWN_TIME = (): number => Infinity;
const NONE: ReadonlySet<Location> = new Set();
const NO_FIELDS: FieldQuery = { type: 'fields', names: [] };
const NO_LOCATIONS: readonly Location[] = [];
const HEAD = new RecordView();

/**
 * Returns the locations of the needed records that are not local. An empty list means that the request can be decided
 * now. Its only side effect is to drop damaged segments. Scans have their own function in scan/page-needs.ts.
 * @param timeMs Returns the log time, which is not before the time at which the request is decided. Without it, any value
 *   with a TTL may be about to expire.
 */
export function recordsNeeded(store: SegmentStore, request: KvRequest, timeMs = UNKNOWN_TIME): readonly Location[] {
  switch (request.type) {
    case 'count':
    case 'flush':
    case 'scan':
      return [];
    case 'transaction': {
      let needed: Set<Location> | undefined;
      for (const { key } of request.unchanged)
        needed = addAll(needed, neededForKey(store, { type: 'inspect', key }, timeMs));
      for (const part of request.requests) needed = addAll(needed, neededForKey(store, part, timeMs));
      return listOf(needed ?? NONE);
    }
    default:
      return listOf(neededForKey(store, request, timeMs));
  }
}

function neededForKey(store: SegmentStore, request: KeyRequest, timeMs: () => number): ReadonlySet<Location> {
  const needed = neededForValue(store, request, timeMs);
  return needed.size > 0 ? needed : neededForRemains(store, request.key, timeMs);
}

/** Returns the fragments of a string that no longer exists. The key's first record must have been verified. */
function neededForRemains(store: SegmentStore, key: Uint8Array, timeMs: () => number): ReadonlySet<Location> {
  const { partition, values } = store;
  if (values.largeValues === 0) return NONE;
  const tag = partition.keyTag(key);
  const location = partition.find(tag, key, 0, key.length);
  if (location === 0 || partition.found.kind !== RECORD_HEAD) return NONE;
  partition.readAt(location, HEAD);
  const hasExpired = HEAD.expiresAtMs > 0 && HEAD.expiresAtMs <= store.clockAt(timeMs());
  return hasExpired || values.isBroken(tag, HEAD) ? neededFor(partition, key, true, false) : NONE;
}

function addAll(needed: Set<Location> | undefined, more: ReadonlySet<Location>): Set<Location> | undefined {
  if (more.size > 0) for (const location of more) (needed ??= new Set()).add(location);
  return needed;
}

/**
 * Returns the records needed for a range of a large string, whose other pages need be neither local nor verified.
 * Returns undefined if the request needs the whole value.
 */
function neededForRange(store: SegmentStore, request: KeyRequest): Set<Location> | undefined {
  const { partition, entry } = store;
  const { key } = request;
  const range = rangeOf(request, pageBytesOf(partition.table.layout));
  if (range === undefined || !partition.verifiesBytes || neededFor(partition, key, false).size > 0) return undefined;
  const patch = patchOf(store, request);
  if (request.type !== 'get' && patch === undefined) return undefined;
  if (store.lookUp(key, store.clockMs) !== 'hit' || partition.found.kind !== RECORD_HEAD) return undefined;
  const head = new RecordView();
  partition.readAt(entry.location, head);
  const { version, valueBytes } = decodeHeadValue(head);
  const { layout } = partition.table;
  // The next write of a transaction may rewrite a small string whole.
  if (patch?.isTail === true && valueBytes <= layout.fragmentAboveBytes) return undefined;
  const extents = Extents.of(partition, head);
  if (extents === undefined) return undefined;
  const [from, end] = partOf(valueBytes, range);
  const needed = new Set<Location>();
  // A write beyond the end may extend the last page.
  const spans = patch?.isTail === true ? [] : extents.spans(Math.min(from, valueBytes - 1), end);
  // An earlier write of a transaction may have moved the end to where this one begins.
  if (patch !== undefined && patch.offset + patch.value.length > valueBytes) spans.push(...tailOf(layout, extents));
  const touched = spans.map(({ number }) => number);
  // A splice may reuse any fragment that is empty.
  for (const number of isSplice(request) ? [...touched, ...extents.unlisted()] : touched) {
    const location = partition.findFragment(key, entry.tag, version, number);
    if (location !== 0 && partition.isVerified(location)) continue;
    addUnreadable(partition, partition.hash.fragmentTag(entry.tag, version, number), needed);
    if (needed.size === 0) return undefined;
  }
  return needed;
}

/** Returns the only bytes of a string that a request reads, or undefined if it may read all. */
function rangeOf(request: KeyRequest, pageBytes: number): ByteRange | undefined {
  if (request.type === 'get') return request.range;
  if (request.type === 'append') return { first: -1, last: -1 };
  if (request.type !== 'overwrite') return undefined;
  const { offset, value, removedBytes } = request;
  if (removedBytes === undefined) return { first: offset, last: offset + value.length };
  // A splice that leaves less than a page of its fragments merges them with a neighbour.
  return { first: Math.max(0, offset - pageBytes), last: offset + removedBytes + pageBytes };
}

/** Returns the records that the request needs if the key's value exists. They include its first record. */
function neededForValue(store: SegmentStore, request: KeyRequest, timeMs: () => number): ReadonlySet<Location> {
  const { partition } = store;
  if (request.type === 'inspect') return neededFor(partition, request.key, false);
  if (request.type === 'expire' && request.returnValue !== true)
    return neededForLifetime(store, request.key, timeMs, request.lifetime);
  const rangeRecords = neededForRange(store, request);
  if (rangeRecords !== undefined) return rangeRecords;
  if (request.type === 'change-hash') {
    const needed = neededForChange(partition, request.key, request.change);
    return partition.table.droppedCount === 0 ? needed : addForResizing(store, request.key, request.change, needed);
  }
  if (request.type === 'get' && request.hash !== undefined)
    return neededForQuery(partition, request.key, isOnlyDescribed(store, request) ? NO_FIELDS : request.hash);
  if (request.type === 'get' && isOnlyDescribed(store, request) && store.entry.mayHaveCompressedPages) return NONE;
  const replaces = request.type === 'set' && !request.returnOld;
  return neededFor(partition, request.key, true, !replaces);
}

/**
 * Returns the records needed to give a key another lifetime. Its first record suffices, unless that removes the value,
 * or the value gains or loses its TTL under a head without a summary.
 */
function neededForLifetime(
  { partition, clockOffsetMs }: SegmentStore,
  key: Uint8Array,
  timeMs: () => number,
  lifetime: Lifetime,
): ReadonlySet<Location> {
  const first = neededFor(partition, key, false);
  if (first.size > 0 || (!partition.verifiesBytes && partition.table.droppedCount === 0)) return first;
  const { found } = partition;
  if (partition.find(partition.keyTag(key), key, 0, key.length) === 0 || found.kind !== RECORD_HEAD) return NONE;
  const before = { version: found.version, expiresAtMs: found.expiresAtMs || Infinity };
  const isSummarized = fragmentBytesOf(found) !== undefined;
  const now = { timeMs: timeMs(), clockOffsetMs, expiryPause: undefined };
  const afterMs = expiryOf(lifetime, before, now);
  const isRemoved = afterMs <= now.timeMs;
  const isCounted = !isSummarized && Number.isFinite(before.expiresAtMs) !== Number.isFinite(afterMs);
  return isRemoved || isCounted ? neededFor(partition, key, true, false) : NONE;
}

function isOnlyDescribed(store: SegmentStore, { key, ifLarge }: GetRequest): boolean {
  if (ifLarge !== 'describe' || neededFor(store.partition, key, false).size > 0) return false;
  return store.lookUp(key, store.clockMs) === 'hit' && store.entry.valueBytes > LIMITS.largeValueBytes;
}

/** Returns the records needed to read a whole hash. */
export function neededForFields(partition: PartitionStore, key: Uint8Array): ReadonlySet<Location> {
  return neededForQuery(partition, key, { type: 'all' });
}

function neededForQuery(partition: PartitionStore, key: Uint8Array, query: FieldQuery): ReadonlySet<Location> {
  if (query.type !== 'any') return neededForHash(partition, key, query);
  const stringRecords = neededFor(partition, key, true);
  return stringRecords.size > 0 ? stringRecords : neededForFields(partition, key);
}

function neededForChange(partition: PartitionStore, key: Uint8Array, change: HashChange): ReadonlySet<Location> {
  if (change.type === 'rename') {
    return new Set([
      ...neededFor(partition, key, true),
      ...neededForHash(partition, change.from, { type: 'fields', names: [] }),
    ]);
  }
  const needed = neededForQuery(partition, key, { type: 'fields', names: namesOf(change) });
  if (change.type !== 'sweep' || needed.size > 0) return needed;
  if (partition.find(partition.keyTag(key), key, 0, key.length) === 0 || !partition.found.hasExpiringFields)
    return NONE;
  const at = new StoredCollection(partition, key, partition.found).sweep?.position ?? 0;
  return neededForQuery(partition, key, { type: 'some', at });
}

/**
 * Adds the buckets of overdue splits and merges. A change skips those whose buckets are not local, so a collection that
 * grows during an outage would otherwise get ever larger buckets.
 */
function addForResizing(
  { partition, hashes }: SegmentStore,
  key: Uint8Array,
  change: HashChange,
  others: ReadonlySet<Location>,
): ReadonlySet<Location> {
  const location = partition.find(partition.keyTag(key), key, 0, key.length);
  if (change.type === 'rename' || location === 0 || partition.found.kind !== RECORD_COLLECTION_HEAD) return others;
  if (!partition.isVerified(location)) return others;
  const hash = new StoredCollection(partition, key, partition.found);
  const steps = Math.min(MAX_RESIZE_STEPS, 2 + 2 * namesOf(change).length);
  const needed = new Set(others);
  for (const bucket of hashes.draft(key, hash, 0).overdueBuckets(steps))
    for (const tag of hash.unreadableTags(bucket, [])) addUnreadable(partition, tag, needed);
  return needed;
}

/** Returns the records needed to find the hash at `key` and to answer the query. */
function neededForHash(partition: PartitionStore, key: Uint8Array, query: FieldQuery): ReadonlySet<Location> {
  const first = neededFor(partition, key, false);
  if (first.size > 0 || (!partition.verifiesBytes && partition.table.droppedCount === 0)) return first;
  const tag = partition.keyTag(key);
  if (partition.find(tag, key, 0, key.length) === 0 || partition.found.kind !== RECORD_COLLECTION_HEAD) return first;
  const hash = new StoredCollection(partition, key, partition.found);
  const needed = new Set<Location>();
  // The key pointer is replaced by the next rename, and deleted when the collection becomes small again.
  if (hash.head?.origin !== undefined && hash.records !== undefined)
    addUnreadable(partition, hash.records.tagOf(KEY_POINTER), needed);
  for (const bucket of bucketsFor(hash, query)) {
    for (const bucketTag of hash.unreadableTags(bucket, namesIn(query))) addUnreadable(partition, bucketTag, needed);
  }
  return needed;
}

/** Converts the set to a list, without allocating in the common case of a small local value. */
function listOf(needed: ReadonlySet<Location>): readonly Location[] {
  return needed.size === 0 ? NO_LOCATIONS : [...needed];
}

/**
 * Returns the records needed to find the record of `key` and, with `withFragments`, all of its value.
 * @param readsContent If it is false, only the headers of the fragments are verified.
 */
export function neededFor(
  partition: PartitionStore,
  key: Uint8Array,
  withFragments: boolean,
  readsContent = true,
): ReadonlySet<Location> {
  if (!partition.verifiesBytes && partition.table.droppedCount === 0) return NONE;
  const tag = partition.keyTag(key);
  const location = partition.find(tag, key, 0, key.length);
  const isHere = location !== 0 && partition.isReadable(location);
  if (isHere && !(withFragments && partition.found.kind === RECORD_HEAD)) return NONE;
  if (!isHere && partition.index.first(tag) === 0) return NONE;
  const needed = new Set<Location>();
  if (!isHere) {
    addUnreadable(partition, tag, needed);
    return needed;
  }
  const { version, count, valueBytes } = decodeHeadValue(partition.found);
  // The content of a long string is read only in ranges, for which `neededForRange` drops damaged segments.
  const verifiedBytes =
    !readsContent || valueBytes > LIMITS.maxValueBytes ? recordBytes(RECORD_FRAGMENT, key.length, 0, false) : undefined;
  for (let number = 0; number < count; number++) {
    const fragment = partition.findFragment(key, tag, version, number);
    if (fragment !== 0 && (partition.isVerified(fragment, verifiedBytes) || partition.isReadable(fragment))) continue;
    addUnreadable(partition, partition.hash.fragmentTag(tag, version, number), needed);
  }
  return needed;
}

/**
 * Adds all unreadable records with the tag. Any of them may be the wanted record, if its bytes are not
 * local or a bit of its key has flipped.
 */
function addUnreadable(partition: PartitionStore, tag: number, needed: Set<Location>): void {
  const { index } = partition;
  for (let location: Location = index.first(tag); location !== 0; location = index.next(tag)) {
    if (!partition.isReadable(location)) needed.add(location);
  }
}
