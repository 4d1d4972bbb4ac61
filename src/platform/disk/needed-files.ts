/**
 * Remembers the files that the next start needs, and finds those that have been deleted, renamed or replaced
 * (docs/internals/persistence.md, I161). Writes to an open file succeed in all these cases, so they reveal nothing.
 *
 * A file is known by its inode. A copy that overwrites it keeps the inode, so a finished file must also keep its size
 * and modification time, and a growing one its recent frames.
 */
import type { BigIntStats } from 'node:fs';
import { open, stat } from 'node:fs/promises';
import type { FileFault } from '../../actors/control/control-options.js';
import { reasonOf } from '../../base/errors.js';
import { hasCode } from './folders.js';

/** This much of a frame includes its checksum. */
const SAMPLE_BYTES = 32;

interface Sample {
  readonly offset: number;
  readonly bytes: Buffer;
}

interface NeededFile {
  readonly stats: BigIntStats;
  readonly isFinished: boolean;
  minBytes: number;
  newest?: Sample;
  /** The newest frame at the last successful check. An older copy lacks it, whatever has been appended since. */
  checked?: Sample | undefined;
}

export class NeededFiles {
  private readonly files = new Map<string, NeededFile>();

  has(path: string): boolean {
    return this.files.has(path);
  }

  /** Returns the total size of the files whose paths start with `prefix`. */
  bytesOf(prefix: string): number {
    let bytes = 0;
    for (const [path, { minBytes }] of this.files) if (path.startsWith(prefix)) bytes += minBytes;
    return bytes;
  }

  /** Adds a file that never changes. */
  addFinished(path: string, stats: BigIntStats): void {
    this.files.set(path, { stats, isFinished: true, minBytes: Number(stats.size) });
  }

  /** Adds a file that is written in place and never shrinks. Adding it again forgets its frames. */
  addOpen(path: string, stats: BigIntStats): void {
    this.files.set(path, { stats, isFinished: false, minBytes: Number(stats.size) });
  }

  /** Notes a frame that has been written and will not change. */
  onWritten(path: string, offset: number, frame: Uint8Array): void {
    const file = this.files.get(path);
    if (file === undefined) return;
    file.minBytes = Math.max(file.minBytes, offset + frame.length);
    file.newest = { offset, bytes: Buffer.from(frame.subarray(0, SAMPLE_BYTES)) };
  }

  /** Notes the size of a file that is written in place. */
  onGrown(path: string, bytes: number): void {
    const file = this.files.get(path);
    if (file !== undefined) file.minBytes = bytes;
  }

  /** Call it before the file is removed. */
  delete(path: string): void {
    this.files.delete(path);
  }

  /** Runs `rename`, which moves the finished file with these stats to `path`. */
  async replace(path: string, stats: BigIntStats, rename: () => Promise<void>): Promise<void> {
    const before = this.files.get(path);
    this.files.delete(path);
    try {
      await rename();
    } catch (error) {
      if (before !== undefined) this.files.set(path, before);
      throw error;
    }
    this.addFinished(path, stats);
  }

  /** Never rejects. */
  async check(): Promise<readonly FileFault[]> {
    const faults: FileFault[] = [];
    for (const [path, file] of Array.from(this.files)) {
      const fault = await faultOf(path, () => isUnchanged(path, file));
      // The node itself may have removed or replaced the file meanwhile.
      if (fault !== undefined && this.files.get(path) === file) faults.push(fault);
    }
    return faults;
  }
}

/** Runs the check of one file. Never rejects. */
export async function faultOf(
  path: string,
  isIntact: () => boolean | Promise<boolean>,
): Promise<FileFault | undefined> {
  try {
    return (await isIntact()) ? undefined : { path, problem: 'has been replaced', isLost: true };
  } catch (error) {
    if (hasCode(error, 'ENOENT', 'ENOTDIR')) return { path, problem: 'is missing', isLost: true };
    return { path, problem: `cannot be checked (${reasonOf(error)})`, isLost: false };
  }
}

async function isUnchanged(path: string, file: NeededFile): Promise<boolean> {
  const { stats, isFinished, minBytes, newest, checked } = file;
  const now = await stat(path, { bigint: true });
  if (now.dev !== stats.dev || now.ino !== stats.ino || now.size < minBytes) return false;
  if (isFinished) return now.size === stats.size && now.mtimeNs === stats.mtimeNs;
  if (newest === undefined) return true;
  const handle = await open(path, 'r');
  try {
    for (const { offset, bytes } of new Set([checked ?? newest, newest])) {
      const { buffer } = await handle.read(Buffer.alloc(bytes.length), 0, bytes.length, offset);
      if (!buffer.equals(bytes)) return false;
    }
  } finally {
    await handle.close();
  }
  file.checked = newest;
  return true;
}
