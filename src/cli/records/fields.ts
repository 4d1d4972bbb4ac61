/** The fields of records that `kv load` reads and `kv dump` writes, and how is told what is wrong with them. */
import { presentValue } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import type { Field } from '../../store/hashes/fields.js';

/** What a file may be said to be. */
export const FORMATS = ['jsonl', 'csv', 'yaml', 'env', 'properties'] as const;
export type RecordFormat = (typeof FORMATS)[number];

/** What the fields of a record are called in files: columns of a table, members of a JSON object. Case, spaces and signs do not count. */
export type FieldName =
  | 'key'
  | 'keyBase64'
  | 'value'
  | 'valueBase64'
  | 'ttlMs'
  | 'ttlSeconds'
  | 'ttl'
  | 'endsAtMs'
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
  ['version', 'version'],
  ['db', 'db'],
]);

/** Undefined for what is none of them. */
export function fieldOf(name: string): FieldName | undefined {
  if (/^ttl[^a-z0-9]+s[^a-z0-9]*$/i.test(name.trim())) return 'ttlSeconds'; // "TTL (s)", ttl_s
  return NAMES.get(name.toLowerCase().replace(/[^\p{L}\p{N}]/gu, ''));
}

/** Whether the name may be that of a time to live: a key would live for ever if it were passed over. */
export function isAboutTime(name: string): boolean {
  const letters = name.toLowerCase().replace(/[^\p{L}\p{N}]/gu, '');
  // No English word has these letters without an e, i or y behind them: bottle, settling.
  return /ttl(?![eiy])|expir|lifetime|timetolive|maxage|timeout|valid(?:for|until|to)|^(?:p?exp?(?:at)?|px(?:at)?)$/.test(
    letters,
  );
}

export const TIME_FIELDS = 'ttlMs (milliseconds), ttlSeconds, or ttl with a unit, like 30s or 12h';

/** Whoever knows file and line makes a DcacheError of it. */
export class RecordProblem extends Error {
  override readonly name = 'RecordProblem';
  /** From 1; undefined where only the caller knows it. */
  readonly line: number | undefined;

  constructor(message: string, line?: number) {
    super(message);
    this.line = line;
  }
}

/** Something that is no text where one is needed. Whoever has the text of the file quotes that: JSON.parse has rounded its numbers. */
export class NoText extends RecordProblem {
  /** Names of the members that lead to it. */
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

/** Hears of what was passed over in a file. */
export type Tell = (note: string) => void;

/** What is wrong with a file of records, and where. */
export function malformed(file: string, line: number, problem: string): DcacheError {
  return new DcacheError('INVALID_ARGUMENT', `${file}, line ${line}: ${problem}`);
}

/** Says where a RecordProblem of `work` is. @param line of problems that do not know theirs */
export function locate<T>(file: string, line: number, work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw error instanceof RecordProblem ? malformed(file, error.line ?? line, error.message) : error;
  }
}

type Json = Readonly<Record<string, unknown>>;

/** The fields of a hash as files of `kv load` and `kv dump` hold them: an object with text, or with base64 on both sides where anything is no text. */
export function presentFields(fields: readonly Field[]): { hash: Json } | { hashBase64: Json } {
  const texts = fields.flatMap(({ name, value }) => {
    const [shownName, shownValue] = [presentValue(name), presentValue(value)];
    return 'value' in shownName && 'value' in shownValue ? [[shownName.value, shownValue.value] as const] : [];
  });
  if (texts.length === fields.length) return { hash: Object.fromEntries(texts) };
  return { hashBase64: inBase64(fields) };
}

export function inBase64(fields: readonly Field[]): Json {
  const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');
  return Object.fromEntries(fields.map(({ name, value }) => [base64(name), base64(value)]));
}

/** @param name hash or hashBase64. @param decode text of the file, at that path. Throws RecordProblem. */
export function fieldsOfJson(
  name: string,
  hash: unknown,
  decode: (path: readonly string[], text: unknown) => Buffer,
): readonly Field[] {
  if (typeof hash !== 'object' || hash === null || Array.isArray(hash)) {
    throw new RecordProblem(`${name} is not an object, like {"field": "value"}`);
  }
  const fields = Object.entries(hash).map(([field, value]) => ({
    name: decode([name, 'a name'], field),
    value: decode([name, field], value),
  }));
  if (fields.length === 0) throw new RecordProblem(`${name} has no fields`);
  return fields;
}
