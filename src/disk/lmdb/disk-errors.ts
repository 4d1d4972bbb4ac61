/** What the errors of lmdb and of the file system mean to the operator of a node. */
import { closeSync, fstatSync, openSync, writeSync } from 'node:fs';
import { constants } from 'node:os';
import { DcacheError, reasonOf } from '../../base/errors.js';
import { isRecord } from './records.js';

/** lmdb.h, "Return Codes". lmdb-js passes these and the system's error numbers on as a numeric `code`. */
const MDB = {
  pageNotFound: -30797,
  corrupted: -30796,
  panic: -30795,
  versionMismatch: -30794,
  invalid: -30793,
  mapFull: -30792,
  problem: -30779,
} as const;

/** An error of the system under both of its codes: Node's name, and the number that comes through lmdb. */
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

/** fsync(2), read(2): a disk that fails, also for a moment, as those behind a network do. What it holds may be intact. */
const FAILED_CODES: ReadonlySet<unknown> = new Set(system('EIO'));

const WAY_OUT =
  'remove it so that this node rejoins and resyncs from its peers, or restore a backup if there are no peers';

/** The data in `folder` cannot be used. `what` is a sentence; the way out is added. */
export function dataCorrupt(folder: string, what: string, cause?: unknown, wayOut = WAY_OUT): DcacheError {
  return new DcacheError('DATA_CORRUPT', `data directory ${folder}: ${what}; ${wayOut}`, { cause });
}

/** `error`, which came up while the log in `folder` was being `doing`, as what it means. A DcacheError stays itself. */
export function diskError(folder: string, doing: string, error: unknown): DcacheError {
  if (error instanceof DcacheError) return error;
  const code = isRecord(error) ? error['code'] : undefined;
  const reason = reasonOf(error);
  if (DISK_FULL_CODES.has(code)) {
    const message = `data directory ${folder}: no space left while ${doing}; free some and restart the node`;
    return new DcacheError('DISK_FULL', message, { cause: error });
  }
  if (FAILED_CODES.has(code)) {
    const first = `restart the node first, since the disk error may be transient; if it recurs, check the disk, then ${WAY_OUT}`;
    return dataCorrupt(folder, `the disk failed while ${doing} (${reason})`, error, first);
  }
  if (CORRUPT_CODES.has(code)) return dataCorrupt(folder, `the log failed while ${doing} (${reason})`, error);
  if (FORBIDDEN_CODES.has(code)) {
    const message = `data directory ${folder} cannot be used: ${reason}; choose another one or change its permissions`;
    return new DcacheError('CONFIG_INVALID', message, { cause: error });
  }
  return new DcacheError('INTERNAL', `data directory ${folder}: ${doing} failed: ${reason}`, { cause: error });
}

/**
 * As `diskError`, for a failed write to the database at `path`. lmdb calls a write that was cut short EIO, full disk or not; so the
 * disk is asked again, with a page after the end of the file, which belongs to no state of the database. There must be no
 * write to the database afterwards.
 */
export function writeError(folder: string, path: string, doing: string, error: unknown): DcacheError {
  const cutShort = isRecord(error) && error['code'] === constants.errno.EIO;
  return diskError(folder, doing, (cutShort ? writeProbe(path) : undefined) ?? error);
}

/** The error of writing a page at the end of the file; undefined when that succeeds. */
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
