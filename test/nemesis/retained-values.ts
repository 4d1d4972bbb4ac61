/**
 * Tracks the final values of keys that are no longer written. Every later read must return what the last read returned,
 * whatever happens to the cluster in between. This includes keys that are known not to exist.
 */
import { asDcacheError } from '../../src/base/errors.js';
import type { DcacheClient } from '../../src/client/client.js';
import { abbreviate, expand, isSized, sizedValue } from '../support/sized-values.js';
import { VerdictError } from './verdict.js';

interface RetainedValue {
  readonly value: string | null;
  readonly version: number;
}

/** The maximum number of values that a long run keeps. Older ones are deleted. */
const MAX_RETAINED = 20_000;
const MAX_RETAINED_BYTES = 48 * 1024 * 1024;
const CONCURRENCY = 64;
const READ_TIMEOUT_MS = 20_000;

export class RetainedValues {
  /** In the order in which they were kept. */
  private readonly retained = new Map<string, RetainedValue>();
  private bytes = 0;
  /** The number of reads that found the expected value. */
  reads = 0;

  get size(): number {
    return this.retained.size;
  }

  /** Writes values before the first fault, so that there is data to recover. */
  async fill(client: DcacheClient, count: number, bytes: number): Promise<void> {
    const keys = Array.from({ length: count }, (_, i) => `kept ${i}`);
    await inLanes(keys, async (key) => {
      const value = sizedValue(key.replace(' ', '-'), bytes);
      const { version } = await client.set(key, expand(value), { timeoutMs: READ_TIMEOUT_MS });
      this.keep(key, { value, version });
    });
  }

  keep(key: string, entry: RetainedValue): void {
    this.retained.set(key, entry);
    this.bytes += lengthOf(entry);
  }

  /** Deletes the oldest values beyond the maximum. */
  async deleteOldest(client: DcacheClient): Promise<void> {
    const deleted: string[] = [];
    for (const [key, entry] of this.retained) {
      if (this.retained.size <= MAX_RETAINED && this.bytes <= MAX_RETAINED_BYTES) break;
      this.retained.delete(key);
      this.bytes -= lengthOf(entry);
      deleted.push(key);
    }
    await client.mdel(deleted);
  }

  /** Reads every value, or `sample` of them. Rejects with a Finding if one has changed or cannot be read. */
  async check(client: DcacheClient, sample = Infinity): Promise<void> {
    const step = Math.max(1, Math.ceil(this.retained.size / sample));
    const keys = [...this.retained.keys()].filter((_, i) => (i + this.reads) % step === 0);
    await inLanes(keys, async (key) => {
      const expected = this.retained.get(key);
      const found = await read(client, key);
      const value = found === undefined ? null : abbreviate(found.value);
      const version = found?.version ?? 0;
      if (value !== expected?.value || version !== expected.version) {
        const [was, is] = [describe(expected), describe({ value, version })];
        throw new VerdictError('violation', `"${key}" was ${was} when its last write was over, and is now ${is}`);
      }
      this.reads++;
    });
  }
}

async function read(client: DcacheClient, key: string): Promise<{ value: string; version: number } | undefined> {
  try {
    return await client.getWithVersion(key, { timeoutMs: READ_TIMEOUT_MS });
  } catch (error) {
    const { code, message } = asDcacheError(error);
    throw new VerdictError('stuck', `"${key}" cannot be read although the cluster is healthy: ${code}, ${message}`);
  }
}

function lengthOf({ value }: RetainedValue): number {
  return value === null ? 0 : isSized(value) ? expand(value).length : value.length;
}

function describe(entry: RetainedValue | undefined): string {
  if (entry === undefined || entry.value === null) return 'missing';
  return `${entry.value} (version ${entry.version})`;
}

/** Runs `work` for all items with limited concurrency, and rejects with the first failure. */
export async function inLanes<Item>(items: readonly Item[], work: (item: Item) => Promise<void>): Promise<void> {
  const rest = items.values();
  const lane = async (): Promise<void> => {
    for (const item of rest) await work(item);
  };
  await Promise.all(Array.from({ length: Math.min(CONCURRENCY, items.length) }, lane));
}
