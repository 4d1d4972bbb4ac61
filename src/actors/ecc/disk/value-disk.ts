/**
 * The disk interface through which an ecc-mode node stores its journal and images. It is implemented by
 * disk/value-folder.ts and by a simulated disk.
 */
import { DEFAULT_ECC_TIMINGS, overdueFlushMs } from '../../../core/cluster/leases/ecc-timings.js';

/**
 * Every method resolves when its effect is flushed. Journal operations run in order, and so do the operations on one
 * group's image.
 */
export interface ValueDisk {
  /**
   * Writes a frame to the journal. The same write may be retried after a failure.
   * @param frame Stays unmodified.
   */
  writeJournal(file: number, offset: number, frame: Uint8Array): Promise<void>;
  removeJournal(file: number): Promise<void>;
  /**
   * Writes a new image next to the group's current one, which is kept.
   * @param pieces Each piece is borrowed for the event-loop iteration in which it is taken.
   * @param onWritten Is awaited after each write, before more pieces are taken.
   */
  writeImage(group: number, pieces: Iterable<Uint8Array>, onWritten?: (bytes: number) => Promise<void>): Promise<void>;
  /** Makes the most recently written image the group's current image. */
  nameImage(group: number): Promise<void>;
  removeImage(group: number): Promise<void>;
}

/** Disk timings and sizes. The simulator uses smaller ones. */
export interface DiskRules {
  /** The longest that a record waits to be flushed with `everysec`. */
  readonly flushIntervalMs: number;
  /** This many buffered bytes are flushed without waiting for `flushIntervalMs`. */
  readonly frameBytes: number;
  /** With more unflushed bytes than this, acknowledgements wait as with `always`. */
  readonly maxUnflushedBytes: number;
  /** The size at which a new journal file is started. */
  readonly fileBytes: number;
  /** New images are taken when the journal exceeds both this size and the size of the node's data. */
  readonly minJournalBytes: number;
  /** The retry delay after a disk failure. */
  readonly retryMs: number;
  /** Each file of the journal may be this much longer than its frames. */
  readonly preallocatedBytes: number;
  /** A flush that acknowledgements wait for counts as a failed disk after this time (I38). */
  readonly overdueMs: number;
}

const MIB = 1024 * 1024;

export const DISK_RULES: DiskRules = {
  flushIntervalMs: 1_000,
  frameBytes: MIB,
  maxUnflushedBytes: 32 * MIB,
  fileBytes: 16 * MIB,
  minJournalBytes: 64 * MIB,
  retryMs: 10_000,
  preallocatedBytes: MIB,
  overdueMs: overdueFlushMs(DEFAULT_ECC_TIMINGS),
};
