/**
 * Divides a node's disk space between its images, the image that is being written and its journal
 * (docs/internals/persistence.md, I171). The module is pure.
 */
import type { Persist } from '../../../core/cluster/membership/members.js';
import type { DiskRules, DiskSpace } from './value-disk.js';

/** The space for each byte that a node holds: its images, a journal of the same size, and what is being written. */
export const JOURNAL_DISK_FACTOR = 2.5;
/** What a node with a journal needs beside that, for the Raft log and its reserve. */
export const JOURNAL_DISK_BASE_BYTES = 128 * 1024 * 1024;
/** A resync may take more, so that a node that was full when it left fits again. */
const RESYNC_DISK_FACTOR = 2;
/** Images have headers, and encode an index less densely than memory does. */
const IMAGE_DISK_FACTOR = 1.05;
/** The share of the space that is left for the entries that are on their way when writes begin to wait. */
const MARGIN_SHARE = 1 / 16;
/** With enough space, images are taken when the journal is this many times as large as the data. */
const JOURNAL_PER_IMAGE = 2;
const FILES_PER_JOURNAL = 8;
/** A small disk gets files down to this share of their usual size. */
const MIN_FILE_SHARE = 1 / 64;

/** Returns how much a node may hold so that its disk keeps it under this setting. */
export function dataLimitOf(persist: Persist, { usableBytes }: DiskSpace, isResyncing: boolean): number {
  if (persist === 'off') return Infinity;
  if (persist === 'stop') return usableBytes / IMAGE_DISK_FACTOR;
  return usableBytes / (isResyncing ? RESYNC_DISK_FACTOR : JOURNAL_DISK_FACTOR);
}

/** Returns the disk space that a node should have for this much data. */
export function diskBytesFor(persist: Persist, dataBytes: number): number {
  if (persist === 'off') return 0;
  return Math.ceil(persist === 'stop' ? dataBytes : JOURNAL_DISK_FACTOR * dataBytes + JOURNAL_DISK_BASE_BYTES);
}

export interface Holdings {
  /** What new images of all groups would take. */
  readonly heldBytes: number;
  /** The size of the parity in files. Images keep a second copy of each shard that changes (I211 a). */
  readonly storedBytes?: number;
  readonly largestGroupBytes: number;
  /** What remains to be written to images before the oldest file of the journal can be removed. */
  readonly backlogBytes: number;
}

export interface JournalBudget {
  /** A group gets a new image when the files that it needs exceed this size. */
  readonly checkpointBytes: number;
  /** Writes wait while the journal exceeds this size. It rises as the backlog shrinks, which paces them. */
  readonly allowedBytes: number;
  readonly fileBytes: number;
}

export function planJournal(space: DiskSpace, holdings: Holdings, rules: DiskRules): JournalBudget {
  const { heldBytes, storedBytes = 0, largestGroupBytes, backlogBytes } = holdings;
  const usualBytes = Math.max(rules.minJournalBytes, JOURNAL_PER_IMAGE * (heldBytes + storedBytes));
  const savedBytes = Math.max(heldBytes + 2 * storedBytes, space.imageBytes);
  const leftBytes = (1 - MARGIN_SHARE) * space.usableBytes - savedBytes - largestGroupBytes;
  const maxBytes = Math.max(0, leftBytes);
  const checkpointBytes = Math.min(usualBytes, maxBytes / 2);
  const backlogShare = Math.min(1, backlogBytes / Math.max(1, heldBytes));
  return {
    checkpointBytes,
    allowedBytes: checkpointBytes + (1 - backlogShare / 2) * (maxBytes - checkpointBytes),
    fileBytes: Math.min(rules.fileBytes, Math.max(MIN_FILE_SHARE * rules.fileBytes, leftBytes / FILES_PER_JOURNAL)),
  };
}
