/**
 * Removes large files in steps. A file system frees a file's blocks in its next commit, and every flush on it waits for
 * that. Freeing gigabytes at once would thus make the writes of the Raft log overdue.
 */
import { open, unlink } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';

export const REMOVAL_STEP_BYTES = 16 * 1024 * 1024;

/**
 * Removes the name at once, so that a crash leaves no shortened file. The content stays if it has another name.
 * @param rest Is called after each step with the time that it took.
 */
export async function removeGradually(path: string, rest: (ms: number) => Promise<unknown> = sleep): Promise<void> {
  const file = await open(path, 'r+');
  try {
    await unlink(path);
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
