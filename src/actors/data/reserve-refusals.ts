/** The errors for work that may use the reserve of a full store, in either mode (docs/internals/storage.md, I177). */
import { DcacheError } from '../../base/errors.js';

/**
 * Makes the sender repeat a program as a staged batch. One step needs memory for all the records that it rewrites,
 * whereas a batch frees the old ones as it goes.
 */
export function tooLargeForFullStore(): DcacheError {
  return new DcacheError('VALUE_TOO_LARGE', 'the writes do not fit the free memory in one step; nothing was changed');
}

/** Names the way out if a store has refused to stage such work. Any other error is returned as it is. */
export function asReserveRefusal(error: unknown): unknown {
  if (!(error instanceof DcacheError && error.code === 'STORE_FULL')) return error;
  return new DcacheError(
    'STORE_FULL',
    'the request needs more memory than a full store reserves for consumers and deletions, and nothing was changed: ' +
      'use a smaller count or fewer keys, acknowledge pending entries, or raise the limit (dcache cluster config ' +
      'maxmemory SIZE)',
    { cause: error },
  );
}
