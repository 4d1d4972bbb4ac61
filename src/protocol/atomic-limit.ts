/**
 * An atomic write is applied in one event-loop iteration, so it is limited to `LIMITS.maxTransactionBytes`. An
 * element cannot be divided, though. From cluster version 9 on, the limit therefore grows with the largest one. Replicas
 * in raft mode decide by this rule, so it is part of the format.
 */
import { LIMITS } from '../base/limits.js';
import { fieldBytes } from './fields.js';
import { requestBytes } from './request-sizes.js';
import type { KeyRequest } from './requests.js';

/** A sorted set writes a member in its page and in its index. */
const COPIES = 2;
/** Elements up to this size fit the plain limit many times. */
const SMALL_BYTES = 16 * 1024;

/** Returns the limit of a request or write whose largest element has this size. */
export function atomicLimit(largestBytes: number): number {
  if (largestBytes > LIMITS.maxFieldBytes) return LIMITS.maxFieldBytes;
  return LIMITS.maxTransactionBytes + (largestBytes > SMALL_BYTES ? COPIES * largestBytes : 0);
}

/** Returns the limit of these requests together. */
export function atomicLimitOf(requests: readonly KeyRequest[]): number {
  let largest = 0;
  for (const request of requests) {
    const part = request.type === 'change-hash' ? request.change : request.type === 'get' ? request.hash : undefined;
    if (part === undefined) continue;
    if ('fields' in part) for (const field of part.fields) largest = Math.max(largest, fieldBytes(field));
    if ('names' in part) for (const { length } of part.names) largest = Math.max(largest, length);
    if ('name' in part) largest = Math.max(largest, part.name.length);
  }
  return atomicLimit(largest);
}

/** Returns whether large elements make these writes exceed the plain limit. */
export function writesLargeElements(requests: readonly KeyRequest[]): boolean {
  let bytes = 0;
  for (const request of requests) if (request.type === 'change-hash') bytes += requestBytes(request);
  return bytes > LIMITS.maxTransactionBytes && bytes <= atomicLimitOf(requests);
}
