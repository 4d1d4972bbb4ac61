/**
 * Defines bulk sets, which write many short strings of one partition with one request and one log entry
 * (docs/internals/bulk-sets.md). A sender that gets a refusal sends the sets one by one.
 */
import { ByteReader } from '../base/byte-reader.js';
import { type DcacheError, type ErrorCode, isFatalFailure } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { NO_ITEMS } from '../base/short-lists.js';
import { THRESHOLDS } from '../base/thresholds.js';
import { readParts } from './codecs/request-codec.js';
import type { KeyReply, KvReply } from './replies.js';
import type { BulkSet, KeyRequest, KvRequest, SetRequest } from './requests.js';

/** A bulk set is admitted as a whole, so it takes at most this share of a node's memory limit. */
const LIMIT_SHARE = 1 / 1024;
/** What a set counts for beside its key and value. A primary reserves this much memory for each. */
export const BULK_PART_BYTES = 1024;

/** The errors after which a request has had no effect, possibly because of just one of its parts. */
const REFUSALS: readonly ErrorCode[] = [
  'VALUE_TOO_LARGE',
  'KEY_TOO_LARGE',
  'INVALID_ARGUMENT',
  'STORE_FULL',
  'NO_REPLICAS',
  'NOT_ALLOWED',
  'INTERNAL_NOT_APPLIED',
  'QUARANTINED',
];

export function maxBulkBytes(memoryLimitBytes = Infinity): number {
  return Math.min(THRESHOLDS.bulkSetBytes, LIMIT_SHARE * memoryLimitBytes);
}

/** Returns whether a request may be part of a bulk set. Each such value is one record, and is compressed at once. */
export function isBulkPart(request: KvRequest): request is SetRequest {
  if (request.type !== 'set' || request.value.length > LIMITS.maxCompressedBytes) return false;
  const { as, condition, returnOld, lifetime } = request;
  return as === undefined && condition.type === 'always' && !returnOld && lifetime.type !== 'keep';
}

/** @param sets At least one. */
export function bulkSetOf(sets: readonly SetRequest[]): BulkSet {
  return {
    type: 'transaction',
    key: sets[0]!.key,
    unchanged: NO_ITEMS,
    requests: sets,
    isBulk: true,
    sharesReply: true,
  };
}

/** Returns the parts of a transaction, and decodes them if they are packed. */
export function partsOf({ requests, packed }: Pick<BulkSet, 'requests' | 'packed'>): readonly KeyRequest[] {
  return packed === undefined ? requests : readParts(new ByteReader(packed.bytes), packed.count);
}

/** Returns the reply to one set of a bulk set, or undefined if the reply has none. */
export function replyToPart(reply: KvReply, position: number): KeyReply | undefined {
  const replies = reply.type === 'transaction' ? reply.replies : null;
  return replies?.[replies.length === 1 ? 0 : position];
}

export function isRefusal(error: DcacheError): boolean {
  return REFUSALS.includes(error.code) && !isFatalFailure(error);
}
