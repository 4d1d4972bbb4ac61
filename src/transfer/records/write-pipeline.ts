/**
 * Overlaps the stages of an import: while two batches are being written, a third is read. The nodes thus have work while
 * the slowest writes of a batch end, and memory stays bounded.
 *
 * The last record of a key wins. A write may be repeated after a failover, so a key is never in both batches in flight.
 */
import { toLatin1 } from '../../base/bytes.js';
import type { KvRecord, RecordBatch } from './record.js';

export interface PipelineDeps {
  /** Is called for one batch at a time, before any of it is written. */
  prepare(records: readonly KvRecord[], bulks: RecordBatch['bulks']): Promise<void> | undefined;
  /** Writes records with distinct keys, in any order. */
  write(records: readonly KvRecord[], bulks: RecordBatch['bulks']): Promise<void>;
  /** Is called in order, once everything up to that position is written. */
  onWritten(position: number): void;
}

/** Settles only when no write is in flight. After a failure it starts no further batch. */
export async function writePipelined(batches: AsyncIterable<RecordBatch>, deps: PipelineDeps): Promise<void> {
  // Each of these includes the batches before it.
  let older = Promise.resolve();
  let newer = Promise.resolve();
  let newerKeys: ReadonlyMap<string, KvRecord> = new Map();
  let hasFailed = false;
  try {
    for await (const { records, bulks, position, isBorrowed = false } of batches) {
      const byKey = new Map<string, KvRecord>();
      for (const record of records) byKey.set(toLatin1(record.key), record);
      await (sharesKey(byKey, newerKeys) ? newer : older);
      await deps.prepare(records, bulks);
      if (hasFailed) break;
      const writing = deps.write(byKey.size === records.length ? records : [...byKey.values()], bulks);
      writing.catch(() => (hasFailed = true));
      [older, newerKeys] = [newer, byKey];
      newer = both(older, writing).then(() => deps.onWritten(position));
      // A failure is thrown where the promise is awaited.
      newer.catch(() => undefined);
      if (isBorrowed) await newer;
    }
  } finally {
    await newer;
  }
}

function sharesKey(some: ReadonlyMap<string, unknown>, others: ReadonlyMap<string, unknown>): boolean {
  for (const key of some.keys()) if (others.has(key)) return true;
  return false;
}

/** Waits for both, and rejects with an AggregateError if both fail, since each may name keys that it has left partial. */
async function both(first: Promise<void>, second: Promise<void>): Promise<void> {
  const errors = (await Promise.allSettled([first, second])).flatMap((outcome): unknown[] =>
    outcome.status === 'rejected' ? [outcome.reason] : [],
  );
  if (errors.length > 0) throw errors.length === 1 ? errors[0] : new AggregateError(errors);
}
