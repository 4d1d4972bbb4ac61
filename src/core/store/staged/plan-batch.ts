/**
 * Divides the effects of a program on one store into steps, and encodes them as pieces. Expiry or eviction between any
 * two of the resulting writes equals one after the last (docs/internals/staged-batches.md, I54).
 */
import { ByteWriter } from '../../../base/byte-writer.js';
import { bytesEqual, EMPTY_BYTES, toLatin1 } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { groupsOf } from '../../../base/groups.js';
import { forEachPaced, ITEMS_PER_SLICE, mapPaced, type Paced } from '../../../base/paced.js';
import { fieldBytes } from '../../../protocol/fields.js';
import { type Effects, NO_EFFECTS, writeEffects } from '../log/effects.js';
import { WRITE_OVERHEAD_BYTES } from '../log/write-batch.js';
import { expansionOf, isSplice } from '../operations/patch-cost.js';
import { requestBytes } from '../../../protocol/request-sizes.js';
import { ALWAYS, NO_EXPIRY, type KeyRequest, type SeenKey } from '../../../protocol/requests.js';
import { STANDARD_LAYOUT } from '../segments/layout.js';
import type { SegmentStore } from '../segments/segment-store.js';
import type { CompressedSize } from './compressed-size.js';
import { encodePiece, type ExpiringKey, type Piece, type PlannedPiece } from './pieces.js';
import { checkValueBytes } from '../../../protocol/request-checks.js';
import { renameSourceOf, restoreTtl, SuspendedTtls, suspendTtl } from './suspended-ttls.js';

export interface StepSizes {
  /** A step ends once it has this many keys, fields or events, or this many bytes. */
  readonly stepItems: number;
  readonly stepBytes: number;
  /** A string above this size is written in fragments. */
  readonly largeValueBytes: number;
  readonly pieceBytes: number;
}

/** A key that existed when the program read it. */
export interface StoredKey extends SeenKey {
  readonly valueBytes: number;
  /** Returns writes that recreate its value without a TTL. It is set if the key may expire before it is staged. */
  readonly recreate: (() => readonly KeyRequest[]) | undefined;
}

export interface BatchEffects extends Effects {
  /** By how much the store's data grows, which may be negative. */
  readonly growthBytes: number;
  /** @param name The key in Latin-1. */
  readonly stored: (name: string) => StoredKey | undefined;
  /** If given, only the compressed size of the growth is reserved. */
  readonly compressedSize?: CompressedSize | undefined;
  /** The store that tells what splices decompress, if memory is limited. */
  readonly store?: SegmentStore | undefined;
  /** The limit of the stores, if that may be lower than the usual one. A committed step must not be refused. */
  readonly maxValueBytes?: number;
  /** The databases to flush before the writes. */
  readonly cleared?: readonly number[];
  /** Keys to lock from the first piece to the last, so that the batch does not evict them. */
  readonly protectedKeys?: readonly Uint8Array[];
}

export interface BatchPlan extends Pick<PlannedPiece, 'totalBytes' | 'growthBytes'> {
  /** The size of the writes that take several pieces, which stay until the whole write is applied. */
  readonly splitBytes: number;
  /** Each is encoded when it is taken, which is the work of one step. */
  readonly pieces: Iterable<PlannedPiece>;
}

/** Refuses a batch before anything is evicted for it (I80 b). */
export function cannotFit(neededBytes: number, keptBytes: number): DcacheError {
  return new DcacheError(
    'STORE_FULL',
    `the request needs ${Math.ceil(neededBytes)} bytes on one node, beside ${keptBytes} bytes that it may not evict, which is ` +
      'more than --max-memory allows: raise the limit (dcache cluster config maxmemory SIZE), or write less',
  );
}

/** A write has at most this many fields, so that a primary with little memory can apply a small part of a step. */
const FIELDS_PER_WRITE = 16;
/** A piece suspends at most this many TTLs, because their segments must be local at the same time. */
const SUSPENSIONS_PER_PIECE = 32;
/** A patch or a change of TTL may rewrite about this much of the old value. */
const REWRITTEN_BYTES = STANDARD_LAYOUT.fragmentAboveBytes;
/** The unwritten parts of a sparse string take less than this share of their length. */
const SPARSE_SHARE = 1 / 32;
/** About this many steps are applied before the first of them is compressed. */
const UNCOMPRESSED_STEPS = 4;
/** Pricing a splice reads all extents of its document. */
const SPLICE_ITEMS = ITEMS_PER_SLICE / 8;

type UnpricedPiece = Omit<Piece, 'reservedBytes'> & { readonly isFree?: true };

export function* planBatch(effects: BatchEffects, sizes: StepSizes): Paced<BatchPlan> {
  const { stored, mayUseReserve, compressedSize, store } = effects;
  const ttls = new SuspendedTtls(stored);
  yield* forEachPaced(effects.writes, (write) => ttls.onWrite(write));
  const suspended: ExpiringKey[] = [];
  const writes: KeyRequest[] = [];
  let [totalBytes, items, largestBytes, splitBytes, expandedBytes] = [1, 0, 0, 0, 0];
  function* add(all: Iterable<KeyRequest>): Paced<void> {
    for (const write of all) {
      if (write.type === 'set') checkValueBytes(write.value.length, effects.maxValueBytes);
      if (store !== undefined && isSplice(write)) {
        expandedBytes += expansionOf(store, write);
        items += SPLICE_ITEMS;
      }
      // A new document is not written in patches, so it needs its uncompressed size at once.
      const isWhole = write.type === 'set' && write.as !== undefined && write.value.length > sizes.largeValueBytes;
      const savedBytes = compressedSize === undefined || isWhole ? 0 : yield* compressedSize.add(write);
      const isPatched = write.type === 'set' && write.lifetime.type !== 'keep' && savedBytes > sizes.largeValueBytes;
      for (const part of isPatched ? patchesOf(write, sizes) : partsOf(write, sizes)) {
        writes.push(part);
        const bytes = requestBytes(part);
        totalBytes += bytes;
        if (bytes > sizes.pieceBytes) splitBytes += bytes;
        if (savedBytes > 0) largestBytes = Math.max(largestBytes, bytes);
        if ((items += itemsOf(part)) < ITEMS_PER_SLICE) continue;
        items = 0;
        yield;
      }
    }
  }
  for (const each of ttls.keys) {
    const recreated = stored(toLatin1(each.key))?.recreate?.();
    if (recreated !== undefined) yield* add(recreated);
    else if (suspended.push(each) % ITEMS_PER_SLICE === 0) yield;
  }
  yield* add(withExplicitCreation(effects));
  yield* add(yield* mapPaced(ttls.renamed, restoreTtl));
  const growth = Math.max(0, effects.growthBytes);
  const rawBytes = Math.min(growth, 4 * totalBytes + growth * SPARSE_SHARE);
  const savedBytes = (compressedSize?.savedBytes ?? 0) * Math.min(1, rawBytes / totalBytes);
  const lagBytes = largestBytes + UNCOMPRESSED_STEPS * sizes.stepBytes;
  const growthBytes = expandedBytes + Math.ceil(rawBytes - Math.max(0, savedBytes - lagBytes));
  const batch = { totalBytes, growthBytes, mayUseReserve };
  return { ...batch, splitBytes, pieces: numbered(piecesOf({ ...effects, writes }, suspended, sizes), batch) };
}

/** Writes a large string in patches, each of which can be compressed before the next. */
function* patchesOf(set: Extract<KeyRequest, { type: 'set' }>, { stepBytes }: StepSizes): Generator<KeyRequest, void> {
  const { key, value, lifetime } = set;
  yield { ...set, value: EMPTY_BYTES, lifetime: NO_EXPIRY };
  for (let offset = 0; offset < value.length; offset += stepBytes)
    yield { type: 'overwrite', key, offset, value: value.subarray(offset, offset + stepBytes) };
  if (lifetime.type === 'until' || lifetime.type === 'ttl') yield { type: 'expire', key, lifetime };
}

/** Yields equivalent writes in which no patch creates its key, and no rename keeps its target if the source is gone. */
function* withExplicitCreation({ writes, stored }: BatchEffects): Generator<KeyRequest, void> {
  for (const [i, write] of writes.entries()) {
    const { key } = write;
    // The overlay lists all writes of a string together.
    const typeAt = (at: number): KeyRequest['type'] | undefined =>
      writes[at] !== undefined && bytesEqual(writes[at].key, key) ? writes[at].type : undefined;
    if (renameSourceOf(write) !== undefined) yield { type: 'delete', key, condition: ALWAYS };
    if (write.type === 'overwrite') {
      const previous = typeAt(i - 1);
      if (previous === 'delete' || (previous === undefined && stored(toLatin1(key)) === undefined))
        yield { type: 'set', key, value: EMPTY_BYTES, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false };
    }
    // The final TTL follows the patches.
    yield write.type === 'set' && typeAt(i + 1) === 'overwrite' ? { ...write, lifetime: NO_EXPIRY } : write;
  }
}

/** Divides a change to many fields. Only its first part may create the collection, and removals come last. */
function* partsOf(write: KeyRequest, { stepItems, stepBytes }: StepSizes): Generator<KeyRequest, void> {
  if (write.type !== 'change-hash' || !('fields' in write.change)) return void (yield write);
  const { change } = write;
  const { of = 'hash' } = change;
  const maxItems = Math.min(stepItems, FIELDS_PER_WRITE);
  let creates = change.type === 'set';
  for (const fields of groupsOf(change.fields, maxItems, stepBytes, fieldBytes)) {
    yield { ...write, change: creates ? { type: 'set', fields, of } : { type: 'edit', fields, names: [], of } };
    creates = false;
  }
  for (const names of groupsOf('names' in change ? change.names : [], maxItems, stepBytes, ({ length }) => length))
    yield { ...write, change: { type: 'edit', fields: [], names, of } };
}

function itemsOf(write: KeyRequest): number {
  if (write.type !== 'change-hash' || !('fields' in write.change)) return 1;
  return write.change.fields.length + ('names' in write.change ? write.change.names.length : 0);
}

function* piecesOf(
  { writes, events, stored, protectedKeys = [], cleared = [] }: BatchEffects,
  allSuspended: readonly ExpiringKey[],
  { stepItems, stepBytes, largeValueBytes, pieceBytes }: StepSizes,
): Generator<UnpricedPiece, void> {
  function* step(
    own: Partial<Effects>,
    keys: readonly Uint8Array[],
    suspended: readonly ExpiringKey[] = [],
  ): Generator<UnpricedPiece, void> {
    const writer = new ByteWriter(
      (own.writes ?? []).reduce((sum, write) => sum + requestBytes(write) + WRITE_OVERHEAD_BYTES, 64),
    );
    writeEffects(writer, { ...NO_EFFECTS, ...own });
    let data = writer.written();
    for (; data.length > pieceBytes; data = data.subarray(pieceBytes))
      yield { kind: 'part', data: data.subarray(0, pieceBytes), keys: [], suspended: [] };
    yield { kind: 'step', data, keys, suspended };
  }
  const isLargeSet = (write: KeyRequest): boolean => write.type === 'set' && write.value.length > largeValueBytes;
  const costOf = (write: KeyRequest): number => {
    if (isLargeSet(write)) return Infinity;
    if (isSplice(write)) return requestBytes(write) + STANDARD_LAYOUT.largestBytes;
    const oldBytes = write.type === 'expire' ? stored(toLatin1(write.key))?.valueBytes : undefined;
    const rewritten = write.type === 'overwrite' ? REWRITTEN_BYTES : Math.min(oldBytes ?? 0, REWRITTEN_BYTES);
    return Math.max(requestBytes(write) + rewritten, (itemsOf(write) * stepBytes) / stepItems);
  };
  function* protect(): Generator<UnpricedPiece, void> {
    for (const keys of groupsOf(protectedKeys, 8 * stepItems, stepBytes, ({ length }) => length))
      for (const piece of step({}, keys)) yield { ...piece, isFree: true };
  }
  for (const clears of cleared) for (const piece of step({}, [])) yield { ...piece, clears, isFree: true };
  yield* protect();
  const maxSuspensions = Math.min(stepItems, SUSPENSIONS_PER_PIECE);
  for (const group of groupsOf(allSuspended, maxSuspensions, stepBytes, (each) => costOf(suspendTtl(each))))
    yield* step(
      {},
      group.map(({ key }) => key),
      group,
    );
  for (const group of groupsOf(writes, stepItems, stepBytes, costOf)) {
    const [first] = group;
    if (first?.type === 'set' && isLargeSet(first)) {
      for (let at = 0; at < first.value.length; at += pieceBytes)
        yield { kind: 'value', data: first.value.subarray(at, at + pieceBytes), keys: [], suspended: [] };
      group[0] = { ...first, value: EMPTY_BYTES };
    }
    yield* step({ writes: group }, [
      ...new Set(group.flatMap((write) => [write.key, renameSourceOf(write) ?? write.key])),
    ]);
  }
  yield* protect();
  // Their keys stay locked, so that the events of later writes come after them.
  for (const group of groupsOf(events, stepItems, stepBytes, ({ key }) => key.length))
    yield* step({ events: group }, [...new Set(group.map(({ key }) => key))]);
}

function* numbered(
  pieces: Generator<UnpricedPiece, void>,
  batch: Pick<PlannedPiece, 'totalBytes' | 'growthBytes' | 'mayUseReserve'>,
): Generator<PlannedPiece, void> {
  let unreserved = batch.growthBytes;
  for (let [piece, number] = [pieces.next().value, 0]; piece !== undefined; number++) {
    const next = pieces.next().value;
    const bytes = piece.isFree === true ? 0 : piece.data.length;
    const share = next === undefined ? Infinity : Math.ceil((batch.growthBytes * bytes) / batch.totalBytes);
    const reservedBytes = Math.min(share, unreserved);
    unreserved -= reservedBytes;
    yield { ...batch, number, isLast: next === undefined, bytes: encodePiece({ ...piece, reservedBytes }) };
    piece = next;
  }
}
