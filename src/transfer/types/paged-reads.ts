/** Reads values from a server in pages, with ordinary commands, for the digests and samples of several types. */
import { createHash, type Hash } from 'node:crypto';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import { finished } from '../../base/paced.js';
import type { Field } from '../../protocol/fields.js';
import { ExternalSort } from '../../redis/scratch/external-sort.js';
import type { ScratchSpace } from '../../redis/scratch/scratch.js';
import type { RedisCall } from '../redis-source/connection.js';

/** Sends a pipeline. Returns undefined if the key has changed its type. */
export type AskSource = (redisCalls: readonly RedisCall[]) => Promise<unknown[] | undefined>;

/** Yields commands, and receives their replies. */
export type Reads<Result = void> = Generator<RedisCall, Result, unknown>;

/** The first page is short, because its elements may be large. Later ones aim at `PAGE_BYTES`. */
export const FIRST_PAGE_ITEMS = 16;
const MAX_PAGE_ITEMS = 2_000;
export const PAGE_BYTES = 256 * 1024;

/** Returns how many elements to request after a page of `count`, which had these items. */
export function nextPageItems(count: number, items: unknown): number {
  return Math.max(1, Math.min(MAX_PAGE_ITEMS, 8 * count, Math.floor((count * PAGE_BYTES) / bytesIn(items))));
}

function bytesIn(item: unknown): number {
  if (Array.isArray(item)) return item.reduce<number>((sum, each) => sum + bytesIn(each), 1);
  return Buffer.isBuffer(item) ? item.length : 1;
}

export class KeyChanged extends Error {}

export function* call<Reply>(...words: RedisCall): Reads<Reply> {
  const reply = yield ['callBuffer', ...words];
  if (!(reply instanceof Error)) return reply as Reply;
  if (/^(?:WRONGTYPE|Existing key has wrong|NOGROUP|ERR no such key)/.test(reply.message)) throw new KeyChanged();
  throw new DcacheError('INVALID_ARGUMENT', `${words[0]} failed, so the keys cannot be compared: ${reply.message}`);
}

/** Adds a reply unambiguously. */
export function add(hash: Hash, item: unknown): Hash {
  if (Buffer.isBuffer(item)) return hash.update(`$${item.length}:`).update(item);
  if (!Array.isArray(item)) return hash.update(`:${String(item)};`);
  return item.reduce<Hash>(add, hash.update(`*${item.length}:`));
}

export function* readRanked(key: Buffer, type: 'list' | 'zset', hash: Hash): Reads {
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

export function* readUnordered(key: Buffer, type: 'hash' | 'set', hash: Hash, scratch: ScratchSpace): Reads {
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

const SCAN_COMMANDS = { hash: 'hscanBuffer', set: 'sscanBuffer', zset: 'zscanBuffer' } as const;

/** Returns distinct names or members, with their values or scores. */
export async function scanElements(
  ask: AskSource,
  key: Buffer,
  type: keyof typeof SCAN_COMMANDS,
  wanted: number,
): Promise<readonly Field[]> {
  const fields = new Map<string, Field>();
  let cursor = '0';
  do {
    const [page] = (await ask([[SCAN_COMMANDS[type], key, cursor, 'COUNT', wanted - fields.size]])) ?? [];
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
