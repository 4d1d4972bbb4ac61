/**
 * Removes large files in steps. A file system frees a file's blocks in its next commit, and every flush on it waits for
 * that. Freeing gigabytes at once would thus make the writes of the Raft log overdue.
 */
import { lstat, open, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasCode, syncDir } from './folders.js';

export const REMOVAL_STEP_BYTES = 16 * 1024 * 1024;

/** Is called after each step with the time that it took. */
type Rest = (ms: number) => Promise<unknown>;

/** Removes a file, if it exists. Its content stays if it has another name. */
export function removeGradually(path: string, rest: Rest = sleep): Promise<void> {
  return freeAfter(path, () => rm(path, { force: true }), rest);
}

/** Renames a file, and removes the one that it replaces like `removeGradually`. */
export function replaceGradually(from: string, to: string, rest: Rest = sleep): Promise<void> {
  return freeAfter(to, () => rename(from, to), rest);
}

async function freeAfter(path: string, removeName: () => Promise<void>, rest: Rest): Promise<void> {
  const stats = await lstat(path).catch(ignoring('ENOENT'));
  const isLarge = stats?.isFile() === true && stats.size > REMOVAL_STEP_BYTES;
  // A file that may be removed need not be writable.
  const file = isLarge ? await open(path, 'r+').catch(ignoring('ENOENT', 'EACCES')) : undefined;
  if (file === undefined) return removeName();
  try {
    await removeName();
    // A power failure must not bring the name back with a shortened file.
    await syncDir(dirname(path));
    const { nlink, size } = await file.stat();
    for (let length = size - REMOVAL_STEP_BYTES; nlink === 0 && length > 0; length -= REMOVAL_STEP_BYTES) {
      const startMs = performance.now();
      await file.truncate(length);
      await file.sync();
      await rest(performance.now() - startMs);
    }
  } finally {
    await file.close();
  }
}

function ignoring(...codes: readonly string[]): (error: unknown) => undefined {
  return (error) => {
    if (!hasCode(error, ...codes)) throw error;
    return undefined;
  };
}
