/**
 * Rewrites an operation as an equivalent request of another kind: one that performs several steps atomically, or that
 * addresses a part of the value.
 */
import { DcacheError } from '../../src/base/errors.js';
import type { Prng } from '../../src/base/prng.js';
import type { KvReply } from '../../src/protocol/replies.js';
import type { KvRequest } from '../../src/protocol/requests.js';

import { asScript } from './as-script.js';

export interface RequestVariant {
  readonly request: KvRequest;
  /** Converts the reply to the operation's result, or a refusal to its error. */
  readonly meaning: (reply: KvReply) => KvReply | DcacheError;
}

const ONE_IN = 5;
const unchanged = (reply: KvReply): KvReply => reply;

/** Turns that share of the requests into scripts. Half of the reads among them are allowed to write. */
export function maybeScripted(request: KvRequest, prng: Prng, percent: number): RequestVariant | undefined {
  if (percent === 0 || !prng.chance(percent, 100)) return undefined;
  return asScript(request, prng.chance(1, 2), prng.chance(1, 2));
}

export function pickVariant(request: KvRequest, prng: Prng): RequestVariant {
  if (!prng.chance(1, ONE_IN)) return { request, meaning: unchanged };
  const script = prng.chance(1, 3) ? asScript(request, prng.chance(1, 2)) : undefined;
  if (script !== undefined) return script;
  const variant = prng.chance(1, 2) ? equivalentRequest(request) : { request, meaning: unchanged };
  return prng.chance(1, 2) ? inTransaction(variant) : variant;
}

function equivalentRequest(request: KvRequest): RequestVariant {
  switch (request.type) {
    case 'get':
      return { request: { ...request, range: { first: 0, last: -1 } }, meaning: unchanged };
    case 'delete':
      return { request: { ...request, returnOld: true }, meaning: unchanged };
    case 'increment': {
      const meaning = (reply: KvReply): KvReply =>
        reply.type === 'add' ? { type: 'increment', value: BigInt(reply.value), version: reply.version } : reply;
      return { request: { type: 'add', key: request.key, delta: String(request.delta) }, meaning };
    }
    default:
      return { request, meaning: unchanged };
  }
}

/** Returns the same request, or occasionally a transaction that contains only it. */
export function maybeInTransaction(request: KvRequest, prng: Prng): RequestVariant {
  const reported = { request, meaning: unchanged };
  return prng.chance(1, ONE_IN) ? inTransaction(reported) : reported;
}

/** Wraps a request in a transaction. */
function inTransaction({ request, meaning }: RequestVariant): RequestVariant {
  if (!('key' in request) || request.type === 'transaction') return { request, meaning };
  return {
    request: { type: 'transaction', key: request.key, unchanged: [], requests: [request] },
    meaning: (reply) => {
      const part = reply.type === 'transaction' ? reply.replies?.[0] : undefined;
      if (part === undefined) return reply;
      return part.type === 'rejected' ? new DcacheError(part.code, part.message) : meaning(part);
    },
  };
}
