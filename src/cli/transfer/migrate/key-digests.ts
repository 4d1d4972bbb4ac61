/**
 * Summarises keys by their logical contents, with ordinary read commands, so that the result depends neither on a
 * server's encodings nor on the code that has copied the keys. Large values are read in pages.
 */
import { createHash, type Hash } from 'node:crypto';
import { DcacheError } from '../../../base/errors.js';
import { finished } from '../../../base/paced.js';
import { ExternalSort } from '../../../redis/scratch/external-sort.js';
import type { ScratchSpace } from '../../../redis/scratch/scratch.js';
import type { RedisCall } from '../redis-source/connection.js';
import { fieldIn } from '../redis-source/topology.js';

export type SendPipeline = (redisCalls: readonly RedisCall[]) => Promise<unknown[]>;

export interface KeyDigest {
  /** The reply to TYPE. */
  readonly type: string;
  readonly digest: string;
  /** The earliest and the latest time at which the key may expire, or undefined if it does not. */
  readonly expiry: readonly [fromMs: number, toMs: number] | undefined;
}

/** Yields commands, and receives their replies. */
type Reads<Result = void> = Generator<RedisCall, Result, unknown>;

/** The first page is short, because its elements may be large. Later ones aim at `PAGE_BYTES`. */
const FIRST_PAGE_ITEMS = 16;
const MAX_PAGE_ITEMS = 2_000;
const PAGE_BYTES = 256 * 1024;
const LAST_SEQUENCE = 2n ** 64n - 1n;
/** All keys take this many steps side by side. Those that are then unfinished are large, and are read a few at a time. */
const SHARED_STEPS = 5;
const LARGE_KEYS = 32;

/** Reads the keys side by side, with one pipeline for each step. */
export async function digestsOf(
  ask: SendPipeline,
  keys: readonly Buffer[],
  scratch: ScratchSpace,
): Promise<readonly KeyDigest[]> {
  const digests: KeyDigest[] = [];
  const share = { ...scratch, memoryBytes: scratch.memoryBytes / 8 };
  let running = keys.map((key, index): Reader => ({ index, reads: digestOf(key, share), redisCall: ['ping'] }));
  const advance = (reader: Reader, reply: unknown): boolean => {
    const step = reader.reads.next(reply);
    if (step.done === true) digests[reader.index] = step.value;
    else reader.redisCall = step.value;
    return step.done !== true;
  };
  running = running.filter((reader) => advance(reader, undefined));
  for (let steps = 0; running.length > 0; steps++) {
    const asking = steps < SHARED_STEPS ? running : running.slice(0, LARGE_KEYS);
    const replies = await ask(asking.map(({ redisCall }) => redisCall));
    running = running.filter((reader, i) => i >= asking.length || advance(reader, replies[i]));
  }
  return digests;
}

interface Reader {
  readonly index: number;
  readonly reads: Reads<KeyDigest>;
  /** The command whose reply it waits for. */
  redisCall: RedisCall;
}

/** Returns how many elements to request after a page of `count`, which had these items. */
function nextPageItems(count: number, items: unknown): number {
  return Math.max(1, Math.min(MAX_PAGE_ITEMS, 8 * count, Math.floor((count * PAGE_BYTES) / bytesIn(items))));
}

function bytesIn(item: unknown): number {
  if (Array.isArray(item)) return item.reduce<number>((sum, each) => sum + bytesIn(each), 1);
  return Buffer.isBuffer(item) ? item.length : 1;
}

class KeyChanged extends Error {}

function* call<Reply>(...words: RedisCall): Reads<Reply> {
  const reply = yield ['callBuffer', ...words];
  if (!(reply instanceof Error)) return reply as Reply;
  if (/^(?:WRONGTYPE|NOGROUP|ERR no such key)/.test(reply.message)) throw new KeyChanged();
  throw new DcacheError('INVALID_ARGUMENT', `${words[0]} failed, so the keys cannot be compared: ${reply.message}`);
}

function* digestOf(key: Buffer, scratch: ScratchSpace): Reads<KeyDigest> {
  const type = String(yield* call<Buffer>('TYPE', key));
  const askedAtMs = Date.now();
  const ttlMs = yield* call<number>('PTTL', key);
  const expiry = ttlMs < 0 ? undefined : ([askedAtMs + ttlMs, Date.now() + ttlMs] as const);
  const hash = createHash('sha1');
  try {
    if (type === 'string') yield* readString(key, hash);
    else if (type === 'list' || type === 'zset') yield* readRanked(key, type, hash);
    else if (type === 'hash' || type === 'set') yield* readUnordered(key, type, hash, scratch);
    else if (type === 'stream') yield* readStream(key, hash);
  } catch (error) {
    if (!(error instanceof KeyChanged)) throw error;
    hash.update('changed while it was read');
  }
  return { type, digest: hash.digest('base64'), expiry };
}

/** Adds a reply unambiguously. */
function add(hash: Hash, item: unknown): Hash {
  if (Buffer.isBuffer(item)) return hash.update(`$${item.length}:`).update(item);
  if (!Array.isArray(item)) return hash.update(`:${String(item)};`);
  return item.reduce<Hash>(add, hash.update(`*${item.length}:`));
}

function* readString(key: Buffer, hash: Hash): Reads {
  for (let from = 0; ; from += PAGE_BYTES) {
    const bytes = yield* call<Buffer>('GETRANGE', key, from, from + PAGE_BYTES - 1);
    // Equal HyperLogLogs may differ in their encoding and their cached count.
    const count = from === 0 && bytes.toString('latin1', 0, 4) === 'HYLL' ? yield ['pfcount', key] : undefined;
    add(hash, typeof count === 'number' ? count : bytes);
    if (bytes.length < PAGE_BYTES) return;
  }
}

function* readRanked(key: Buffer, type: 'list' | 'zset', hash: Hash): Reads {
  for (let from = 0, count = FIRST_PAGE_ITEMS; ;) {
    const range = [key, from, from + count - 1];
    const items = yield* type === 'list'
      ? call<Buffer[]>('LRANGE', ...range)
      : call<Buffer[]>('ZRANGE', ...range, 'WITHSCORES');
    // Servers print the same score with different numbers of digits.
    for (const [i, item] of items.entries())
      add(hash, type === 'zset' && i % 2 === 1 ? Number(String(item).replace('inf', 'Infinity')) : item);
    if (items.length < (type === 'zset' ? 2 : 1) * count) return;
    from += count;
    count = nextPageItems(count, items);
  }
}

function* readUnordered(key: Buffer, type: 'hash' | 'set', hash: Hash, scratch: ScratchSpace): Reads {
  const elements = new ExternalSort(scratch);
  try {
    let [cursor, count] = ['0', FIRST_PAGE_ITEMS];
    do {
      const [next, items] = yield* call<[Buffer, Buffer[]]>(
        type === 'hash' ? 'HSCAN' : 'SSCAN',
        key,
        cursor,
        'COUNT',
        count,
      );
      [cursor, count] = [next.toString(), nextPageItems(count, items)];
      const names = type === 'hash' ? items.filter((_, i) => i % 2 === 0) : items;
      // A server without field TTLs refuses the command.
      const times =
        type === 'hash' && names.length > 0 ? yield ['call', 'HPEXPIRETIME', key, 'FIELDS', names.length, names] : [];
      for (const [i, name] of names.entries()) {
        const element: unknown =
          type === 'hash' ? [name, items[2 * i + 1], Array.isArray(times) ? times[i] : -1] : name;
        if (elements.add(add(createHash('sha1'), element).digest('binary'))) finished(elements.pause());
      }
    } while (cursor !== '0');
    let previous: string | undefined;
    for (const element of finished(elements.sorted())) {
      // A scan may return an element twice.
      if (element !== previous) hash.update(element);
      previous = element;
    }
  } finally {
    elements.close();
  }
}

/** Idle times are left out, since they depend on when a command was applied. */
function* readStream(key: Buffer, hash: Hash): Reads {
  add(hash, fieldIn(yield* call('XINFO', 'STREAM', key), 'last-generated-id'));
  yield* eachEntry(
    (from, count) => ['XRANGE', key, from, '+', 'COUNT', count],
    (entry) => add(hash, entry),
  );
  const groups = (yield* call<unknown[]>('XINFO', 'GROUPS', key)).map((info) => ({
    info,
    name: fieldIn(info, 'name') as Buffer,
  }));
  for (const { info, name } of groups.sort((a, b) => Buffer.compare(a.name, b.name))) {
    add(hash, [name, fieldIn(info, 'last-delivered-id')]);
    yield* eachEntry(
      (from, count) => ['XPENDING', key, name, from, '+', count],
      ([id, consumer]) => add(hash, [id, consumer]),
    );
  }
}

function* eachEntry(
  pageFrom: (id: string, count: number) => RedisCall,
  visit: (entry: readonly unknown[]) => void,
): Reads {
  for (let from = '-', count = FIRST_PAGE_ITEMS; ;) {
    const entries = yield* call<unknown[][]>(...pageFrom(from, count));
    for (const entry of entries) visit(entry);
    if (entries.length < count) return;
    count = nextPageItems(count, entries);
    // Redis 5 has no exclusive ranges.
    const [ms = 0n, sequence = 0n] = String(entries.at(-1)?.[0]).split('-').map(BigInt);
    from = sequence === LAST_SEQUENCE ? `${ms + 1n}-0` : `${ms}-${sequence + 1n}`;
  }
}
