/**
 * This module determines the outcome of a request on a Session that ends without a reply. The request is definitely not
 * done (UNREACHABLE, CANCELLED) until the node may have received all of it (`mayHaveApplied`). From then on, the
 * outcome of a write is unknown.
 */
import { DcacheError } from '../../base/errors.js';
import { type KvRequest, mayChange } from '../../protocol/requests.js';
import { mayHaveEffect } from '../../protocol/programs.js';

export interface InFlightRequest {
  readonly request: KvRequest;
  readonly mayHaveApplied: boolean;
}

export function brokenError({ request, mayHaveApplied }: InFlightRequest, reason: string): DcacheError {
  if (mayHaveApplied && mayHaveEffect(request)) {
    return new DcacheError(
      'OUTCOME_UNKNOWN',
      `${reason} while the write was in flight; it may or may not have been applied`,
    );
  }
  return new DcacheError('UNREACHABLE', reason);
}

export function timeoutError(
  { request, mayHaveApplied }: InFlightRequest,
  address: string,
  timeoutMs: number,
): DcacheError {
  const waited = `${address} did not reply within ${timeoutMs} ms`;
  if (!mayHaveApplied) return new DcacheError('UNREACHABLE', waited);
  // A read may be one step of a command that writes, so its message makes no claim about the outcome.
  const detail = mayChange(request) ? '; the write may or may not have been applied' : ' to a read';
  return new DcacheError('DEADLINE_EXCEEDED', waited + detail);
}

export function abortError({ request, mayHaveApplied }: InFlightRequest): DcacheError {
  if (mayHaveApplied && mayHaveEffect(request)) {
    return new DcacheError(
      'OUTCOME_UNKNOWN',
      'aborted while the write was in flight; it may or may not have been applied',
    );
  }
  return new DcacheError('CANCELLED', 'aborted before anything was changed');
}
