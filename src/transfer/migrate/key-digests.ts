/**
 * Summarises keys by their logical contents, with ordinary read commands, so that the result depends neither on a
 * server's encodings nor on the code that has copied the keys. Large values are read in pages.
 */
import { createHash } from 'node:crypto';
import { typeNamed } from '../../protocol/data-types.js';
import type { ScratchSpace } from '../../redis/scratch/scratch.js';
import type { RedisCall } from '../redis-source/connection.js';
import { call, KeyChanged, type Reads } from '../types/paged-reads.js';
import { TRANSFER_TYPES } from '../types/table.js';

export type SendPipeline = (redisCalls: readonly RedisCall[]) => Promise<unknown[]>;

export interface KeyDigest {
  /** The reply to TYPE. */
  readonly type: string;
  readonly digest: string;
  /** The earliest and the latest time at which the key may expire, or undefined if it does not. */
  readonly expiry: readonly [fromMs: number, toMs: number] | undefined;
}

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

function* digestOf(key: Buffer, scratch: ScratchSpace): Reads<KeyDigest> {
  const type = String(yield* call<Buffer>('TYPE', key));
  const askedAtMs = Date.now();
  const ttlMs = yield* call<number>('PTTL', key);
  const expiry = ttlMs < 0 ? undefined : ([askedAtMs + ttlMs, Date.now() + ttlMs] as const);
  const hash = createHash('sha1');
  try {
    const known = typeNamed(type);
    if (known !== undefined) yield* TRANSFER_TYPES[known].digest(key, hash, scratch);
  } catch (error) {
    if (!(error instanceof KeyChanged)) throw error;
    hash.update('changed while it was read');
  }
  return { type, digest: hash.digest('base64'), expiry };
}
