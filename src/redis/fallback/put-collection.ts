/**
 * Atomically replaces a key with a complete collection of any size. A collection too large for one request is first
 * built under a temporary key in the same hash slot and then renamed. The temporary key has a short TTL, so that
 * nothing remains if this node dies. Until then it is visible to `SCAN`.
 */
import { DcacheError } from '../../base/errors.js';
import type { Collection } from '../../protocol/collection.js';
import { type Field, fieldBytes } from '../../protocol/fields.js';
import { ALWAYS, type KeyRequest, type Lifetime, type SeenKey } from '../../protocol/requests.js';
import type { Ask } from '../../service/ask.js';
import { chunksOf } from '../../service/whole-collections.js';
import { encodeCommands } from '../program/program.js';
import { tempKeyInSlot } from '../requests/temporary-key.js';
import { routingKeys } from '../spec/unstorable-keys.js';
import { sendCommands } from './program-retries.js';

export interface CollectionValue {
  readonly of: Collection;
  /** The collection's fields. If there are none, the key is deleted. */
  readonly fields: Iterable<Field>;
  readonly lifetime: Lifetime;
}

/** The temporary key's TTL, counted from the last fields added. */
const TEMP_KEY_TTL: Lifetime = { type: 'ttl', ttlMs: 60_000 };

/**
 * Writes the collection and returns the key's new version. Returns undefined, without any effect, if a key no longer
 * matches `unchanged`.
 * @param source A key of any partition that must be unchanged too, and is deleted in the same transaction.
 */
export async function putCollection(
  ask: Ask,
  key: Uint8Array,
  { of, fields, lifetime }: CollectionValue,
  unchanged: readonly SeenKey[],
  source?: SeenKey,
): Promise<number | undefined> {
  const chunks = chunksOf(fields);
  let chunk = chunks.next();
  const first = chunk.done === true ? [] : chunk.value;
  chunk = chunks.next();
  if (chunk.done === true && source === undefined) {
    const requests = [{ type: 'delete', key, condition: ALWAYS } as const, ...addCommand(key, of, first, lifetime)];
    return (await transact(ask, key, unchanged, requests))?.version;
  }
  const other = tempKeyInSlot(key);
  // A hash is measured in bytes, because its count omits the fields that expire meanwhile.
  const sizeOf = (some: readonly Field[]): number =>
    of === 'hash' ? some.reduce((sum, field) => sum + fieldBytes(field), 0) : some.length;
  let size = sizeOf(first);
  let seen = await transact(ask, other, [], addCommand(other, of, first, TEMP_KEY_TTL));
  try {
    for (; chunk.done !== true && seen !== undefined; chunk = chunks.next()) {
      size += sizeOf(chunk.value);
      seen = await transact(ask, other, [seen], addCommand(other, of, chunk.value, TEMP_KEY_TTL));
    }
    // Its own fields may have caused its eviction.
    if (seen === undefined || (of === 'hash' ? seen.valueBytes : seen.fieldCount) !== size) throw copyExpiredError();
    const commands =
      size === 0 ? [[Buffer.from('del'), key]] : [[Buffer.from('rename'), other, key], commandFor(key, lifetime)];
    if (source !== undefined) commands.push([Buffer.from('del'), source.key]);
    const watched = [seen, ...unchanged, ...(source === undefined ? [] : [source])];
    const keys = [key, ...watched.map((each) => each.key)];
    const program = encodeCommands({ watched, commands, protocol: 2 });
    const { replies: answer } = await sendCommands(ask, routingKeys(keys), { program, readsOnly: false });
    if (Array.isArray(answer)) return (await transact(ask, key, [], []))?.version;
    if (answer !== 'changed')
      throw new DcacheError(
        'VALUE_TOO_LARGE',
        'the collection is too large to replace its key in one step; nothing was changed',
      );
    if ((await transact(ask, other, [seen], [])) === undefined) throw copyExpiredError();
    return undefined;
  } finally {
    await ask({ type: 'delete', key: other, condition: ALWAYS }).catch((error: unknown) => {
      // Its TTL removes the temporary key, and the client's request is unaffected.
      if (!(error instanceof DcacheError)) throw error;
    });
  }
}

const copyExpiredError = (): DcacheError =>
  new DcacheError(
    'STORE_FULL',
    'the collection was evicted or flushed while it was being written; nothing was changed',
  );

function addCommand(
  key: Uint8Array,
  of: Collection,
  fields: readonly Field[],
  lifetime: Lifetime,
): readonly KeyRequest[] {
  const change: KeyRequest = { type: 'change-hash', key, change: { type: 'set', fields, of } };
  return lifetime.type === 'forever' ? [change] : [change, { type: 'expire', key, lifetime }];
}

function commandFor(key: Uint8Array, lifetime: Lifetime): readonly Uint8Array[] {
  if (lifetime.type === 'ttl') return [Buffer.from('pexpire'), key, Buffer.from(`${lifetime.ttlMs}`)];
  return lifetime.type === 'until'
    ? [Buffer.from('pexpireat'), key, Buffer.from(`${lifetime.atMs}`)]
    : [Buffer.from('persist'), key];
}

/** Runs a transaction and returns the key's state after it, or undefined if a watched key had changed. */
async function transact(
  ask: Ask,
  key: Uint8Array,
  unchanged: readonly SeenKey[],
  requests: readonly KeyRequest[],
): Promise<(SeenKey & { readonly fieldCount: number; readonly valueBytes: number }) | undefined> {
  const answer = await ask({ type: 'transaction', key, unchanged, requests: [...requests, { type: 'inspect', key }] });
  const replies = (answer.type === 'transaction' && answer.replies) || [];
  for (const reply of replies) if (reply.type === 'rejected') throw new DcacheError(reply.code, reply.message);
  const last = replies.at(-1);
  return last?.type === 'inspect'
    ? {
        key,
        version: last.version,
        expiresAtMs: last.expiresAtMs,
        fieldCount: last.fieldCount ?? 0,
        valueBytes: last.valueBytes,
      }
    : undefined;
}
