/**
 * Measures the space for a node's values, and keeps their writes out of the reserve that the Raft log needs
 * (docs/internals/persistence.md, I171 c).
 */
import type { StatsFs } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { type DiskSpace, UNLIMITED_SPACE } from '../../actors/ecc/disk/value-disk.js';
import { formatBytes } from '../../base/amounts.js';
import { hasCode } from './folders.js';
import { freeBytesIn } from './free-space.js';

const MAX_RESERVE_BYTES = 64 * 1024 * 1024;
/** A small file system gives at most this share to the reserve. */
const RESERVE_SHARE = 1 / 8;
/** Other programs write too, so an older measurement allows no write. */
const MAX_AGE_MS = 250;

export interface OwnFiles {
  readonly bytes: number;
  readonly imageBytes: number;
}

export class SpaceGuard {
  /** Read-only for other classes, like the next one. */
  space: DiskSpace = UNLIMITED_SPACE;
  /** The free space including the reserve, plus the size of the node's own files. */
  availableBytes = Number.MAX_SAFE_INTEGER;
  /** The number of nodes on this file system, which divide its free space. */
  sharers = 1;
  /** A shutdown clears it, because the Raft log needs no more space then. */
  keepsReserve = true;
  private readonly path: string;
  private readonly ownFiles: () => OwnFiles;
  /** What may be written before the next measurement. */
  private allowedBytes = 0;
  private measuredAtMs = -Infinity;
  private stats: StatsFs | undefined;

  /** @param path A directory that exists. */
  constructor(path: string, ownFiles: () => OwnFiles) {
    this.path = path;
    this.ownFiles = ownFiles;
  }

  /** Returns false if the write needs `claim` instead. */
  tryClaim(bytes: number): boolean {
    this.allowedBytes -= bytes;
    return !this.keepsReserve || (this.allowedBytes >= 0 && performance.now() - this.measuredAtMs < MAX_AGE_MS);
  }

  /** Rejects if a write of this size would take the space of the Raft log. */
  async claim(bytes: number, use: 'journal' | 'image'): Promise<void> {
    if (this.tryClaim(bytes)) return;
    const { allFreeBytes, reserveBytes } = await this.measure();
    // A full node accepts only removals, and must still journal those and its own start.
    const keptBytes = use === 'journal' ? reserveBytes / 2 : reserveBytes;
    if (bytes > allFreeBytes - keptBytes)
      throw new Error(`ENOSPC: no space left on device, apart from ${formatBytes(keptBytes)} for the Raft log`);
    this.allowedBytes -= bytes;
  }

  async measure(): Promise<{ readonly allFreeBytes: number; readonly reserveBytes: number }> {
    const stats = await statfs(this.path).catch((error: unknown) => {
      // The open files of a deleted directory still take writes, until the check for lost files replaces them.
      if (this.stats === undefined || !hasCode(error, 'ENOENT')) throw error;
      return this.stats;
    });
    this.stats = stats;
    // This comes second, so that a file that is removed meanwhile does not count twice.
    const own = this.ownFiles();
    const allFreeBytes = freeBytesIn(stats);
    const reserveBytes = Math.min(MAX_RESERVE_BYTES, RESERVE_SHARE * freeBytesIn({ ...stats, bavail: stats.blocks }));
    const freeBytes = Math.max(0, allFreeBytes - reserveBytes);
    this.space = { usableBytes: own.bytes + freeBytes / this.sharers, freeBytes, imageBytes: own.imageBytes };
    this.availableBytes = Math.min(Number.MAX_SAFE_INTEGER, allFreeBytes + own.bytes);
    this.allowedBytes = freeBytes / (2 * this.sharers);
    this.measuredAtMs = performance.now();
    return { allFreeBytes, reserveBytes };
  }
}
