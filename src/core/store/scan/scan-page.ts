/**
 * This module produces one page of a scan over a segment store. Pages follow tag order, which does not depend on the
 * index's history (index/hash-index.ts), so a key that exists throughout is returned exactly once. A page ends at its
 * key or byte limit, even between keys of one tag. It also ends when it has examined enough of the index, in which case
 * it may be empty without being the last. It covers the database of its prefix (databases.ts), and examines only the
 * keys of that database if they are listed (index/database-tags.ts).
 *
 * In ecc mode a page also ends before the first key whose bytes are not local or are damaged; page-needs.ts returns
 * what to fetch for the next page.
 */
import { assert } from '../../../base/assert.js';
import { ByteSlab, copyInto, EMPTY_BYTES, formatLine } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { appended, NO_ITEMS } from '../../../base/short-lists.js';
import { unexpired } from '../collections/field-expiry.js';
import { databaseOf, MARK_BYTE, displayName } from '../../../protocol/databases.js';
import { IndexCursor } from '../index/hash-index.js';
import { timeLeftMs } from '../operations/write-options.js';
import { neededFor, neededForFields } from '../records-needed.js';
import { collectionEntry, type ReadReply, type ScanEntry } from '../../../protocol/replies.js';
import type { ReadRequest } from '../../../protocol/requests.js';
import type { Location } from '../segments/layout.js';
import { isKeyRecord, RECORD_COLLECTION_HEAD, RECORD_HEAD, RecordView } from '../segments/record.js';
import type { SegmentStore } from '../segments/segment-store.js';
import { compareKeys, decodePosition, encodePosition, type ScanPosition } from './scan-cursor.js';

export type ScanRequest = Extract<ReadRequest, { type: 'scan' }>;
export type ScanReply = Extract<ReadReply, { type: 'scan' }>;

const SLAB = new ByteSlab();

/**
 * Returns one scan page. The caller owns everything in the reply.
 * @param nowMs The time from which the remaining TTL is computed. The store's clock decides which keys exist.
 * @throws DcacheError VALUE_TOO_LARGE if the value of a long string is requested.
 */
export function scanPage(store: SegmentStore, request: ScanRequest, nowMs: number): ScanReply {
  const { partition } = store;
  const { databaseTags } = store.values;
  const database = databaseOf(request.prefix);
  const index = databaseTags.walk(partition.index, database);
  const listsTags = index === partition.index && databaseTags.isSmall(database);
  const maxVisits = maxVisitsOf(request);
  const start = decodePosition(request.cursor);
  const page = new Page(store, request, nowMs);
  const cursor = new IndexCursor();
  const record = new RecordView();
  let isFirst = true;
  let more = index.seek(cursor, start.tag);
  while (more) {
    const { tag } = cursor;
    if (page.visits >= maxVisits) return page.reply({ tag, after: EMPTY_BYTES });
    const after = tag === start.tag ? start.after : EMPTY_BYTES;
    let keys: readonly { readonly key: Uint8Array; readonly location: Location }[] = NO_ITEMS;
    let isHere = true;
    for (; more && cursor.tag === tag; more = index.advance(cursor)) {
      page.visits++;
      const { location } = cursor;
      if (!partition.readHeader(location, record)) {
        isHere = false;
        continue;
      }
      if (listsTags && isKeyOf(store, record, database)) databaseTags.add(record.key(), tag);
      if (isWanted(store, record, request.prefix)) {
        const key = SLAB.take(record.keyEnd - record.keyStart);
        copyInto(key, 0, record.bytes, record.keyStart, key.length);
        keys = appended(keys, { key, location });
        isHere &&= neededForValue(store, request, location, record).size === 0;
      }
    }
    if (keys.length > 1) keys = keys.toSorted((a, b) => compareKeys(a.key, b.key));
    if (!isHere) {
      assert(!isFirst, 'the records for the first tag of a page have been fetched');
      return page.reply({ tag, after });
    }
    isFirst = false;
    let last = after;
    for (const { key, location } of keys) {
      if (compareKeys(key, last) <= 0) continue;
      if (!page.add(key, tag, location)) return page.reply({ tag, after: last });
      last = key;
    }
  }
  return page.reply(undefined);
}

/** Returns how many index entries a page may examine. */
export function maxVisitsOf({ maxVisits = Infinity }: ScanRequest): number {
  return Math.min(maxVisits, LIMITS.maxScanVisits);
}

/** Returns whether the record is the first of a key that the database counts, even if it has expired. */
function isKeyOf({ partition }: SegmentStore, record: RecordView, database: number): boolean {
  if (!isKeyRecord(record.kind) || partition.isFlushed(record)) return false;
  return database === (record.bytes[record.keyStart] === MARK_BYTE ? databaseOf(record.key()) : 0);
}

class Page {
  /** The index entries examined so far. */
  visits = 0;
  private readonly store: SegmentStore;
  private readonly request: ScanRequest;
  private readonly nowMs: number;
  private readonly entries: ScanEntry[] = [];
  private bytes = 0;

  constructor(store: SegmentStore, request: ScanRequest, nowMs: number) {
    this.store = store;
    this.request = request;
    this.nowMs = nowMs;
  }

  /** Returns false if the page is full and the key was not added. The first key always fits. */
  add(key: Uint8Array, tag: number, location: Location): boolean {
    const { store, request, entries } = this;
    if (entries.length >= request.limit) return false;
    const { partition } = store;
    if (!partition.tryReadAt(location, partition.found)) partition.readHeader(location, partition.found);
    if (partition.found.kind === RECORD_HEAD) {
      // A large value that has lost a fragment no longer exists.
      if (store.values.isBroken(tag, partition.found)) return true;
      partition.readHeader(location, partition.found);
    }
    const { entry } = store;
    entry.tag = tag;
    entry.location = location;
    const { isHash, collection, document: as } = entry;
    if (as !== undefined && request.withValues && request.withHashes !== true) return true;
    if (request.withValues && entry.isLongString) throw tooLongToScan(key, entry.valueBytes, store.maxValueBytes);
    const withValue = request.withValues && (collection === undefined || entry.valueBytes <= LIMITS.maxAssembledBytes);
    if (isHash && request.withValues) {
      if (!wantsCollections(request) || (withValue && store.hashes.found(key).isBroken)) return true;
      store.lookUp(key, store.clockMs);
    }
    const bytes = key.length + (withValue ? entry.valueBytes : 0);
    if (entries.length > 0 && this.bytes + bytes > LIMITS.maxScanPageBytes) return false;
    this.bytes += bytes;
    const ttlMs = timeLeftMs(entry.expiresAtMs === 0 ? Infinity : entry.expiresAtMs, this.nowMs);
    const { version, hasExpiringFields } = entry;
    let value = withValue ? entry.copyOfValue() : EMPTY_BYTES;
    if (hasExpiringFields) value = unexpired(value, store.clockAt(this.nowMs) - store.clockOffsetMs);
    if (hasExpiringFields && withValue && value.length === 0) return true;
    const found = { key, value, version, ttlMs };
    if (request.withHashes !== true) entries.push(found);
    else if (as !== undefined) entries.push({ key, value, version, ttlMs, as });
    else entries.push(collection === undefined ? found : collectionEntry(found, collection));
    return true;
  }

  /** @param next The start of the next page, or undefined if this page is the last. */
  reply(next: ScanPosition | undefined): ScanReply {
    const { entries, visits, request } = this;
    const cursor = next === undefined ? EMPTY_BYTES : encodePosition(next);
    return { type: 'scan', entries, cursor, ...(request.maxVisits !== undefined && { visits }) };
  }
}

function wantsCollections({ withHashes, skipsCollections }: ScanRequest): boolean {
  return withHashes === true && skipsCollections !== true;
}

function tooLongToScan(key: Uint8Array, bytes: number, maxBytes: number): DcacheError {
  const problem = `the string ${formatLine(displayName(key)).slice(0, 200)} has ${bytes} bytes, and a scan returns at most ${maxBytes}`;
  return new DcacheError('VALUE_TOO_LARGE', `${problem}: read it with GETRANGE, or save all keys with dcache backup`);
}

const NONE: ReadonlySet<Location> = new Set();

/** Returns the records that are missing for the value of a wanted key, whose header is in `record`. */
export function neededForValue(
  { partition }: SegmentStore,
  request: ScanRequest,
  location: Location,
  record: RecordView,
): ReadonlySet<Location> {
  if (!request.withValues) return NONE;
  if (!partition.tryReadAt(location, record)) return new Set([location]);
  if (record.kind === RECORD_HEAD) return neededFor(partition, record.key().slice(), true);
  const readsFields = record.kind === RECORD_COLLECTION_HEAD && wantsCollections(request);
  return readsFields ? neededForFields(partition, record.key().slice()) : NONE;
}

export function isWanted(store: SegmentStore, record: RecordView, prefix: Uint8Array): boolean {
  if (!isKeyRecord(record.kind) || store.partition.isFlushed(record)) return false;
  if (record.expiresAtMs > 0 && record.expiresAtMs <= store.clockMs) return false;
  if (record.keyEnd - record.keyStart < prefix.length) return false;
  for (let i = 0; i < prefix.length; i++) if (record.bytes[record.keyStart + i] !== prefix[i]) return false;
  return record.bytes[record.keyStart] !== MARK_BYTE || databaseOf(prefix) > 0 || databaseOf(record.key()) === 0;
}
