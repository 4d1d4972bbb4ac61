/**
 * Ensures that only one process uses a data directory (docs/internals/persistence.md). Two processes that wrote one Raft
 * log would be two nodes with one vote, and merely opening the log may damage it for a process that has it open.
 *
 * The lock is flock(2) on the directory itself. It belongs to the inode, so it holds across namespaces, mounts and
 * symbolic links, and no file exists whose removal would end it. The kernel releases it when its descriptor is closed,
 * which Node does for a thread that exits. Node has no flock, and the packages that add it either need a compiler or
 * lock only writable files, so it is called through koffi.
 */
import { type BigIntStats, closeSync, fstatSync, openSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { constants } from 'node:os';
import { getSystemErrorName } from 'node:util';
import type * as Koffi from 'koffi';
import { DcacheError, reasonOf } from '../../base/errors.js';
import { makeDurableDir } from './durable-folder.js';
import { hasCode } from './folders.js';
import { findClaimant } from './claim-files.js';
import { diskError } from './lmdb/disk-errors.js';
import { readProc } from './proc-files.js';

/** The operations of <sys/file.h>, which are the same on Linux and macOS. */
const LOCK_EX = 2;
const LOCK_NB = 4;
const LOCK_UN = 8;

/** Returns 0, or the error number. */
type Flock = (fd: number, operation: number) => number;

interface Locked {
  readonly fd: number;
  readonly stats: BigIntStats;
}

let boundFlock: Flock | undefined;

export class DirectoryLock {
  private readonly dir: string;
  /** The locked directories. There are several if the one at the path has been replaced, since it may come back. */
  private readonly held: Locked[] = [];

  constructor(dir: string) {
    this.dir = dir;
  }

  /**
   * Creates the directory if necessary, and locks it. Call it before anything in the directory is opened or changed.
   * @throws DcacheError NODE_ID_IN_USE if another node has it; DISK_FULL or CONFIG_INVALID if it cannot be locked.
   */
  acquire(): void {
    try {
      makeDurableDir(this.dir);
      this.held.push(openLocked(this.dir));
      const claimant = findClaimant(this.dir);
      if (claimant !== undefined) throw inUse(this.dir, claimant);
    } catch (error) {
      this.release();
      throw diskError(this.dir, 'opening', error);
    }
  }

  /**
   * Locks the directory that is at the path now, if the locked one has been moved or deleted.
   * Rejects with NODE_ID_IN_USE if another node was faster, or with a file system error.
   */
  async renew(): Promise<void> {
    try {
      const { dev, ino } = await stat(this.dir, { bigint: true });
      const isLocked = this.held.some(({ stats }) => stats.dev === dev && stats.ino === ino);
      if (this.held.length > 0 && !isLocked) this.held.push(openLocked(this.dir));
    } catch (error) {
      // A directory that is gone is reported with the log.
      if (!hasCode(error, 'ENOENT', 'ENOTDIR')) throw error;
    }
  }

  /** Call it once everything in the directory is closed. Idempotent. */
  release(): void {
    for (const { fd } of this.held.splice(0)) {
      // A child process that is just being started shares the descriptor, so closing alone might not unlock it.
      flock(fd, LOCK_UN);
      closeSync(fd);
    }
  }
}

function openLocked(dir: string): Locked {
  const fd = openSync(dir, 'r');
  try {
    const stats = fstatSync(fd, { bigint: true });
    const errno = flock(fd, LOCK_EX | LOCK_NB);
    if (errno === 0) return { fd, stats };
    if (errno === constants.errno.EWOULDBLOCK) throw inUse(dir, holderOf(stats));
    throw new DcacheError(
      'CONFIG_INVALID',
      `data directory ${dir} cannot be locked (${getSystemErrorName(-errno)}): give --data-dir on a local file system`,
    );
  } catch (error) {
    closeSync(fd);
    throw error;
  }
}

function flock(fd: number, operation: number): number {
  boundFlock ??= bindFlock();
  return boundFlock(fd, operation);
}

function bindFlock(): Flock {
  try {
    const koffi = createRequire(import.meta.url)('koffi') as typeof Koffi;
    const call: Flock = koffi.load(null).func('int flock(int fd, int operation)');
    return (fd, operation) => (call(fd, operation) === 0 ? 0 : koffi.errno());
  } catch (error) {
    throw new DcacheError(
      'CONFIG_INVALID',
      `a node needs the package koffi to lock its data directory (${reasonOf(error).split('\n')[0]}): install ` +
        'dcache without --omit=optional; `dcache doctor` prints the command',
      { cause: error },
    );
  }
}

/** Returns the process that has locked this directory. Only Linux tells, and only within a PID namespace. */
function holderOf({ ino }: BigIntStats): number | undefined {
  const line = new RegExp(`^\\d+: FLOCK +\\w+ +WRITE ([1-9]\\d*) \\w+:\\w+:${ino} `, 'gm');
  const [only, ...others] = readProc('locks').matchAll(line);
  return only === undefined || others.length > 0 ? undefined : Number(only[1]);
}

function inUse(dir: string, pid: number | undefined): DcacheError {
  const holder = pid === undefined ? 'another process, which may be in another container' : `process ${pid}`;
  const message =
    pid === process.pid
      ? `data directory ${dir} is already open in this process (pid ${pid})`
      : `data directory ${dir} is locked by ${holder}; stop that node, or give this one its own directory`;
  return new DcacheError('NODE_ID_IN_USE', message);
}
