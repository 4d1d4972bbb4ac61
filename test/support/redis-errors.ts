/**
 * Derives the outcome of a request from the first words of an error reply of the Redis port; see
 * docs/operations/troubleshooting.md, "Errors from Redis clients".
 */
import { DcacheError } from '../../src/base/errors.js';

/** @param text The reply without its leading dash. */
export function errorOfReply(text: string): DcacheError {
  if (/^(TRYAGAIN|CLUSTERDOWN|LOADING|OOM) /.test(text)) return new DcacheError('OVERLOADED', text);
  if (text.startsWith('ERR outcome unknown')) return new DcacheError('OUTCOME_UNKNOWN', text);
  return new DcacheError('INVALID_ARGUMENT', text);
}
