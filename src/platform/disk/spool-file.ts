/** This module keeps the spool of a backup in a file without a name, which disappears however the process ends. */
import { randomBytes } from 'node:crypto';
import { readSync } from 'node:fs';
import { type FileHandle, open, statfs, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { formatBytes } from '../../base/amounts.js';
import { DcacheError, reasonOf } from '../../base/errors.js';
import type { Spool } from '../../service/collect-capture.js';
import { freeBytesIn } from './free-space.js';

/** A backup leaves this much free, because a node's log may be on the same disk. */
const RESERVE_BYTES = 128 * 1024 * 1024;

/** Rejects with DISK_FULL unless this many bytes of a backup fit beside the reserve. */
export async function requireSpace(folder: string, bytes: number): Promise<void> {
  const [needed, free] = [bytes + RESERVE_BYTES, freeBytesIn(await statfs(folder))];
  if (free < needed)
    throw new DcacheError('DISK_FULL', `it needs ${formatBytes(needed)}, and ${formatBytes(free)} are free`);
}

/** Lets any thread of the process read a spool. */
export interface SharedSpool {
  readonly folder: string;
  readonly fd: number;
}

/** @throws DcacheError DISK_FULL */
export function readSpool({ folder, fd }: SharedSpool, target: Uint8Array, at: number): void {
  try {
    for (let done = 0; done < target.length;) {
      const count = readSync(fd, target, done, target.length - done, at + done);
      if (count === 0) throw new Error('it is truncated');
      done += count;
    }
  } catch (error) {
    throw spoolError(folder, error);
  }
}

/** All methods fail with DISK_FULL. */
export class SpoolFile implements Spool {
  private readonly folder: string;
  private readonly file: FileHandle;
  private readonly keptBytes: number;
  private length = 0;

  private constructor(folder: string, file: FileHandle, keptBytes: number) {
    this.keptBytes = keptBytes;
    this.folder = folder;
    this.file = file;
  }

  /** @param keptBytes The free space that others need, beside the reserve. */
  static async open(folder: string, keptBytes = 0): Promise<SpoolFile> {
    const path = join(folder, `.dcache-${randomBytes(6).toString('hex')}.spool`);
    try {
      const file = await open(path, 'wx+', 0o600);
      await unlink(path);
      return new SpoolFile(folder, file, keptBytes);
    } catch (error) {
      throw spoolError(folder, error);
    }
  }

  async reset(bytes: number): Promise<void> {
    this.length = 0;
    await this.file.truncate().catch(this.fail);
    await requireSpace(this.folder, bytes + this.keptBytes).catch(this.fail);
  }

  async append(bytes: Uint8Array): Promise<number> {
    const at = this.length;
    this.length += bytes.length;
    for (let done = 0; done < bytes.length;)
      done += (await this.file.write(bytes, done, bytes.length - done, at + done).catch(this.fail)).bytesWritten;
    return at;
  }

  readSync(target: Uint8Array, at: number): void {
    readSpool(this.shared, target, at);
  }

  /** It is valid until `close`. */
  get shared(): SharedSpool {
    return { folder: this.folder, fd: this.file.fd };
  }

  close(): Promise<void> {
    return this.file.close().catch(this.fail);
  }

  private readonly fail = (error: unknown): never => {
    throw spoolError(this.folder, error);
  };
}

function spoolError(folder: string, cause: unknown): DcacheError {
  return new DcacheError('DISK_FULL', `the backup cannot use a temporary file in ${folder}: ${reasonOf(cause)}`, {
    cause,
  });
}
