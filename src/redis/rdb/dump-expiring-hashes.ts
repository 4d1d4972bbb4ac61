/**
 * Decodes hashes whose fields expire. Valkey and Redis have different forms, and neither reads the other's.
 * Times are in ms since 1970, as 8 little-endian bytes.
 *
 *   valkey         := count(length) (name value time)*                      -1: no expiry
 *   redis table    := earliest time count(length) (offset(length) name value)*       0: none, else 1 + time - earliest
 *   redis listpack := earliest time listpack of (name value time)*          0: none
 *
 * The release candidates of Redis 7.4 omit the earliest time, and have the time itself in place of the offset.
 */
import { EMPTY_BYTES, toLatin1 } from '../../base/bytes.js';
import type { Field } from '../../protocol/fields.js';
import { MAX_48_BITS } from '../../protocol/codecs/field-bytes.js';
import { badFormat, type DumpReader, decodePackedList } from './dump-strings.js';
import { itemsOfListpack } from './packed-lists.js';

export const EXPIRING_HASH_TYPES = { valkey: 22, redisTable: 24, redisListpack: 25 } as const;
export const CANDIDATE_HASH_TYPES = { table: 22, listpack: 23 } as const;
/** The format version of Redis 7.4. */
export const CANDIDATE_HASH_VERSION = 12;
/** The format version of Valkey 9, whose form DUMP writes. */
export const EXPIRING_HASH_VERSION = 80;

/** Is added to the type byte of a release candidate, which Valkey has assigned to another encoding. */
const CANDIDATE = 256;
const CANDIDATE_TABLE = CANDIDATE + CANDIDATE_HASH_TYPES.table;
const CANDIDATE_LISTPACK = CANDIDATE + CANDIDATE_HASH_TYPES.listpack;
const TYPES = new Set<number>([...Object.values(EXPIRING_HASH_TYPES), CANDIDATE_TABLE, CANDIDATE_LISTPACK]);

/** Returns the type that the decoders use for a type byte that Redis has written. */
export function typeOfRedis(byte: number): number {
  return byte === CANDIDATE_HASH_TYPES.table || byte === CANDIDATE_HASH_TYPES.listpack ? CANDIDATE + byte : byte;
}

export const isExpiringHash = (type: number): boolean => TYPES.has(type);

export function* readExpiringHash(body: DumpReader, type: number): Generator<Field, void> {
  const time = (): number => Number(body.take(8).readBigInt64LE());
  // With an earliest time of 1, every offset equals its time.
  const earliestMs = type === EXPIRING_HASH_TYPES.valkey || type >= CANDIDATE ? 1 : time();
  const isPacked = type === EXPIRING_HASH_TYPES.redisListpack || type === CANDIDATE_LISTPACK;
  const items = isPacked ? decodePackedList(body.string(), itemsOfListpack) : undefined;
  const count = items === undefined ? body.length() : items.length / 3;
  if (count === 0 || !Number.isInteger(count)) throw badFormat();
  const next = (index: number): Field => {
    if (type === EXPIRING_HASH_TYPES.valkey) return fieldOf(body.string(), body.string(), time());
    if (items === undefined) {
      const offset = body.length();
      return fieldOf(body.string(), body.string(), offset === 0 ? -1 : earliestMs + offset - 1);
    }
    const [name = EMPTY_BYTES, value = EMPTY_BYTES, text = EMPTY_BYTES] = items.slice(3 * index, 3 * index + 3);
    const atMs = Number(toLatin1(text));
    return fieldOf(name, value, atMs === 0 ? -1 : atMs);
  };
  for (let index = 0; index < count; index++) yield next(index);
  body.expectEnd();
}

function fieldOf(name: Uint8Array, value: Uint8Array, atMs: number): Field {
  if (atMs === -1) return { name, value };
  if (!Number.isInteger(atMs) || atMs < 0) throw badFormat();
  return { name, value, expiresAtMs: Math.min(Math.max(1, atMs), MAX_48_BITS) };
}
