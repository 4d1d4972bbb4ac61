/**
 * Defines a key-value record in the files of `kv load` and `kv dump`: one JSON object per line, or one row of a CSV
 * table.
 */
import { durationMs } from '../../base/amounts.js';
import { formatKey } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import type { ItemOrHash } from '../../client/hashes.js';
import type { Collection } from '../../protocol/collection.js';
import { fieldBytes, type Field } from '../../protocol/fields.js';
import { databaseOf, DATABASES, keyIn, nameOf } from '../../protocol/databases.js';
import { type Lifetime, NO_EXPIRY, type PackedBulkSet } from '../../protocol/requests.js';
import { clampExpiry } from '../../redis/definition/command.js';
import { parseValue, TRANSFER_TYPES } from '../types/table.js';
import {
  type FieldName,
  fieldOf,
  looksLikeTtl,
  TIME_FIELDS,
  base64Field,
  numberOf,
  RecordError,
  textBytes,
} from './fields.js';
import { type DocumentKind, isCollection } from '../../protocol/data-types.js';

export interface KvRecord {
  /** The key in the store's form, including its database marker. */
  readonly key: Buffer;
  /** The value, which is empty for a hash. */
  readonly value: Buffer;
  readonly ttlMs: number | undefined;
  /** When the key expires, in ms since 1970. It takes precedence over `ttlMs`, which counts from the load. */
  readonly endsAtMs?: number;
  /** The fields, if the record is a collection. */
  readonly fields?: readonly Field[];
  /** The collection type. Defaults to a hash. */
  readonly of?: Collection;
  /** Marks `value` as a document. */
  readonly as?: DocumentKind;
  /** A value that is produced only while it is written, in place of `value` or `fields`. */
  readonly large?: LargeString | LargeCollection;
}

export interface LargeString {
  readonly length: number;
  /** Is called for each attempt to write the value. */
  parts(): Iterable<Uint8Array>;
}

export interface LargeCollection {
  /** Is called for each attempt to write the value. Undefined marks a pause. */
  fields(): Iterable<Field | undefined>;
  /** Frees a temporary file. It is called after the last attempt. */
  close?(): void;
}

/** @param defaultTtlMs For a record without an expiry. */
export function writtenLifetimeOf({ endsAtMs, ttlMs }: KvRecord, defaultTtlMs: number | undefined): Lifetime {
  if (endsAtMs !== undefined) return { type: 'until', atMs: clampExpiry(BigInt(Math.floor(endsAtMs))) };
  const relativeMs = ttlMs ?? defaultTtlMs;
  return relativeMs === undefined ? NO_EXPIRY : { type: 'ttl', ttlMs: relativeMs };
}

/** A batch of records that are set together. */
export interface RecordBatch {
  readonly records: readonly KvRecord[];
  /** Further strings that the source has packed itself. No other record of the source has one of their keys. */
  readonly bulks?: readonly PackedBulkSet[] | undefined;
  /** The read position in the source after these records, in the unit of the source's total. */
  readonly position: number;
  /** Whether the source may be read further only once these records are written. */
  readonly isBorrowed?: boolean;
}

export type Fields = Partial<Record<FieldName, unknown>>;

/**
 * Formats one line for `kv load`, as text if the bytes are UTF-8 and otherwise as base64. U+2028 and U+2029 are escaped
 * because some programs treat them as line breaks.
 * @param nowMs The time from which `ttlMs` counts.
 * @param marks Further fields (trailer.ts).
 */
export function writeJsonLine(
  { key, value, fields, of = 'hash', as, ttlMs }: ItemOrHash,
  nowMs: number,
  marks?: object,
): string {
  const { format, formatDump = format } = TRANSFER_TYPES[of];
  const shown = fields === undefined ? TRANSFER_TYPES[as ?? 'string'].format(value) : formatDump(fields);
  const database = databaseOf(key);
  const name = { ...formatKey(nameOf(key)), ...(database === 0 ? undefined : { db: database }) };
  const record = {
    ...name,
    ...shown,
    ...(ttlMs === null ? undefined : { ttlMs, endsAtMs: nowMs + ttlMs, dumpedMs: ttlMs }),
    ...marks,
  };
  const line = JSON.stringify(record).replace(/[\u2028\u2029]/g, (end) => `\\u${end.charCodeAt(0).toString(16)}`);
  return `${line}\n`;
}

/**
 * Converts a JSON object into a record. Throws RecordError.
 * @param unknown Receives the names of members that are not record fields.
 */
export function recordOfJson(json: Readonly<Record<string, unknown>>, unknown: Set<string>): KvRecord {
  const { type, fields: found, others } = parseValue(json);
  const fields: Fields = found === undefined ? {} : { value: '' };
  for (const [name, value] of Object.entries(others)) {
    const field = fieldOf(name);
    if (field === undefined) {
      if (looksLikeTtl(name)) throw new RecordError(`there is no field "${name}"; a TTL is ${TIME_FIELDS}`);
      unknown.add(name);
      continue;
    }
    if (field in fields) throw new RecordError(`it has ${field} twice`);
    fields[field] = value;
  }
  const record = recordOf(fields);
  if (type === 'string') return record;
  if (!isCollection(type)) return { ...record, as: type };
  return { ...withFields(record, found ?? []), ...(type !== 'hash' && { of: type }) };
}

/** Returns the record as a hash with these fields. Throws RecordError. */
export function withFields(record: KvRecord, fields: readonly Field[]): KvRecord {
  checkValueBytes(
    fields.reduce((sum, field) => sum + fieldBytes(field), 0),
    LIMITS.maxAssembledBytes,
  );
  return { ...record, fields };
}

/** Builds and validates a record from its fields. Throws RecordError. */
export function recordOf(fields: Fields): KvRecord {
  const key = bytesOf(fields, 'key');
  const value = bytesOf(fields, 'value');
  if (key.length > LIMITS.maxKeyBytes)
    throw new RecordError(`the key has ${key.length} bytes; a key has at most ${LIMITS.maxKeyBytes}`);
  checkValueBytes(value.length, LIMITS.maxValueBytes);
  const record = { key: Buffer.from(keyIn(databaseIn(fields), key)), value, ttlMs: lifetimeOf(fields) };
  // `dumpedMs` is a copy of the dumped TTL. A user's script may edit or remove only `ttlMs`.
  const isEdited = !isNoExpiry(fields.dumpedMs) && numberOf(fields.dumpedMs) !== record.ttlMs;
  return isEdited || isNoExpiry(fields.endsAtMs) ? record : { ...record, endsAtMs: expiryTimeOf(fields.endsAtMs) };
}

function expiryTimeOf(value: unknown): number {
  const ms = numberOf(value);
  if (Number.isSafeInteger(ms) && ms >= 1) return ms;
  throw new RecordError(
    `endsAtMs is ${JSON.stringify(value)}; it must be a Unix time in milliseconds, or -1 for no expiry`,
  );
}

/** Returns the database number, which defaults to 0. */
function databaseIn({ db }: Fields): number {
  if (db === undefined || db === null || db === '') return 0;
  const number = numberOf(db);
  if (Number.isInteger(number) && number >= 0 && number < DATABASES) return number;
  throw new RecordError(`db is ${JSON.stringify(db)}; databases are 0 to ${DATABASES - 1}`);
}

function checkValueBytes(bytes: number, maxBytes: number): void {
  if (bytes <= maxBytes) return;
  throw new RecordError(`the value has ${bytes} bytes; a value has at most ${maxBytes}`);
}

/** Returns the TTL in ms, or undefined if the key does not expire. */
function lifetimeOf(fields: Fields): number | undefined {
  const given = (['ttlMs', 'ttlSeconds', 'ttl'] as const).filter((name) => !isNoExpiry(fields[name]));
  const [name] = given;
  if (name === undefined) return undefined;
  if (given.length > 1) throw new RecordError(`it has ${given.join(' and ')}`);
  const value = fields[name];
  const shown = JSON.stringify(value);
  if (name === 'ttl') {
    const ms = typeof value === 'string' ? durationMs(value) : undefined;
    if (ms !== undefined && ms >= 1) return ms;
    const problem = Number.isFinite(Number(value)) ? `${shown}, without a unit` : shown;
    throw new RecordError(`ttl is ${problem}; a TTL is ${TIME_FIELDS}`);
  }
  const ms = name === 'ttlMs' ? numberOf(value) : Math.round(numberOf(value) * 1e6) / 1e3;
  if (Number.isSafeInteger(ms) && ms >= 1) return ms;
  const min = name === 'ttlMs' ? 'an integer of at least 1' : 'a number of seconds, like 60 or 1.5';
  throw new RecordError(`${name} is ${shown}; it must be ${min}, or -1 for no expiry`);
}

/** Returns whether the value means no expiry. Redis's TTL and PTTL return -1 for a persistent key. */
function isNoExpiry(value: unknown): boolean {
  return value === undefined || value === null || value === '' || value === -1 || value === '-1';
}

function bytesOf(fields: Fields, name: 'key' | 'value'): Buffer {
  const text = fields[name];
  const base64 = fields[`${name}Base64`];
  if (text !== undefined && base64 !== undefined) throw new RecordError(`it has ${name} and ${name}Base64`);
  if (text !== undefined) return textBytes([name], text);
  if (base64 === undefined) throw new RecordError(`it has no ${name}`);
  return base64Field([`${name}Base64`], base64);
}
