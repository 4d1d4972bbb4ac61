/**
 * Summarises keys by their logical contents, with ordinary read commands, so that the result depends neither on a
 * server's encodings nor on the code that has copied the keys. Large values are read in pages.
 */
import { createHash, type Hash } from 'node:crypto';
import { DcacheError } from '../../base/errors.js';
import type { Question } from '../redis-source/connection.js';
import { fieldIn } from '../redis-source/topology.js';

export type AskAll = (questions: readonly Question[]) => Promise<unknown[]>;

export interface KeyDigest {
  /** The reply to TYPE. */
  readonly type: string;
  readonly digest: string;
  /** The earliest and the latest time at which the key may expire, or undefined if it does not. */
  readonly expiry: readonly [fromMs: number, toMs: number] | undefined;
}

/** Yields commands, and receives their replies. */
type Reads<Result = void> = Generator<Question, Result, unknown>;

const PAGE_ITEMS = 500;
const PAGE_BYTES = 256 * 1024;
const LAST_SEQUENCE = 2n ** 64n - 1n;

/** Reads all keys side by side, with one pipeline for each step. */
export async function digestsOf(ask: AskAll, keys: readonly Buffer[]): Promise<readonly KeyDigest[]> {
  const digests: KeyDigest[] = [];
  let running = keys.map((key, index) => ({ index, reads: digestOf(key) }));
  for (let replies: unknown[] = []; ;) {
    const questions: Question[] = [];
    running = running.filter(({ index, reads }, i) => {
      const step = reads.next(replies[i]);
      if (step.done === true) digests[index] = step.value;
      else questions.push(step.value);
      return step.done !== true;
    });
    if (running.length === 0) return digests;
    replies = await ask(questions);
  }
}

class KeyChanged extends Error {}

function* call<Reply>(...words: Question): Reads<Reply> {
  const reply = yield ['callBuffer', ...words];
  if (!(reply instanceof Error)) return reply as Reply;
  if (/^(?:WRONGTYPE|NOGROUP|ERR no such key)/.test(reply.message)) throw new KeyChanged();
  throw new DcacheError('INVALID_ARGUMENT', `${words[0]} failed, so the keys cannot be compared: ${reply.message}`);
}

function* digestOf(key: Buffer): Reads<KeyDigest> {
  const type = String(yield* call<Buffer>('TYPE', key));
  const askedAtMs = Date.now();
  const ttlMs = yield* call<number>('PTTL', key);
  const expiry = ttlMs < 0 ? undefined : ([askedAtMs + ttlMs, Date.now() + ttlMs] as const);
  const hash = createHash('sha1');
  try {
    if (type === 'string') yield* readString(key, hash);
    else if (type === 'list' || type === 'zset') yield* readRanked(key, type, hash);
    else if (type === 'hash' || type === 'set') yield* readUnordered(key, type, hash);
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
  for (let from = 0; ; from += PAGE_ITEMS) {
    const range = [key, from, from + PAGE_ITEMS - 1];
    const items = yield* type === 'list'
      ? call<Buffer[]>('LRANGE', ...range)
      : call<Buffer[]>('ZRANGE', ...range, 'WITHSCORES');
    // Servers print the same score with different numbers of digits.
    add(
      hash,
      items.map((item, i) => (type === 'zset' && i % 2 === 1 ? Number(String(item).replace('inf', 'Infinity')) : item)),
    );
    if (items.length < PAGE_ITEMS) return;
  }
}

function* readUnordered(key: Buffer, type: 'hash' | 'set', hash: Hash): Reads {
  // A scan may return an element twice.
  const elements = new Set<string>();
  let cursor = '0';
  do {
    const [next, items] = yield* call<[Buffer, Buffer[]]>(
      type === 'hash' ? 'HSCAN' : 'SSCAN',
      key,
      cursor,
      'COUNT',
      PAGE_ITEMS,
    );
    cursor = next.toString();
    const names = type === 'hash' ? items.filter((_, i) => i % 2 === 0) : items;
    // A server without field TTLs refuses the command.
    const times =
      type === 'hash' && names.length > 0 ? yield ['call', 'HPEXPIRETIME', key, 'FIELDS', names.length, names] : [];
    for (const [i, name] of names.entries()) {
      const element: unknown = type === 'hash' ? [name, items[2 * i + 1], Array.isArray(times) ? times[i] : -1] : name;
      elements.add(add(createHash('sha1'), element).digest('binary'));
    }
  } while (cursor !== '0');
  for (const element of [...elements].sort()) hash.update(element);
}

/** Idle times are left out, since they depend on when a command was applied. */
function* readStream(key: Buffer, hash: Hash): Reads {
  add(hash, fieldIn(yield* call('XINFO', 'STREAM', key), 'last-generated-id'));
  yield* eachEntry(
    (from) => ['XRANGE', key, from, '+', 'COUNT', PAGE_ITEMS],
    (entry) => add(hash, entry),
  );
  const groups = (yield* call<unknown[]>('XINFO', 'GROUPS', key)).map((info) => ({
    info,
    name: fieldIn(info, 'name') as Buffer,
  }));
  for (const { info, name } of groups.sort((a, b) => Buffer.compare(a.name, b.name))) {
    add(hash, [name, fieldIn(info, 'last-delivered-id')]);
    yield* eachEntry(
      (from) => ['XPENDING', key, name, from, '+', PAGE_ITEMS],
      ([id, consumer]) => add(hash, [id, consumer]),
    );
  }
}

function* eachEntry(pageFrom: (id: string) => Question, visit: (entry: readonly unknown[]) => void): Reads {
  for (let from = '-'; ;) {
    const entries = yield* call<unknown[][]>(...pageFrom(from));
    for (const entry of entries) visit(entry);
    if (entries.length < PAGE_ITEMS) return;
    // Redis 5 has no exclusive ranges.
    const [ms = 0n, sequence = 0n] = String(entries.at(-1)?.[0]).split('-').map(BigInt);
    from = sequence === LAST_SEQUENCE ? `${ms + 1n}-0` : `${ms}-${sequence + 1n}`;
  }
}
