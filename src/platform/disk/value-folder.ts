/**
 * This module manages the directory in which an ecc-mode node stores its values: an image of each group
 * (codecs/image-codec.ts) and the journal files (codecs/journal-codec.ts), readable only by their owner. An
 * image gets its final name only once it is complete and flushed, so an interrupted shutdown leaves the groups that
 * were finished.
 */
import { closeSync, constants, fdatasync, fstatSync, openSync, readSync, write } from 'node:fs';
import { mkdir, open, rm, stat, statfs, writeFile, type FileHandle } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setImmediate as nextIteration, setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { DISK_RULES, type ValueDisk } from '../../actors/ecc/disk/value-disk.js';
import { setBytes } from '../../base/bytes.js';
import type { ImageSource } from '../../core/replication/codecs/image-codec.js';
import { hasCode, namesIn, syncDir } from './folders.js';
import { freeBytesIn } from './free-space.js';
import { type Pause, removeGradually, removeIfLarge, replaceGradually } from './gradual-removal.js';

const TEMP_SUFFIX = 'unfinished';
const PROBE_BYTES = 4096;
/** The number of steps per event-loop iteration, which amounts to a few MiB. */
const STEPS_PER_ITERATION = 32;
/** The number of bytes per system call. */
const BATCH_BYTES = 2 * 1024 * 1024;
/**
 * An image is flushed after every this many bytes, because the journal's flushes wait behind whatever the file system
 * still has to write.
 */
const UNFLUSHED_BYTES = 8 * BATCH_BYTES;
/** Makes a write and its flush one call to the thread pool. On macOS the flag leaves the drive's cache unflushed, and `datasync` does not. */
const SYNC_FLAG = process.platform === 'linux' ? constants.O_DSYNC : undefined;

/**
 * The zeros written after a small frame that extends the file, so that flushing the next frames changes no file system
 * metadata.
 */
const PREALLOCATED_BYTES = DISK_RULES.preallocatedBytes;
const SMALL_FRAME_BYTES = PREALLOCATED_BYTES / 8;

interface OpenJournal {
  readonly number: number;
  readonly file: FileHandle;
  /** The length up to which the file has been written since it was opened. */
  length: number;
}

export class ValueFolder implements ValueDisk {
  readonly path: string;
  /** The last operation queued for the journal and for each group's image. */
  private readonly queues = new Map<number | 'journal', Promise<unknown>>();
  private journal: OpenJournal | undefined;
  private creatingDir: Promise<void> | undefined;
  /** No file is removed or replaced before this has settled. */
  private barrier: Promise<unknown> = Promise.resolve();

  /** An image must not shrink under a copy that began after its removal had passed the barrier. */
  private readonly pause: Pause = (ms) => Promise.allSettled([sleep(ms), this.barrier]);

  constructor(dataDir: string) {
    this.path = join(dataDir, 'values');
  }

  /** Returns the groups that have images, in ascending order. */
  groups(): Promise<readonly number[]> {
    return this.numbersOf('group');
  }

  /** Returns the numbers of the journal files in ascending order. */
  journalFiles(): Promise<readonly number[]> {
    return this.numbersOf('journal');
  }

  /** Returns the paths of all images and journal files. */
  async files(): Promise<readonly string[]> {
    return [
      ...(await this.groups()).map((group) => this.imagePath(group)),
      ...(await this.journalFiles()).map((number) => this.journalPath(number)),
    ];
  }

  /** From now on files are removed or replaced only after `work` has succeeded. If it fails, so do those operations. */
  allowRemovalsAfter(work: Promise<unknown>): void {
    this.barrier = Promise.all([this.barrier, work]);
    this.barrier.catch(() => undefined); // The operations that wait for it report the error.
  }

  /** @param decode A generator that yields wherever other work may run. */
  async read<Result>(path: string, decode: (source: ImageSource) => Generator<void, Result>): Promise<Result> {
    const fd = openSync(path, 'r');
    try {
      // A killed process may have left writes in the page cache that a power failure would lose.
      if (process.platform !== 'win32') await promisify(fdatasync)(fd);
      const steps = decode(new FileSource(fd));
      for (let count = 1; ; count++) {
        const step = steps.next();
        if (step.done === true) return step.value;
        if (count % STEPS_PER_ITERATION === 0) await nextIteration();
      }
    } finally {
      closeSync(fd);
    }
  }

  writeJournal(number: number, offset: number, frame: Uint8Array): Promise<void> {
    return this.enqueue('journal', async () => {
      const journal = this.journal?.number === number ? this.journal : await this.openJournal(number);
      const preallocates = offset + frame.length > journal.length && frame.length < SMALL_FRAME_BYTES;
      const bytes = preallocates ? Buffer.concat([frame], frame.length + PREALLOCATED_BYTES) : frame;
      await writeAll(journal.file, bytes, offset);
      if (SYNC_FLAG === undefined) await journal.file.datasync();
      journal.length = Math.max(journal.length, offset + bytes.length);
    });
  }

  removeJournal(number: number): Promise<void> {
    const remove = async (): Promise<void> => {
      await this.barrier;
      await rm(this.journalPath(number), { force: true });
      await syncDir(this.path);
    };
    // Nothing is written to an old file, and no flush has to wait until it is gone.
    if (number < (this.journal?.number ?? 0)) return remove();
    return this.enqueue('journal', () => this.closeJournal().then(remove));
  }

  /** Writes the image of a group under its temporary name. If it rejects, no disk space stays in use. */
  writeImage(group: number, pieces: Iterable<Uint8Array>, onWritten?: (bytes: number) => unknown): Promise<void> {
    return this.enqueue(group, async () => {
      await this.make();
      // An abandoned image may still be there.
      await removeIfLarge(this.tempPath(group));
      const file = await open(this.tempPath(group), 'w', 0o600);
      try {
        let [written, flushed] = [0, 0];
        for (const batch of batchesOf(pieces)) {
          await writeAll(file, batch, written);
          written += batch.length;
          await onWritten?.(batch.length);
          if (written - flushed < UNFLUSHED_BYTES) continue;
          await file.datasync();
          flushed = written;
        }
        await file.datasync();
      } catch (error) {
        await rm(this.tempPath(group), { force: true });
        throw error;
      } finally {
        await file.close();
      }
    });
  }

  nameImage(group: number): Promise<void> {
    return this.enqueue(group, async () => {
      await this.barrier;
      await replaceGradually(this.tempPath(group), this.imagePath(group), this.pause);
      await syncDir(this.path);
    });
  }

  removeImage(group: number): Promise<void> {
    return this.enqueue(group, async () => {
      await this.barrier;
      await removeGradually(this.imagePath(group), this.pause);
      await removeGradually(this.tempPath(group));
    });
  }

  async removeTempFiles(): Promise<void> {
    for (const group of await this.numbersOf(TEMP_SUFFIX)) await removeGradually(this.tempPath(group));
  }

  /** Closes the directory once all requested operations have settled. */
  async close(): Promise<void> {
    await Promise.all(this.queues.values());
    await this.closeJournal();
  }

  /** Writes and removes a small file. It rejects if the directory is read-only, inaccessible or over its quota. */
  async probe(): Promise<void> {
    await this.make();
    const path = join(this.path, 'probe');
    try {
      await writeFile(path, new Uint8Array(PROBE_BYTES), { mode: 0o600 });
    } finally {
      await rm(path, { force: true });
    }
  }

  /** Returns the free space on the disk plus the size of this directory's own files. */
  async availableBytes(): Promise<number> {
    const freeBytes = freeBytesIn(await statfs(dirname(this.path)));
    const paths = await this.files();
    // A file may have been deleted meanwhile.
    const files = await Promise.allSettled(paths.map((path) => stat(path)));
    const own = files.reduce((sum, file) => sum + (file.status === 'fulfilled' ? file.value.size : 0), 0);
    return Math.min(Number.MAX_SAFE_INTEGER, freeBytes + own);
  }

  imagePath(group: number): string {
    return join(this.path, `group-${group}`);
  }

  journalPath(number: number): string {
    return join(this.path, `journal-${number}`);
  }

  private tempPath(group: number): string {
    return join(this.path, `${TEMP_SUFFIX}-${group}`);
  }

  private async numbersOf(kind: string): Promise<readonly number[]> {
    const names = await namesIn(this.path).catch((error: unknown) => {
      // What is wrong with the data directory itself is reported when the log is opened.
      if (hasCode(error, 'ENOTDIR')) return [];
      throw error;
    });
    return names
      .flatMap((name) => new RegExp(`^${kind}-(\\d+)$`).exec(name)?.[1] ?? [])
      .map(Number)
      .sort((a, b) => a - b);
  }

  private enqueue(queueId: number | 'journal', work: () => Promise<void>): Promise<void> {
    const done = (this.queues.get(queueId) ?? Promise.resolve()).then(work);
    // The caller gets the failure, and the next operation still runs.
    this.queues.set(queueId, Promise.allSettled([done]));
    return done;
  }

  private async openJournal(number: number): Promise<OpenJournal> {
    await this.closeJournal();
    await this.make();
    const file = await open(this.journalPath(number), constants.O_WRONLY | constants.O_CREAT | (SYNC_FLAG ?? 0), 0o600);
    await syncDir(this.path).catch(async (error: unknown) => {
      await file.close();
      throw error;
    });
    return (this.journal = { number, file, length: 0 });
  }

  private async closeJournal(): Promise<void> {
    const { journal } = this;
    this.journal = undefined;
    await journal?.file.close();
  }

  /** Concurrent callers share one attempt, so that none continues before the parent directory is flushed. */
  private make(): Promise<void> {
    const make = async (): Promise<void> => {
      await mkdir(this.path, { recursive: true, mode: 0o700 });
      await syncDir(dirname(this.path));
    };
    this.creatingDir ??= make().finally(() => (this.creatingDir = undefined));
    return this.creatingDir;
  }
}

/**
 * Yields batches of copied pieces, each borrowed until the next is requested. After many small pieces it yields a batch
 * that may be empty, so that other work can run.
 */
function* batchesOf(pieces: Iterable<Uint8Array>): Generator<Uint8Array, void> {
  let batch = new Uint8Array(2 * BATCH_BYTES);
  let [length, count] = [0, 0];
  for (const piece of pieces) {
    if (length + piece.length > batch.length) batch = Buffer.concat([batch.subarray(0, length)], length + piece.length);
    setBytes(batch, piece, length);
    length += piece.length;
    if (length < BATCH_BYTES && ++count < STEPS_PER_ITERATION) continue;
    yield batch.subarray(0, length);
    [length, count] = [0, 0];
  }
  yield batch.subarray(0, length);
}

/** A promisified `write`. It is cheaper than the FileHandle method, which matters at a thousand flushes per second. */
const writeTo = promisify(write);

/**
 * Writes all bytes. A disk that fills up accepts a partial write, and reports the error only when the rest is written.
 */
async function writeAll(file: FileHandle, bytes: Uint8Array, offset: number): Promise<void> {
  if (bytes.length === 0) await nextIteration();
  for (let done = 0; done < bytes.length;) {
    done += (await writeTo(file.fd, bytes, done, bytes.length - done, offset + done)).bytesWritten;
  }
}

class FileSource implements ImageSource {
  private readonly fd: number;
  private readonly size: number;
  private position = 0;

  constructor(fd: number) {
    this.fd = fd;
    this.size = fstatSync(fd).size;
  }

  get remainingBytes(): number {
    return this.size - this.position;
  }

  readInto(target: Uint8Array): boolean {
    const { fd, position } = this;
    this.position += target.length;
    try {
      for (let done = 0; done < target.length;) {
        const count = readSync(fd, target, done, target.length - done, position + done);
        if (count === 0) return false;
        done += count;
      }
      return true;
    } catch (error) {
      // A bad sector loses only its own data.
      if (isMediaError(error)) return false;
      throw error;
    }
  }
}

/** Whether a read failed because of what is stored there: a bad sector, or a wrong checksum of the file system. */
export function isMediaError(error: unknown): boolean {
  return hasCode(error, 'EIO') || hasCode(error, 'EBADMSG');
}
