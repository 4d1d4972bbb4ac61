/**
 * This module executes several requests atomically on keys of one hash slot. The total that they write and return is
 * limited, and is computed before anything is done.
 */
import { assert } from '../../../base/assert.js';
import { type ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import { bytesEqual, EMPTY_BYTES, toLatin1 } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import { atomicLimitOf } from '../../../protocol/atomic-limit.js';
import { rejected, type Rejection } from '../../../protocol/replies.js';
import { requestBytes } from '../../../protocol/request-sizes.js';
import type { KeyRequest, SeenKey, RequestOf } from '../../../protocol/requests.js';
import { isHead, RECORD_VALUE, recordBytes } from '../segments/record.js';
import type { SegmentStore } from '../segments/segment-store.js';
import type { StoreKeys, WriteCommand } from './command.js';
import { costOfRuns, executeAll } from './hash-runs.js';
import { KEY_COMMAND_OF_KIND, keyCommandOf } from './key-commands.js';
import { costOfPatches, isSplice, type PatchCost, patchRefusal } from './patch-cost.js';
import { type Growth, growthOfReplacements, type MeasureSet } from './replacements.js';
import { type CurrentValue, wallExpiry } from './write-options.js';

const KIND = 14;
/** The kind of a transaction that is bound to a log index, from cluster version 5 on. */
const KIND_AT_INDEX = 21;
/** A prefix of either other kind in a transaction that may use the memory reserve, from cluster version 7 on. */
const KIND_WITH_RESERVE = 22;

/** So many pages or buckets of the usual sizes stay below `maxHashChangeBytes`. */
const MAX_UNPRICED_FIELDS = 4096;

export const transaction = {
  kinds: [KIND, KIND_AT_INDEX, KIND_WITH_RESERVE],
  /** Either refuses the whole transaction or executes it to the end. */
  decide(keys, { unchanged, requests: all, mayUseReserve, isBulk }) {
    // `checkRequest` has bounded what a bulk set writes, and the primary has admitted it.
    if (isBulk === true && !keys.logsRequests && !keys.segments.limiter.isLimited) {
      const replies = keys.segments.allocator.withReservation(() => all.map((set) => keys.part(set)));
      return { type: 'transaction', replies };
    }
    const requests = withoutLastDeletes(all);
    const bytesOf = (key: Uint8Array): number | undefined =>
      keys.find(key) === undefined ? undefined : keys.segments.entry.valueBytes;
    for (const { key } of unchanged) keys.dropExpired(key);
    for (const request of requests) keys.dropExpiredKeysOf(request);
    const patches = costOfPatches(keys.segments, requests);
    const refusal =
      patchRefusal(patches) ??
      transactionRefusal(patches.others, bytesOf, keys.segments.limiter.formats.hasLargeElements);
    if (refusal !== undefined) return refusal;
    const answered = requests.reduce((sum, request) => sum + fieldReplyBytes(keys, request), 0);
    if (answered > LIMITS.maxTransactionBytes) return limitExceeded(`return ${answered} bytes`);
    const { bytes, growth, overflowBytes } = costOfRuns(keys.segments, needsDryRun(keys, requests) ? requests : []);
    if (bytes - overflowBytes > LIMITS.maxHashChangeBytes || bytes > LIMITS.maxLargeChangeBytes) {
      const message = `the transaction may write ${bytes} bytes of hash buckets, at most ${LIMITS.maxHashChangeBytes} are allowed`;
      return rejected('VALUE_TOO_LARGE', `${message}; nothing was changed`);
    }
    // Memory is reclaimed before the versions are compared, because a checked key may be evicted.
    const { limiter, allocator } = keys.segments;
    if (limiter.isLimited && limiter.formats.supportsCollections) {
      // A pop also rewrites pages, and must succeed in a full store.
      const others = patches.others.filter(({ type }) => type !== 'change-hash');
      const all: Growth = limiter.formats.comparesStored
        ? growthOfAll(keys.segments, patches, growth, keys.timeMs)
        : { growthBytes: growth + patches.growth + growthBytes(others, bytesOf), lengthens: true };
      keys.segments.admitGrowth(all.growthBytes, mayUseReserve, all.lengthens);
      const otherBytes = recordsBytes(others, bytesOf);
      allocator.reserve(bytes + patches.bytes + otherBytes, otherBytes);
    } else if (limiter.isLimited) keys.segments.admitGrowth(growthBytes(requests, bytesOf));
    // Some of a document's splices would give invalid text, so the segment numbers must suffice for all. Other stores
    // have admitted the cost already.
    if (keys.logsRequests && !limiter.isLimited && requests.some(isSplice)) {
      const { largestBytes } = keys.segments.partition.table.layout;
      allocator.makeSpaceForAll(patches.bytes + largestBytes, largestBytes / 2);
    }
    if (!unchanged.every((seen) => isUnchanged(seen, keys.find(seen.key), keys.clockOffsetMs)))
      return { type: 'transaction', replies: null };
    // Release 0.2.0 could refuse a part for lack of memory, and its logs must replay alike.
    const replies = limiter.formats.supportsCollections
      ? allocator.withReservation(() => executeAll(keys, all))
      : executeAll(keys, all);
    return { type: 'transaction', replies };
  },
  encode(writer, { unchanged, requests, script, atIndex, lastDeletes = EMPTY_BYTES, mayUseReserve }) {
    assert(script === undefined, 'the effects of a script are logged, and not the script');
    if (mayUseReserve === true) writer.uint8(KIND_WITH_RESERVE);
    if (atIndex === undefined) writer.uint8(KIND);
    else writer.uint8(KIND_AT_INDEX).varint(atIndex).lengthAndBytes(lastDeletes);
    writer.varint(unchanged.length);
    for (const { key, version, expiresAtMs } of unchanged)
      writer
        .lengthAndBytes(key)
        .varint(version)
        .varint(expiresAtMs === null ? 0 : expiresAtMs + 1);
    writer.varint(requests.length);
    for (const part of requests) keyCommandOf(part).encode(writer, part);
  },
  decode(reader, first) {
    const kind = first === KIND_WITH_RESERVE ? reader.uint8() : first;
    if (kind !== KIND && kind !== KIND_AT_INDEX) throw new MalformedBytes('only a transaction may use the reserve');
    const atIndex = kind === KIND_AT_INDEX ? reader.varint() : undefined;
    const lastDeletes = kind === KIND_AT_INDEX ? reader.lengthAndBytes() : EMPTY_BYTES;
    const unchanged: SeenKey[] = [];
    for (let left = reader.varint(); left > 0; left--) {
      const key = reader.lengthAndBytes();
      const version = reader.varint();
      const end = reader.varint();
      unchanged.push({ key, version, expiresAtMs: end === 0 ? null : end - 1 });
    }
    const requests: KeyRequest[] = [];
    for (let left = reader.varint(); left > 0; left--) requests.push(decodePart(reader));
    const key = (requests[0] ?? unchanged[0])?.key;
    if (key === undefined) throw new MalformedBytes('a transaction names a key');
    const plain = { type: 'transaction', key, unchanged, requests } as const;
    const decoded = first === KIND_WITH_RESERVE ? ({ mayUseReserve: true, ...plain } as const) : plain;
    return atIndex === undefined ? decoded : { ...decoded, atIndex, ...(lastDeletes.length > 0 && { lastDeletes }) };
  },
} satisfies WriteCommand<RequestOf<'transaction'>>;

/**
 * Returns whether the records that the changes write must be priced first, which takes half as long as writing them.
 * The price matters for a log of records, under a memory limit, and to replicas before cluster version 9.
 */
function needsDryRun(keys: StoreKeys, requests: readonly KeyRequest[]): boolean {
  const { limiter } = keys.segments;
  if (limiter.isLimited || !limiter.formats.hasLargeElements) return true;
  if (!keys.logsRequests) return !fillsSmallCollection(keys, requests);
  let fields = 0;
  for (const request of requests) {
    if (request.type !== 'change-hash') continue;
    if (request.change.type !== 'edit') return true;
    fields += request.change.fields.length + request.change.names.length;
  }
  return fields > MAX_UNPRICED_FIELDS;
}

/** Returns whether the requests only set some fields of a collection that is new or one record, and so write little else. */
function fillsSmallCollection(keys: StoreKeys, requests: readonly KeyRequest[]): boolean {
  const [first] = requests;
  const last = requests.at(-1);
  if (last?.type !== 'change-hash' || last.change.type !== 'set' || requests.length > 2) return false;
  // Each field may get a bucket, which repeats the key.
  const { length } = last.change.fields;
  if (length > MAX_UNPRICED_FIELDS || requestBytes(last) + length * last.key.length > LIMITS.maxHashChangeBytes / 16)
    return false;
  if (first === last) return keys.find(last.key) === undefined || !isHead(keys.segments.partition.found.kind);
  return first?.type === 'delete' && first.condition.type === 'always' && bytesEqual(first.key, last.key);
}

/**
 * Returns the requests that count towards the limits. Trailing deletes write and return nothing, and a script may have
 * very many.
 */
export function withoutLastDeletes(requests: readonly KeyRequest[]): readonly KeyRequest[] {
  return requests.slice(0, requests.findLastIndex((each) => each.type !== 'delete' || each.returnOld === true) + 1);
}

export function decodePart(reader: ByteReader): KeyRequest {
  const kind = reader.uint8();
  const command = KEY_COMMAND_OF_KIND.get(kind);
  if (command === undefined) throw new MalformedBytes('a transaction is made of requests for keys');
  return command.decode(reader, kind);
}

/** One request at its point of execution in the transaction. */
export interface ValueStep {
  readonly request: KeyRequest;
  /** The length of the key's value, or undefined if there is none. */
  readonly before: number | undefined;
  /** The maximum number of bytes written, or undefined if nothing is written. */
  readonly written: number | undefined;
  /** The maximum number of bytes returned. */
  readonly answered: number;
}

/** @param bytesOf Returns the length of a key's value before the transaction. */
export function valueSteps(
  requests: readonly KeyRequest[],
  bytesOf: (key: Uint8Array) => number | undefined,
): readonly ValueStep[] {
  const lengths = requests.length > 1 ? new Map<string, number | undefined>() : undefined;
  return requests.map((request) => {
    const name = lengths === undefined ? '' : toLatin1(request.key);
    const before = lengths?.has(name) === true ? lengths.get(name) : bytesOf(request.key);
    const command = keyCommandOf(request);
    const written = command.writes === 'nothing' ? undefined : command.writtenBytes(request, before ?? 0);
    if (command.writes === 'fields') lengths?.set(name, (before ?? 0) + (written ?? 0));
    // A conditional write may keep the old value.
    else if (command.writes === 'value') lengths?.set(name, Math.max(written ?? 0, before ?? 0));
    else lengths?.set(name, request.type === 'delete' && request.condition.type === 'always' ? undefined : before);
    return { request, before, written, answered: command.replyBytes(request, before ?? 0) };
  });
}

/**
 * Returns the refusal for a transaction that would write or return too much, or undefined if it is within the limits.
 */
export function transactionRefusal(
  requests: readonly KeyRequest[],
  bytesOf: (key: Uint8Array) => number | undefined,
  hasLargeElements: boolean,
): Rejection | undefined {
  let [written, strings, answered] = [0, 0, 0];
  for (const step of valueSteps(requests, bytesOf)) {
    written += step.written ?? 0;
    if (step.request.type !== 'change-hash') strings += step.written ?? 0;
    answered += step.answered;
  }
  const max = LIMITS.maxTransactionBytes;
  const maxWritten = written > max && hasLargeElements ? atomicLimitOf(requests) : max;
  if (written > maxWritten) return limitExceeded(`write ${written} bytes`, maxWritten);
  if (strings > max) return limitExceeded(`write ${strings} bytes of strings`);
  return answered > max ? limitExceeded(`return ${answered} bytes`) : undefined;
}

function limitExceeded(what: string, max: number = LIMITS.maxTransactionBytes): Rejection {
  return rejected('VALUE_TOO_LARGE', `the transaction may ${what}, at most ${max} are allowed; nothing was changed`);
}

/** Returns the bytes of hash fields that a request returns, based on the state before the transaction. */
function fieldReplyBytes(keys: StoreKeys, request: KeyRequest): number {
  if (request.type !== 'get' || request.hash === undefined) return 0;
  if (request.hash.type === 'all' || request.hash.type === 'any') return 0;
  const reply = keys.part(request);
  return reply.type === 'get' ? (reply.value?.length ?? 0) : 0;
}

/** Returns whether a key is still as `seen`. A change to its TTL alone also counts. */
export function isUnchanged(
  { version, expiresAtMs }: SeenKey,
  now: CurrentValue | undefined,
  clockOffsetMs: number,
): boolean {
  if (now === undefined) return version === 0;
  return now.version === version && wallExpiry(now.expiresAtMs, clockOffsetMs) === expiresAtMs;
}

function recordsBytes(requests: readonly KeyRequest[], bytesOf: (key: Uint8Array) => number | undefined): number {
  let bytes = 0;
  for (const { request, written } of valueSteps(requests, bytesOf)) {
    if (written !== undefined) bytes += recordBytes(RECORD_VALUE, request.key.length, written, true);
  }
  return bytes;
}

/**
 * Returns the growth of a transaction, which is at least 0. What its sets free counts against the rest.
 * @param collectionBytes The growth of its collections.
 */
export function growthOfAll(
  store: SegmentStore,
  patches: PatchCost,
  collectionBytes: number,
  nowMs: number,
  measure?: MeasureSet,
): Growth {
  const replaced = growthOfReplacements(store, patches.others, nowMs, measure);
  const others = replaced.others.filter(({ type }) => type !== 'change-hash');
  const addedBytes =
    collectionBytes +
    growthBytes(others, (key) => (store.lookUp(key, nowMs) === 'hit' ? store.entry.valueBytes : undefined));
  return {
    growthBytes: Math.max(0, replaced.growthBytes + patches.growth - patches.freedBytes + addedBytes),
    lengthens: replaced.lengthens || patches.lengthens || addedBytes > 0,
  };
}

/** Returns the most by which the requests can increase the lengths of the values. */
function growthBytes(requests: readonly KeyRequest[], bytesOf: (key: Uint8Array) => number | undefined): number {
  let growth = 0;
  for (const { request, before, written } of valueSteps(requests, bytesOf)) {
    if (written === undefined) continue;
    const isNew = before === undefined;
    const replaced = request.type === 'change-hash' ? 0 : (before ?? 0);
    growth += Math.max(0, written - replaced) + (isNew ? recordBytes(RECORD_VALUE, request.key.length, 0, true) : 0);
  }
  return growth;
}
