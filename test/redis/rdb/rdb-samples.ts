/** Builds small RDB files, and reads them in chunks. */
import { Readable } from 'node:stream';
import { crc64 } from '../../../src/redis/rdb/crc64.js';
import type { EncodedValue } from '../../../src/redis/rdb/encoded-value.js';
import { RdbReader } from '../../../src/redis/rdb/read-rdb.js';
import { IN_MEMORY } from '../../../src/redis/scratch/scratch.js';

const hex = (text: string): string => Buffer.from(text, 'hex').toString('latin1');
const id = (ms: number): string => hex(`000000000000000${ms}0000000000000001`);
const TIME = hex('5f0ec5baa2010000');
export const SAMPLE_TIME_MS = 0x01a2bac50e5f;
const MODULE_ID = `\x81${Buffer.from('MBbloom--AA', 'base64url').toString('latin1')}`;

/** Entries in Latin-1. The stream and the array are assembled from dumps of Redis 8.8. */
export const ENTRIES = {
  string: `\xfe\x03\xfc${TIME}\xf9\x05\x00\x01k\xc3\x05\x0a\x00a\xe0\x00\x00`,
  hash: `\xfa\x13dcache-field-expiry\x0a\x01f${TIME}\x04\x01h\x02\x01f\x01v\x01g\xc0\x07`,
  zipmap: '\x09\x01m\x08\x01\x01f\x01\x01v?\xff',
  zset: '\x03\x01z\x02\x01a\x031.5\x01b\xfe',
  module: `\x07\x01j${MODULE_ID}\x05\x02{}\x02\x01\x00`,
  array: `\x1c\x01a${hex('0201010003017801030179')}`,
  keyMetadata: '\xf3\x01name\x02\x05\x00\x00\x01t\x01v',
  stream:
    `\x1b\x01s\x01\x10${id(1)}` +
    hex('28280000000f00020100010101816102000102010001000181620204010201010100018162020401ff0202010101000002') +
    `\x01\x01g\x02\x01\x02\x02${id(1)}${TIME}\x01${id(2)}${'\0'.repeat(8)}\x01\x01\x01c${TIME}${TIME}\x01${id(1)}\x01${id(2)}` +
    '\x40\x64\x40\x64\x01\x02PP\x01\x03III\x01\x01\x01\x00',
} as const;

export function rdbOf(entries: readonly string[], magic = 'REDIS0014'): Buffer {
  const file = Buffer.from(`${magic}${entries.join('')}\xff${'\0'.repeat(8)}`, 'latin1');
  file.writeBigUInt64LE(crc64(file.subarray(0, -8)), file.length - 8);
  return file;
}

export function inChunks(input: Uint8Array, bytes: number): AsyncIterable<Buffer> {
  function* chunks(): Generator<Buffer> {
    for (let at = 0; at < input.length; at += bytes) yield Buffer.from(input.subarray(at, at + bytes));
  }
  return Readable.from(chunks(), { highWaterMark: 1 });
}

/** Returns the entries with their values decoded. */
export async function entriesOf(file: Uint8Array, chunkBytes = 1 << 20, scratch = IN_MEMORY): Promise<object[]> {
  const entries: object[] = [];
  for await (const entry of new RdbReader(scratch).read(inChunks(file, chunkBytes)[Symbol.asyncIterator]()))
    entries.push(
      entry.type === 'key' && typeof entry.value !== 'string' ? { ...entry, value: decoded(entry.value) } : entry,
    );
  return entries;
}

function decoded(value: EncodedValue): object {
  const { of, changes } = value;
  value.validate();
  if (of === undefined) return { of, value: new Uint8Array(Buffer.concat([...value.parts()])) };
  const fields = [...value.fields()].filter((field) => field !== undefined);
  return { of, fields, ...(changes.size > 0 && { changes: [...changes] }) };
}
