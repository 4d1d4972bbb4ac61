/**
 * This module creates directories that survive a power failure. fsync(2) of a file flushes neither its directory entry
 * nor the directory's entry in its parent.
 */
import { closeSync, fsyncSync, mkdirSync, openSync } from 'node:fs';
import { dirname, resolve } from 'node:path';

/** Flushes the entries of a directory. */
export function syncDir(dir: string): void {
  const fd = openSync(dir, 'r');
  try {
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
}

/**
 * The errors to ignore when flushing a directory. Permission to create subdirectories does not imply permission to
 * read, and not every file system can flush directories.
 */
const MAY_FAIL: ReadonlySet<unknown> = new Set(['EACCES', 'EPERM', 'EINVAL']);

/** Durably creates a directory and any missing parents, which only their owner may use. */
export function makeDurableDir(dir: string): void {
  const first = mkdirSync(dir, { recursive: true, mode: 0o700 });
  if (first === undefined) return;
  const top = dirname(resolve(first));
  for (let at = dirname(resolve(dir)); ; at = dirname(at)) {
    syncIfPossible(at);
    if (at === top || at === dirname(at)) return;
  }
}

export function syncIfPossible(dir: string): void {
  try {
    syncDir(dir);
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && MAY_FAIL.has(error.code))) throw error;
  }
}
