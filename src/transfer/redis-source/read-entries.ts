/**
 * Reads the strings and collections of one Redis server. SCAN lists the keys, and the first bytes of each value are
 * read, which is all of most values. Only for the rest is the size requested, to bound how much is read at a time. Keys
 * that disappear or change type between these steps are skipped, as SCAN itself may skip them.
 */
import { groupsOf } from '../../base/groups.js';
import { LIMITS } from '../../base/limits.js';
import type { OmissionReport } from '../../base/omission-report.js';
import { inSlices } from '../../base/scheduling/slices.js';
import { maxFieldBytes } from '../../client/hashes.js';
import { type Field, fieldBytes } from '../../protocol/fields.js';
import { type DataType, typeNamed } from '../../protocol/data-types.js';
import { DumpError, openDump } from '../../redis/rdb/dump-format.js';
import { DumpReader } from '../../redis/rdb/dump-strings.js';
import { EncodedValue } from '../../redis/rdb/encoded-value.js';
import { RdbWriter } from '../../redis/rdb/rdb-writer.js';
import { Scratch, type ScratchSpace } from '../../redis/scratch/scratch.js';
import { type Content, contentOf, EAGER_DECODE_BYTES } from '../records/encoded-records.js';
import type { RedisCall, RedisConnection } from './connection.js';
import { memoryUsageOf } from './key-sizes.js';
import { scanKeys } from './primaries.js';
import { replyProblem } from './problems.js';

const CONCURRENT_COLLECTIONS = 16;
/** The number of bytes of each value that the first pass reads. */
const FIRST_BYTES = 4 * 1024;
/** The total size of the larger values requested at a time. A value above this size is read alone. */
const GROUP_BYTES = 4 * 1024 * 1024;

/** The special replies of PTTL. */
const NO_EXPIRY = -1;
const NO_KEY = -2;

export interface RedisEntry extends Content {
  readonly key: Buffer;
  /** The expiry time on the performance.now() clock, which clock skew cannot affect. Infinity means no expiry. */
  readonly endsAtMs: number;
}

export interface EntryGroup {
  readonly entries: readonly RedisEntry[];
  /** The number of this server's keys examined so far, of any type. */
  readonly scannedKeys: number;
}

/** Rejects with a DcacheError if the server refuses a command or the connection closes. */
export async function* readEntries(
  connection: RedisConnection,
  omissions: OmissionReport,
  scratch: ScratchSpace,
): AsyncGenerator<EntryGroup, void, undefined> {
  let scannedKeys = 0;
  for await (const keys of scanKeys((redisCall) => connection.sendOne(redisCall))) {
    scannedKeys += keys.length;
    const collections: CollectionKey[] = [];
    const first = (key: Buffer): RedisCall => ['getrangeBuffer', key, 0, FIRST_BYTES - 1];
    const partial = await readValues(connection, keys, omissions, collections, first);
    // An empty reply means an empty value or a key that has just expired.
    const isWhole = ({ value }: RedisEntry): boolean => value.length > 0 && value.length < FIRST_BYTES;
    yield { entries: partial.filter(isWhole), scannedKeys };
    const others = partial.filter((string) => !isWhole(string)).map(({ key }) => key);
    for (const group of await stringGroupsOf(connection, others, omissions)) {
      yield {
        entries: await readValues(connection, group, omissions, collections, (key) => ['getBuffer', key]),
        scannedKeys,
      };
    }
    const sizes = await memoryUsageOf(
      connection,
      collections.map(({ key }) => key),
    );
    for (const group of groupsOf(collections.entries(), CONCURRENT_COLLECTIONS, GROUP_BYTES, ([i]) => sizes[i] ?? 0)) {
      const reads = group.map(([, one]) => readCollection(connection, one, omissions, scratch));
      yield { entries: (await Promise.all(reads)).flat(), scannedKeys };
    }
  }
}

interface CollectionKey {
  readonly key: Buffer;
  readonly of: Exclude<DataType, 'string'>;
}

async function readCollection(
  connection: RedisConnection,
  { key, of }: CollectionKey,
  omissions: OmissionReport,
  scratch: ScratchSpace,
): Promise<readonly RedisEntry[]> {
  const problem = problemOf(key, 0);
  if (problem !== undefined) {
    omissions.addRefused(key, problem);
    return [];
  }
  const askedAtMs = performance.now();
  const ttl = await connection.sendOne(['pttl', key]);
  const read = of === 'hash' ? readHash : readDump;
  const content = ttl === NO_KEY ? undefined : await read(connection, key, omissions, scratch);
  if (content === undefined) return [];
  const endsAtMs = ttl === NO_EXPIRY ? Infinity : askedAtMs + Number(ttl);
  return [{ key, ...content, endsAtMs }];
}

/**
 * Reads those keys that are strings and that dcache accepts.
 * @param collections Receives the keys that are collections or documents.
 * @param ask Builds the request for a value or a part of it.
 */
async function readValues(
  connection: RedisConnection,
  keys: readonly Buffer[],
  omissions: OmissionReport,
  collections: CollectionKey[],
  ask: (key: Buffer) => RedisCall,
): Promise<readonly RedisEntry[]> {
  const askedAtMs = performance.now();
  // The TTL is read first, so a key that is overwritten in between may expire early, but never becomes permanent.
  const replies = await connection.sendAll(keys.flatMap((key): RedisCall[] => [['pttl', key], ask(key)]));
  const entries: RedisEntry[] = [];
  const otherTypeKeys: Buffer[] = [];
  for (const [i, key] of keys.entries()) {
    const [ttl, value] = [replies[2 * i], replies[2 * i + 1]];
    if (value instanceof Error && value.message.startsWith('WRONGTYPE')) {
      otherTypeKeys.push(key);
      continue;
    }
    for (const reply of [ttl, value]) if (reply instanceof Error) throw replyProblem(connection.name, reply);
    if (!Buffer.isBuffer(value) || ttl === NO_KEY) continue;
    const problem = problemOf(key, value.length);
    if (problem !== undefined) omissions.addRefused(key, problem);
    else entries.push({ key, value, endsAtMs: ttl === NO_EXPIRY ? Infinity : askedAtMs + Number(ttl) });
  }
  await classifyTypes(connection, otherTypeKeys, omissions, collections);
  return entries;
}

/** Groups keys so that the values of each group can be read together. */
async function stringGroupsOf(
  connection: RedisConnection,
  keys: readonly Buffer[],
  omissions: OmissionReport,
): Promise<readonly (readonly Buffer[])[]> {
  const sizes = await connection.sendAll(keys.map((key) => ['strlen', key]));
  const groups: Buffer[][] = [];
  let groupBytes = Infinity;
  for (const [i, key] of keys.entries()) {
    const size = sizes[i];
    // A key that is no longer a string is detected when it is read.
    const bytes = typeof size === 'number' ? size : 0;
    const problem = problemOf(key, bytes);
    if (problem !== undefined) {
      omissions.addRefused(key, problem);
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

async function classifyTypes(
  connection: RedisConnection,
  keys: readonly Buffer[],
  omissions: OmissionReport,
  collections: CollectionKey[],
): Promise<void> {
  const types = await connection.sendAll(keys.map((key) => ['type', key]));
  for (const [i, key] of keys.entries()) {
    const type = types[i];
    if (type instanceof Error) throw replyProblem(connection.name, type);
    const of = typeNamed(type);
    if (of !== undefined && of !== 'string') collections.push({ key, of });
    // Otherwise the key has expired, or has become a string.
    else if (type !== 'none' && type !== 'string') omissions.addType(String(type));
  }
}

/** Returns why dcache would reject the key or value, or undefined if it is acceptable. */
export function problemOf(key: Buffer, valueBytes: number): string | undefined {
  if (key.length === 0) return 'the key is empty';
  if (key.length > LIMITS.maxKeyBytes) {
    return `the key has ${key.length} bytes, at most ${LIMITS.maxKeyBytes} are allowed`;
  }
  if (valueBytes <= LIMITS.maxValueBytes) return undefined;
  return `the value has ${valueBytes} bytes, at most ${LIMITS.maxValueBytes} are allowed`;
}

/**
 * Reads a point-in-time copy of any type but a string or hash. Returns undefined in the same cases as `readHash`.
 */
async function readDump(
  connection: RedisConnection,
  key: Buffer,
  leftOut: OmissionReport,
  scratch: ScratchSpace,
): Promise<Content | undefined> {
  const dump = await connection.sendOne(['dumpBuffer', key]);
  if (!Buffer.isBuffer(dump)) return undefined;
  try {
    const encoded = await inSlices(openDump(dump));
    const explain = (error: unknown): unknown => error;
    // Without a bound on its strings, the value is decoded once before anything is written.
    const value = new EncodedValue({
      ...encoded,
      maxStringBytes: Infinity,
      scratch,
      explain,
    });
    // The key may have changed its type.
    if (value.dataType === 'string' || value.dataType === 'hash') return undefined;
    return await inSlices(contentOf(value, { key, name: key, leftOut }));
  } catch (error) {
    if (!(error instanceof DumpError)) throw error;
    leftOut.add('type', key, error.message);
  }
  return undefined;
}

const PAGE_FIELDS = 1_000;

/**
 * Reads a hash from a Redis server, a page of fields at a time. If the hash changes meanwhile, each field has a value
 * that it had at some point during the read.
 *
 * Returns undefined if the key is gone or exceeds dcache's limits. Rejects if the server refuses a command or the
 * connection closes.
 */
async function readHash(
  connection: RedisConnection,
  key: Buffer,
  omissions: OmissionReport,
  scratch: ScratchSpace,
): Promise<Content | undefined> {
  // Each field is a name, a value and an expiry time. A repeated name is written twice, and the later value stays.
  const spool = new Scratch(scratch);
  const max = maxFieldBytes(key);
  let cursor = '0';
  do {
    const page = await connection.sendOne(['hscanBuffer', key, cursor, 'COUNT', PAGE_FIELDS]);
    const [next, items] = page as [Buffer, Buffer[]];
    cursor = next.toString();
    const times = await fieldExpiryOf(
      connection,
      key,
      items.filter((_, i) => i % 2 === 0),
      omissions,
    );
    const out = new RdbWriter();
    for (let i = 0; i + 1 < items.length; i += 2) {
      const expiresAtMs = times[i / 2] ?? NO_EXPIRY;
      if (expiresAtMs === NO_KEY) continue;
      const [name = Buffer.of(), value = Buffer.of()] = items.slice(i, i + 2);
      const field = { name, value, ...(expiresAtMs !== NO_EXPIRY && { expiresAtMs }) };
      if (fieldBytes(field) > max) {
        omissions.addRefused(key, `a field has ${fieldBytes(field)} bytes, at most ${max} are allowed`);
        return void spool.close();
      }
      out.string(name).string(value).time(expiresAtMs);
    }
    spool.append(out.written());
  } while (cursor !== '0');
  if (spool.length === 0) return undefined;
  function* fields(): Generator<Field, void> {
    for (const reader = new DumpReader(spool, 0); !reader.isAtEnd;) {
      const [name, value, expiresAtMs] = [reader.string(), reader.string(), Number(reader.take(8).readBigInt64LE())];
      yield { name, value, ...(expiresAtMs !== NO_EXPIRY && { expiresAtMs }) };
    }
  }
  if (spool.length <= EAGER_DECODE_BYTES) return { value: Buffer.of(), fields: [...fields()] };
  return { value: Buffer.of(), large: { fields, close: () => spool.close() } };
}

/** The servers that do not know field TTLs. */
const WITHOUT_FIELD_EXPIRY = new WeakSet<RedisConnection>();

/** Returns the replies of HPEXPIRETIME, or none if the server does not give them. */
async function fieldExpiryOf(
  connection: RedisConnection,
  key: Buffer,
  names: readonly Buffer[],
  omissions: OmissionReport,
): Promise<readonly number[]> {
  if (names.length === 0 || WITHOUT_FIELD_EXPIRY.has(connection)) return [];
  const [times] = await connection.sendAll([['call', 'HPEXPIRETIME', key, 'FIELDS', names.length, names]]);
  if (!(times instanceof Error)) return times as number[];
  if (times.message.startsWith('ERR')) WITHOUT_FIELD_EXPIRY.add(connection);
  else if (times.message.startsWith('NOPERM')) omissions.add('field-expiry', key, 'the user may not run HPEXPIRETIME');
  else throw replyProblem(connection.name, times);
  return [];
}
