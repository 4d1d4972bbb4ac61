/**
 * The folder in which a node of ecc mode leaves its values when it is stopped: a file for each group (replication/image-codec.ts), which only its
 * owner may read. A file has its name only once it is whole and flushed, so a stop that is cut short leaves the groups that were done.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { mkdir, open, readdir, rename, rm, statfs, type FileHandle } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ImageSource } from '../replication/image-codec.js';
import { syncFolder } from './durable-folder.js';

const NAME = /^group-(\d+)$/;
const UNFINISHED = 'unfinished';
/** Pieces of one call to the system, or steps of one turn: some MiB. */
const AT_ONCE = 32;

export class ValueFolder {
  readonly path: string;

  constructor(dataFolder: string) {
    this.path = join(dataFolder, 'values');
  }

  /** Of which there are files, ascending. */
  async groups(): Promise<readonly number[]> {
    const names = await readdir(this.path).catch((error: unknown) => {
      // What is wrong with the data folder itself is told by whoever opens the log.
      if (hasCode(error, 'ENOENT') || hasCode(error, 'ENOTDIR')) return [];
      throw error;
    });
    return names
      .flatMap((name) => NAME.exec(name)?.[1] ?? [])
      .map(Number)
      .sort((a, b) => a - b);
  }

  /** @param decode yields where others may have a turn */
  async read<Result>(group: number, decode: (source: ImageSource) => Generator<void, Result>): Promise<Result> {
    const fd = openSync(this.fileOf(group), 'r');
    try {
      const steps = decode(new FileSource(fd));
      for (let count = 1; ; count++) {
        const step = steps.next();
        if (step.done === true) return step.value;
        if (count % AT_ONCE === 0) await nextTurn();
      }
    } finally {
      closeSync(fd);
    }
  }

  /** Where it rejects, the file of the group is what it was, and no room stays taken. */
  async write(group: number, pieces: Iterable<Uint8Array>, onWritten: (bytes: number) => void): Promise<void> {
    await mkdir(this.path, { recursive: true, mode: 0o700 });
    const unfinished = join(this.path, UNFINISHED);
    const file = await open(unfinished, 'w', 0o600);
    try {
      const batch: Uint8Array[] = [];
      for (const piece of pieces) if (batch.push(piece) === AT_ONCE) onWritten(await writeAll(file, batch.splice(0)));
      onWritten(await writeAll(file, batch));
      await file.datasync();
      await rename(unfinished, this.fileOf(group));
    } finally {
      await file.close();
      await this.removeUnfinished();
    }
    syncFolder(this.path);
    syncFolder(dirname(this.path));
  }

  remove(group: number): Promise<void> {
    return rm(this.fileOf(group), { force: true });
  }

  removeUnfinished(): Promise<void> {
    return rm(join(this.path, UNFINISHED), { force: true });
  }

  async freeBytes(): Promise<number> {
    const { bavail, bsize } = await statfs(dirname(this.path));
    return Math.min(Number.MAX_SAFE_INTEGER, bavail * bsize);
  }

  fileOf(group: number): string {
    return join(this.path, `group-${group}`);
  }
}

async function writeAll(file: FileHandle, pieces: Uint8Array[]): Promise<number> {
  const bytes = pieces.reduce((sum, { length }) => sum + length, 0);
  const { bytesWritten } = await file.writev(pieces);
  // A disk that fills takes a part, and says why only when it is given the rest.
  if (bytesWritten < bytes) await file.writeFile(Buffer.concat(pieces).subarray(bytesWritten));
  return bytes;
}

class FileSource implements ImageSource {
  private readonly fd: number;
  private readonly size: number;
  private position = 0;

  constructor(fd: number) {
    this.fd = fd;
    this.size = fstatSync(fd).size;
  }

  get leftBytes(): number {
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
      // A bad sector costs what lies in it.
      if (hasCode(error, 'EIO')) return false;
      throw error;
    }
  }
}

function hasCode(error: unknown, code: string): boolean {
  return error instanceof Error && 'code' in error && error.code === code;
}
