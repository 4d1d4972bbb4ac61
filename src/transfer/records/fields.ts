/**
 * Defines the fields of the records that `kv load` reads and `kv dump` writes, and how problems with them are reported.
 */
import { DcacheError } from '../../base/errors.js';
import type { Omission } from '../../base/omission-report.js';
import type { Field } from '../../protocol/fields.js';

/** The file formats that can be specified. */
export const FORMATS = ['jsonl', 'csv', 'table', 'yaml', 'env', 'properties'] as const;
export type RecordFormat = (typeof FORMATS)[number];

/** The names of record fields in files, as table columns or JSON members. Case, spaces and punctuation are ignored. */
export type FieldName =
  | 'key'
  | 'keyBase64'
  | 'value'
  | 'valueBase64'
  | 'ttlMs'
  | 'ttlSeconds'
  | 'ttl'
  | 'endsAtMs'
  | 'dumpedMs'
  | 'version'
  | 'db';

const NAMES: ReadonlyMap<string, FieldName> = new Map([
  ['key', 'key'],
  ['keybase64', 'keyBase64'],
  ['value', 'value'],
  ['valuebase64', 'valueBase64'],
  ['ttlms', 'ttlMs'],
  ['ttlinms', 'ttlMs'],
  ['ttlmillis', 'ttlMs'],
  ['ttlmilliseconds', 'ttlMs'],
  ['ttlinmilliseconds', 'ttlMs'],
  ['pttl', 'ttlMs'],
  ['ttlseconds', 'ttlSeconds'],
  ['ttlinseconds', 'ttlSeconds'],
  ['ttlsec', 'ttlSeconds'],
  ['ttlsecs', 'ttlSeconds'],
  ['ttl', 'ttl'],
  ['endsatms', 'endsAtMs'],
  ['dumpedms', 'dumpedMs'],
  ['version', 'version'],
  ['db', 'db'],
]);

/** Returns the record field with this name, or undefined if there is none. */
export function fieldOf(name: string): FieldName | undefined {
  if (/^ttl[^a-z0-9]+s[^a-z0-9]*$/i.test(name.trim())) return 'ttlSeconds'; // This matches "TTL (s)" and ttl_s.
  return NAMES.get(name.toLowerCase().replace(/[^\p{L}\p{N}]/gu, ''));
}

/** Returns the member or column that holds a JSON document. Beside a value, it is an unknown field like any other. */
export function documentNameIn(names: readonly string[]): string | undefined {
  const found = names.includes('json') ? 'json' : names.find((name) => /^json$/i.test(name));
  return found === undefined || names.some((name) => fieldOf(name)?.startsWith('value')) ? undefined : found;
}

/** Returns whether the name might denote a TTL. Ignoring such a field would make the key persistent. */
export function looksLikeTtl(name: string): boolean {
  const letters = name.toLowerCase().replace(/[^\p{L}\p{N}]/gu, '');
  // English words with "ttl", such as bottle and settling, continue with e, i or y.
  return /ttl(?![eiy])|expir|lifetime|timetolive|maxage|timeout|valid(?:for|until|to)|^(?:p?exp?(?:at)?|px(?:at)?)$/.test(
    letters,
  );
}

export const TIME_FIELDS = 'ttlMs (milliseconds), ttlSeconds, or ttl with a unit, like 30s or 12h';

/** A problem with a record. A caller that knows the file and line converts it into a DcacheError. */
export class RecordError extends Error {
  override readonly name = 'RecordError';
  /** The 1-based line, or undefined if only the caller knows it. */
  readonly line: number | undefined;

  constructor(message: string, line?: number) {
    super(message);
    this.line = line;
  }
}

/**
 * A non-string value where a string is required. A caller that has the file's text quotes the value from there, because
 * JSON.parse has rounded its numbers.
 */
export class NotTextError extends RecordError {
  /** The member names on the path to the value. */
  readonly path: readonly string[];

  constructor(path: readonly string[], value: unknown) {
    const kind =
      value === null
        ? 'null'
        : Array.isArray(value)
          ? 'a list'
          : typeof value === 'object'
            ? 'an object'
            : `a ${typeof value}`;
    super(`${path.toReversed().join(' in ')} is ${kind}, not a string`);
    this.path = path;
  }
}

/**
 * Receives notes about content that was skipped in a file.
 * @param omission Makes the import fail unless this kind is allowed.
 * @param isTolerated The omission matters only with --strict, because no key or value is lost.
 */
export type OnNote = (note: string, omission?: Omission, isTolerated?: boolean) => void;

/** Creates an error that states the problem and its location in a record file. */
export function malformed(file: string, line: number, problem: string): DcacheError {
  return new DcacheError('INVALID_ARGUMENT', `${file}, line ${line}: ${problem}`);
}

/**
 * Runs `work` and adds the file and line to any RecordError.
 * @param line The line for problems that have none of their own.
 */
export function locate<T>(file: string, line: number, work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw error instanceof RecordError ? malformed(file, error.line ?? line, error.message) : error;
  }
}

export type Json = Readonly<Record<string, unknown>>;
/** Decodes the file's text at the given path. */
export type Decode = (path: readonly string[], text: unknown) => Buffer;

export function toBase64Json(fields: readonly Field[]): Json {
  const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');
  return Object.fromEntries(fields.map(({ name, value }) => [base64(name), base64(value)]));
}

/**
 * Parses a hash's fields. Throws RecordError.
 * @param name The JSON member, hash or hashBase64.
 */
export function fieldsOfJson(name: string, hash: unknown, decode: Decode): readonly Field[] {
  if (typeof hash !== 'object' || hash === null || Array.isArray(hash)) {
    throw new RecordError(`${name} is not an object, like {"field": "value"}`);
  }
  const fields = Object.entries(hash).map(([field, value]) => ({
    name: decode([name, 'a name'], field),
    value: decode([name, field], value),
  }));
  if (fields.length === 0) throw new RecordError(`${name} has no fields`);
  return fields;
}

/** The member of a record that holds a collection. */
export interface Member {
  readonly name: string;
  readonly content: unknown;
  readonly decode: Decode;
  readonly others: Json;
}

/** Separates the member with this name, or its base64 form, from the others. */
export function takeMember(json: Json, plainName: string): Member | undefined {
  const name = json[plainName] === undefined ? `${plainName}Base64` : plainName;
  if (json[name] === undefined) return undefined;
  const { [name]: content, ...others } = json;
  return { name, content, decode: name === plainName ? textBytes : base64Field, others };
}

/** Also matches numbers as spreadsheets write them, such as 60000.0 or 6.0E+04, but not the ambiguous 60.000. */
const NUMBER = /^\s*(?:\d+(?:\.\d{1,2})?|\d(?:\.\d+)?e\+?\d+)\s*$/i;

/** Parses a number, and returns NaN for anything else. */
export function numberOf(value: unknown): number {
  if (typeof value === 'number') return value;
  return typeof value === 'string' && NUMBER.test(value) ? Number(value) : NaN;
}

export function base64Field(path: readonly string[], base64: unknown): Buffer {
  if (typeof base64 !== 'string') throw new NotTextError(path, base64);
  return base64Bytes(path.toReversed().join(' in '), base64.replace(/\s/g, ''));
}

export function textBytes(path: readonly string[], text: unknown): Buffer {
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
