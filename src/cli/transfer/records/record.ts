/**
 * Defines a key-value record in the files of `kv load` and `kv dump`: one JSON object per line, or one row of a CSV
 * table.
 */
import { durationMs } from '../../../base/amounts.js';
import { formatKey, formatValue } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import type { ItemOrHash } from '../../../client/hashes.js';
import type { Collection } from '../../../core/store/collection.js';
import { fieldBytes, type Field, hasExpiry } from '../../../core/store/collections/fields.js';
import { databaseOf, DATABASES, keyIn, nameOf } from '../../../core/store/databases.js';
import { MAX_48_BITS } from '../../../core/store/segments/record.js';
import { elementsOfJson, KINDS_WITH_ELEMENTS, formatCollection } from './collections.js';
import {
  type FieldName,
  fieldOf,
  fieldsOfJson,
  looksLikeTtl,
  NotTextError,
  RecordError,
  TIME_FIELDS,
} from './fields.js';
import { checkStoredStream, formatStream, streamOfJson } from './stream-json.js';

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

/** A batch of records that are set together. */
export interface RecordBatch {
  readonly records: readonly KvRecord[];
  /** The read position in the source after these records, in the unit of the source's total. */
  readonly position: number;
}

export type Fields = Partial<Record<FieldName, unknown>>;

/**
 * Formats one line for `kv load`, as text if the bytes are UTF-8 and otherwise as base64. U+2028 and U+2029 are escaped
 * because some programs treat them as line breaks. Earlier releases read `ttlMs` and skip `endsAtMs`; they would refuse
 * a field whose name contains "expir". They also need `streamBase64`, and would misread a field named `stream`.
 * @param nowMs The time from which `ttlMs` counts.
 * @param marks Further fields (trailer.ts).
 */
export function writeJsonLine({ key, value, fields, of, ttlMs }: ItemOrHash, nowMs: number, marks?: object): string {
  const shown = fields === undefined ? formatValue(value) : formatCollection(fields, of);
  const database = databaseOf(key);
  const name = { ...formatKey(nameOf(key)), ...(database === 0 ? undefined : { db: database }) };
  const record = {
    ...name,
    ...(of === 'stream' && fields && { streamJson: formatStream(fields) }),
    ...shown,
    ...fieldExpiryOf(fields),
    ...(ttlMs === null ? undefined : { ttlMs, endsAtMs: nowMs + ttlMs, dumpedMs: ttlMs }),
    ...marks,
  };
  const line = JSON.stringify(record).replace(/[\u2028\u2029]/g, (end) => `\\u${end.charCodeAt(0).toString(16)}`);
  return `${line}\n`;
}

/** Lists the expiry times of a hash's fields, by their names in base64. */
function fieldExpiryOf(fields: readonly Field[] = []): object | undefined {
  const times = fields
    .filter(hasExpiry)
    .map(({ name, expiresAtMs }) => [Buffer.from(name).toString('base64'), expiresAtMs] as const);
  return times.length === 0 ? undefined : { fieldExpiry: Object.fromEntries(times) };
}

function withFieldExpiry(fields: readonly Field[], times: unknown): readonly Field[] {
  if (times === undefined) return fields;
  const byName = new Map<string, unknown>(Object.entries(times ?? {}));
  const expiring = fields.map((field) => {
    const atMs = numberOf(byName.get(Buffer.from(field.name).toString('base64')));
    return Number.isInteger(atMs) && atMs >= 1 && atMs <= MAX_48_BITS ? { ...field, expiresAtMs: atMs } : field;
  });
  if (typeof times === 'object' && expiring.filter(hasExpiry).length === byName.size) return expiring;
  throw new RecordError('fieldExpiry must map fields of the hash, in base64, to Unix times in milliseconds');
}

/**
 * Converts a JSON object into a record. Throws RecordError.
 * @param unknown Receives the names of members that are not record fields.
 */
export function recordOfJson(json: Readonly<Record<string, unknown>>, unknown: Set<string>): KvRecord {
  const { found, others } = collectionIn(json);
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
  return found === undefined ? record : { ...withFields(record, found.fields), ...(found.of && { of: found.of }) };
}

interface FoundCollection {
  readonly fields: readonly Field[];
  readonly of?: Collection;
}

/** Separates the collection member, if any, from the other members. Throws RecordError. */
function collectionIn(json: Readonly<Record<string, unknown>>): {
  readonly found?: FoundCollection;
  readonly others: Readonly<Record<string, unknown>>;
} {
  if ('stream' in json || 'streamJson' in json || 'streamBase64' in json) return streamIn(json);
  for (const name of ['hash', ...KINDS_WITH_ELEMENTS] as const) {
    for (const [field, decode] of [
      [name, textBytes],
      [`${name}Base64`, base64Field],
    ] as const) {
      const { [field]: content, ...others } = json;
      if (content === undefined) continue;
      if (name === 'hash') {
        const { fieldExpiry, ...rest } = others;
        return { found: { fields: withFieldExpiry(fieldsOfJson(field, content, decode), fieldExpiry) }, others: rest };
      }
      return { found: { fields: elementsOfJson(field, name, content, decode), of: name }, others };
    }
  }
  return { others: json };
}

/** The readable form takes precedence, since it is the one that a user may have edited. */
function streamIn({
  stream,
  streamJson,
  streamBase64,
  ...others
}: Readonly<Record<string, unknown>>): ReturnType<typeof collectionIn> {
  if (stream !== undefined && streamJson !== undefined) throw new RecordError('it has stream and streamJson');
  const stored = streamBase64 === undefined ? undefined : fieldsOfJson('streamBase64', streamBase64, base64Field);
  const indexesGroups = stored !== undefined && checkStoredStream(stored);
  const readable = stream ?? streamJson;
  const fields =
    readable === undefined && stored !== undefined
      ? stored
      : streamOfJson(readable, { text: textBytes, base64: base64Field }, indexesGroups);
  return { found: { fields, of: 'stream' }, others };
}

/** Converts an expiry time in the future to a TTL, for nodes of release 0.1.0, which ignore absolute times. */
export function withRelativeExpiry(record: KvRecord): KvRecord {
  const { endsAtMs = 0, ...rest } = record;
  const ttlMs = Math.min(endsAtMs - Date.now(), LIMITS.maxTtlMs);
  return ttlMs < 1 ? record : { ...rest, ttlMs };
}

/** Returns the record as a hash with these fields. Throws RecordError. */
export function withFields(record: KvRecord, fields: readonly Field[]): KvRecord {
  checkValueBytes(fields.reduce((sum, field) => sum + fieldBytes(field), 0));
  return { ...record, fields };
}

/** Builds and validates a record from its fields. Throws RecordError. */
export function recordOf(fields: Fields): KvRecord {
  const key = bytesOf(fields, 'key');
  const value = bytesOf(fields, 'value');
  if (key.length === 0) throw new RecordError('the key is empty');
  if (key.length > LIMITS.maxKeyBytes)
    throw new RecordError(`the key has ${key.length} bytes; a key has at most ${LIMITS.maxKeyBytes}`);
  checkValueBytes(value.length);
  const record = { key: Buffer.from(keyIn(databaseIn(fields), key)), value, ttlMs: lifetimeOf(fields) };
  // `dumpedMs` is a copy of the dumped TTL. Scripts for earlier releases edit or remove only `ttlMs`.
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

function checkValueBytes(bytes: number): void {
  if (bytes <= LIMITS.maxValueBytes) return;
  throw new RecordError(`the value has ${bytes} bytes; a value has at most ${LIMITS.maxValueBytes}`);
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

/** Also matches numbers as spreadsheets write them, such as 60000.0 or 6.0E+04, but not the ambiguous 60.000. */
const NUMBER = /^\s*(?:\d+(?:\.\d{1,2})?|\d(?:\.\d+)?e\+?\d+)\s*$/i;

/** Parses a number, and returns NaN for anything else. */
function numberOf(value: unknown): number {
  if (typeof value === 'number') return value;
  return typeof value === 'string' && NUMBER.test(value) ? Number(value) : NaN;
}

function bytesOf(fields: Fields, name: 'key' | 'value'): Buffer {
  const text = fields[name];
  const base64 = fields[`${name}Base64`];
  if (text !== undefined && base64 !== undefined) throw new RecordError(`it has ${name} and ${name}Base64`);
  if (text !== undefined) return textBytes([name], text);
  if (base64 === undefined) throw new RecordError(`it has no ${name}`);
  return base64Field([`${name}Base64`], base64);
}

function base64Field(path: readonly string[], base64: unknown): Buffer {
  if (typeof base64 !== 'string') throw new NotTextError(path, base64);
  return base64Bytes(path.toReversed().join(' in '), base64.replace(/\s/g, ''));
}

function textBytes(path: readonly string[], text: unknown): Buffer {
  if (typeof text !== 'string') throw new NotTextError(path, text);
  if (!/\p{Surrogate}/u.test(text)) return Buffer.from(text);
  const name = path.toReversed().join(' in ');
  throw new RecordError(`${name} contains a lone surrogate, which UTF-8 cannot encode; give it as ${name}Base64`);
}

function base64Bytes(name: string, text: string): Buffer {
  if (!/^[A-Za-z0-9+/]*={0,2}$/.test(text)) throw new RecordError(`${name} is not valid base64`);
  const bytes = Buffer.from(text, 'base64');
  if (bytes.toString('base64') === text) return bytes;
  throw new RecordError(`${name} is truncated, or lacks its = padding`);
}
