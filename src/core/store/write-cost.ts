/**
 * This module computes an upper bound on a write's memory cost before it is decided. In ecc mode a write is admitted
 * only if all members have memory for it (memory/node-memory.ts). The cost covers the records, the segments that
 * they require, the index and the log.
 */
import { LIMITS } from '../../base/limits.js';
import { type HashCost, NO_COST } from './collections/collection-store.js';
import { blockBytesOf, MAX_BLOCK_RATIO } from './compression/blocks.js';
import { prepareChange } from './operations/change-hash.js';
import { costOfRuns } from './operations/hash-runs.js';
import { keyCommandOf } from './operations/key-commands.js';
import { costOfPatches } from './operations/patch-cost.js';
import { growthOfReplacements, type MeasureSet } from './operations/replacements.js';
import { growthOfAll, valueSteps, withoutLastDeletes } from './operations/transaction.js';
import type { KeyRequest, KeyWrite } from '../../protocol/requests.js';
import { HEAD_VALUE_BYTES } from './segments/fragments.js';
import { type Patch, patchOf, priceOfPatch } from './segments/patches.js';
import { RECORD_HEAD, RECORD_VALUE, recordBytes } from './segments/record.js';
import { segmentCharge } from './segments/segment.js';
import type { SegmentStore } from './segments/segment-store.js';
import { MIN_FRAGMENT_BYTES, Values } from './segments/values.js';

/**
 * The fixed cost of a write: the log entry with its objects and header, the references to superseded records, and index
 * entries.
 */
const FIXED_BYTES = 1024;
/** The maximum cost of a set beyond its key and value, if its record fits in the open segment. */
export const SMALL_SET_BYTES = FIXED_BYTES + 32;
/** The equivalent of FIXED_BYTES for each new or superseded fragment. */
const FRAGMENT_BYTES = 128;
/**
 * The log cost of a value that is written in pieces (actors/ecc/partition/large-writes.ts). Each piece is admitted
 * separately, and the log releases what has been applied.
 */
const LOGGED_PIECES_BYTES = 4 * LIMITS.valuePieceBytes;

type ChangeHash = Extract<KeyRequest, { readonly type: 'change-hash' }>;

export interface WriteCost {
  /** The cost in bytes, or 0 if the write only frees memory. */
  readonly bytes: number;
  /** Whether the write increases the live data. */
  readonly grows: boolean;
  /** For a set, a patch or a transaction, the most by which the live data grows. */
  readonly growthBytes?: number;
  /** False if all growth is due to the stored form of values that become no longer. */
  readonly lengthens?: boolean;
  /** For a piece of a staged batch, the memory that all pieces need. */
  readonly totalBytes?: number;
}

const FREE: WriteCost = { bytes: 0, grows: false };

/**
 * Returns the cost of a write. It looks up the key, whose records must be local.
 * @param measure Without it, a value that the request does not carry compressed counts as incompressible.
 */
export function costOfWrite(store: SegmentStore, request: KeyWrite, nowMs: number, measure?: MeasureSet): WriteCost {
  if (request.type === 'transaction')
    return costOfTransaction(store, withoutLastDeletes(request.requests), nowMs, measure);
  const command = keyCommandOf(request);
  if (command.writes === 'nothing') return FREE;
  if (request.type === 'change-hash') return costOfChange(store, request);
  const patch = patchOf(store, request);
  if (patch !== undefined) return costOfPatch(store, patch);
  const exists = store.lookUp(request.key, nowMs) === 'hit';
  const oldBytes = exists ? store.entry.valueBytes : 0;
  if (command.writes === 'lifetime') return exists ? costOfLifetime(store, request.key, oldBytes) : FREE;
  const valueBytes = command.writtenBytes(request, oldBytes);
  const isInPieces = request.type === 'set' && valueBytes > LIMITS.largeValueBytes;
  const bytes = placed(store, request.key.length, valueBytes, isInPieces ? LOGGED_PIECES_BYTES : Infinity);
  if (request.type !== 'set') return { bytes, grows: !exists || valueBytes > store.entry.totalStoredBytes() };
  const { growthBytes: growth, lengthens } = growthOfReplacements(store, [request], nowMs, measure);
  return { bytes, grows: growth > 0, growthBytes: Math.max(0, growth), lengthens };
}

/** Returns the cost of a TTL change. For a large value at most the head is rewritten. */
function costOfLifetime(store: SegmentStore, key: Uint8Array, valueBytes: number): WriteCost {
  const { found, table } = store.partition;
  const isLarge = found.kind === RECORD_HEAD || valueBytes > table.layout.fragmentAboveBytes;
  return {
    bytes: placed(store, key.length, store.expiries.rewrittenBytes(isLarge ? store.entry.storedBytes : valueBytes)),
    grows: false,
  };
}

/** A lone patch executes as soon as it is admitted, so it costs what its plan writes, as it does in raft mode. */
function costOfPatch(store: SegmentStore, patch: Patch): WriteCost {
  const price = priceOfPatch(store, patch);
  if (price === undefined) return FREE;
  const { bytes, records, growthBytes } = price;
  const cost = costOfBuckets(store, patch.key.length, { ...NO_COST, bytes, records, grows: growthBytes > 0 });
  return { ...cost, growthBytes: Math.max(0, growthBytes) };
}

function costOfChange(store: SegmentStore, request: ChangeHash): WriteCost {
  const { key } = request;
  const exists = store.lookUp(key, store.clockMs) === 'hit';
  if (exists && !store.entry.isHash) return FREE;
  // A collection that has lost a bucket is replaced by a new one.
  const prepared =
    (exists ? prepareChange(store, request, store.hashes.found(key)) : undefined) ??
    prepareChange(store, request, undefined);
  return costOfBuckets(store, key.length, prepared?.plan ?? NO_COST);
}

/** Returns the cost of writing the records of a collection. */
export function costOfBuckets(store: SegmentStore, keyBytes: number, { bytes, records, grows }: HashCost): WriteCost {
  if (records === 0) return FREE;
  const { largestBytes, fragmentAboveBytes } = store.partition.table.layout;
  const isOneSegment = bytes <= largestBytes;
  const maxUnused = 2 * Math.max(fragmentAboveBytes, keyBytes);
  const segments = isOneSegment ? 1 : Math.ceil(bytes / (largestBytes - maxUnused)) + 1;
  const openings = segments * opening(store, isOneSegment ? bytes : largestBytes);
  return { bytes: FIXED_BYTES + bytes + records * FRAGMENT_BYTES + openings, grows };
}

/** Returns the cost of a batch of a migration. Its records may leave up to half of a segment unused. */
export function costOfImport(store: SegmentStore, batchBytes: number): WriteCost {
  const { largestBytes } = store.partition.table.layout;
  const openings =
    (1 + Math.floor((2 * batchBytes) / largestBytes)) * opening(store, Math.min(batchBytes, largestBytes));
  return { bytes: FIXED_BYTES + 2 * batchBytes + openings, grows: true };
}

/** Returns the cost of `count` sets of small values, whose records have this total size. */
export function costOfRecords(store: SegmentStore, count: number, recordsBytes: number): number {
  const { largestBytes } = store.partition.table.layout;
  const openings = Math.ceil(recordsBytes / largestBytes) * opening(store, Math.min(recordsBytes, largestBytes));
  return count * FIXED_BYTES + recordsBytes + openings;
}

function costOfTransaction(
  store: SegmentStore,
  requests: readonly KeyRequest[],
  nowMs: number,
  measure?: MeasureSet,
): WriteCost {
  let [bytes, recordsBytes] = [0, 0];
  const bytesOf = (key: Uint8Array): number | undefined =>
    store.lookUp(key, nowMs) === 'hit' ? store.entry.valueBytes : undefined;
  const patches = costOfPatches(store, requests);
  for (const { request, written } of valueSteps(patches.others, bytesOf)) {
    if (written === undefined) continue;
    if (request.type === 'change-hash') continue;
    bytes += FIXED_BYTES;
    const valueBytes = request.type === 'expire' ? store.expiries.rewrittenBytes(written) : written;
    recordsBytes += recordBytes(RECORD_VALUE, request.key.length, valueBytes, true);
  }
  const keyBytes = requests.reduce((max, { key }) => Math.max(max, key.length), 0);
  const runs = costOfRuns(store, requests);
  const hashes = costOfBuckets(store, keyBytes, runs);
  bytes += hashes.bytes;
  bytes += costOfBuckets(store, keyBytes, { ...NO_COST, bytes: patches.bytes, records: patches.records }).bytes;
  if (bytes === 0) return FREE;
  const growth = growthOfAll(store, patches, runs.growth, nowMs, measure);
  return { bytes: bytes + costOfRecords(store, 0, recordsBytes), grows: growth.growthBytes > 0, ...growth };
}

/**
 * Returns the cost of placing a value: its bytes in the log, at most `maxLogged` at a time, and the segments that must
 * be opened.
 */
function placed(store: SegmentStore, keyBytes: number, valueBytes: number, maxLogged = Infinity): number {
  const { table } = store.partition;
  const { largestBytes, fragmentAboveBytes } = table.layout;
  if (valueBytes <= fragmentAboveBytes) {
    const size = recordBytes(RECORD_VALUE, keyBytes, valueBytes, true);
    return FIXED_BYTES + size + opening(store, size);
  }
  const total = Values.largeBytes(keyBytes, valueBytes, largestBytes - keyBytes);
  const head = recordBytes(RECORD_HEAD, keyBytes, HEAD_VALUE_BYTES, true);
  // A fragment that would be shorter than this leaves the end of a segment empty.
  let gapBytes = Math.max(MIN_FRAGMENT_BYTES, keyBytes);
  // So does a compressed block, which makes up for a part of that. Pieces are admitted again one by one.
  if (total > largestBytes && maxLogged === Infinity && store.partition.contents.hasDictionaries)
    gapBytes = Math.max(gapBytes, blockBytesOf(fragmentAboveBytes) * (2 * MAX_BLOCK_RATIO - 1));
  const segments = Math.ceil(total / (largestBytes - gapBytes));
  const openings = segments * opening(store, Math.min(total, largestBytes)) + opening(store, head);
  return FIXED_BYTES + Math.min(total, maxLogged) + head + (segments + 1) * FRAGMENT_BYTES + openings;
}

/** Returns the cost of the segment that a record of `sizeBytes` requires, or 0 if the record fits in the open one. */
function opening(store: SegmentStore, sizeBytes: number): number {
  if (store.placement.availableBytes('write') >= sizeBytes) return 0;
  const { table } = store.partition;
  const number = table.numbers.lowestFree(sizeBytes);
  return number === 0 ? 0 : segmentCharge(table.layout.sizeBytes(number));
}
