/**
 * This module is the write-ahead journal in front of the log database. Raft's appends are first written here, one frame
 * and one flush per batch, and later move into lmdb, many batches per transaction. An lmdb commit flushes twice, first
 * the pages and then the meta page, whereas a frame is one write into preallocated blocks and one fdatasync.
 *
 * The file has a fixed length and is reused in rounds. A round has an id, which the database records. Frames start at
 * offset 0 and sequence 0, and each is durable before the next is written. The transaction that moves a round's frames
 * into the database also records the next id, which ends the round. So whenever the process or the machine dies:
 *
 * - The frames of the round that the database records, in sequence from offset 0, are exactly what the database lacks.
 * - Anything else in the file belongs to a finished round, or to a frame that was being written and that nothing relies
 *   on.
 * - A frame after a damaged one proves that the damaged one had been durable, so the log is refused. Damage to the last
 *   frame cannot be distinguished from a torn write.
 */
import { randomInt } from 'node:crypto';
import {
  type BigIntStats,
  closeSync,
  fdatasyncSync,
  fstatSync,
  fsyncSync,
  openSync,
  readSync,
  writeSync,
} from 'node:fs';
import type { NeededFiles } from '../needed-files.js';
import { decodeFrame, encodeFrame, frameBytes, hasLaterHead } from './journal-frame.js';
import type { FoundFrame, JournalRecord } from './journal-frame.js';
import { DamagedRecord, type JournalRound } from './records.js';

export const JOURNAL_FILE = 'journal';

const MAX_ID = 2 ** 48 - 1;

/**
 * Creates the zero-filled file, which is durable except for its directory entry. Returns the round that the database
 * must record.
 */
export function createJournal(path: string, fileBytes: number): JournalRound {
  const fd = openSync(path, 'wx', 0o600);
  try {
    writeAll(fd, Buffer.alloc(fileBytes), 0);
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
  return newRound(fileBytes);
}

/** Returns a round with an unguessable id that no earlier round has had. */
function newRound(fileBytes: number): JournalRound {
  return { id: randomInt(1, MAX_ID), fileBytes };
}

export class Journal {
  private readonly path: string;
  private readonly files: NeededFiles;
  private readonly fd: number;
  private readonly stats: BigIntStats;
  private readonly lengthBytes: number;
  private id = 0;
  private sequence = 0;
  private position = 0;

  /** @throws A file system error if the file does not exist. */
  constructor(path: string, files: NeededFiles) {
    this.path = path;
    this.files = files;
    this.fd = openSync(path, 'r+');
    this.stats = fstatSync(this.fd, { bigint: true });
    this.lengthBytes = Number(this.stats.size);
  }

  /** Returns the round that the next database transaction starts by recording it. */
  nextRound(): JournalRound {
    return newRound(this.lengthBytes);
  }

  /**
   * Returns the frames of a round in order.
   * @throws DamagedRecord if the journal is truncated or damaged.
   */
  read({ id, fileBytes }: JournalRound): readonly FoundFrame[] {
    if (this.lengthBytes !== fileBytes) throw new DamagedRecord(`has ${this.lengthBytes} of its ${fileBytes} bytes`);
    const journal = Buffer.allocUnsafe(this.lengthBytes);
    if (readSync(this.fd, journal, 0, journal.length, 0) !== journal.length) throw new DamagedRecord('is truncated');
    const frames: FoundFrame[] = [];
    let at = 0;
    for (;;) {
      const frame = decodeFrame(journal, at);
      if (frame?.id !== id || frame.sequence !== frames.length) break;
      frames.push(frame);
      at += frame.bytes;
    }
    if (hasLaterHead(journal, at, id, frames.length + 1)) {
      throw new DamagedRecord(`is damaged at byte ${at}, before batches that were written later`);
    }
    return frames;
  }

  /** Starts a round. The database must already record it and contain everything from the previous round. */
  begin({ id }: JournalRound): void {
    this.id = id;
    this.sequence = 0;
    this.position = 0;
    this.files.addOpen(this.path, this.stats);
  }

  /** Returns whether a frame with these records still fits in this round. */
  hasSpace(records: readonly JournalRecord[]): boolean {
    return this.position + frameBytes(records) <= this.lengthBytes;
  }

  /** Returns whether a frame with these records would fit in an empty round. */
  fitsRound(records: readonly JournalRecord[]): boolean {
    return frameBytes(records) <= this.lengthBytes;
  }

  /**
   * Writes the next frame, which must fit. It is durable when this returns. Nothing more may be written after an error.
   */
  append(firstReplaced: number, records: readonly JournalRecord[]): void {
    const frame = encodeFrame({ id: this.id, sequence: this.sequence, firstReplaced, records });
    writeAll(this.fd, frame, this.position);
    fdatasyncSync(this.fd);
    this.files.onWritten(this.path, this.position, frame);
    this.position += frame.length;
    this.sequence += 1;
  }

  close(): void {
    closeSync(this.fd);
  }
}

function writeAll(fd: number, bytes: Buffer, position: number): void {
  for (let done = 0; done < bytes.length;) done += writeSync(fd, bytes, done, bytes.length - done, position + done);
}
