/** Records a key's state for WATCH, and checks whether it is unchanged. */
import { bytesEqual, fromLatin1 } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { decodeValues } from '../../../core/store/collections/hash-answers.js';
import { stampIn, STATE_NAME } from '../../../core/types/stream.js';
import type { RedisClient } from '../../client/redis-client.js';
import type { ConnectionOrder } from '../../ordering/connection-order.js';
import type { WatchedKey } from '../../program/program.js';
import { forEachKey } from '../../requests/multi-key.js';

/** Differs from every absence, so that EXEC aborts. */
const NO_ABSENCE = fromLatin1('-');

export async function readKeyState({ requests, node }: RedisClient, key: Uint8Array): Promise<WatchedKey> {
  const answer = await requests.execute({ type: 'inspect', key });
  if (answer.type !== 'inspect') throw new DcacheError('INTERNAL', `an inspect was answered by ${answer.type}`);
  const seen = { key, version: answer.version, expiresAtMs: answer.expiresAtMs };
  if (!answer.found && node.service.features.watchedMisses) return { ...seen, stamp: await absenceOf(requests, key) };
  const stamp = answer.of === 'stream' ? await stampOf(requests, key) : undefined;
  return stamp === undefined ? seen : { ...seen, stamp };
}

export function hasAbsence({ version, stamp }: WatchedKey): boolean {
  return version === 0 && stamp !== undefined;
}

export async function areUnchanged(client: RedisClient, watched: readonly WatchedKey[]): Promise<boolean> {
  const verdicts = await forEachKey(watched, async (seen) =>
    matchesWatched(seen, await readKeyState(client, seen.key)),
  );
  return verdicts.every(Boolean);
}

function matchesWatched(watched: WatchedKey, current: WatchedKey): boolean {
  if (watched.expiresAtMs !== current.expiresAtMs) return false;
  if (watched.stamp === undefined) return watched.version === current.version;
  return current.stamp !== undefined && current.stamp !== NO_ABSENCE && bytesEqual(watched.stamp, current.stamp);
}

/** Asks for the absence of a key that was just missing (I180). It has none if it has been written meanwhile. */
async function absenceOf(requests: ConnectionOrder, key: Uint8Array): Promise<Uint8Array> {
  try {
    const range = { first: 0, last: 0 };
    const answer = await requests.execute({ type: 'get', key, range, notesMiss: true, watchesMiss: true });
    return answer.type === 'get' && answer.miss !== undefined ? fromLatin1(answer.miss) : NO_ABSENCE;
  } catch (error) {
    if (error instanceof DcacheError && error.code === 'WRONG_TYPE') return NO_ABSENCE;
    throw error;
  }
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
