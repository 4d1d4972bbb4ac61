/** Imports a collection, in as many requests as it needs. */
import { formatLine } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { yieldIfDue } from '../../base/scheduling/slices.js';
import type { Collection } from '../../protocol/collection.js';
import { type Field, hasExpiry } from '../../protocol/fields.js';
import { displayName } from '../../protocol/databases.js';
import { ALWAYS, type KeyRequest, type Lifetime } from '../../protocol/requests.js';
import type { Ask } from '../../service/ask.js';
import { pacedChunksOf } from '../../service/whole-collections.js';

export interface CollectionWrite {
  readonly key: Uint8Array;
  readonly of: Collection | undefined;
  /** Undefined marks a pause. */
  readonly fields: Iterable<Field | undefined>;
  readonly lifetime: Lifetime;
  readonly maxChunkBytes: number;
  /** Is called before a request that leaves the collection incomplete. */
  readonly onPartial: () => void;
}

/**
 * Replaces a key with exactly these fields, in order. A large collection is visible immediately and then grows to its
 * full size. Every step sets the expiry, so that a key that expires meanwhile does not come back without one.
 * @returns False if there are no fields, in which case nothing is written.
 */
export async function writeCollection(ask: Ask, write: CollectionWrite): Promise<boolean> {
  const { key, of, lifetime } = write;
  let steps = 0;
  /** A lower bound of the fields that must exist: a file may repeat a name, and a field may expire meanwhile. */
  let lasting = 0;
  const send = async (fields: readonly Field[]): Promise<void> => {
    const requests: KeyRequest[] = steps++ === 0 ? [{ type: 'delete', key, condition: ALWAYS }] : [];
    requests.push({ type: 'change-hash', key, change: { type: 'set', fields, ...(of && { of }) } });
    if (lifetime.type !== 'forever') requests.push({ type: 'expire', key, lifetime });
    const answer = await ask({ type: 'transaction', key, unchanged: [], requests });
    for (const reply of (answer.type === 'transaction' && answer.replies) || []) {
      if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
      if (reply.type === 'change-hash') lasting += reply.count - fields.filter(hasExpiry).length;
    }
  };

  let waiting: readonly Field[] | undefined;
  let sending = Promise.resolve();
  try {
    for (const chunk of pacedChunksOf(write.fields, write.maxChunkBytes)) {
      if (chunk === undefined) {
        await yieldIfDue();
        continue;
      }
      await sending;
      if (waiting !== undefined) {
        write.onPartial();
        // The next chunk is decoded meanwhile. A failure is thrown where the promise is awaited.
        (sending = send(waiting)).catch(() => undefined);
      }
      waiting = chunk;
    }
  } finally {
    await sending;
  }
  if (waiting === undefined) return false;
  await send(waiting);
  if (steps === 1) return true;
  // A collection that is evicted between two steps keeps only its later fields.
  const state = await ask({ type: 'inspect', key });
  if (state.type !== 'inspect' || !state.found || (state.fieldCount ?? 0) >= lasting) return true;
  throw new DcacheError(
    'STORE_FULL',
    `${formatLine(displayName(key))} was evicted or changed while it was being written`,
  );
}
