/** The disk of a node in ecc mode as those see it who keep journal and images on it (disk/value-folder.ts, or a simulated one). */
import { DEFAULT_ECC_TIMINGS, overdueFlushMs } from '../../../cluster/leases/ecc-timings.js';

/** All of these resolve when it is flushed. What is asked of the journal is done in order, and so is what is asked of one group's image. */
export interface ValueDisk {
  /** @param frame stays as it is. After a failure the same may be asked again. */
  writeJournal(file: number, offset: number, frame: Uint8Array): Promise<void>;
  removeJournal(file: number): Promise<void>;
  /** Beside the group's image, which stays. @param pieces each is borrowed for the turn in which it is taken */
  writeImage(group: number, pieces: Iterable<Uint8Array>): Promise<void>;
  /** What was written last is the group's image from now on. */
  nameImage(group: number): Promise<void>;
  removeImage(group: number): Promise<void>;
}

/** The simulator has smaller ones. */
export interface DiskRules {
  /** That a record of `everysec` waits at most. */
  readonly secondMs: number;
  /** So much is flushed without waiting for that. */
  readonly frameBytes: number;
  /** With more that waits for the disk, acknowledgements wait as with `always`. */
  readonly mostUnflushedBytes: number;
  /** Then the next file of the journal begins. */
  readonly fileBytes: number;
  /** Images are cut anew when the journal has more than this, and more than the node holds. */
  readonly leastJournalBytes: number;
  /** After a failure of the disk. */
  readonly retryMs: number;
  /** Each file of the journal may be this much longer than its frames. */
  readonly preallocatedBytes: number;
  /** A flush that acknowledgements wait for counts as a failed disk after this time (I38). */
  readonly overdueMs: number;
}

const MIB = 1024 * 1024;

export const DISK_RULES: DiskRules = {
  secondMs: 1_000,
  frameBytes: MIB,
  mostUnflushedBytes: 32 * MIB,
  fileBytes: 16 * MIB,
  leastJournalBytes: 64 * MIB,
  retryMs: 10_000,
  preallocatedBytes: MIB,
  overdueMs: overdueFlushMs(DEFAULT_ECC_TIMINGS),
};
