/**
 * Reads the sampled part of a value from a Redis. DUMP blocks the server in proportion to a value's size, so it is used
 * only for keys that are known to be small. Of the others, a bounded range is requested.
 */
import { concatBytes, EMPTY_BYTES } from '../../../base/bytes.js';
import { finished } from '../../../base/paced.js';
import type { Collection } from '../../../core/store/collection.js';
import type { Field } from '../../../core/store/collections/fields.js';
import { fieldsOfNew } from '../../../core/types/elements.js';
import type { Entry } from '../../../core/types/stream.js';
import { idOf } from '../../../core/types/stream-id.js';
import { DumpError, openDump } from '../../../redis/rdb/dump-format.js';
import { fieldsOfEntries } from '../../../redis/rdb/dump-streams.js';
import { EncodedValue } from '../../../redis/rdb/encoded-value.js';
import { parseDouble } from '../../../redis/resp/doubles.js';
import { IN_MEMORY } from '../../../redis/scratch/scratch.js';
import type { RedisCall, RedisConnection } from '../redis-source/connection.js';
import { replyProblem } from '../redis-source/problems.js';
import { isWrongType, LENGTH_COMMANDS, type SizedKey } from './key-scan.js';
import { type KeyType, PART_BYTES, partOf, partOfFields, rangesOf, type ValuePart } from './sample.js';

const MAX_DUMPED_BYTES = 2 * PART_BYTES;
const MAX_ELEMENTS = 2_000;
/** The number of elements that are requested if their size is unknown. */
const BLIND_ELEMENTS = 200;
/** No element is requested from a collection whose average element is larger. */
const MAX_ELEMENT_BYTES = 1024 * 1024;
const NO_KEY = -2;

export type SupportedKey = SizedKey & { readonly type: KeyType };

/** `gone` means that the key has expired, or was deleted or replaced, since the scan. */
export type PartRead = (ValuePart & { readonly hasExpiry: boolean }) | 'gone' | 'too large';

export class PartReader {
  /** Why dumps could not be decoded. Their keys were read with other commands. */
  readonly unreadableEncodings = new Set<string>();
  isDumpDenied = false;

  /** Rejects with a DcacheError if the server refuses a command other than DUMP. */
  async read(connection: RedisConnection, key: SupportedKey): Promise<PartRead> {
    const dumps = key.isMeasured && key.bytes <= MAX_DUMPED_BYTES && !this.isDumpDenied;
    const [ttl, dump] = await connection.sendAll([
      ['pttl', key.name],
      ...(dumps ? [['dumpBuffer', key.name] as const] : []),
    ]);
    if (ttl instanceof Error) throw replyProblem(connection.name, ttl);
    if (ttl === NO_KEY || dump === null) return 'gone';
    if (dump instanceof Error) this.isDumpDenied = true;
    const part = (Buffer.isBuffer(dump) ? this.decode(dump, key) : undefined) ?? (await readRange(connection, key));
    return typeof part === 'string' ? part : { ...part, hasExpiry: Number(ttl) >= 0 };
  }

  private decode(dump: Buffer, { type }: SupportedKey): ValuePart | undefined {
    try {
      const options = { maxStringBytes: Infinity, indexesGroups: true, shortensSeparators: true, scratch: IN_MEMORY };
      return partOf(new EncodedValue({ ...finished(openDump(dump)), ...options, explain: (error) => error }));
    } catch (error) {
      if (!(error instanceof DumpError)) throw error;
      this.unreadableEncodings.add(`the encoding of a ${type} cannot be read: ${error.message}`);
      return undefined;
    }
  }
}

/** Returns undefined if the key has changed its type. */
async function ask(connection: RedisConnection, redisCalls: readonly RedisCall[]): Promise<unknown[] | undefined> {
  const replies = await connection.sendAll(redisCalls);
  const error = replies.find((reply) => reply instanceof Error);
  if (error !== undefined && !isWrongType(error)) throw replyProblem(connection.name, error);
  return error === undefined ? replies : undefined;
}

async function readRange(connection: RedisConnection, key: SupportedKey): Promise<ValuePart | 'gone' | 'too large'> {
  const { name, type, bytes, isMeasured } = key;
  const [length] = (await ask(connection, [[LENGTH_COMMANDS[type], name]])) ?? [];
  if (typeof length !== 'number') return 'gone';
  if (type === 'string') {
    const redisCalls = rangesOf(length).map(([start, end]): RedisCall => ['getrangeBuffer', name, start, end - 1]);
    const blocks = (await ask(connection, redisCalls)) as Buffer[] | undefined;
    if (blocks === undefined) return 'gone';
    return { type, bytes: concatBytes(blocks), scale: Math.max(1, length / PART_BYTES) };
  }
  // Only a stream can exist without elements, and its size is then that of its consumer groups.
  if (length === 0) return type === 'stream' ? partOfFields(type, fieldsOfEntries([]), 1) : 'gone';
  if (bytes / length > MAX_ELEMENT_BYTES) return 'too large';
  const wanted = isMeasured ? Math.min(MAX_ELEMENTS, Math.ceil((PART_BYTES * length) / bytes)) : BLIND_ELEMENTS;
  const { fields, count } = await readElements(connection, name, type, wanted);
  return count === 0 ? 'gone' : partOfFields(type, fields, Math.min(1, count / length));
}

/** Returns about `wanted` elements as the fields of a collection of their own, and how many they are. */
async function readElements(
  connection: RedisConnection,
  name: Buffer,
  type: Collection,
  wanted: number,
): Promise<{ readonly fields: readonly Field[]; readonly count: number }> {
  if (type === 'stream') {
    const [entries = []] = ((await ask(connection, [['xrangeBuffer', name, '-', '+', 'COUNT', wanted]])) ??
      []) as StreamEntry[][];
    return { fields: fieldsOfEntries(entries.map(entryOf)), count: entries.length };
  }
  if (type === 'list') {
    const [items = []] = ((await ask(connection, [['lrangeBuffer', name, 0, wanted - 1]])) ?? []) as Buffer[][];
    const elements = items.map((bytes) => ({ bytes }));
    return { fields: finished(fieldsOfNew(type, elements)), count: items.length };
  }
  const fields = await scanElements(connection, name, type, wanted);
  if (type !== 'zset') return { fields, count: fields.length };
  const members = fields.map((field) => ({ bytes: field.name, score: parseDouble(String(field.value)) ?? 0 }));
  return { fields: finished(fieldsOfNew(type, members)), count: fields.length };
}

const SCAN_COMMANDS = { hash: 'hscanBuffer', set: 'sscanBuffer', zset: 'zscanBuffer' } as const;

/** Returns distinct names or members, with their values or scores. */
async function scanElements(
  connection: RedisConnection,
  key: Buffer,
  type: keyof typeof SCAN_COMMANDS,
  wanted: number,
): Promise<readonly Field[]> {
  const fields = new Map<string, Field>();
  let cursor = '0';
  do {
    const [page] = (await ask(connection, [[SCAN_COMMANDS[type], key, cursor, 'COUNT', wanted - fields.size]])) ?? [];
    if (page === undefined) return [];
    const [next, items] = page as [Buffer, Buffer[]];
    for (let i = 0; i < items.length; i += type === 'set' ? 1 : 2) {
      const [name = Buffer.of(), value = EMPTY_BYTES] = items.slice(i, type === 'set' ? i + 1 : i + 2);
      fields.set(name.toString('latin1'), { name, value });
    }
    cursor = next.toString();
  } while (cursor !== '0' && fields.size < wanted);
  return [...fields.values()];
}

type StreamEntry = readonly [id: Buffer, content: readonly Buffer[]];

function entryOf([id, content]: StreamEntry): Entry {
  const [ms = '0', number = '0'] = id.toString().split('-');
  return { id: idOf(BigInt(ms), BigInt(number)), content };
}
