/**
 * This module manages the snapshot files in a directory. A file is written under a temporary suffix, flushed and
 * renamed, and then the directory is flushed. A name without that suffix is therefore always a complete file, and a
 * crash leaves at most unfinished files, which are removed at startup.
 */
import { randomUUID } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdir, open, rename, rm, stat, type FileHandle } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import {
  indexOfSnapshot,
  snapshotName,
  type SnapshotFile,
  type SnapshotFiles,
  type SnapshotWriter,
} from '../../actors/snapshots/snapshot-files.js';
import type { FileFault } from '../../actors/control/control-options.js';
import { DcacheError, reasonOf } from '../../base/errors.js';
import { crc32c } from './crc32c.js';
import { namesIn, syncDir } from './folders.js';
import { faultOf } from './needed-files.js';

const TEMP_SUFFIX = '.unfinished';
const READ_BYTES = 256 * 1024;

/** Returns the directory of a node's snapshots. */
export function snapshotFolder(dataDir: string): string {
  return join(dataDir, 'snapshots');
}

export class SnapshotFolder implements SnapshotFiles {
  private readonly folder: string;
  /** The verdict on the file that was checked last, which holds while its stamp does. */
  private checked: { readonly name: string; readonly stamp: string; readonly isIntact: boolean } | undefined;

  /** @param folder The directory, which is created when it is first needed. */
  constructor(folder: string) {
    this.folder = folder;
  }

  async create(index: number, term: number): Promise<SnapshotWriter> {
    const tempPath = join(this.folder, `${randomUUID()}${TEMP_SUFFIX}`);
    const nameOf = (checksum: number): string => snapshotName(index, term, checksum);
    try {
      // A new directory's own entry must be flushed too.
      if ((await mkdir(this.folder, { recursive: true, mode: 0o700 })) !== undefined)
        await syncDir(dirname(this.folder));
      return new FileWriter(this.folder, nameOf, tempPath, await open(tempPath, 'wx', 0o600));
    } catch (error) {
      throw diskError(this.folder, error);
    }
  }

  async *read(file: SnapshotFile): AsyncIterable<Uint8Array> {
    const path = join(this.folder, file.name);
    let bytes = 0;
    let checksum = 0;
    try {
      for await (const piece of createReadStream(path, { highWaterMark: READ_BYTES })) {
        const part = piece as Buffer;
        bytes += part.length;
        checksum = crc32c(part, checksum);
        yield new Uint8Array(part);
      }
    } catch (error) {
      throw new DcacheError(
        'DATA_CORRUPT',
        `the snapshot ${path} cannot be read: ${reasonOf(error)}; ${RECOVERY_HINT}`,
        {
          cause: error,
        },
      );
    }
    if (bytes !== file.bytes || checksum !== file.checksum) {
      throw new DcacheError(
        'DATA_CORRUPT',
        `the snapshot ${path} is damaged (${bytes} of ${file.bytes} bytes, checksum ${checksum === file.checksum ? 'right' : 'wrong'}); ${RECOVERY_HINT}`,
      );
    }
  }

  /**
   * Checks that the file is still in place. Another thread may write it again under the same name, so a file that has
   * changed since the last check is judged by its checksum. Never rejects.
   */
  check(file: SnapshotFile): Promise<FileFault | undefined> {
    const path = join(this.folder, file.name);
    return faultOf(path, async () => {
      const { ino, size, mtimeNs } = await stat(path, { bigint: true });
      const { name } = file;
      const stamp = `${ino} ${size} ${mtimeNs}`;
      if (this.checked?.name === name && this.checked.stamp === stamp) return this.checked.isIntact;
      const isNew = this.checked?.name !== name;
      const isIntact = Number(size) === file.bytes && (isNew || (await checksumOf(path)) === file.checksum);
      this.checked = { name, stamp, isIntact };
      return isIntact;
    });
  }

  async removeUpTo(index: number, kept: readonly string[]): Promise<void> {
    const present = await namesIn(this.folder);
    const obsolete = present.filter((name) => (indexOfSnapshot(name) ?? Infinity) <= index && !kept.includes(name));
    await Promise.all(obsolete.map((name) => rm(join(this.folder, name), { force: true })));
  }

  /** Removes the files that a crash left unfinished. Call it before any other use of the directory. */
  async removeTempFiles(): Promise<void> {
    const present = await namesIn(this.folder);
    const left = present.filter((name) => name.endsWith(TEMP_SUFFIX));
    await Promise.all(left.map((name) => rm(join(this.folder, name), { force: true })));
  }
}

async function checksumOf(path: string): Promise<number> {
  let checksum = 0;
  for await (const piece of createReadStream(path, { highWaterMark: READ_BYTES }))
    checksum = crc32c(piece as Buffer, checksum);
  return checksum;
}

const RECOVERY_HINT =
  'stop the node, remove its data directory and start it again: it rejoins and resyncs from its peers';

class FileWriter implements SnapshotWriter {
  private readonly folder: string;
  private readonly nameOf: (checksum: number) => string;
  private readonly tempPath: string;
  private readonly handle: FileHandle;
  private bytes = 0;
  private checksum = 0;

  constructor(folder: string, nameOf: (checksum: number) => string, tempPath: string, handle: FileHandle) {
    this.folder = folder;
    this.nameOf = nameOf;
    this.tempPath = tempPath;
    this.handle = handle;
  }

  async write(piece: Uint8Array): Promise<void> {
    this.bytes += piece.length;
    this.checksum = crc32c(piece, this.checksum);
    try {
      await this.handle.writeFile(piece);
    } catch (error) {
      throw diskError(this.folder, error);
    }
  }

  async finish(): Promise<SnapshotFile> {
    const name = this.nameOf(this.checksum);
    try {
      await this.handle.sync();
      await this.handle.close();
      await rename(this.tempPath, join(this.folder, name));
      await syncDir(this.folder);
    } catch (error) {
      throw diskError(this.folder, error);
    }
    return { name, bytes: this.bytes, checksum: this.checksum };
  }

  async abort(): Promise<void> {
    await this.handle.close().catch(() => undefined); // The file may be closed already.
    await rm(this.tempPath, { force: true });
  }
}

function diskError(folder: string, error: unknown): DcacheError {
  return new DcacheError(
    'DISK_FULL',
    `a snapshot cannot be written to ${folder}: ${reasonOf(error)}; free some disk space or fix the permissions`,
    { cause: error },
  );
}
