/** This module defines the files and options with which this project uses lmdb. */
import { open, type RootDatabase } from 'lmdb';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export type LogDatabase = RootDatabase<Buffer, Buffer>;

export const DATABASE_FILE = 'data.mdb';
const LOCK_FILE = 'lock.mdb';
/** The size of the lock file, which is at least what lmdb gives it for its default number of readers. */
const LOCK_FILE_BYTES = 16_384;

/**
 * Opens the database. Without `overlappingSync`, a synchronous transaction is durable when it returns, as in plain
 * lmdb.
 */
export function openLmdb(logPath: string): LogDatabase {
  // lmdb honours this option, but does not declare it.
  const ownerOnly = { permissionsMode: 0o600 };
  return open<Buffer, Buffer>({
    ...ownerOnly,
    path: logPath,
    noSubdir: false,
    encoding: 'binary',
    keyEncoding: 'binary',
    overlappingSync: false,
    cache: false,
    maxDbs: 1,
  });
}

/**
 * Preallocates the lock file. lmdb writes to it through a memory mapping, which kills the process on a full disk unless
 * the file's blocks are allocated.
 */
export function allocateLockFile(logPath: string): void {
  const path = join(logPath, LOCK_FILE);
  if (existsSync(path)) return;
  try {
    writeFileSync(path, new Uint8Array(LOCK_FILE_BYTES), { mode: 0o600 });
  } catch (error) {
    rmSync(path, { force: true });
    throw error;
  }
}
