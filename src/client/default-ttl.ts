/** Gives the client's default TTL to the keys that a change in place creates. The store would give them none. */
import { EMPTY_BYTES, fromLatin1 } from '../base/bytes.js';
import { DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { requestBytes } from '../protocol/request-sizes.js';
import type { Lifetime, RequestOf } from '../protocol/requests.js';
import type { CallOptions } from './options.js';
import type { ReplyTo, Requester } from './requester.js';

export type InPlaceRequest = RequestOf<'increment' | 'add' | 'append' | 'overwrite'>;

const ZERO = fromLatin1('0');

/**
 * Returns the set that must precede the request within a transaction, if any. It creates a missing key with the value
 * that such a key counts as.
 */
export function creationFor(request: InPlaceRequest, lifetime: Lifetime): RequestOf<'set'> | undefined {
  // An empty overwrite creates no key.
  if (lifetime.type === 'forever' || (request.type === 'overwrite' && request.value.length === 0)) return undefined;
  const value = 'delta' in request ? ZERO : EMPTY_BYTES;
  return { type: 'set', key: request.key, value, lifetime, condition: { type: 'absent' }, returnOld: false };
}

export function executeInPlace<Request extends InPlaceRequest>(
  requester: Requester,
  request: Request,
  lifetime: Lifetime,
  options: CallOptions | undefined,
): Promise<ReplyTo<Request>> {
  const creation = creationFor(request, lifetime);
  if (creation === undefined) return requester.execute(request, options);
  const transaction = { type: 'transaction', key: request.key, unchanged: [], requests: [creation, request] } as const;
  return requester.traceCall({ operation: request.type, key: request.key }, options, async (call) => {
    if (requestBytes(transaction) > LIMITS.maxTransactionBytes) {
      const problem = `with defaultTtlMs, a change in place has at most ${LIMITS.maxTransactionBytes} bytes`;
      throw new DcacheError('VALUE_TOO_LARGE', `${problem}; write it in parts, or use a client without that option`);
    }
    const reply = (await requester.execute(transaction, call)).replies?.[1];
    if (reply?.type === 'rejected') throw new DcacheError(reply.code, reply.message);
    return reply as ReplyTo<Request>;
  });
}
