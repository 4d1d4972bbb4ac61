/**
 * Describes locked keys to the coordinator. A snapshot includes what a command is likely to need, which saves round trips:
 * all of a small value, and the pages at both ends of a large list, sorted set or stream.
 */
import { type ByteReader, MalformedBytes } from '../../base/byte-reader.js';
import type { ByteWriter } from '../../base/byte-writer.js';
import { ByteSlab, EMPTY_BYTES, fromLatin1 } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import { unlessUndecodable } from '../../core/compression/undecodable-value.js';
import { type Collection, collectionNumber, collectionOf } from '../../protocol/collection.js';
import { STATE_FIELD } from '../../core/store/collections/bucket-tables.js';
import { encodeFields, type Field } from '../../protocol/fields.js';
import { type DocumentKind, documentNumber, documentOf } from '../../protocol/data-types.js';
import { wallExpiry } from '../../core/store/operations/write-options.js';
import { type FieldReader, type ReadReply, throwIfUndecodable } from '../../protocol/replies.js';
import type { GetRequest, KeyRequest, ReadRequest } from '../../protocol/requests.js';
import type { SegmentStore } from '../../core/store/segments/segment-store.js';
import { CountedBTree } from '../../core/types/counted-btree.js';

export interface KeySnapshot {
  readonly version: number;
  readonly expiresAtMs: number | null;
  readonly valueBytes: number;
  /** A string has neither `of` nor `as`. */
  readonly of: Collection | undefined;
  readonly as?: DocumentKind | undefined;
  readonly fieldCount: number;
  /** How many of those have expired, and await their sweep. */
  readonly expiredCount?: number | undefined;
  /** The number of clients that are blocked on the key. */
  readonly consumers: number;
  /** The age of its reservation for them, if it has one. */
  readonly reservedMs?: number | undefined;
  /** The value or all fields if `isWhole`, and otherwise some fields. */
  readonly content: Uint8Array;
  readonly isWhole: boolean;
}

/** A page has at least half of `NEARBY_ELEMENTS` such elements. */
const SMALL_ELEMENT_BYTES = 14;
const NEARBY_ELEMENTS = 32;

const SLAB = new ByteSlab();

export function fullRead(key: Uint8Array, of: Collection | undefined, as?: DocumentKind): GetRequest {
  if (as !== undefined) return { type: 'get', key, as };
  return of === undefined ? { type: 'get', key } : { type: 'get', key, hash: { type: 'all', of } };
}

/** A store, as ecc/partition/decisions.ts presents it. */
export interface SnapshotReader {
  read(request: ReadRequest, nowMs: number): ReadReply;
  recordsNeeded(request: KeyRequest): readonly number[];
  refersToLostData(request: KeyRequest): boolean;
  /** Whether a snapshot may go to a node that cannot decode its `expiredCount`. */
  readonly omitsExpiredCount?: boolean;
}

export interface SnapshotOptions {
  readonly nowMs: number;
  /** The size of the largest string to include, or 0 to include no content at all. */
  readonly maxBytes: number;
  /** A key with a shorter TTL is included whatever `maxBytes` is, unless it is large (I54 c). */
  readonly horizonMs?: number | undefined;
  readonly consumers: number;
  readonly reservedMs?: number | undefined;
}

/** Returns undefined for a missing key. */
export function snapshotOf(
  decisions: SnapshotReader,
  key: Uint8Array,
  { nowMs, maxBytes, horizonMs = 0, consumers, reservedMs }: SnapshotOptions,
): KeySnapshot | undefined {
  const found = decisions.read({ type: 'inspect', key, opens: true }, nowMs);
  throwIfUndecodable(found);
  if (found.type !== 'inspect' || !found.found) return undefined;
  const { version, expiresAtMs, valueBytes, of, as, fieldCount = 0, reader } = found;
  const read = fullRead(key, of, as);
  const isCopied = (found.ttlMs ?? Infinity) < horizonMs && valueBytes <= LIMITS.largeValueBytes;
  const isSmall =
    isCopied || valueBytes <= (of === undefined ? maxBytes : Math.min(maxBytes, THRESHOLDS.snapshotCollectionBytes));
  const isLocal = isSmall && decisions.recordsNeeded(read).length === 0 && !decisions.refersToLostData(read);
  const fullValue = isLocal ? decisions.read(read, nowMs) : undefined;
  const value = fullValue?.type === 'get' ? fullValue.value : null;
  const hasTree = !isSmall && maxBytes > 0 && reader !== undefined && of !== 'hash' && of !== 'set';
  const content = value ?? (hasTree ? encodeFields(endPagesOf(reader, of, valueBytes)) : EMPTY_BYTES);
  const isWhole = value !== null;
  const expiredCount =
    found.expiredCount === 0 || decisions.omitsExpiredCount === true ? undefined : found.expiredCount;
  return {
    version,
    expiresAtMs,
    valueBytes,
    of,
    as,
    fieldCount,
    expiredCount,
    consumers,
    reservedMs,
    content,
    isWhole,
  };
}

/** The fast path of `snapshotOf` for a small string or document that has not expired. */
export function trySnapshotOfString(
  store: SegmentStore,
  key: Uint8Array,
  maxBytes: number,
  consumers: number,
): KeySnapshot | undefined {
  if (store.peek(key) !== 'hit') return undefined;
  const { entry } = store;
  const { version, valueBytes, tag, document: as } = entry;
  if (valueBytes > maxBytes) return undefined;
  const expiresAtMs = wallExpiry(entry.expiresAtMs || Infinity, store.clockOffsetMs);
  const content = unlessUndecodable(() => entry.copyOfValue(SLAB));
  if (content === undefined) return undefined;
  store.touchTag(tag);
  return { version, expiresAtMs, valueBytes, of: undefined, as, fieldCount: 0, consumers, content, isWhole: true };
}

function endPagesOf(reader: FieldReader, of: Collection | undefined, valueBytes: number): readonly Field[] {
  const fields: Field[] = [];
  const get = (text: string): Uint8Array | undefined => {
    const name = fromLatin1(text);
    const value = reader.field(name) ?? undefined;
    if (value !== undefined && value.length <= THRESHOLDS.snapshotCollectionBytes) fields.push({ name, value });
    return value;
  };
  get(STATE_FIELD);
  try {
    const readOnly = { allowsLargeElements: true, get, set: () => undefined, delete: () => undefined };
    const tree = new CountedBTree(readOnly, { isSorted: false });
    tree.at(0);
    tree.at(tree.count - 1);
    // The consumers of a list of ids share an attempt, and together often reach the next page.
    if (of === 'list' && valueBytes < tree.count * SMALL_ELEMENT_BYTES)
      for (const rank of [NEARBY_ELEMENTS, tree.count - 1 - NEARBY_ELEMENTS]) tree.at(rank);
  } catch (error) {
    // A page is not local or is damaged. A command that needs it asks for it, which rebuilds it or reports the damage.
    if (!(error instanceof DcacheError || error instanceof MalformedBytes)) throw error;
  }
  return fields;
}

/** Stands for a missing key on which clients are blocked. */
const AWAITED_KIND = 255;
/** Precedes the absence of a missing key that is watched, and then its kind. */
const WATCHED_KIND = 254;
/** The flags of a snapshot. */
const FULL_VALUE = 1;
const RESERVED = 2;
const HAS_EXPIRED = 128;
/** The number of a document's kind is in the bits between the flags. */
const DOCUMENT_SHIFT = 2;

/** @param absence See watched-misses.ts. */
export function writeSnapshot(
  writer: ByteWriter,
  snapshot: KeySnapshot | undefined,
  isAwaited = false,
  absence?: number,
): void {
  if (snapshot === undefined && absence !== undefined) writer.uint8(WATCHED_KIND).varint(absence);
  if (snapshot === undefined) return void writer.uint8(isAwaited ? AWAITED_KIND : 0);
  const { version, expiresAtMs, valueBytes, of, fieldCount, consumers, reservedMs, content, isWhole } = snapshot;
  writer.uint8(of === undefined ? 1 : 2 + collectionNumber(of)).varint(version);
  writer.varint(expiresAtMs === null ? 0 : expiresAtMs + 1).varint(valueBytes);
  writer.varint(fieldCount).varint(consumers).lengthAndBytes(content);
  const { expiredCount = 0 } = snapshot;
  const flags =
    (isWhole ? FULL_VALUE : 0) | (reservedMs === undefined ? 0 : RESERVED) | (expiredCount > 0 ? HAS_EXPIRED : 0);
  writer.uint8(flags | (documentNumber(snapshot.as) << DOCUMENT_SHIFT));
  if (reservedMs !== undefined) writer.varint(Math.ceil(reservedMs));
  if (expiredCount > 0) writer.varint(expiredCount);
}

export function readSnapshot(
  reader: ByteReader,
  onAwaited?: () => void,
  onAbsence?: (absence: number) => void,
): KeySnapshot | undefined {
  let kind = reader.uint8();
  if (kind === WATCHED_KIND) {
    const absence = reader.varint();
    onAbsence?.(absence);
    kind = reader.uint8();
  }
  if (kind === AWAITED_KIND) return void onAwaited?.();
  if (kind === 0) return undefined;
  const [version, end, valueBytes] = [reader.varint(), reader.varint(), reader.varint()];
  const [fieldCount, consumers] = [reader.varint(), reader.varint()];
  const [content, flags] = [reader.lengthAndBytes(), reader.uint8()];
  return {
    version,
    expiresAtMs: end === 0 ? null : end - 1,
    valueBytes,
    of: kind === 1 ? undefined : collectionOf(kind - 2),
    as: documentOf((flags & ~HAS_EXPIRED) >> DOCUMENT_SHIFT),
    fieldCount,
    consumers,
    reservedMs: (flags & RESERVED) === 0 ? undefined : reader.varint(),
    expiredCount: (flags & HAS_EXPIRED) === 0 ? undefined : reader.varint(),
    content,
    isWhole: (flags & FULL_VALUE) !== 0,
  };
}
