/**
 * Finds the end of a value in an RDB file, which does not store its size. The layouts are described in
 * dump-format.ts, except for those of the types that dcache lacks:
 *
 *   module := ID(length) (opcode(length) item)* 0                 1, 2: length; 3: float; 4: double; 5: string
 *   array  := count has-cursor [cursor] (index tag item)*         0, 3: string; 1, 2: 8 bytes
 */
import type { Scratch } from '../scratch/scratch.js';
import { CANDIDATE_HASH_TYPES, EXPIRING_HASH_TYPES } from './dump-expiring-hashes.js';
import { STREAM_TYPES } from './dump-streams.js';
import { badFormat, DumpReader, INFINITE_SCORES } from './dump-strings.js';
import type { RdbInput, Parse } from './rdb-input.js';
import { TYPE } from './rdb-types.js';

type Skip = (input: RdbInput) => Parse<unknown>;

const string: Skip = (input) => input.skipStrings(1);
const strings = (each: number): Skip =>
  function* (input) {
    yield* input.skipStrings(each * (yield* input.length()));
  };
const lengths =
  (count: number): Skip =>
  (input) =>
    input.skipLengths(count);
const bytes =
  (count: number): Skip =>
  (input) =>
    input.skip(count);
const sequence = (...parts: readonly Skip[]): Skip =>
  function* (input) {
    for (const part of parts) yield* part(input);
  };
/** Skips a count, and the parts that many times. */
const repeated = (...parts: readonly Skip[]): Skip =>
  function* (input) {
    for (let left = yield* input.length(); left > 0; left--) for (const part of parts) yield* part(input);
  };
/** Skips a tag, and the item that it selects. */
const tagged = (items: readonly Skip[]): ((input: RdbInput) => Parse<number>) =>
  function* (input) {
    const tag = yield* input.length();
    const item = items[tag];
    if (item === undefined) throw badFormat();
    yield* item(input);
    return tag;
  };

const nothing = sequence();
const time = bytes(8);
const rawId = bytes(16);
const moduleItem = tagged([nothing, lengths(1), lengths(1), bytes(4), bytes(8), string]);
const arrayElement = sequence(lengths(1), tagged([string, bytes(8), bytes(8), string]));

function* textScore(input: RdbInput): Parse {
  const length = yield* input.byte();
  if (!INFINITE_SCORES.has(length)) yield* input.skip(length);
}

function stream(type: number): Skip {
  const from = (first: number, ...parts: readonly Skip[]): Skip => (type >= first ? sequence(...parts) : nothing);
  const { withCounts, withActivity, withProducers, withReleased } = STREAM_TYPES;
  const pending = repeated(rawId, time, lengths(1));
  const consumers = repeated(string, time, from(withActivity, time), repeated(rawId));
  const released = from(withReleased, repeated(rawId));
  const groups = repeated(string, lengths(2), from(withCounts, lengths(1)), pending, consumers, released);
  const producers = from(withProducers, lengths(2), repeated(string, repeated(string, lengths(2))), lengths(2));
  return sequence(strings(2), lengths(3), from(withCounts, lengths(5)), groups, producers);
}

function* array(input: RdbInput): Parse {
  const count = yield* input.length();
  if ((yield* input.length()) !== 0) yield* input.length();
  for (let left = count; left > 0; left--) yield* arrayElement(input);
}

/** Returns the number of items. */
export function* skipModuleItems(input: RdbInput): Parse<number> {
  let count = 0;
  while ((yield* moduleItem(input)) !== 0) count++;
  return count;
}

/** Returns the name of a module's type. Its ID has nine characters of base64url and a version of ten bits. */
export function moduleNameOf(value: Buffer | Scratch): string {
  const id = Buffer.alloc(8);
  id.writeBigUInt64BE(new DumpReader(value, 0).longLength());
  return id.toString('base64url').slice(0, 9);
}

const COMMON: readonly (readonly [number, Skip])[] = [
  [TYPE.string, string],
  [TYPE.list, strings(1)],
  [TYPE.set, strings(1)],
  [TYPE.zset, repeated(string, textScore)],
  [TYPE.hash, strings(2)],
  [TYPE['zset with doubles'], repeated(string, bytes(8))],
  [TYPE.module, sequence(lengths(1), skipModuleItems)],
  [TYPE['hash as zipmap'], string],
  [TYPE['list as ziplist'], string],
  [TYPE['set as intset'], string],
  [TYPE['zset as ziplist'], string],
  [TYPE['hash as ziplist'], string],
  [TYPE['list of ziplists'], strings(1)],
  [TYPE['hash as listpack'], string],
  [TYPE['zset as listpack'], string],
  [TYPE['list of listpacks'], repeated(lengths(1), string)],
  [TYPE['set as listpack'], string],
  [STREAM_TYPES.first, stream(STREAM_TYPES.first)],
  [STREAM_TYPES.withCounts, stream(STREAM_TYPES.withCounts)],
  [STREAM_TYPES.withActivity, stream(STREAM_TYPES.withActivity)],
];

/** Redis and Valkey assign the type bytes from 22 on independently. */
export const REDIS_VALUES: ReadonlyMap<number, Skip> = new Map([
  ...COMMON,
  [CANDIDATE_HASH_TYPES.table, repeated(lengths(1), string, string)],
  [CANDIDATE_HASH_TYPES.listpack, string],
  [EXPIRING_HASH_TYPES.redisTable, sequence(time, repeated(lengths(1), string, string))],
  [EXPIRING_HASH_TYPES.redisListpack, sequence(time, string)],
  [STREAM_TYPES.withProducers, stream(STREAM_TYPES.withProducers)],
  [STREAM_TYPES.withReleased, stream(STREAM_TYPES.withReleased)],
  [TYPE.array, array],
]);

export const VALKEY_VALUES: ReadonlyMap<number, Skip> = new Map([
  ...COMMON,
  [EXPIRING_HASH_TYPES.valkey, repeated(string, string, time)],
]);
