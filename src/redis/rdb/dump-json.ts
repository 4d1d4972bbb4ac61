/**
 * Encodes JSON documents as the module values of RedisJSON and valkey-json. Each item follows its opcode.
 *
 *   version 4 := ID cbor(string) end
 *   version 3 := ID text(string) end
 *   version 2 := ID text(string) hasIndex(unsigned) [string string] end
 */
import { ByteWriter } from '../../base/byte-writer.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { writeRawPaced } from '../../base/paced-bytes.js';
import type { Scratch } from '../scratch/scratch.js';
import { textOfCbor } from './cbor-documents.js';
import { badFormat, DumpReader } from './dump-strings.js';
import { TYPE } from './rdb-types.js';
import { type StringSource, writeString, type WriteValue } from './write-values.js';
import { normalizeJson } from '../json/normalize.js';
import { JsonError, MAX_DEPTH } from '../json/syntax.js';
import type { Paced } from '../../base/paced.js';

/** The format version that introduced module values with opcodes. */
export const MODULE_VERSION = 8;

/** An ID has the nine characters of the name in base64url, and ten bits for the encoding version. */
const NAME_BITS = Buffer.from('ReJSON-RLAA', 'base64url').readBigUInt64BE();
const ID = { version2: NAME_BITS + 2n, version3: NAME_BITS + 3n, version4: NAME_BITS + 4n } as const;
const ITEM = { end: 0, unsigned: 2, string: 5 } as const;
/** More CBOR certainly gives too long a text. It is passed on as it is, and refused for its length. */
const MAX_CBOR_BYTES = 4 * LIMITS.maxAssembledBytes;

export function isJson(type: number, body: Buffer | Scratch): boolean {
  return type === TYPE.module && Object.values(ID).includes(new DumpReader(body, 0).longLength());
}

export const writeJson: WriteValue<StringSource> = function* (out, value, _, name) {
  yield* writeString(out.begin(TYPE.module, name).count(ID.version3).count(ITEM.string), value);
  out.count(ITEM.end);
};

/** Returns the text, which is not validated. Either its length or its parts may be read, and only once. */
export function openJson(body: DumpReader): ReturnType<DumpReader['stringInParts']> {
  const item = (opcode: number): DumpReader => {
    if (body.length() !== opcode) throw badFormat();
    return body;
  };
  const id = body.longLength();
  const text = item(ITEM.string).stringInParts();
  function* parts(): Generator<Uint8Array, void> {
    yield* text.parts;
    if (id === ID.version2 && item(ITEM.unsigned).length() > 0) {
      item(ITEM.string).string();
      item(ITEM.string).string();
    }
    item(ITEM.end).expectEnd();
  }
  if (id !== ID.version4 || text.length > MAX_CBOR_BYTES) return { length: text.length, parts: parts() };
  function* converted(): Generator<Uint8Array, void> {
    const cbor = new ByteWriter();
    for (const part of parts()) {
      if (cbor.length > 0) yield EMPTY_BYTES;
      for (const _ of writeRawPaced(cbor, part)) yield EMPTY_BYTES;
    }
    yield* textOfCbor(cbor.written());
  }
  return {
    get length(): number {
      let length = 0;
      for (const part of converted()) length += part.length;
      return length;
    },
    parts: converted(),
  };
}

/** Returns the stored form of an imported document, or why it is invalid. */
export function* importJson(text: Uint8Array): Paced<Uint8Array | string> {
  try {
    return (yield* normalizeJson(text, MAX_DEPTH)).text;
  } catch (error) {
    if (error instanceof JsonError) return error.message;
    throw error;
  }
}
