/** Folders that a power cut does not take away: fsync(2) of a file does not flush its entry in its folder, nor that of the folder in the next one. */
import { closeSync, fsyncSync, mkdirSync, openSync } from 'node:fs';
import { dirname, resolve } from 'node:path';

/** Flushes the entries of a folder. */
export function syncFolder(folder: string): void {
  const fd = openSync(folder, 'r');
  try {
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
}

/** Who may make folders in one need not be allowed to read it; and not every file system has this for folders. */
const MAY_FAIL: ReadonlySet<unknown> = new Set(['EACCES', 'EPERM', 'EINVAL']);

/** Makes a folder, and those above it, where they are missing. */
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
