/** Sets the records of a file or of another cache, batch by batch, with a progress bar. */
import { asDcacheError, DcacheError } from '../../base/errors.js';
import type { Progress } from '../../base/progress-bar.js';
import type { DcacheClient } from '../../client/client.js';
import { DcacheBatchError } from '../../client/multi-key.js';
import type { ImportPacer } from './import-pacer.js';
import { PartialKeyError } from './partial-keys.js';
import type { RecordBatch } from './record.js';
import { RecordWriter, type WriteCounts, type WriterOptions } from './record-writer.js';
import { writePipelined } from './write-pipeline.js';
import type { TransferHost } from '../host.js';

/**
 * Rejects with the failure and the number of keys set before it. Ctrl-C also reports that number.
 * @returns How many keys were set, and how many had already expired.
 */
export async function setRecords(
  client: DcacheClient<Buffer>,
  batches: AsyncIterable<RecordBatch>,
  progress: Pick<Progress, 'stop'> & { update(position: number, note: string, keys: number): void },
  options: WriterOptions & { readonly host: TransferHost; readonly pacer?: ImportPacer },
): Promise<{ readonly loaded: number; readonly expired: number }> {
  const counts: WriteCounts = { loaded: 0, expired: 0 };
  const stopHandling = options.host.reportOnInterrupt(() => {
    progress.stop();
    return `\nstopped: ${describeKeyCount(counts.loaded)} set`;
  });
  const writer = new RecordWriter(client, options);
  try {
    await writePipelined(batches, {
      prepare: (records, bulks) => options.pacer?.beforeRecords(records, bulks),
      write: (records, bulks) => writer.writeAll(records, counts, bulks),
      onWritten: (position) => progress.update(position, `${counts.loaded} keys`, counts.loaded),
    });
    return counts;
  } catch (error) {
    const errors: unknown[] = error instanceof AggregateError ? error.errors : [error];
    const failure = asDcacheError(errors[0]);
    const message = [failure.message, ...errors.flatMap((each) => otherPartialKeys(each, failure.cause))].join('; ');
    // The count is in parentheses, because many messages end with a command to copy.
    throw new DcacheError(failure.code, `${message} (${describeKeyCount(counts.loaded)} set)`, { cause: error });
  } finally {
    stopHandling();
    progress.stop();
  }
}

/** The message of a batch quotes only one of its failures. */
function otherPartialKeys(failure: unknown, quoted: unknown): readonly string[] {
  const errors = failure instanceof DcacheBatchError ? failure.failures.map(({ error }) => error) : [];
  return errors.flatMap((error) => (error instanceof PartialKeyError && error !== quoted ? error.warning : []));
}

function describeKeyCount(count: number): string {
  return count === 1 ? '1 key was' : `${count} keys were`;
}
