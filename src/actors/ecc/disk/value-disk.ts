/**
 * The disk interface through which an ecc-mode node stores its journal and images. It is implemented by
 * disk/value-folder.ts and by a simulated disk.
 */
import { DEFAULT_ECC_TIMINGS, overdueFlushMs } from '../../../core/cluster/leases/ecc-timings.js';
import type { Slot, StoredCopy } from '../../../core/replication/paging/shard-slots.js';

/** The last measurement of the space for a node's values. It excludes the reserve of the Raft log. */
export interface DiskSpace {
  /** The size of the node's own files, plus its share of the free space. */
  readonly usableBytes: number;
  /** All free space, which other nodes may share. */
  readonly freeBytes: number;
  /** The size of the images that have their final names, and of the parity files. */
  readonly imageBytes: number;
}

export const UNLIMITED_SPACE: DiskSpace = { usableBytes: Infinity, freeBytes: Infinity, imageBytes: 0 };

export interface ShardWrite {
  readonly stored: StoredCopy;
  /** They may change during the write, whose result is then discarded. */
  readonly bytes: Uint8Array;
}

/** `missing` means that the file ends before those bytes, and `unreadable` that the device reports an error for them. */
export type ReadOutcome = 'done' | 'missing' | 'unreadable';

/** The parity files (docs/internals/parity-on-disk.md). */
export interface ShardDisk {
  /** Returns whether the file may have a second name, under which it must not change (I211 c). */
  isShared(file: number): boolean;
  read(slot: Slot, offset: number, target: Uint8Array): Promise<ReadOutcome>;
  /** Resolves when the slots are flushed. Only one write is in progress at a time. */
  write(writes: readonly ShardWrite[]): Promise<void>;
  remove(file: number): Promise<void>;
}

/**
 * Every method but `writeJournal` resolves when its effect is flushed. Journal operations start in order, and so do
 * the operations on one group's image.
 */
export interface ValueDisk {
  /**
   * Identifies the page cache that holds what is written and not flushed. A process that finds the same value lacks
   * none of those writes.
   */
  readonly cacheId: string;
  readonly space: DiskSpace;
  readonly shards: ShardDisk;
  /**
   * Hands a frame to the operating system. It may be written again after a failure.
   * @param frame Stays unmodified.
   * @param flushes Whether to flush it too, which requires that all earlier frames are flushed.
   */
  writeJournal(file: number, offset: number, frame: Uint8Array, flushes: boolean): Promise<void>;
  /** Flushes the frames that have been requested so far. Only frames of another file wait for it. */
  flushJournal(): Promise<void>;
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
  /** The longest that a written frame waits for its flush to begin with `everysec`. */
  readonly flushIntervalMs: number;
  /** With `everysec`, a frame ends once it has this many bytes. */
  readonly frameBytes: number;
  /** The most bytes that may be written and not flushed. A slow disk gets fewer (flush-window.ts). */
  readonly maxUnflushedBytes: number;
  /** The size at which a new journal file is started, unless the disk is small. */
  readonly fileBytes: number;
  /** A journal below this size needs no new images, unless the disk is small. */
  readonly minJournalBytes: number;
  /** The retry delay after an image could not be written. */
  readonly retryMs: number;
  /** A file whose frames are flushed one by one may be this much longer than they are. */
  readonly preallocatedBytes: number;
  /** A flush that acknowledgements wait for counts as a failed disk after this time (I38). */
  readonly overdueMs: number;
}

const MIB = 1024 * 1024;

export const DISK_RULES: DiskRules = {
  flushIntervalMs: 1_000,
  frameBytes: MIB,
  maxUnflushedBytes: 8 * MIB,
  fileBytes: 16 * MIB,
  minJournalBytes: 128 * MIB,
  retryMs: 10_000,
  preallocatedBytes: MIB / 4,
  overdueMs: overdueFlushMs(DEFAULT_ECC_TIMINGS),
};
