/**
 * The strings and collections of one Redis server. SCAN gives names; of every value its first bytes are read, which is all of most. Only of the others the size is
 * asked, so that no more is read at a time than there is memory for. Keys that end, or become something else, between these steps are left out, as
 * SCAN may leave them out.
 */
import { LIMITS } from '../../base/limits.js';
import { maxFieldBytes } from '../../client/hashes.js';
import { decodeDump, DumpError } from '../../redis/dump/dump-format.js';
import { type Collection, COLLECTIONS } from '../../store/collection.js';
import { type Field, fieldBytes } from '../../store/hashes/fields.js';
import type { Question, RedisConnection } from './connection.js';
import type { LeftOut } from './left-out.js';
import { replyProblem } from './problems.js';

const PAGE_KEYS = 1_000;
/** Of each value in the first place. */
const FIRST_BYTES = 4 * 1024;
/** Of larger values that are asked for at a time; one above it is read alone. */
const GROUP_BYTES = 4 * 1024 * 1024;

/** What PTTL answers. */
const NO_END = -1;
const NO_KEY = -2;

export interface RedisString {
  readonly key: Buffer;
  /** Empty of a collection. */
  readonly value: Buffer;
  readonly fields?: readonly Field[];
  /** Which kind; left out: a hash. */
  readonly of?: Collection;
  /** By performance.now(), which no difference between two clocks can move. Infinity: never. */
  readonly endsAtMs: number;
}

export interface StringGroup {
  readonly strings: readonly RedisString[];
  /** Keys of this server that have been looked at, of any type. */
  readonly looked: number;
}

/** Rejects with a DcacheError when the server refuses, or the connection ends. */
export async function* readStrings(
  connection: RedisConnection,
  leftOut: LeftOut,
): AsyncGenerator<StringGroup, void, undefined> {
  let cursor = '0';
  let looked = 0;
  do {
    const page = await connection.askOne(['scanBuffer', cursor, 'COUNT', PAGE_KEYS]);
    const [next, keys] = page as [Buffer, Buffer[]];
    cursor = next.toString();
    looked += keys.length;
    const collections: OneCollection[] = [];
    const first = (key: Buffer): Question => ['getrangeBuffer', key, 0, FIRST_BYTES - 1];
    const begun = await readValues(connection, keys, leftOut, collections, first);
    // No bytes: the value is empty, or the key has just ended.
    const isWhole = ({ value }: RedisString): boolean => value.length > 0 && value.length < FIRST_BYTES;
    yield { strings: begun.filter(isWhole), looked };
    const others = begun.filter((string) => !isWhole(string)).map(({ key }) => key);
    for (const group of await groupsOf(connection, others, leftOut)) {
      yield { strings: await readValues(connection, group, leftOut, collections, (key) => ['getBuffer', key]), looked };
    }
    for (const one of collections) yield { strings: await readCollection(connection, one, leftOut), looked };
  } while (cursor !== '0');
}

interface OneCollection {
  readonly key: Buffer;
  readonly of: Collection;
}

async function readCollection(
  connection: RedisConnection,
  { key, of }: OneCollection,
  leftOut: LeftOut,
): Promise<readonly RedisString[]> {
  const problem = problemOf(key, 0);
  if (problem !== undefined) {
    leftOut.addRefused(key, problem);
    return [];
  }
  const askedAtMs = performance.now();
  const ttl = await connection.askOne(['pttl', key]);
  const read = of === 'hash' ? readHash : readDump;
  const fields = ttl === NO_KEY ? undefined : await read(connection, key, leftOut);
  if (fields === undefined) return [];
  const endsAtMs = ttl === NO_END ? Infinity : askedAtMs + Number(ttl);
  return [{ key, value: Buffer.of(), fields, ...(of !== 'hash' && { of }), endsAtMs }];
}

/** Those of the keys that are strings, and that dcache takes. @param collections takes those that are. @param ask for the value, or a part */
async function readValues(
  connection: RedisConnection,
  keys: readonly Buffer[],
  leftOut: LeftOut,
  collections: OneCollection[],
  ask: (key: Buffer) => Question,
): Promise<readonly RedisString[]> {
  const askedAtMs = performance.now();
  // The time first: a key that is set anew between the two may end too early, never live for ever.
  const replies = await connection.ask(keys.flatMap((key): Question[] => [['pttl', key], ask(key)]));
  const strings: RedisString[] = [];
  const ofOtherTypes: Buffer[] = [];
  for (const [i, key] of keys.entries()) {
    const [ttl, value] = [replies[2 * i], replies[2 * i + 1]];
    if (value instanceof Error && value.message.startsWith('WRONGTYPE')) {
      ofOtherTypes.push(key);
      continue;
    }
    for (const reply of [ttl, value]) if (reply instanceof Error) throw replyProblem(connection.name, reply);
    if (!Buffer.isBuffer(value) || ttl === NO_KEY) continue;
    const problem = problemOf(key, value.length);
    if (problem !== undefined) leftOut.addRefused(key, problem);
    else strings.push({ key, value, endsAtMs: ttl === NO_END ? Infinity : askedAtMs + Number(ttl) });
  }
  await sortTypes(connection, ofOtherTypes, leftOut, collections);
  return strings;
}

/** Keys of values that may be read at a time. */
async function groupsOf(
  connection: RedisConnection,
  keys: readonly Buffer[],
  leftOut: LeftOut,
): Promise<readonly (readonly Buffer[])[]> {
  const sizes = await connection.ask(keys.map((key) => ['strlen', key]));
  const groups: Buffer[][] = [];
  let groupBytes = Infinity;
  for (const [i, key] of keys.entries()) {
    const size = sizes[i];
    // What is no string any more is found out when it is read.
    const bytes = typeof size === 'number' ? size : 0;
    const problem = problemOf(key, bytes);
    if (problem !== undefined) {
      leftOut.addRefused(key, problem);
      continue;
    }
    if (groupBytes + bytes > GROUP_BYTES) {
      groups.push([]);
      groupBytes = 0;
    }
    groups.at(-1)?.push(key);
    groupBytes += bytes;
  }
  return groups;
}

async function sortTypes(
  connection: RedisConnection,
  keys: readonly Buffer[],
  leftOut: LeftOut,
  collections: OneCollection[],
): Promise<void> {
  const types = await connection.ask(keys.map((key) => ['type', key]));
  for (const [i, key] of keys.entries()) {
    const type = types[i];
    if (type instanceof Error) throw replyProblem(connection.name, type);
    const of = COLLECTIONS.find((known) => known === type);
    if (of !== undefined) collections.push({ key, of });
    // Else it has ended, or is a string by now.
    else if (type !== 'none' && type !== 'string') leftOut.addType(String(type));
  }
}

/** Why dcache does not take it. */
function problemOf(key: Buffer, valueBytes: number): string | undefined {
  if (key.length === 0) return 'the key is empty';
  if (key.length > LIMITS.maxKeyBytes) {
    return `the key has ${key.length} bytes, at most ${LIMITS.maxKeyBytes} are allowed`;
  }
  if (valueBytes <= LIMITS.maxValueBytes) return undefined;
  return `the value has ${valueBytes} bytes, at most ${LIMITS.maxValueBytes} are allowed`;
}

/** All that is not a hash: as it is at one moment. Undefined as for that. */
async function readDump(
  connection: RedisConnection,
  key: Buffer,
  leftOut: LeftOut,
): Promise<readonly Field[] | undefined> {
  const dump = await connection.askOne(['dumpBuffer', key]);
  if (!Buffer.isBuffer(dump)) return undefined;
  try {
    const dumped = decodeDump(dump, Infinity);
    // Something else by now.
    if (dumped.of === undefined || dumped.of === 'hash') return undefined;
    const largest = dumped.fields.reduce((most, field) => Math.max(most, fieldBytes(field)), 0);
    if (largest <= maxFieldBytes(key)) return dumped.fields;
    leftOut.addRefused(key, `an element has about ${largest} bytes`);
  } catch (error) {
    if (!(error instanceof DumpError)) throw error;
    leftOut.addRefused(key, error.message);
  }
  return undefined;
}

const PAGE_FIELDS = 1_000;

/**
 * A hash of a Redis server, some fields at a time. One that changes meanwhile is as it was at some moment of that, field by field.
 *
 * Undefined if it has ended, or is more than dcache takes. Rejects when the server refuses, or the connection ends.
 */
async function readHash(
  connection: RedisConnection,
  key: Buffer,
  leftOut: LeftOut,
): Promise<readonly Field[] | undefined> {
  const fields = new Map<string, Field>();
  const most = maxFieldBytes(key);
  let cursor = '0';
  do {
    const page = await connection.askOne(['hscanBuffer', key, cursor, 'COUNT', PAGE_FIELDS]);
    const [next, items] = page as [Buffer, Buffer[]];
    cursor = next.toString();
    for (let i = 0; i + 1 < items.length; i += 2) {
      const [name = Buffer.of(), value = Buffer.of()] = items.slice(i, i + 2);
      const field = { name, value };
      if (fieldBytes(field) > most) {
        leftOut.addRefused(key, `a field has ${fieldBytes(field)} bytes, at most ${most} are allowed`);
        return undefined;
      }
      fields.set(name.toString('latin1'), field);
    }
  } while (cursor !== '0');
  return fields.size === 0 ? undefined : [...fields.values()];
}
