/** Lists the RDB codec of each data type, for DUMP, RESTORE, backups and imports. Decoders throw DumpError. */
import { type Field, fieldBytes } from '../../protocol/fields.js';
import { DATA_TYPE_NAMES, type DataType, type PerType } from '../../protocol/data-types.js';
import type { PacedFields } from '../../core/types/fields.js';
import type { Scratch } from '../scratch/scratch.js';
import {
  hasItemsOf,
  type HeadReader,
  hashFields,
  itemsOf,
  listFields,
  membersOf,
  requireDistinct,
  setFields,
  sortedSetFields,
} from './decode-collections.js';
import {
  EXPIRING_HASH_TYPES,
  EXPIRING_HASH_VERSION,
  isExpiringHash,
  readExpiringHash,
} from './dump-expiring-hashes.js';
import {
  type DecodeOptions,
  fieldsOfEntries,
  readEntries,
  readStream,
  STREAM_TYPES,
  streamVersionOf,
} from './dump-streams.js';
import { DumpError, type DumpReader } from './dump-strings.js';
import { TYPE } from './rdb-types.js';
import { writeStream } from './write-streams.js';
import {
  type CollectionSource,
  fieldsByName,
  type StringSource,
  unorderedWriter,
  type ValueSource,
  writeList,
  writeString,
  type WriteValue,
} from './write-values.js';
import { isJson, MODULE_VERSION, openJson, writeJson } from './dump-json.js';

interface Codec<Source> {
  /** Returns whether a value has this data type. All modules share one type byte, and `moduleNameOf(body)` differs. */
  readonly reads: (type: number, body: Buffer | Scratch) => boolean;
  readonly write: WriteValue<Source>;
  /** Returns the format version that introduced a type byte, if that is newer than DUMP itself. */
  readonly versionOf?: (type: number | undefined) => number | undefined;
}

export interface StringCodec extends Codec<StringSource> {
  readonly open: (body: DumpReader) => { readonly length: number; readonly parts: Iterable<Uint8Array> };
}

export interface CollectionCodec extends Codec<CollectionSource> {
  /** Decodes a collection that fills `body`. It may throw after some fields. */
  readonly decode: (type: number, body: DumpReader, options: DecodeOptions) => PacedFields;
  /** Decodes the first elements, as the fields of a collection of their own. */
  readonly decodeHead: (type: number, head: HeadReader, options: DecodeOptions) => Iterable<Field | undefined>;
  /** A faster `decode` for validation, which throws the same errors and builds no tree. */
  readonly validate?: (type: number, body: DumpReader, options: DecodeOptions) => Iterable<unknown>;
}

const STREAMS: ReadonlySet<number> = new Set(Object.values(STREAM_TYPES));

function decodeHash(type: number, body: DumpReader): Generator<Field, void> {
  return isExpiringHash(type) ? readExpiringHash(body, type) : hashFields(itemsOf(type, body));
}

export const RDB_CODECS: PerType<StringCodec, CollectionCodec> = {
  string: {
    reads: (type) => type === TYPE.string,
    write: (out, value, _, name) => writeString(out.begin(TYPE.string, name), value),
    open: (body) => body.stringInParts(),
  },
  json: { reads: isJson, write: writeJson, versionOf: () => MODULE_VERSION, open: openJson },
  hash: {
    reads: (type) => hasItemsOf('hash', type) || isExpiringHash(type),
    write: unorderedWriter('hash'),
    versionOf: (type) => (type === EXPIRING_HASH_TYPES.valkey ? EXPIRING_HASH_VERSION : undefined),
    decode: decodeHash,
    decodeHead: (type, head) => head.take(decodeHash(type, head.body), fieldBytes),
  },
  set: {
    reads: (type) => hasItemsOf('set', type),
    write: unorderedWriter('set'),
    decode: (type, body) => setFields(itemsOf(type, body)),
    decodeHead: (type, head) => head.take(setFields(itemsOf(type, head.body)), fieldBytes),
  },
  zset: {
    reads: (type) => hasItemsOf('zset', type) || type === TYPE.zset || type === TYPE['zset with doubles'],
    write: unorderedWriter('zset'),
    decode: (type, body, options) => sortedSetFields(membersOf(type, body), options),
    decodeHead(type, head, options) {
      const members = head.take(membersOf(type, head.body), ([member]) => member.length);
      return sortedSetFields(members, options);
    },
    validate: (type, body, { scratch }) => requireDistinct(membersOf(type, body), scratch),
  },
  list: {
    reads: (type) => hasItemsOf('list', type),
    *write(out, value, _, name) {
      const fields = yield* fieldsByName(value);
      yield* writeList(out.begin(TYPE.list, name), fields);
    },
    decode: (type, body) => listFields(itemsOf(type, body)),
    decodeHead: (type, head) => listFields(head.take(itemsOf(type, head.body), ({ length }) => length)),
    validate: itemsOf,
  },
  stream: {
    reads: (type) => STREAMS.has(type),
    *write(out, value, encoding, name) {
      yield* writeStream(out, yield* fieldsByName(value), encoding, name);
    },
    versionOf: streamVersionOf,
    decode: (type, body, options) => readStream(body, type, options),
    decodeHead(type, head, options) {
      const all = readEntries(head.body, head.body.length());
      const entries = [...head.take(all, ({ content }) => content.reduce((sum, { length }) => sum + length, 0))];
      // A short stream is decoded again, with its consumer groups.
      return head.share < 1 ? fieldsOfEntries(entries) : readStream(head.open(), type, options);
    },
  },
};

export function tryDataTypeOf(type: number, body: Buffer | Scratch): DataType | undefined {
  return DATA_TYPE_NAMES.find((name) => RDB_CODECS[name].reads(type, body));
}

/** @throws DumpError if dcache lacks the type. */
export function dataTypeOf(type: number, body: Buffer | Scratch): DataType {
  const found = tryDataTypeOf(type, body);
  if (found !== undefined) return found;
  throw new DumpError('ERR only strings, hashes, sets, sorted sets, lists, streams and JSON documents can be restored');
}

export const writeValue: WriteValue<ValueSource> = function* (out, value, encoding, name) {
  if (value instanceof Uint8Array) out.begin(TYPE.string, name).string(value);
  else if (value.of === undefined) yield* RDB_CODECS[value.type ?? 'string'].write(out, value, encoding, name);
  else yield* RDB_CODECS[value.of].write(out, value, encoding, name);
};
