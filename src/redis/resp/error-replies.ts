/**
 * How errors are told to Redis clients, which decide by the first word what they do next, and some send a write again by themselves:
 *
 *   not done, worth another try    TRYAGAIN, or CLUSTERDOWN while too few nodes are up
 *   unknown                        ERR, after which nobody sends a write again in silence
 */
import { asDcacheError } from '../../base/errors.js';
import { CommandError, WRONG_TYPE } from '../exec/command.js';
import { errorReply, type Reply } from './replies.js';

/** @param isWrite whether the command may have changed something */
export function failureReply(error: unknown, isWrite: boolean): Reply {
  return errorReply(failureText(error, isWrite));
}

export function failureText(error: unknown, isWrite = false): string {
  if (error instanceof CommandError) return error.message;
  const { code, message, outcome, retryable } = asDcacheError(error);
  if (code === 'NOT_AUTHENTICATED') return `NOAUTH Authentication required: ${message}`;
  if (code === 'NOT_ALLOWED') return `NOPERM ${message}`;
  if (code === 'WRONG_TYPE') return WRONG_TYPE;
  if (code === 'STORE_FULL') return `OOM command not allowed when used memory > 'maxmemory': ${message}`;
  if (code === 'NOT_ENOUGH_NODES') return `CLUSTERDOWN ${message}`;
  if (retryable) return `TRYAGAIN ${message}`;
  if (outcome === 'unknown' && isWrite) return `ERR outcome unknown: ${message}`;
  // A read can be sent again; a defect would be there again.
  if (outcome === 'unknown' && code !== 'INTERNAL') return `TRYAGAIN ${message}`;
  return `ERR ${message}`;
}

/** Whether the reply, or one of those to a transaction, says that the cluster is in trouble, and nothing of the command itself. */
export function isClusterFailure(reply: Reply): boolean {
  if (typeof reply !== 'object' || reply === null || reply instanceof Uint8Array) return false;
  if (!('type' in reply)) return reply.some(isClusterFailure);
  return reply.type === 'error' && /^(?:TRYAGAIN|CLUSTERDOWN|ERR outcome unknown)/.test(reply.text);
}
