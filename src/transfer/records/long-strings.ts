/** Imports a string that is too long for one request, as a sequence of patches that leave out its zeros. */
import { bytesEqual, concatBytes, EMPTY_BYTES, formatLine } from '../../base/bytes.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { groupsOf } from '../../base/groups.js';
import { displayName } from '../../protocol/databases.js';
import type { RequestOfType } from '../../core/store/keyspace.js';
import { ALWAYS, NO_EXPIRY, type KeyRequest, type Lifetime, type SeenKey } from '../../protocol/requests.js';
import type { Ask } from '../../service/ask.js';
import { PartialKeyError } from './partial-keys.js';
import type { LargeString } from './record.js';

const BLOCK = new Uint8Array(16 * 1024);
/** The string grows by at most this much with each patch. */
const GROWTH_BYTES = 1024 * 1024;
const PATCHES_PER_REQUEST = 16;

/**
 * Each request requires that the key is as the previous one left it, so an evicted string is not continued from zeros.
 * After a failure the key is deleted, or the error says that it may be truncated.
 * @param retry Runs an attempt, and may repeat it.
 */
export async function writeLongString(
  ask: Ask,
  key: Uint8Array,
  value: LargeString,
  lifetime: Lifetime,
  retry = (attempt: () => Promise<void>): Promise<void> => attempt(),
): Promise<void> {
  let unchanged: readonly SeenKey[] = [];
  const state = { mayHaveWritten: false };
  const write = async (requests: readonly KeyRequest[], seen = unchanged): Promise<void> => {
    const answer = await ask({ type: 'transaction', key, unchanged: seen, requests });
    if (answer.type !== 'transaction' || answer.replies === null)
      throw new DcacheError(
        'STORE_FULL',
        `${formatLine(displayName(key))} was evicted or changed while it was being written`,
      );
    for (const reply of answer.replies) {
      if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
      if ('version' in reply) unchanged = [{ key, version: reply.version, expiresAtMs: null }];
    }
  };
  const attempt = async (): Promise<void> => {
    await write(
      [{ type: 'set', key, value: EMPTY_BYTES, lifetime: NO_EXPIRY, condition: ALWAYS, returnOld: false }],
      [],
    );
    for (const patches of groupsOf(patchesOf(key, value), PATCHES_PER_REQUEST, Infinity, () => 0)) await write(patches);
    await write([{ type: 'expire', key, lifetime }]);
  };
  try {
    await retry(() =>
      attempt().catch((error: unknown) => {
        state.mayHaveWritten ||= unchanged.length > 0 || asDcacheError(error).outcome !== 'not-done';
        throw error;
      }),
    );
  } catch (error) {
    const obstacle = state.mayHaveWritten ? await tryRemove(ask, key, unchanged) : undefined;
    if (obstacle === undefined) throw error;
    throw new PartialKeyError(error, key, obstacle);
  }
}

/** Deletes the key unless another client may have written it. Returns why it remains, or undefined if it is gone. */
async function tryRemove(ask: Ask, key: Uint8Array, unchanged: readonly SeenKey[]): Promise<string | undefined> {
  try {
    if (unchanged.length > 0)
      await ask({ type: 'transaction', key, unchanged, requests: [{ type: 'delete', key, condition: ALWAYS }] });
    const answer = await ask({ type: 'inspect', key });
    return answer.type === 'inspect' && !answer.found ? undefined : 'another client may have written it';
  } catch (error) {
    return asDcacheError(error).message;
  }
}

export function* patchesOf(key: Uint8Array, value: LargeString): Generator<RequestOfType<'overwrite'>, void> {
  let offset = 0;
  for (const block of blocksOf(value.parts())) {
    const isNeeded = offset + block.length === value.length || !bytesEqual(block, BLOCK);
    if (isNeeded || offset % GROWTH_BYTES === 0)
      yield { type: 'overwrite', key, offset, value: isNeeded ? block : block.subarray(0, 1) };
    offset += block.length;
  }
}

/** The first block has twice the size, which is long enough to be stored in pages. */
function* blocksOf(parts: Iterable<Uint8Array>): Generator<Uint8Array, void> {
  let size = 2 * BLOCK.length;
  let rest: Uint8Array = EMPTY_BYTES;
  for (const part of parts) {
    for (rest = rest.length === 0 ? part : concatBytes([rest, part]); rest.length >= size; size = BLOCK.length) {
      yield rest.subarray(0, size);
      rest = rest.subarray(size);
    }
  }
  if (rest.length > 0) yield rest;
}
