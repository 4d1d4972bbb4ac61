/**
 * This module lists the data types. Each higher layer has a `PerType` table for what the store may not import, so a new
 * row does not compile until it has an RDB codec (redis/rdb/codecs.ts), and a dump form, a digest and a size estimate
 * (transfer/types/).
 */
import { MalformedBytes } from '../base/byte-reader.js';

/**
 * A record header has three bits for the type. 5 is `EXPIRING_HASH` (collection.ts). 7 is reserved as an escape: once
 * the others are taken, it will announce a further byte with the number.
 */
type TypeNumber = 0 | 1 | 2 | 3 | 4 | 6;

interface DataTypeRow {
  /** Whether a value is stored like a string or like a hash. The record kind tells these apart (segments/record.ts). */
  readonly storage: 'bytes' | 'fields';
  /** Identifies the type among those with its storage, in records, logs and messages. It must never change. */
  readonly number: TypeNumber;
  /** The reply to TYPE. */
  readonly typeName: string;
  readonly aclCategory: string;
  /** Completes "the key holds" in the error for a request that expects another type. */
  readonly mismatch: string;
}

const ROWS = {
  string: {
    storage: 'bytes',
    number: 0,
    typeName: 'string',
    aclCategory: 'string',
    mismatch: 'a string, not a hash',
  },
  hash: {
    storage: 'fields',
    number: 0,
    typeName: 'hash',
    aclCategory: 'hash',
    mismatch: 'a hash, not a string: use a Redis client, with commands such as HGET and HSET',
  },
  set: {
    storage: 'fields',
    number: 1,
    typeName: 'set',
    aclCategory: 'set',
    mismatch: 'a set: use a Redis client, with commands such as SMEMBERS and SADD',
  },
  zset: {
    storage: 'fields',
    number: 2,
    typeName: 'zset',
    aclCategory: 'sortedset',
    mismatch: 'a sorted set: use a Redis client, with commands such as ZRANGE and ZADD',
  },
  list: {
    storage: 'fields',
    number: 3,
    typeName: 'list',
    aclCategory: 'list',
    mismatch: 'a list: use a Redis client, with commands such as LRANGE and LPUSH',
  },
  stream: {
    storage: 'fields',
    number: 4,
    typeName: 'stream',
    aclCategory: 'stream',
    mismatch: 'a stream: use a Redis client, with commands such as XRANGE and XADD',
  },
  json: {
    storage: 'bytes',
    number: 1,
    typeName: 'ReJSON-RL',
    aclCategory: 'json',
    mismatch: 'a JSON document: use a Redis client, with commands such as JSON.GET and JSON.SET',
  },
} as const satisfies Record<string, DataTypeRow>;

type Rows = typeof ROWS;
export type DataType = keyof Rows;
type StoredAs<Storage> = { [Type in DataType]: Rows[Type]['storage'] extends Storage ? Type : never }[DataType];
export type Collection = StoredAs<'fields'>;
export type StringLike = StoredAs<'bytes'>;
/**
 * A document is stored like a string, but clients only ever write it whole. Requests and replies name its kind in `as`. The
 * store trusts that its bytes are valid.
 */
export type DocumentKind = Exclude<StringLike, 'string'>;

/** A table with an entry for every type. */
export type PerType<ForStringLike, ForCollection> = Readonly<
  Record<StringLike, ForStringLike> & Record<Collection, ForCollection>
>;

type NumbersOfOthers<Type extends DataType> = Rows[Exclude<StoredAs<Rows[Type]['storage']>, Type>]['number'];
type DistinctNumbers = { [Type in DataType]: { number: Exclude<TypeNumber, NumbersOfOthers<Type>> } };

export const DATA_TYPES: Rows = ROWS satisfies DistinctNumbers;
export const DATA_TYPE_NAMES = Object.keys(ROWS) as readonly DataType[];

export function isCollection(type: DataType | undefined): type is Collection {
  return type !== undefined && ROWS[type].storage === 'fields';
}

/** Returns the type for a reply to TYPE, or undefined if dcache lacks it. */
export function typeNamed(typeName: unknown): DataType | undefined {
  return DATA_TYPE_NAMES.find((type) => ROWS[type].typeName === typeName);
}

/** Returns the type if it is a kind of document. */
export function asDocument(type: DataType | undefined): DocumentKind | undefined {
  return type === 'string' || isCollection(type) ? undefined : type;
}

const DOCUMENTS: DocumentKind[] = [];
for (const kind of DATA_TYPE_NAMES.map(asDocument)) if (kind !== undefined) DOCUMENTS[documentNumber(kind)] = kind;

/** Returns 0 for a string. */
export function documentNumber(kind: DocumentKind | undefined): number {
  return kind === undefined ? 0 : ROWS[kind].number;
}

export function tryDocumentOf(number: number): DocumentKind | undefined {
  return DOCUMENTS[number];
}

/**
 * Returns undefined for the number of a string.
 * @throws MalformedBytes
 */
export function documentOf(number: number): DocumentKind | undefined {
  if (number === 0) return undefined;
  const kind = DOCUMENTS[number];
  if (kind === undefined) throw new MalformedBytes(`a document of unknown kind ${number}`);
  return kind;
}
