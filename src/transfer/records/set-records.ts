/** Sets the records of a file or of another cache, batch by batch, with a progress bar. */
import { asDcacheError, DcacheError } from '../../base/errors.js';
import type { Progress } from '../../admin/progress.js';
import type { DcacheClient } from '../../client/client.js';
import { DcacheBatchError, forEachKey } from '../../client/multi-key.js';
import { exitBySignal, handleInterrupt } from '../../platform/system/stop-signals.js';
import type { ImportPacer } from './import-pacer.js';
import { PartialKeyError } from './partial-keys.js';
import type { KvRecord, RecordBatch } from './record.js';
import { RecordWriter, type WriterOptions } from './record-writer.js';

/**
 * Rejects with the failure and the number of keys set before it. Ctrl-C also reports that number.
 * @returns How many keys were set, and how many had already expired.
 */
export async function setRecords(
  client: DcacheClient<Buffer>,
  batches: AsyncIterable<RecordBatch>,
  progress: Pick<Progress, 'stop'> & { update(position: number, note: string, keys: number): void },
  options: WriterOptions & { readonly pacer?: ImportPacer } = {},
): Promise<{ readonly loaded: number; readonly expired: number }> {
  let done = 0;
  let expired = 0;
  const onInterrupt = (): void => {
    progress.stop();
    process.stderr.write(`\nstopped: ${describeKeyCount(done)} set\n`);
    exitBySignal('SIGINT');
  };
  const stopHandling = handleInterrupt(onInterrupt);
  const writer = new RecordWriter(client, options);
  try {
    await writePipelined(batches, async ({ records, position }) => {
      await options.pacer?.beforeRecords(records);
      await forEachKey(lastOfEachKey(records), async (record) => ((await writer.write(record)) ? done++ : expired++));
      progress.update(position, `${done} keys`, done);
    });
    return { loaded: done, expired };
  } catch (error) {
    const failure = asDcacheError(error);
    const message = [failure.message, ...otherPartialKeys(failure)].join('; ');
    // The count is in parentheses, because many messages end with a command to copy.
    throw new DcacheError(failure.code, `${message} (${describeKeyCount(done)} set)`, { cause: error });
  } finally {
    stopHandling();
    progress.stop();
  }
}

/** The message of a batch quotes only one of its failures. */
function otherPartialKeys(failure: DcacheError): readonly string[] {
  const errors = failure instanceof DcacheBatchError ? failure.failures.map(({ error }) => error) : [];
  return errors.flatMap((error) => (error instanceof PartialKeyError && error !== failure.cause ? error.warning : []));
}

/** Writes one batch at a time, and reads the next one meanwhile. */
async function writePipelined(
  batches: AsyncIterable<RecordBatch>,
  write: (batch: RecordBatch) => Promise<void>,
): Promise<void> {
  let writing = Promise.resolve();
  try {
    for await (const batch of batches) {
      await writing;
      writing = write(batch);
      // A failure is thrown where the promise is awaited.
      writing.catch(() => undefined);
    }
  } finally {
    await writing;
  }
}

function describeKeyCount(count: number): string {
  return count === 1 ? '1 key was' : `${count} keys were`;
}

/**
 * Keeps only the last record of each key. A batch is set concurrently, so a small value could overtake an earlier large
 * one.
 */
function lastOfEachKey(records: readonly KvRecord[]): readonly KvRecord[] {
  const last = new Map(records.map((record) => [record.key.toString('latin1'), record]));
  return last.size === records.length ? records : [...last.values()];
}
