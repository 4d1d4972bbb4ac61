/**
 * Simulates the snapshot directory on a simulated disk. Every step takes time. A file exists, complete, once `finish`
 * has resolved, and unfinished files disappear when the process exits. Both threads of a process use the same
 * directory.
 */
import {
  indexOfSnapshot,
  snapshotName,
  type SnapshotFile,
  type SnapshotFiles,
  type SnapshotWriter,
} from '../../src/actors/snapshots/snapshot-files.js';
import { concatBytes } from '../../src/base/bytes.js';
import { DcacheError } from '../../src/base/errors.js';
import type { Prng } from '../../src/base/prng.js';
import { crc32c } from '../../src/platform/disk/crc32c.js';
import type { SimThread } from './thread.js';

/** What is durable on one disk. */
export interface SnapshotDir {
  readonly files: Map<string, Uint8Array>;
  /** How long a removal waits before it lists the directory. */
  removalDelayMs?: number;
  onRemove(name: string): void;
}

const PIECE_BYTES = 8192;

export class SimSnapshotFiles implements SnapshotFiles {
  private readonly folder: SnapshotDir;
  private readonly thread: SimThread;
  private readonly prng: Prng;
  private readonly maxStepMs: number;

  constructor(folder: SnapshotDir, thread: SimThread, maxStepMs: number, prng: Prng) {
    this.folder = folder;
    this.thread = thread;
    this.maxStepMs = maxStepMs;
    this.prng = prng;
  }

  async create(index: number, term: number): Promise<SnapshotWriter> {
    await this.step();
    const pieces: Uint8Array[] = [];
    return {
      write: async (piece) => {
        pieces.push(piece.slice());
        await this.step();
      },
      finish: async () => {
        await this.step();
        const bytes = concatBytes(pieces);
        const checksum = crc32c(bytes);
        const name = snapshotName(index, term, checksum);
        this.folder.files.set(name, bytes);
        await this.step();
        return { name, bytes: bytes.length, checksum };
      },
      abort: () => this.step(),
    };
  }

  async *read(file: SnapshotFile): AsyncIterable<Uint8Array> {
    await this.step();
    const bytes = this.folder.files.get(file.name);
    if (bytes === undefined) throw new DcacheError('DATA_CORRUPT', `the snapshot ${file.name} is not there`);
    if (!isWhole(bytes, file)) throw new DcacheError('DATA_CORRUPT', `the snapshot ${file.name} is another one`);
    for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
      yield bytes.slice(at, at + PIECE_BYTES);
      await this.step();
    }
  }

  async removeUpTo(index: number, kept: readonly string[]): Promise<void> {
    await this.step(this.folder.removalDelayMs);
    const obsolete = [...this.folder.files.keys()].filter(
      (name) => (indexOfSnapshot(name) ?? Infinity) <= index && !kept.includes(name),
    );
    await this.step();
    for (const name of obsolete) {
      this.folder.files.delete(name);
      this.folder.onRemove(name);
    }
  }

  private step(extraMs = 0): Promise<void> {
    return new Promise((resolve) => {
      this.thread.after(extraMs + (this.maxStepMs * this.prng.between(1, 100)) / 100, resolve);
    });
  }
}

/** Files never change, and the disk checks its snapshot after every write, so each checksum is computed once. */
const checksums = new WeakMap<Uint8Array, number>();

export function isWhole(bytes: Uint8Array | undefined, file: SnapshotFile): boolean {
  if (bytes?.length !== file.bytes) return false;
  if (!checksums.has(bytes)) checksums.set(bytes, crc32c(bytes));
  return checksums.get(bytes) === file.checksum;
}
