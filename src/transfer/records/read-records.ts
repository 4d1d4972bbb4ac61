/** Streams the records of a file or stdin, of any size and in any of the common formats. */
import { DcacheError } from '../../base/errors.js';
import { counted } from '../../base/omission-report.js';
import { nameOf } from '../../protocol/databases.js';
import { fieldBytes } from '../../protocol/fields.js';
import { locate, malformed, type RecordFormat, type OnNote } from './fields.js';
import { refuseForeignText } from './foreign-files.js';
import { readDocument, readLines } from './read-json.js';
import { isMemcachedDump, readMemcached } from './read-memcached.js';
import { readSettings } from './read-settings.js';
import { readTable } from './read-table.js';
import { readYaml } from './read-yaml.js';
import type { KvRecord, RecordBatch } from './record.js';
import { textOf, withHead } from './source-text.js';
import { findHeader } from './table-header.js';
import type { OnLibrary } from './trailer.js';

/** A batch is limited to this many records and this many bytes. */
export const BATCH_RECORDS = 4_000;
export const BATCH_BYTES = 4 * 1024 * 1024;
/** Duplicate detection stops after this many keys, because it would take longer than reading them. */
const MAX_COMPARED = 100_000;
/** This many bytes suffice to recognise a memcached dump, whatever its first key. */
const HEAD_BYTES = 512;
/** This many characters suffice to detect a file's format. */
const HEAD_CHARACTERS = 16 * 1024;

/** File name patterns for formats that content alone does not identify: "Error: none" is valid YAML too. */
const BY_NAME: readonly (readonly [RegExp, RecordFormat])[] = [
  [/\.(?:csv|tsv)$/i, 'csv'],
  [/\.ya?ml$/i, 'yaml'],
  [/\.env(?:\.[\w-]+)?$/i, 'env'],
  [/\.properties$/i, 'properties'],
];

export interface RecordSource {
  /** The source's name, for messages. */
  readonly name: string;
  /** The format that the user has stated. Otherwise it follows from the name, or is detected from the content. */
  readonly format?: RecordFormat | undefined;
  /** The encoding of text that does not declare its own. Defaults to UTF-8. */
  readonly encoding?: string | undefined;
  readonly stream: AsyncIterable<Uint8Array | string>;
  /** Receives notes about skipped content. */
  readonly onNote?: OnNote;
  /** Receives the code of each function library of a dump. */
  readonly onLibrary?: OnLibrary;
}

/** Returns the format that a file's name implies, if any. */
export function formatByName(path: string): RecordFormat | undefined {
  return BY_NAME.find(([name]) => name.test(path.replace(/\.gz$/i, '')))?.[1];
}

/**
 * Yields batches, with positions in bytes. Throws like `readRecords`, after yielding the records before the bad line.
 */
export async function* readBatches(source: RecordSource): AsyncGenerator<RecordBatch, void, undefined> {
  let position = 0;
  async function* measured(): AsyncGenerator<Uint8Array | string, void, undefined> {
    for await (const chunk of source.stream) {
      position += chunk.length;
      yield chunk;
    }
  }
  let records: KvRecord[] = [];
  let bytes = 0;
  const seen = new Set<string>();
  let repeated = 0;
  try {
    for await (const record of readRecords({ ...source, stream: measured() })) {
      records.push(record);
      if (seen.size < MAX_COMPARED) {
        const id = record.key.toString('latin1');
        if (seen.has(id)) repeated++;
        else seen.add(id);
      }
      const { key, value, fields = [] } = record;
      bytes += fields.reduce((sum, field) => sum + fieldBytes(field), key.length + value.length);
      if (records.length < BATCH_RECORDS && bytes < BATCH_BYTES) continue;
      yield { records, position };
      records = [];
      bytes = 0;
    }
  } catch (error) {
    yield { records, position };
    throw error;
  }
  if (repeated > 0)
    source.onNote?.(
      `${repeated} ${repeated === 1 ? 'value has' : 'values have'} replaced an earlier value of the same key`,
    );
  yield { records, position };
}

/** Yields the records of a source. Throws INVALID_ARGUMENT with the file, the line and the problem. */
export async function* readRecords(source: RecordSource): AsyncGenerator<KvRecord, void, undefined> {
  const { name, onNote = () => undefined } = source;
  try {
    const [head, bytes] = await withHead(source.stream, HEAD_BYTES);
    const isDump = isMemcachedDump(head);
    const records = isDump
      ? readMemcached(name, bytes, Date.now(), onNote)
      : await readText({ ...source, stream: bytes });
    if (records === undefined) {
      onNote(`${name} is empty`);
      return;
    }
    let count = 0;
    let keyless = 0;
    for await (const record of records) {
      if (nameOf(record.key).length === 0) keyless++;
      else {
        count++;
        yield record;
      }
    }
    if (keyless > 0)
      onNote(`${counted(keyless, 'record was', 'records were')} skipped: the key is empty`, 'limit', count > 0);
    if (count === 0) onNote(`${name} has no keys`);
  } catch (error) {
    if (!(error instanceof Error && 'syscall' in error)) throw error;
    throw new DcacheError('INVALID_ARGUMENT', `${name} cannot be read: ${error.message}`, { cause: error });
  }
}

/** Detects the format of a text file and returns its records, or undefined if the file is empty. */
async function readText(source: RecordSource): Promise<AsyncIterable<KvRecord> | undefined> {
  const { name, stream, encoding, format = formatByName(name), onNote = () => undefined } = source;
  const listener = {
    onNote,
    onLibrary: source.onLibrary ?? (() => onNote('a function library was skipped', 'function')),
  };
  const [head, text] = await withHeadText(textOf(name, stream, encoding));
  const first = head.trimStart()[0];
  if (first === undefined) return undefined;
  if (first === '{' || first === '[') {
    return isDocument(head) ? readDocument(name, head, text, listener) : readLines(name, text, listener);
  }
  if (format === 'yaml') return readYaml(name, text, onNote);
  if (format === 'env' || format === 'properties') return readSettings(name, format, text);
  const header = format === 'jsonl' ? undefined : locate(name, 1, () => findHeader(head));
  if (header !== undefined) return readTable(name, header, text, onNote, source.format);
  if (format === 'csv' || format === 'table') throw missingHeaderError(name, head);
  return readLines(name, text, listener);
}

async function withHeadText(pieces: AsyncGenerator<string, void, undefined>): Promise<[string, AsyncIterable<string>]> {
  const headChunks: string[] = [];
  let length = 0;
  let failure: Error | undefined;
  try {
    for (let next = await pieces.next(); next.done !== true; next = await pieces.next()) {
      headChunks.push(next.value);
      length += next.value.length;
      if (length >= HEAD_CHARACTERS) break;
    }
  } catch (error) {
    if (length === 0 || !(error instanceof Error)) throw error;
    failure = error; // The records before the error are delivered first.
  }
  async function* all(): AsyncGenerator<string, void, undefined> {
    yield* headChunks;
    if (failure !== undefined) throw failure;
    yield* pieces;
  }
  return [headChunks.join(''), all()];
}

/** Returns whether the text is one array, has objects that span lines, or has several objects on one line. */
function isDocument(head: string): boolean {
  const [line = ''] = head.trimStart().split(/[\r\n]/, 1);
  return line.startsWith('[') || /[{[,:]\s*$|\}\s*\{/.test(line);
}

function missingHeaderError(name: string, head: string): DcacheError {
  const [first = ''] = head.trimStart().split(/[\r\n]/, 1);
  refuseForeignText(name, first);
  const shown = first.length > 80 ? `${first.slice(0, 80)}...` : first;
  const line = head.slice(0, head.indexOf(first)).split(/\r\n|\r|\n/).length;
  return malformed(
    name,
    line,
    `the first row is ${shown}. It must name the columns: key,value or key,value,ttlMs. If it already ` +
      'contains data, add such a header row above it',
  );
}
