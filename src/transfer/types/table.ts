/** Lists the dump form, digest and size estimate of each data type. */
import type { Field } from '../../protocol/fields.js';
import type { Collection, DataType, PerType } from '../../protocol/data-types.js';
import type { Json } from '../records/fields.js';
import { LIST, SET, SORTED_SET } from './elements.js';
import { HASH } from './hash.js';
import { STREAM } from './stream.js';
import { STRING } from './string.js';
import type { CollectionTransfer, ParsedValue, StringTransfer } from './transfer-type.js';
import { JSON_DOCUMENT } from './json.js';

/** A record has the first type that parses it, and is otherwise a string. */
export const TRANSFER_TYPES: PerType<StringTransfer, CollectionTransfer> = {
  string: STRING,
  stream: STREAM,
  hash: HASH,
  set: SET,
  zset: SORTED_SET,
  list: LIST,
  json: JSON_DOCUMENT,
};

const PARSE_ORDER = Object.keys(TRANSFER_TYPES) as readonly DataType[];

/** Throws RecordError. */
export function parseValue(json: Json): ParsedValue & { readonly type: DataType } {
  for (const type of PARSE_ORDER) {
    const parsed = TRANSFER_TYPES[type].parse(json);
    if (parsed !== undefined) return { type, ...parsed };
  }
  return { type: 'string', others: json };
}

export function formatCollection(fields: readonly Field[], of: Collection = 'hash'): Json {
  return TRANSFER_TYPES[of].format(fields);
}
