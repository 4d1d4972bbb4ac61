/** Makes a snapshot of the state machine durable, in both modes. It writes the file and notifies the control side. */
import { errorFields, type Logger } from '../../base/log.js';
import type { AsyncJob } from '../../base/scheduling/jobs.js';
import type { WrittenSnapshot, SnapshotFiles } from './snapshot-files.js';

export interface SnapshotToWrite {
  /** The last entry that the snapshot includes. */
  readonly index: number;
  readonly term: number;
  /** The content, consumed lazily as it is written. */
  readonly pieces: Iterable<Uint8Array>;
  /** Paces a large snapshot. */
  readonly job?: AsyncJob;
  readonly files: SnapshotFiles;
  readonly logger: Logger;
  /** Returns whether the node is stopping, in which case the file is abandoned without notification. */
  readonly isStopped: () => boolean;
  /** Reports to the control side that the file is durable, or (undefined) could not be written. */
  readonly onWritten: (written: WrittenSnapshot | undefined) => void;
}

/** Writes the snapshot, and never rejects. A failure is reported, and only leaves the log longer than necessary. */
export async function writeSnapshot(snapshot: SnapshotToWrite): Promise<void> {
  const { index, term, pieces, files, logger, isStopped, onWritten } = snapshot;
  try {
    const writer = await files.create(index, term);
    try {
      for (const piece of pieces) {
        if (isStopped()) return await writer.abort();
        await writer.write(piece);
        await snapshot.job?.turn();
      }
      onWritten({ index, term, file: await writer.finish() });
    } catch (error) {
      await writer.abort();
      throw error;
    }
  } catch (error) {
    logger.error({ index, ...errorFields(error) }, 'a snapshot could not be written; the log keeps growing');
    if (!isStopped()) onWritten(undefined);
  }
}
