/**
 * Finds the versions and sizes of several values at one moment (I220). The command's reply is a list of chunks:
 *
 *   chunk := entry*
 *   entry := 0 | 1 | 2 version(varint) size(varint) | 3 version(varint) value(length, bytes)
 *
 * These stand for a missing key, one of another type, a string, and a string that is small enough to be included.
 */
import { ByteReader, MalformedBytes } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { LIMITS } from '../../base/limits.js';
import { ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import { THRESHOLDS } from '../../base/thresholds.js';
import { DESCRIBE_COMMAND } from '../../protocol/programs.js';
import type { FoundValue } from '../../protocol/requests.js';
import { ALL_KEYS, type Command, toCommand } from '../definition/command.js';
import { StringList } from '../resp/large-replies.js';
import type { Reply } from '../resp/replies.js';
import { type CommandContext, mapRequests } from '../spec/handler.js';

const KIND = { missing: 0, other: 1, described: 2, included: 3 } as const;
const CHUNK_BYTES = 64 * 1024;
const LINE_FEED = 0x0a;

/** Only nodes send this command. */
export const DESCRIBE_VALUES: Command = toCommand('string', {
  name: DESCRIBE_COMMAND,
  arity: -2,
  flags: ['readonly'],
  keys: ALL_KEYS,
  since: '1.0.0',
  usage: 'key [key ...]',
  summary: 'Returns the versions and sizes of several strings',
  lookups: 'none',
  handler: describe,
});

function* describe(context: CommandContext, keys: readonly Buffer[]): Paced<Reply> {
  const { keyspace, isStaged } = context;
  const chunks = new StringList();
  const chunk = new ByteWriter();
  // The included values must not make the program too large.
  let spareBytes = (isStaged === true ? LIMITS.maxAtomicBytes : LIMITS.maxTransactionBytes) / 2;
  yield* mapRequests(context, keys, (key) => {
    if (chunk.length >= CHUNK_BYTES) {
      chunks.add(chunk.written());
      chunk.clear();
    }
    const { found, version, valueBytes, fieldCount, as } = keyspace.ask({ type: 'inspect', key });
    if (!found || (fieldCount ?? as) !== undefined) return void chunk.uint8(found ? KIND.other : KIND.missing);
    const isIncluded = valueBytes <= Math.min(THRESHOLDS.includedValueBytes, spareBytes);
    const value = isIncluded ? keyspace.ask({ type: 'get', key }).value : null;
    if (value === null) return void chunk.uint8(KIND.described).varint(version).varint(valueBytes);
    spareBytes -= valueBytes;
    chunk.uint8(KIND.included).varint(version).lengthAndBytes(value);
  });
  chunks.add(chunk.written());
  return chunks.reply;
}

/**
 * Decodes the command's reply into views of it.
 * @throws MalformedBytes
 */
export function* decodeDescriptions(reply: Uint8Array): Paced<FoundValue[]> {
  const reader = new ByteReader(reply);
  const all: FoundValue[] = [];
  for (let chunks = readHeader(reader); chunks > 0; chunks--) {
    for (const chunk = new ByteReader(reader.raw(readHeader(reader))); chunk.remaining > 0;)
      if (all.push(readEntry(chunk)) % ITEMS_PER_SLICE === 0) yield;
    reader.skip('\r\n'.length);
  }
  return all;
}

/** Returns the length in the header of an array or bulk string. */
function readHeader(reader: ByteReader): number {
  let line = '';
  for (let byte = reader.uint8(); byte !== LINE_FEED; byte = reader.uint8()) line += String.fromCharCode(byte);
  if (!/^[*$]\d+\r$/.test(line)) throw new MalformedBytes('a description of values has no header');
  return Number(line.slice(1));
}

function readEntry(reader: ByteReader): FoundValue {
  const kind = reader.uint8();
  if (kind === KIND.missing) return 'missing';
  if (kind === KIND.other) return 'other-type';
  const version = reader.varint();
  const content = kind === KIND.included ? reader.lengthAndBytes() : undefined;
  return { version, bytes: content?.length ?? reader.varint(), content };
}
