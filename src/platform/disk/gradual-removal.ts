/**
 * Removes large files in steps. A file system frees a file's blocks in its next commit, and every flush on it waits for
 * that. Freeing gigabytes at once would thus make the writes of the Raft log overdue.
 */
import { lstat, open, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasCode, syncDir } from './folders.js';

export const REMOVAL_STEP_BYTES = 16 * 1024 * 1024;

/** Is awaited before each step, with the time that the previous one took. */
export type Pause = (ms: number) => Promise<unknown>;

/** Removes a file, if it exists. Its content stays if it has another name. */
export function removeGradually(path: string, pause: Pause = sleep): Promise<void> {
  return freeAfter(path, () => rm(path, { force: true }), pause);
}

/** Prepares an operation that would free the file at once, such as overwriting it or removing its directory. */
export async function removeIfLarge(path: string): Promise<void> {
  if (await isLarge(path)) await removeGradually(path);
}

/** Renames a file, and removes the one that it replaces like `removeGradually`. */
export function replaceGradually(from: string, to: string, pause: Pause = sleep): Promise<void> {
  return freeAfter(to, () => rename(from, to), pause);
}

async function freeAfter(path: string, removeName: () => Promise<void>, pause: Pause): Promise<void> {
  // A file that may be removed need not be writable.
  const file = (await isLarge(path)) ? await open(path, 'r+').catch(ignoring('ENOENT', 'EACCES')) : undefined;
  if (file === undefined) return removeName();
  try {
    await removeName();
    // A power failure must not bring the name back with a shortened file.
    await syncDir(dirname(path));
    const { nlink, size } = await file.stat();
    let stepMs = 0;
    for (let length = size - REMOVAL_STEP_BYTES; nlink === 0 && length > 0; length -= REMOVAL_STEP_BYTES) {
      await pause(stepMs);
      const startMs = performance.now();
      await file.truncate(length);
      await file.sync();
      stepMs = performance.now() - startMs;
    }
  } finally {
    await file.close();
  }
}

async function isLarge(path: string): Promise<boolean> {
  const stats = await lstat(path).catch(ignoring('ENOENT'));
  return stats?.isFile() === true && stats.size > REMOVAL_STEP_BYTES;
}

function ignoring(...codes: readonly string[]): (error: unknown) => undefined {
  return (error) => {
    if (!hasCode(error, ...codes)) throw error;
    return undefined;
  };
}
