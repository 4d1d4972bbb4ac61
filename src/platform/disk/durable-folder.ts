/**
 * This module creates directories that survive a power failure. fsync(2) of a file flushes neither its directory entry
 * nor the directory's entry in its parent.
 */
import { closeSync, fsyncSync, mkdirSync, openSync } from 'node:fs';
import { dirname, resolve } from 'node:path';

/** Flushes the entries of a directory. */
export function syncFolder(folder: string): void {
  const fd = openSync(folder, 'r');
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

/** Durably creates a directory and any missing parents. */
export function makeDurableFolder(folder: string): void {
  const first = mkdirSync(folder, { recursive: true });
  if (first === undefined) return;
  const top = dirname(resolve(first));
  for (let at = dirname(resolve(folder)); ; at = dirname(at)) {
    syncIfPossible(at);
    if (at === top || at === dirname(at)) return;
  }
}

export function syncIfPossible(folder: string): void {
  try {
    syncFolder(folder);
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && MAY_FAIL.has(error.code))) throw error;
  }
}
