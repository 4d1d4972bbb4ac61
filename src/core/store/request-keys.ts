/** Lists the keys that a request names. A program may use others. */
import { partsOf } from '../../protocol/bulk-sets.js';
import type { KvRequest } from '../../protocol/requests.js';
import { renameSourceOf } from './staged/suspended-ttls.js';

export function keysOfRequest(request: KvRequest): readonly Uint8Array[] {
  if (!('key' in request)) return [];
  if (request.type === 'transaction')
    return [request.key, ...request.unchanged.map(({ key }) => key), ...partsOf(request).flatMap(keysOfRequest)];
  const source = renameSourceOf(request);
  return source === undefined ? [request.key] : [request.key, source];
}
