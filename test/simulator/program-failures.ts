/** Lets the clients that send programs treat an internal error in one like that in any other request. */
import { type DcacheError, internalFailure } from '../../src/base/errors.js';
import type { KvReply } from '../../src/protocol/replies.js';

const FAILURE = internalFailure(false);

/** A program reports the error in its result. */
export function orInternalFailure(reply: KvReply): KvReply | DcacheError {
  const encoded = reply.type === 'transaction' ? reply.encodedReply : undefined;
  return encoded !== undefined && Buffer.from(encoded).includes(FAILURE.message) ? FAILURE : reply;
}
