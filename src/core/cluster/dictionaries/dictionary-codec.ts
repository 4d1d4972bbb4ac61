/**
 * This module encodes dictionaries and their commands for Raft log entries and snapshots. The bytes are stored on disk
 * and sent on the wire, so any change needs a new format number.
 *
 *   command      := ENTRY_KIND.dictionaries format(1 byte) kind(1 byte) number [bytes [isZstandard(1 byte)]]
 *   dictionaries := 1(1 byte) open next count (number bytes)*             (numbers: varint; bytes: length-prefixed)
 *                 | 2(1 byte) open next retiredBelow flushCount count (number bytes isZstandard(1 byte))*
 *
 * The second form and the kinds 4 and 5 are written only from cluster version 10 on, and kind 9 from version 11 on.
 */
import { readList, ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { copyBytes } from '../../../base/bytes.js';
import { ENTRY_KIND } from '../../../base/entry-kind.js';
import { LIMITS } from '../../../base/limits.js';
import { readFormat, writeList, readFlag } from '../field-codec.js';
import type { Dictionaries, DictionaryCommand, Dictionary } from './dictionaries.js';

const FORMAT = 1;
const ZSTANDARD_LIST_FORMAT = 2;
const KIND = {
  'open-lz4': 1,
  'close-dictionary': 2,
  'drop-dictionary': 3,
  'open-dictionary': 4,
  'retire-dictionaries': 5,
  'restore-dictionary': 9,
} as const;

export function encodeDictionaryCommand(command: DictionaryCommand): Uint8Array<ArrayBuffer> {
  const kind = KIND[command.type === 'open-dictionary' && !command.isZstandard ? 'open-lz4' : command.type];
  const writer = new ByteWriter().uint8(ENTRY_KIND.dictionaries).uint8(FORMAT).uint8(kind).varint(command.number);
  if (command.type === 'open-dictionary') writer.lengthAndBytes(command.bytes);
  if (command.type === 'restore-dictionary') writer.lengthAndBytes(command.bytes).uint8(Number(command.isZstandard));
  return writer.finish();
}

/** Decodes a dictionary command. Throws MalformedBytes on invalid input. */
export function decodeDictionaryCommand(bytes: Uint8Array): DictionaryCommand {
  const reader = new ByteReader(bytes);
  if (reader.uint8() !== ENTRY_KIND.dictionaries) throw new MalformedBytes('not a dictionary command');
  readFormat(reader, 'dictionary command', FORMAT);
  const command = readCommand(reader);
  reader.end();
  return command;
}

function readCommand(reader: ByteReader): DictionaryCommand {
  const kind = reader.uint8();
  const number = readNumber(reader);
  switch (kind) {
    case KIND['open-lz4']:
    case KIND['open-dictionary']:
      return { type: 'open-dictionary', number, bytes: readDictionary(reader), isZstandard: kind !== KIND['open-lz4'] };
    case KIND['restore-dictionary']:
      return {
        type: 'restore-dictionary',
        number,
        bytes: readDictionary(reader),
        isZstandard: readFlag(reader, 'isZstandard'),
      };
    case KIND['close-dictionary']:
      return { type: 'close-dictionary', number };
    case KIND['drop-dictionary']:
      return { type: 'drop-dictionary', number };
    case KIND['retire-dictionaries']:
      return { type: 'retire-dictionaries', number };
    default:
      throw new MalformedBytes(`dictionary command of unknown kind ${kind}`);
  }
}

export function encodeDictionaries({
  list,
  open,
  next,
  retiredBelow,
  flushCount,
}: Dictionaries): Uint8Array<ArrayBuffer> {
  const isNewForm = flushCount > 0 || list.some(({ isZstandard }) => isZstandard);
  const writer = new ByteWriter()
    .uint8(isNewForm ? ZSTANDARD_LIST_FORMAT : FORMAT)
    .varint(open)
    .varint(next);
  if (isNewForm) writer.varint(retiredBelow).varint(flushCount);
  writeDictionaryList(writer, list, isNewForm);
  return writer.finish();
}

export function writeDictionaryList(writer: ByteWriter, list: readonly Dictionary[], isNewForm = true): void {
  writeList(writer, list, ({ number, bytes, isZstandard }) => {
    writer.varint(number).lengthAndBytes(bytes);
    if (isNewForm) writer.uint8(Number(isZstandard));
  });
}

/** Decodes the dictionaries of a snapshot. Throws MalformedBytes on invalid input. */
export function decodeDictionaries(bytes: Uint8Array): Dictionaries {
  const reader = new ByteReader(bytes);
  const isNewForm = reader.peek() === ZSTANDARD_LIST_FORMAT;
  readFormat(reader, 'list of dictionaries', isNewForm ? ZSTANDARD_LIST_FORMAT : FORMAT);
  const open = reader.varint();
  const next = readNumber(reader);
  const [retiredBelow, flushCount] = isNewForm ? [reader.varint(), reader.varint()] : [0, 0];
  const list = readDictionaryList(reader, isNewForm);
  reader.end();
  return { list, open, next, retiredBelow, flushCount };
}

export function readDictionaryList(reader: ByteReader, isNewForm = true): readonly Dictionary[] {
  return readList(reader, () => ({
    number: readNumber(reader),
    bytes: readDictionary(reader),
    isZstandard: isNewForm && reader.uint8() === 1,
  }));
}

function readNumber(reader: ByteReader): number {
  const number = reader.varint();
  if (number === 0) throw new MalformedBytes('dictionaries are counted from 1');
  return number;
}

function readDictionary(reader: ByteReader): Uint8Array {
  const bytes = copyBytes(reader.lengthAndBytes());
  if (bytes.length > LIMITS.maxDictionaryBytes) throw new MalformedBytes(`a dictionary of ${bytes.length} bytes`);
  return bytes;
}
