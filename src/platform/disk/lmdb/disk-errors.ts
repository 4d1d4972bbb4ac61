/** This module translates lmdb and file system errors into errors for the operator of a node. */
import { closeSync, fstatSync, openSync, writeSync } from 'node:fs';
import { constants } from 'node:os';
import { DcacheError, reasonOf } from '../../../base/errors.js';
import { isRecord } from './records.js';

/**
 * The error numbers from lmdb.h, "Return Codes". lmdb-js passes these and the system's error numbers on as a numeric
 * `code`.
 */
const MDB = {
  pageNotFound: -30797,
  corrupted: -30796,
  panic: -30795,
  versionMismatch: -30794,
  invalid: -30793,
  mapFull: -30792,
  problem: -30779,
} as const;

/** Returns both codes of each system error: Node's name, and the number that lmdb passes on. */
const system = (...names: (keyof typeof constants.errno)[]): unknown[] =>
  names.flatMap((name) => [name, constants.errno[name]]);

const DISK_FULL_CODES: ReadonlySet<unknown> = new Set([...system('ENOSPC', 'EDQUOT', 'EFBIG'), MDB.mapFull]);
const FORBIDDEN_CODES: ReadonlySet<unknown> = new Set(system('EACCES', 'EPERM', 'EROFS', 'ENOTDIR', 'EEXIST'));
const CORRUPT_CODES: ReadonlySet<unknown> = new Set([
  MDB.pageNotFound,
  MDB.corrupted,
  MDB.panic,
  MDB.versionMismatch,
  MDB.invalid,
  MDB.problem,
]);
const PROBE_BYTES = 4_096;

/**
 * The codes of a failing disk (fsync(2), read(2)). The failure may be transient, as with network disks, and the data
 * may be intact.
 */
const FAILED_CODES: ReadonlySet<unknown> = new Set(system('EIO'));

const REMEDY =
  'remove it so that this node rejoins and resyncs from its peers, or restore a backup if there are no peers';

/** Returns the error for unusable data in `dir`. `what` is a sentence, to which the remedy is appended. */
export function dataCorrupt(dir: string, what: string, cause?: unknown, remedy = REMEDY): DcacheError {
  return new DcacheError('DATA_CORRUPT', `data directory ${dir}: ${what}; ${remedy}`, { cause });
}

/**
 * Translates an `error` that occurred during the operation `operation` on the log in `dir`. A DcacheError is returned
 * unchanged.
 */
export function diskError(dir: string, operation: string, error: unknown): DcacheError {
  if (error instanceof DcacheError) return error;
  const code = isRecord(error) ? error['code'] : undefined;
  const reason = reasonOf(error);
  if (DISK_FULL_CODES.has(code)) {
    const message = `data directory ${dir}: no space left while ${operation}; free some and restart the node`;
    return new DcacheError('DISK_FULL', message, { cause: error });
  }
  if (FAILED_CODES.has(code)) {
    const first = `restart the node first, since the disk error may be transient; if it recurs, check the disk, then ${REMEDY}`;
    return dataCorrupt(dir, `the disk failed while ${operation} (${reason})`, error, first);
  }
  if (CORRUPT_CODES.has(code)) return dataCorrupt(dir, `the log failed while ${operation} (${reason})`, error);
  if (FORBIDDEN_CODES.has(code)) {
    const message = `data directory ${dir} cannot be used: ${reason}; choose another one or change its permissions`;
    return new DcacheError('CONFIG_INVALID', message, { cause: error });
  }
  return new DcacheError('INTERNAL', `data directory ${dir}: ${operation} failed: ${reason}`, { cause: error });
}

/**
 * Translates a failed write to the database at `path`, like `diskError`. lmdb reports a short write as EIO whether or
 * not the disk is full, so this probes the disk by writing a page after the end of the file, which belongs to no
 * database state. The database must not be written afterwards.
 */
export function writeError(dir: string, path: string, operation: string, error: unknown): DcacheError {
  const isShortWrite = isRecord(error) && error['code'] === constants.errno.EIO;
  return diskError(dir, operation, (isShortWrite ? writeProbe(path) : undefined) ?? error);
}

/** Writes a page at the end of the file and returns the error, or undefined on success. */
function writeProbe(path: string): unknown {
  try {
    const fd = openSync(path, 'r+');
    try {
      const { size } = fstatSync(fd);
      const written = writeSync(fd, new Uint8Array(PROBE_BYTES), 0, PROBE_BYTES, size);
      if (written < PROBE_BYTES) writeSync(fd, new Uint8Array(PROBE_BYTES), 0, PROBE_BYTES, size + written);
      return undefined;
    } finally {
      closeSync(fd);
    }
  } catch (error) {
    return error;
  }
}
