/** Records a key's state for WATCH, and checks whether it is unchanged. */
import { bytesEqual } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { decodeValues } from '../../../core/store/collections/hash-answers.js';
import { stampIn, STATE_NAME } from '../../../core/types/stream.js';
import type { ConnectionOrder } from '../../ordering/connection-order.js';
import type { WatchedKey } from '../../program/program.js';

export async function readKeyState(requests: ConnectionOrder, key: Uint8Array): Promise<WatchedKey> {
  const answer = await requests.execute({ type: 'inspect', key });
  if (answer.type !== 'inspect') throw new DcacheError('INTERNAL', `an inspect was answered by ${answer.type}`);
  const seen = { key, version: answer.version, expiresAtMs: answer.expiresAtMs };
  const stamp = answer.of === 'stream' ? await stampOf(requests, key) : undefined;
  return stamp === undefined ? seen : { ...seen, stamp };
}

export function matchesWatched(watched: WatchedKey, current: WatchedKey): boolean {
  if (watched.expiresAtMs !== current.expiresAtMs) return false;
  if (watched.stamp === undefined) return watched.version === current.version;
  return current.stamp !== undefined && bytesEqual(watched.stamp, current.stamp);
}

/** Returns a stream's content stamp, or undefined if it has none or the key no longer holds a stream. */
async function stampOf(requests: ConnectionOrder, key: Uint8Array): Promise<Uint8Array | undefined> {
  try {
    const answer = await requests.execute({
      type: 'get',
      key,
      hash: { type: 'fields', names: [STATE_NAME], of: 'stream' },
    });
    return answer.type === 'get' ? stampIn(decodeValues(answer.value, 1)[0]) : undefined;
  } catch (error) {
    if (error instanceof DcacheError && error.code === 'WRONG_TYPE') return undefined;
    throw error;
  }
}
