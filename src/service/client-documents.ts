/** Validates the documents that imports send to the client port, because the store and the commands trust their bytes. */
import { DcacheError } from '../base/errors.js';
import type { Paced } from '../base/paced.js';
import { inSlices } from '../base/scheduling/slices.js';
import type { KvRequest } from '../protocol/requests.js';

/** Returns the stored form of a document, or why it is invalid. */
export type NormalizeDocument = (text: Uint8Array) => Paced<Uint8Array | string>;

/** Rejects with INVALID_ARGUMENT unless the request is a lone set of a valid document. */
export async function withValidDocument(
  request: KvRequest,
  normalize: NormalizeDocument | undefined,
): Promise<KvRequest> {
  if (request.type !== 'set' || normalize === undefined)
    throw new DcacheError('INVALID_ARGUMENT', 'this request may use documents only on the Redis port');
  const value = await inSlices(normalize(request.value));
  if (typeof value === 'string') throw new DcacheError('INVALID_ARGUMENT', `the document is invalid: ${value}`);
  return value === request.value ? request : { ...request, value };
}
