/** Decides which requests count as a hit or a miss. As in Valkey, a key of another type is a hit. */
import { bytesEqual } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import type { KvReply } from '../../../protocol/replies.js';
import type { KvRequest } from '../../../protocol/requests.js';

export type LookupOutcome = KvReply | DcacheError;

export interface LookupCounter {
  onLookups(hits: number, misses: number): void;
}

/** Returns whether the request asks for the value or the properties of its key. */
export function isLookup(request: KvRequest): boolean {
  switch (request.type) {
    case 'get':
    case 'inspect':
      return true;
    case 'set':
    case 'delete':
      return request.returnOld === true;
    case 'expire':
      return request.returnValue === true;
    default:
      return false;
  }
}

/** Returns whether a lookup has found its key, or undefined if it has failed. */
export function isHit(outcome: LookupOutcome): boolean | undefined {
  if (outcome instanceof DcacheError) return outcome.code === 'WRONG_TYPE' || undefined;
  switch (outcome.type) {
    case 'get':
    case 'expire':
      return (outcome.value ?? null) !== null;
    case 'pinned':
      return true;
    case 'inspect':
      return outcome.found;
    case 'set':
    case 'delete':
      return (outcome.old ?? null) !== null;
    case 'rejected':
      return outcome.code === 'WRONG_TYPE' || undefined;
    default:
      return undefined;
  }
}

/** @param hit See `isHit`. */
export function countLookup(counter: LookupCounter, hit: boolean | undefined): void {
  if (hit !== undefined) counter.onLookups(hit ? 1 : 0, hit ? 0 : 1);
}

/** Counts a request, or each request of a transaction. */
export function countLookups(counter: LookupCounter, request: KvRequest, outcome: LookupOutcome): void {
  if (isLookup(request)) return countLookup(counter, isHit(outcome));
  if (request.type !== 'transaction' || outcome instanceof DcacheError || outcome.type !== 'transaction') return;
  const { requests } = request;
  const { replies } = outcome;
  for (let i = 0; replies !== null && i < replies.length; i++) {
    const [step, previous] = [requests[i], requests[i - 1]];
    // A client reads a value together with its TTL in this way.
    if (step?.type === 'inspect' && previous?.type === 'get' && bytesEqual(previous.key, step.key)) continue;
    if (step !== undefined) countLookups(counter, step, replies[i]!);
  }
}
