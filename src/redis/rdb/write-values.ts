/**
 * Encodes values in the RDB format, for DUMP and for backups. The writers are paced, and never return to bytes that they
 * have written, so a caller may empty the output at every pause.
 */
import { assert } from '../../base/assert.js';
import { fromLatin1 } from '../../base/bytes.js';
import type { Paced } from '../../base/paced.js';
import type { Collection } from '../../protocol/collection.js';
import type { Field } from '../../protocol/fields.js';
import type { StringLike } from '../../protocol/data-types.js';
import type { CollectionFields } from '../../core/store/keyspace.js';
import { MemoryFields } from '../../core/types/fields.js';
import { List } from '../../core/types/list.js';
import { membersIn } from '../../core/types/sorted-set.js';
import { doubleText } from '../resp/doubles.js';
import { EXPIRING_HASH_TYPES } from './dump-expiring-hashes.js';
import { INFINITE_SCORES } from './dump-strings.js';
import type { BackLengths } from './packed-lists.js';
import { TYPE } from './rdb-types.js';
import type { RdbWriter } from './rdb-writer.js';

export interface StringSource {
  readonly of: undefined;
  /** The default is a string. */
  readonly type?: StringLike;
  readonly length: number;
  parts(): Iterable<Uint8Array>;
}

/** A collection in the store's form. */
export interface CollectionSource {
  readonly of: Collection;
  /** For a hash, set or sorted set without field TTLs, the number of elements. If undefined, they are counted. */
  readonly count?: number | undefined;
  /** If undefined, the fields of a list or stream are indexed in memory. */
  readonly byName?: CollectionFields;
  fields(): Iterable<Field>;
}

export type ValueSource = Uint8Array | StringSource | CollectionSource;

export interface Encoding extends BackLengths {
  /** The type of a hash with field TTLs. The plain type omits them. */
  readonly expiringHash: number;
  /** Whether streams have the active times of their consumers. */
  readonly hasActiveTimes: boolean;
}

export const ENCODINGS = {
  redis7: { expiringHash: TYPE.hash, hasActiveTimes: false },
  'redis7.4': { expiringHash: EXPIRING_HASH_TYPES.redisTable, hasActiveTimes: true },
  valkey9: { expiringHash: EXPIRING_HASH_TYPES.valkey, hasActiveTimes: true },
  'redis8.8': { expiringHash: EXPIRING_HASH_TYPES.redisTable, hasActiveTimes: true, hasShortBackLengths: true },
  'valkey9.1': { expiringHash: EXPIRING_HASH_TYPES.valkey, hasActiveTimes: true, hasShortBackLengths: true },
  dump: { expiringHash: EXPIRING_HASH_TYPES.valkey, hasActiveTimes: false },
} as const satisfies Record<string, Encoding>;

const PART_BYTES = 256 * 1024;

export function sourceOf(type: StringLike, bytes: Uint8Array): StringSource {
  function* parts(): Generator<Uint8Array, void> {
    for (let at = 0; at < bytes.length; at += PART_BYTES) yield bytes.subarray(at, at + PART_BYTES);
  }
  return { of: undefined, type, length: bytes.length, parts };
}

export function* writeString(out: RdbWriter, value: StringSource): Paced<void> {
  out.count(value.length);
  for (const part of value.parts()) if (out.raw(part).isPauseDue(part.length)) yield;
}

export function* fieldsByName(value: CollectionSource): Paced<CollectionFields> {
  return value.byName ?? (yield* MemoryFields.of(value.fields()));
}

/** Writes the type byte, the key's name if it is given, and the value. */
export type WriteValue<Source> = (out: RdbWriter, value: Source, encoding: Encoding, name?: Uint8Array) => Paced<void>;

/** Returns the writer for a collection whose fields can be written in any order. */
export const unorderedWriter = (of: 'hash' | 'set' | 'zset'): WriteValue<CollectionSource> =>
  function* (out, value, encoding, name) {
    const { count, earliestMs } = yield* scanFields(out, value);
    const type = earliestMs < Infinity ? encoding.expiringHash : TYPE[of];
    out.begin(type, name);
    if (type === EXPIRING_HASH_TYPES.redisTable) out.time(earliestMs);
    out.count(count);
    let written = 0;
    for (const field of value.fields()) {
      written += writeField(out, type, field, earliestMs);
      if (out.isPauseDue(field.name.length + field.value.length)) yield;
    }
    assert(written === count, 'a collection has as many elements as it states');
  };

function* scanFields(out: RdbWriter, source: CollectionSource): Paced<{ count: number; earliestMs: number }> {
  const { count: known } = source;
  const found = { count: known ?? 0, earliestMs: Infinity };
  if (known !== undefined) return found;
  for (const field of source.fields()) {
    found.count += source.of === 'zset' ? membersIn(field).length : 1;
    found.earliestMs = Math.min(found.earliestMs, field.expiresAtMs ?? Infinity);
    if (out.isPauseDue(field.value.length)) yield;
  }
  return found;
}

/** Writes the elements that a field stands for, and returns their number. */
function writeField(out: RdbWriter, type: number, field: Field, earliestMs: number): number {
  if (type === TYPE.zset) {
    const members = membersIn(field);
    for (const { member, score } of members) writeScore(out.string(member), score);
    return members.length;
  }
  const { name, value, expiresAtMs } = field;
  if (type === EXPIRING_HASH_TYPES.redisTable) out.count(expiresAtMs === undefined ? 0 : 1 + expiresAtMs - earliestMs);
  out.string(name);
  if (type !== TYPE.set) out.string(value);
  if (type === EXPIRING_HASH_TYPES.valkey) out.time(expiresAtMs ?? -1);
  return 1;
}

/** Scores use Redis's original text form, which every version reads. */
function writeScore(out: RdbWriter, score: number): void {
  for (const [sign, value] of INFINITE_SCORES) if (value === score) return void out.uint8(sign);
  const text = doubleText(score);
  out.uint8(text.length).raw(fromLatin1(text));
}

export function* writeList(out: RdbWriter, fields: CollectionFields): Paced<void> {
  let list = new List(fields);
  out.count(list.length);
  for (let index = 0; index < list.length;) {
    // A list caches the pages that it has read.
    if (!list.isReusable) list = new List(fields);
    const { page, first } = list.pageAt(index);
    assert(index - first < page.length, 'a list has as many elements as it states');
    for (; index - first < page.length; index++) {
      const element = page.element(index - first);
      if (out.string(element).isPauseDue(element.length)) yield;
    }
  }
}
