/** Interprets the JSON objects of a file as dcache records, as records of other tools, or as plain key-value maps. */
import { OmissionReport } from '../../base/omission-report.js';
import { quoted } from '../../base/shell-words.js';
import { typeNamed } from '../../protocol/data-types.js';
import { locate, malformed, NotTextError, numberOf, type OnNote, RecordError } from './fields.js';
import { memberOf, withDocumentText, withExcerpt } from './json-source.js';
import { type KvRecord, recordOf, recordOfJson } from './record.js';
import { type DumpListener, isTrailerOnly, TrailerCheck } from './trailer.js';

export type Json = Readonly<Record<string, unknown>>;

export interface JsonObject {
  /** The 1-based line on which the object begins. */
  readonly line: number;
  readonly text: string;
  readonly json: Json;
}

/** Notes that are reported after everything is loaded. */
interface ImportNotes {
  readonly leftOut: OmissionReport;
  /** The fields that belong to no known record format. */
  readonly unknown: Set<string>;
  readonly notes: Set<string>;
}

/**
 * Yields the records of the objects. An object without any record field is treated as a key-value map only if it is the
 * file's only object, since several objects such as {"id": 7, "title": "a"} would all set the same keys.
 * @param name The file name, for messages.
 */
export async function* recordsOf(
  name: string,
  objects: AsyncIterable<JsonObject>,
  listener: DumpListener,
): AsyncGenerator<KvRecord, void, undefined> {
  const { onNote } = listener;
  const seen: ImportNotes = {
    leftOut: new OmissionReport('only strings, hashes and JSON documents are loaded from such a file'),
    unknown: new Set(),
    notes: new Set(),
  };
  const trailer = new TrailerCheck(listener);
  let isFirst = true;
  let only: JsonObject | undefined;
  for await (const object of objects) {
    const { line, text, json } = object;
    if (isTrailerOnly(json)) locate(name, line, () => trailer.take(json));
    else if (isFirst && !isRecord(json)) only = object;
    else if (only !== undefined || !isRecord(json)) {
      const wrong = only ?? object;
      throw malformed(name, wrong.line, missingKeyMessage(name, wrong.json));
    } else {
      const record = locate(name, line, () => withExcerpt(text, () => recordOfObject(trailer.take(json), text, seen)));
      if (record !== undefined) yield record;
    }
    isFirst = false;
  }
  if (only !== undefined) yield* membersOf(name, only, onNote);
  if (seen.unknown.size > 0) onNote(`fields that are not loaded: ${[...seen.unknown].join(', ')}`, 'metadata', true);
  for (const note of seen.notes) onNote(note);
  for (const note of seen.leftOut.lines()) onNote(note, 'type');
  trailer.end(name);
}

function isRecord(json: Json): boolean {
  if ('key' in json || 'keyBase64' in json) return true;
  return Object.keys(json).some((name) => /^[\W_]*(?:key|value|hash)[\W_]*(?:base64)?[\W_]*$/i.test(name));
}

function* membersOf(
  name: string,
  { line, text, json }: JsonObject,
  onNote: OnNote,
): Generator<KvRecord, void, undefined> {
  const nested = Object.entries(json).find(([, value]) => isListOfObjects(value));
  if (nested !== undefined || '_id' in json) throw malformed(name, line, missingKeyMessage(name, json, nested?.[0]));
  for (const [key, value] of Object.entries(json)) {
    yield locate(name, line, () =>
      withExcerpt(text, () => {
        if (typeof value !== 'string') throw new NotTextError([key], value);
        return recordOf({ key, value });
      }),
    );
  }
  const count = Object.keys(json).length;
  if (count > 0) onNote(`${name} is a single object, whose members were loaded as keys and values`);
}

function isListOfObjects(value: unknown): value is readonly Json[] {
  return Array.isArray(value) && value.length > 0 && value.every((item) => typeof item === 'object' && item !== null);
}

/** @param list A member that holds objects, which may be the records. */
function missingKeyMessage(name: string, json: Json, list?: string): string {
  const jq = (program: string): string =>
    `jq -c ${quoted(program)}${name === 'stdin' ? '' : ` ${quoted(name)}`} | dcache kv load -`;
  if (list !== undefined) {
    const [first] = json[list] as readonly Json[];
    const fields = first !== undefined && 'create_revision' in first ? ' | {keyBase64: .key, valueBase64: .value}' : '';
    return `the records seem to be in "${list}". Extract them: ${jq(`${jqPath(list)}[]${fields}`)}`;
  }
  const id = Object.keys(json).find((member) => ['string', 'number'].includes(typeof json[member]));
  const path = '_id' in json ? '._id | (.["$oid"]? // .)' : jqPath(id ?? 'id');
  const advice = `To keep each object as JSON: ${jq(`{key: (${path} | tostring), value: tojson}`)}`;
  return `it has neither key nor value. ${advice}`;
}

function jqPath(member: string): string {
  return /^[a-z_]\w*$/i.test(member) ? `.${member}` : `.[${JSON.stringify(member)}]`;
}

/** A `ttl` from this number on is a time after the year 2001. */
const MIN_UNIX_MS = 1e12;
const DOCUMENT_TYPES: readonly unknown[] = ['json', 'ReJSON-RL'];
const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/;

/**
 * Returns the record for an object, or undefined if its type is not loaded. Throws RecordError. Other
 * tools write these forms:
 *
 * - redis-dump: {"db":0,"key":"fruit","ttl":-1,"type":"string","value":"cherry","size":6}, with the ttl in seconds
 * - RIOT: {"key":"fruit","type":"string","value":"cherry","ttl":-1,"memoryUsage":0}, with an expiry time in Unix ms as the ttl
 * - `consul kv export`: {"key":"fruit","flags":0,"value":"Y2hlcnJ5"}
 */
function recordOfObject(json: Json, text: string, { leftOut, unknown, notes }: ImportNotes): KvRecord | undefined {
  const { key, value, type } = json;
  const isDocument = DOCUMENT_TYPES.includes(type);
  if ((isDocument || typeNamed(type) !== undefined) && (key ?? json.keyBase64) !== undefined && value !== undefined) {
    // The sizes are statistics of the source.
    const { value: _value, type: _type, size: _size, memoryUsage: _memoryUsage, ttl, ...others } = json;
    const record = { ...others, ...expiryOfTool(ttl, 'db' in json) };
    if (ttl !== undefined && Object.keys(record).length === Object.keys(others).length)
      throw new RecordError('it has two TTLs');
    if (type === 'string') return recordOfJson({ ...record, value }, unknown);
    if (type === 'hash') return recordOfJson({ ...record, hash: value }, unknown);
    const isText = typeof value === 'string' || value === null;
    if (isDocument) return recordOfJson({ ...record, json: isText ? value : memberOf(text, 'value') }, unknown);
    leftOut.addType(String(type));
    return undefined;
  }
  if ('flags' in json && Object.keys(json).length === 3 && typeof value === 'string' && BASE64.test(value)) {
    notes.add('values were read as base64, as `consul kv export` writes them');
    return recordOf({ key, valueBase64: value });
  }
  return recordOfJson(withDocumentText(json, text), unknown);
}

/** Translates the numeric `ttl` of those tools. Any other is left to the rules for records. */
function expiryOfTool(ttl: unknown, hasDatabase: boolean): Json {
  if (numberOf(ttl) >= MIN_UNIX_MS) return { endsAtMs: ttl };
  if (ttl === undefined) return {};
  return hasDatabase && !Number.isNaN(numberOf(ttl)) ? { ttlSeconds: ttl } : { ttl };
}

/**
 * Returns whether a document begins like the output of rdb-tools (`rdb --command json`): one object per database, whose
 * members are the keys.
 */
export function isRdbToolsOutput(head: string): boolean {
  return /^\s*\[\{\r?\n"/.test(head) && !/^\s*\[\{\r?\n"(?:key|value)"/i.test(head);
}

/**
 * Yields the strings of one database. Hashes are indistinguishable from sorted sets in this format. Throws
 * RecordError.
 */
export function* recordsOfDatabase(json: Json, omissions: OmissionReport): Generator<KvRecord, void, undefined> {
  for (const [key, value] of Object.entries(json)) {
    if (typeof value === 'string') yield recordOf({ key, value });
    else omissions.addType(Array.isArray(value) ? 'list' : 'hash');
  }
}
