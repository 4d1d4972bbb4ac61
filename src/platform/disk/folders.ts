/** This module provides the asynchronous directory operations that a node's files share. */
import { open, readdir } from 'node:fs/promises';

/** Makes the creation, renaming and removal of the directory's entries durable. */
export async function syncDir(path: string): Promise<void> {
  const folder = await open(path, 'r');
  await folder.sync().finally(() => folder.close());
}

/** Lists a directory. Returns no names if it does not exist. */
export function namesIn(path: string): Promise<readonly string[]> {
  return readdir(path).catch((error: unknown) => {
    if (hasCode(error, 'ENOENT')) return [];
    throw error;
  });
}

export function hasCode(error: unknown, ...codes: readonly string[]): boolean {
  return error instanceof Error && 'code' in error && codes.includes(String(error.code));
}
