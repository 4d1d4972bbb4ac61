/** Reads record files as `kv load` does. */
import { Readable } from 'node:stream';
import type { RecordFormat } from '../../../src/transfer/records/fields.js';
import { readRecords } from '../../../src/transfer/records/read-records.js';
import type { KvRecord } from '../../../src/transfer/records/record.js';

interface Read {
  readonly records: readonly KvRecord[];
  readonly notes: readonly string[];
}

/** Splits the input into chunks of a few bytes, which must not affect the result. */
export async function read(
  content: string | Buffer,
  format?: RecordFormat,
  encoding?: string,
  name = 'file',
): Promise<Read> {
  const bytes = Buffer.from(content);
  const pieces = Array.from({ length: Math.ceil(bytes.length / 5) }, (_, i) => bytes.subarray(5 * i, 5 * i + 5));
  const records: KvRecord[] = [];
  const notes: string[] = [];
  const source = {
    name: name === '-' ? 'stdin' : name,
    format,
    encoding,
    stream: Readable.from(pieces),
    onNote: (note: string) => notes.push(note),
  };
  for await (const record of readRecords(source)) records.push(record);
  return { records, notes };
}

/** Formats a record as "key=value", with " for 5 ms" for a TTL, and a hash as "key={a: 1, b: 2}". */
export function formatRecord({ key, value, fields, ttlMs }: KvRecord): string {
  const hash = fields?.map((field) => `${String(field.name)}: ${String(field.value)}`).join(', ');
  const shown = hash === undefined ? String(value) : `{${hash}}`;
  return `${String(key)}=${shown}${ttlMs === undefined ? '' : ` for ${ttlMs} ms`}`;
}
