/**
 * Converts errors for Redis clients. They act on the first word, and some retry writes automatically:
 *
 *   not done, worth retrying       TRYAGAIN, or CLUSTERDOWN while too few nodes are up; see also `asLoading`
 *   outcome unknown                ERR, after which no client silently retries a write
 */
import { asDcacheError } from '../../base/errors.js';
import { errorReply, isList, type Reply } from '../resp/replies.js';
import { CommandError, WRONG_TYPE } from './command.js';

/** Some clients send every pipeline as a transaction, so its user may not know that it is one. */
export const PIPELINE_HINT =
  'If it need not be atomic, send a plain pipeline, such as pipeline(transaction=False) of redis-py';

/** @param isWrite Whether the command may have changed something. */
export function failureReply(error: unknown, isWrite: boolean): Reply {
  return errorReply(failureText(error, isWrite));
}

export function failureText(error: unknown, isWrite = false): string {
  if (error instanceof CommandError) return error.message;
  const { code, message, outcome, retryable } = asDcacheError(error);
  if (code === 'NOT_AUTHENTICATED') return `NOAUTH Authentication required: ${message}`;
  if (code === 'NOT_ALLOWED') return `NOPERM ${message}`;
  if (code === 'WRONG_TYPE') return WRONG_TYPE;
  if (code === 'NO_REPLICAS') return 'NOREPLICAS Not enough good replicas to write.';
  if (code === 'STORE_FULL') return `OOM command not allowed when used memory > 'maxmemory': ${message}`;
  if (code === 'NOT_ENOUGH_NODES') return `CLUSTERDOWN ${message}`;
  if (retryable) return `TRYAGAIN ${message}`;
  if (outcome === 'unknown' && isWrite) return `ERR outcome unknown: ${message}`;
  // A read can be retried, but a defect would recur.
  if (outcome === 'unknown' && code !== 'INTERNAL') return `TRYAGAIN ${message}`;
  return `ERR ${message}`;
}

/**
 * Returns whether the reply, or one within a transaction's reply, reports a cluster failure rather than a problem with
 * the command.
 */
export function isClusterFailure(reply: Reply): boolean {
  if (typeof reply !== 'object' || reply === null || reply instanceof Uint8Array) return false;
  if (!('type' in reply)) return reply.some(isClusterFailure);
  return reply.type === 'error' && isClusterFailureText(reply.text);
}

/** An internal error is none, because a client that reconnects would send its trigger again (I163). */
export function isClusterFailureText(text: string): boolean {
  return /^(?:TRYAGAIN|CLUSTERDOWN|ERR outcome unknown(?!: internal error))/.test(text);
}

/**
 * Prefixes LOADING to a cluster failure that had no effect. Clients of a standalone Redis know no other temporary error:
 * redis-py treats it like a lost connection, whereas Celery and RQ workers exit on the others. The client may then resend
 * a whole transaction, so its reply changes only if all its commands failed.
 */
export function asLoading(reply: Reply): Reply {
  if (isList(reply)) return reply.every(isRetryable) ? reply.map(asLoading) : reply;
  return isRetryable(reply) ? errorReply(`LOADING ${reply.text}`) : reply;
}

function isRetryable(reply: Reply): reply is Reply & { readonly type: 'error'; readonly text: string } {
  if (typeof reply !== 'object' || reply === null || !('type' in reply)) return false;
  return reply.type === 'error' && /^(?:TRYAGAIN|CLUSTERDOWN) /.test(reply.text);
}
