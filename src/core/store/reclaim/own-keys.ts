/** Names the keys that a request must not evict, because its result depends on their values (I80 a). */
import { toLatin1 } from '../../../base/bytes.js';
import type { KvRequest } from '../../../protocol/requests.js';
import { renameSourceOf } from '../staged/suspended-ttls.js';

/** Returns the distinct keys, by their names in Latin-1. */
export function ownKeysOf(request: KvRequest): ReadonlyMap<string, Uint8Array> {
  return new Map(neededBy(request).map((key) => [toLatin1(key), key]));
}

function neededBy(request: KvRequest): readonly Uint8Array[] {
  if (!('key' in request)) return [];
  if (request.type === 'transaction')
    return request.unchanged.map(({ key }) => key).concat(request.requests.flatMap(neededBy));
  // A value that is only replaced may give its memory to its successor.
  const isBlind =
    request.type === 'set' &&
    request.condition.type === 'always' &&
    !request.returnOld &&
    request.keepsType !== true &&
    request.lifetime.type !== 'keep';
  return isBlind ? [] : [request.key, renameSourceOf(request) ?? request.key];
}
