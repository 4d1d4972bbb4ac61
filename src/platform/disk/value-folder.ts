/**
 * This module manages the directory in which an ecc-mode node stores its values: an image of each group
 * (codecs/image-codec.ts), the journal files (codecs/journal-codec.ts) and the parity files (shard-files.ts), readable only
 * by their owner. An image gets its final name only once it is complete and flushed, so an interrupted shutdown leaves the groups that
 * were finished.
 */
import { closeSync, constants, fdatasync, fstatSync, openSync, readSync } from 'node:fs';
import { mkdir, open, rm, stat, writeFile, type FileHandle } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setImmediate as nextIteration, setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { FileFault } from '../../actors/control/control-options.js';
import { FlushWindow } from '../../actors/ecc/disk/flush-window.js';
import { DISK_RULES, type DiskSpace, type ValueDisk } from '../../actors/ecc/disk/value-disk.js';
import { setBytes } from '../../base/bytes.js';
import { detach } from '../../base/scheduling/detach.js';
import type { ImageSource } from '../../core/replication/codecs/image-codec.js';
import { dropCache } from './drop-cache.js';
import { isMediaError, writeAll } from './file-io.js';
import { hasCode, namesIn, syncDir } from './folders.js';
import { type Pause, removeGradually, removeIfLarge, replaceGradually } from './gradual-removal.js';
import { NeededFiles } from './needed-files.js';
import { pageCacheIdOf } from './page-cache-id.js';
import { ShardFiles } from './shard-files.js';
import { SpaceGuard } from './space-guard.js';

const TEMP_SUFFIX = 'unfinished';
const PROBE_BYTES = 4096;
/** The number of steps per event-loop iteration, which amounts to a few MiB. */
const STEPS_PER_ITERATION = 32;
/** The number of bytes per system call. */
const BATCH_BYTES = 2 * 1024 * 1024;
/** Makes a write and its flush one call to the thread pool. On macOS the flag leaves the drive's cache unflushed, and `datasync` does not. */
const SYNC_FLAG = process.platform === 'linux' ? constants.O_DSYNC : undefined;

/**
 * The zeros written after a small frame that extends the file and is flushed by itself, so that flushing the next frames
 * changes no file system metadata.
 */
const PREALLOCATED_BYTES = DISK_RULES.preallocatedBytes;
const SMALL_FRAME_BYTES = PREALLOCATED_BYTES / 8;

/** This much of what a journal file has flushed may stay in the page cache. */
const CACHED_BYTES = 512 * 1024;

interface OpenJournal {
  readonly number: number;
  readonly path: string;
  readonly file: FileHandle;
  /** Whether each write is flushed. */
  readonly flushes: boolean;
  /** Whether the file's name is flushed. */
  isLinked: boolean;
  /** The length up to which the file has been written since it was opened. */
  length: number;
  /** The length up to which it has been dropped from the page cache. */
  droppedBytes: number;
}

type QueueId = number | 'journal' | 'flush';

export class ValueFolder implements ValueDisk {
  readonly path: string;
  readonly guard: SpaceGuard;
  readonly shards: ShardFiles;
  /** It is empty until `identify` has found the data directory. */
  cacheId = '';
  /** The last operation queued for the journal, for its flushes and for each group's image. */
  private readonly queues = new Map<QueueId, Promise<unknown>>();
  /** Images are flushed in steps, because the journal's flushes wait behind whatever the file system still has to write. */
  private readonly imageWindow = new FlushWindow(DISK_RULES.maxUnflushedBytes);
  /** The sizes of the images that have no final name yet, by group. */
  private readonly unfinished = new Map<number, number>();
  private journal: OpenJournal | undefined;
  /** The files that this process has read or written, and not removed. */
  private readonly needed = new NeededFiles();
  /** Set after a file was lost: whatever replaced it may have brought journal files of another time. */
  private mayHaveForeignFiles = false;
  private creatingDir: Promise<void> | undefined;
  /** No file is removed or replaced before this has settled. */
  private barrier: Promise<unknown> = Promise.resolve();

  /** An image must not shrink under a copy that began after its removal had passed the barrier. */
  private readonly pause: Pause = (ms) => Promise.allSettled([sleep(ms), this.barrier]);

  constructor(dataDir: string) {
    this.path = join(dataDir, 'values');
    this.guard = new SpaceGuard(dataDir, () => ({
      bytes: this.ownBytes,
      imageBytes: this.needed.bytesOf(join(this.path, 'group-')) + this.needed.bytesOf(join(this.path, 'parity-')),
    }));
    const { path, needed, guard, pause } = this;
    this.shards = new ShardFiles({ path, needed, guard, pause, make: () => this.make(), barrier: () => this.barrier });
  }

  get ownBytes(): number {
    return [...this.unfinished.values()].reduce((sum, bytes) => sum + bytes, this.needed.bytesOf(this.path));
  }

  get space(): DiskSpace {
    return this.guard.space;
  }

  /** Sets `cacheId`. The data directory must exist. */
  async identify(): Promise<void> {
    this.cacheId = await pageCacheIdOf(dirname(this.path));
  }

  /** Returns the groups that have images, in ascending order. */
  groups(): Promise<readonly number[]> {
    return this.numbersOf('group');
  }

  /** Returns the numbers of the journal files in ascending order. */
  journalFiles(): Promise<readonly number[]> {
    return this.numbersOf('journal');
  }

  /** Returns the numbers of the parity files in ascending order. */
  parityFiles(): Promise<readonly number[]> {
    return this.numbersOf('parity');
  }

  /** Returns the paths of all images, journal files and parity files. */
  async files(): Promise<readonly string[]> {
    return [
      ...(await this.groups()).map((group) => this.imagePath(group)),
      ...(await this.journalFiles()).map((number) => this.journalPath(number)),
      ...(await this.parityFiles()).map((number) => this.shards.pathOf(number)),
    ];
  }

  /** From now on files are removed or replaced only after `work` has succeeded. If it fails, so do those operations. */
  allowRemovalsAfter(work: Promise<unknown>): void {
    this.barrier = Promise.all([this.barrier, work]);
    detach(this.barrier, () => undefined); // The operations that wait for it report the error.
  }

  /**
   * @param decode A generator that yields wherever other work may run.
   * @param backpressure Returns what to await before the next step, if anything.
   */
  async read<Result>(
    path: string,
    decode: (source: ImageSource) => Generator<void, Result>,
    backpressure?: () => Promise<void> | undefined,
  ): Promise<Result> {
    const fd = openSync(path, 'r');
    try {
      this.needed.addFinished(path, fstatSync(fd, { bigint: true }));
      // A killed process may have left writes in the page cache that a power failure would lose.
      if (process.platform !== 'win32') await promisify(fdatasync)(fd);
      const steps = decode(new FileSource(fd));
      for (let count = 1; ; count++) {
        const step = steps.next();
        if (step.done === true) return step.value;
        if (count % STEPS_PER_ITERATION === 0) await nextIteration();
        for (let wait = backpressure?.(); wait !== undefined; wait = backpressure?.()) await wait;
      }
    } finally {
      closeSync(fd);
    }
  }

  writeJournal(number: number, offset: number, frame: Uint8Array, flushes: boolean): Promise<void> {
    const flushed = this.queues.get('flush');
    return this.enqueue('journal', async () => {
      let { journal } = this;
      if (journal?.number !== number || journal.flushes !== flushes) {
        await flushed;
        journal = await this.openJournal(number, flushes);
      }
      const preallocates = flushes && offset + frame.length > journal.length && frame.length < SMALL_FRAME_BYTES;
      const bytes = preallocates ? Buffer.concat([frame], frame.length + PREALLOCATED_BYTES) : frame;
      if (!this.guard.tryClaim(bytes.length)) await this.guard.claim(bytes.length, 'journal');
      await writeAll(journal.file, bytes, offset);
      if (flushes && SYNC_FLAG === undefined) await journal.file.datasync();
      if (flushes && !journal.isLinked) await this.link(journal);
      journal.length = Math.max(journal.length, offset + bytes.length);
      this.needed.onWritten(journal.path, offset, frame);
      if (flushes) await this.maybeDropCache(journal, offset);
    });
  }

  flushJournal(): Promise<void> {
    const written = this.queues.get('journal');
    return this.enqueue('flush', async () => {
      await written;
      const { journal } = this;
      if (journal === undefined) return;
      const { length } = journal;
      await journal.file.datasync();
      if (!journal.isLinked) await this.link(journal);
      await this.maybeDropCache(journal, length);
    });
  }

  removeJournal(number: number): Promise<void> {
    const remove = async (one: number): Promise<void> => {
      await this.barrier;
      this.needed.delete(this.journalPath(one));
      await rm(this.journalPath(one), { force: true });
      await this.syncIfPresent();
    };
    // Nothing is written to an old file, and no flush has to wait until it is gone.
    if (number < (this.journal?.number ?? 0)) return remove(number);
    const flushed = this.queues.get('flush');
    return this.enqueue('journal', async () => {
      await flushed;
      await this.closeJournal();
      await remove(number);
      if (!this.mayHaveForeignFiles) return;
      for (const other of await this.journalFiles()) if (!this.needed.has(this.journalPath(other))) await remove(other);
      this.mayHaveForeignFiles = false;
    });
  }

  /** Returns the files that are no longer as this process left them. A lost one is returned only once. Never rejects. */
  async checkFiles(): Promise<readonly FileFault[]> {
    // A file that is wrongly taken for shared only takes no writes, and the barrier's error is reported elsewhere.
    detach(this.shards.checkShared(), () => undefined);
    const faults = await this.needed.check();
    for (const { path } of faults.filter(({ isLost }) => isLost)) {
      this.needed.delete(path);
      this.mayHaveForeignFiles = true;
    }
    return faults;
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
          await this.guard.claim(batch.length, 'image');
          await writeAll(file, batch, written);
          written += batch.length;
          this.unfinished.set(group, written);
          await onWritten?.(batch.length);
          if (written - flushed < this.imageWindow.bytes) continue;
          const startedAtMs = performance.now();
          await file.datasync();
          this.imageWindow.onFlushed(written - flushed, performance.now() - startedAtMs);
          await dropCache(file.fd, written);
          flushed = written;
        }
        await file.datasync();
        await dropCache(file.fd, written);
      } catch (error) {
        this.unfinished.delete(group);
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
      const [from, to] = [this.tempPath(group), this.imagePath(group)];
      await this.needed.replace(to, await stat(from, { bigint: true }), () => replaceGradually(from, to, this.pause));
      this.unfinished.delete(group);
      await syncDir(this.path);
      await this.guard.measure();
    });
  }

  removeImage(group: number): Promise<void> {
    return this.enqueue(group, async () => {
      await this.barrier;
      this.needed.delete(this.imagePath(group));
      this.unfinished.delete(group);
      await removeGradually(this.imagePath(group), this.pause);
      await removeGradually(this.tempPath(group));
      // A power failure must not bring back an image whose slots have been used again (I211 a).
      await this.syncIfPresent();
    });
  }

  async removeTempFiles(): Promise<void> {
    for (const group of await this.numbersOf(TEMP_SUFFIX)) await removeGradually(this.tempPath(group));
  }

  /** Closes the directory once all requested operations have settled. */
  async close(): Promise<void> {
    await Promise.all(this.queues.values());
    await Promise.all([this.closeJournal(), this.shards.close()]);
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

  private enqueue(queueId: QueueId, work: () => Promise<void>): Promise<void> {
    const done = (this.queues.get(queueId) ?? Promise.resolve()).then(work);
    // The caller gets the failure, and the next operation still runs.
    this.queues.set(
      queueId,
      done.catch(() => undefined),
    );
    return done;
  }

  private async openJournal(number: number, flushes: boolean): Promise<OpenJournal> {
    // The directory is flushed with the file, so that no write waits for that.
    const isNew = this.journal === undefined;
    await this.closeJournal();
    await (isNew ? this.make() : mkdir(this.path, { recursive: true, mode: 0o700 }));
    const path = this.journalPath(number);
    const file = await open(path, constants.O_WRONLY | constants.O_CREAT | (flushes ? (SYNC_FLAG ?? 0) : 0), 0o600);
    try {
      if (!this.needed.has(path)) this.needed.addOpen(path, await file.stat({ bigint: true }));
    } catch (error) {
      await file.close();
      throw error;
    }
    return (this.journal = { number, path, file, flushes, isLinked: false, length: 0, droppedBytes: 0 });
  }

  private async maybeDropCache(journal: OpenJournal, flushedBytes: number): Promise<void> {
    if (flushedBytes - journal.droppedBytes < CACHED_BYTES) return;
    journal.droppedBytes = flushedBytes;
    await dropCache(journal.file.fd, flushedBytes);
  }

  private async link(journal: OpenJournal): Promise<void> {
    await this.syncIfPresent();
    journal.isLinked = true;
  }

  /** A deleted directory is no failure of the disk, and is found by `checkFiles`. */
  private async syncIfPresent(): Promise<void> {
    await syncDir(this.path).catch((error: unknown) => {
      if (!hasCode(error, 'ENOENT')) throw error;
    });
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
