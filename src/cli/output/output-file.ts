/**
 * Writes the output files of commands. New content goes to a temporary file, which replaces the target only on success,
 * so a failure, a full disk or Ctrl-C leaves the previous file as it was.
 *
 * A file is private unless its command says otherwise, because most hold keys or values.
 *
 * Symbolic links are followed, and an existing file keeps its owner. Where a rename cannot achieve that
 * (the directory is read-only, or the file is a mount point or belongs to another user), the finished content is copied
 * into the file instead. Devices, pipes and open descriptors such as /dev/stdout have no previous content to protect,
 * and are written directly.
 */
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { DcacheError, reasonOf } from '../../base/errors.js';
import { syncIfPossible } from '../../platform/disk/durable-folder.js';
import { hasCode } from '../../platform/disk/folders.js';
import { sleepSync } from '../../platform/system/line-writer.js';
import { cleanUpOnExit } from '../../platform/system/stop-signals.js';

/** The maximum number of symbolic links to follow, as in Linux. */
const MAX_LINKS = 40;
const COPY_BYTES = 1024 * 1024;

const PRIVATE_MODE = 0o600;

/**
 * Only the owner can read a `private` file, whatever the umask and the previous file allow. An `ordinary` one follows
 * those. A number is the exact mode, with which even a read-only file is replaced.
 */
type Permissions = 'private' | 'ordinary' | number;

interface Sink {
  readonly fd: number;
  commit(): void;
  /** Releases all resources. If called before `commit`, it discards what was written. */
  close(): void;
}

/** An output file. All methods can throw INVALID_ARGUMENT or DISK_FULL. The caller must always call `close`. */
export class OutputFile {
  private readonly path: string;
  private readonly sink: Sink;

  constructor(path: string, mode: Permissions = 'private') {
    this.path = path;
    this.sink = this.attempt(() => openSink(path, mode));
  }

  /** Whether the path refers to stdout, in which case messages must not go there too. */
  get isStdout(): boolean {
    return this.sink.fd === 1;
  }

  /** The directory in which the content is assembled, or undefined if it is written directly. */
  get tempDir(): string | undefined {
    return this.sink instanceof Replacement ? dirname(this.sink.temporary) : undefined;
  }

  write(content: string | Uint8Array): void {
    this.attempt(() => writeAll(this.sink.fd, typeof content === 'string' ? Buffer.from(content) : content));
  }

  /** Makes the content durable under the file's name. */
  commit(): void {
    this.attempt(() => this.sink.commit());
  }

  close(): void {
    this.attempt(() => this.sink.close());
  }

  private attempt<Result>(work: () => Result): Result {
    try {
      return work();
    } catch (error) {
      throw cannotWrite(this.path, error);
    }
  }
}

export interface FileContent {
  readonly path: string;
  readonly content: string | Uint8Array;
  readonly mode?: Permissions;
}

/** Writes all of the files before it replaces the first. */
export function replaceFiles(...files: readonly FileContent[]): void {
  const opened: OutputFile[] = [];
  try {
    for (const { path, content, mode } of files) {
      const file = new OutputFile(path, mode);
      opened.push(file);
      file.write(content);
    }
    for (const file of opened) file.commit();
  } finally {
    for (const file of opened) file.close();
  }
}

/** Throws INVALID_ARGUMENT if `--output` cannot be written, so that no long work is wasted. Changes nothing. */
export function checkOutput(path: string): void {
  const dir = dirname(path);
  if (!fs.existsSync(dir)) throw new DcacheError('INVALID_ARGUMENT', `--output: the directory ${dir} does not exist`);
  const found = fs.existsSync(path) ? fs.statSync(path) : undefined;
  if (found?.isDirectory() === true) {
    throw new DcacheError('INVALID_ARGUMENT', `--output: ${path} is a directory; specify a file`);
  }
  // Closing a pipe would tell its reader that the output is complete.
  if (found?.isFile() !== false) new OutputFile(path).close();
}

export function cannotWrite(what: string, error: unknown): DcacheError {
  const isFull = hasCode(error, 'ENOSPC', 'EDQUOT');
  const message = `${what} cannot be written: ${reasonOf(error)}${isFull ? '; free some disk space or choose another file' : ''}`;
  return new DcacheError(isFull ? 'DISK_FULL' : 'INVALID_ARGUMENT', message, { cause: error });
}

function openSink(path: string, mode: Permissions): Sink {
  const target = followLinks(path);
  if (typeof target === 'number') return directSink(target, () => undefined);
  const previous = fs.statSync(path, { throwIfNoEntry: false });
  if (previous === undefined ? !path.endsWith('/') : previous.isFile()) return new Replacement(target, previous, mode);
  const fd = fs.openSync(path, 'w');
  return directSink(fd, () => fs.closeSync(fd));
}

/**
 * Resolves symbolic links. Returns the final path, which need not exist, or the number of this process's file
 * descriptor that `path` refers to.
 */
function followLinks(path: string): string | number {
  let current = path;
  for (let links = 0; links <= MAX_LINKS; links++) {
    const dir = fs.realpathSync.native(dirname(current));
    current = join(dir, basename(current));
    const found = fs.lstatSync(current, { throwIfNoEntry: false });
    if (found !== undefined && listsOwnDescriptors(dir)) return Number(basename(current));
    if (found?.isSymbolicLink() !== true) return current;
    const link = fs.readlinkSync(current);
    current = isAbsolute(link) ? link : `${dir}/${link}`;
  }
  throw new Error('too many levels of symbolic links');
}

function listsOwnDescriptors(dir: string): boolean {
  return ['/dev/fd', '/proc/self/fd'].some((list) => fs.existsSync(list) && fs.realpathSync.native(list) === dir);
}

function directSink(fd: number, close: () => void): Sink {
  return { fd, commit: () => undefined, close };
}

class Replacement implements Sink {
  private readonly target: string;
  private readonly mode: number | undefined;
  private readonly previous: fs.Stats | undefined;
  readonly temporary: string;
  private readonly isBesideTarget: boolean;
  readonly fd: number;
  private readonly cancelCleanup: () => void;
  /** Set if copying into the target failed, which leaves the temporary file as the only complete copy. */
  private keepsTemporary = false;

  constructor(target: string, previous: fs.Stats | undefined, mode: Permissions) {
    if (previous !== undefined && typeof mode !== 'number') fs.accessSync(target, fs.constants.W_OK);
    this.target = target;
    this.previous = previous;
    this.mode = mode === 'ordinary' ? undefined : mode === 'private' ? PRIVATE_MODE : mode;
    this.isBesideTarget = previous === undefined || succeeds(() => fs.accessSync(dirname(target), fs.constants.W_OK));
    const dir = this.isBesideTarget ? dirname(target) : tmpdir();
    this.temporary = join(dir, `.dcache-${randomBytes(6).toString('hex')}.tmp`);
    this.cancelCleanup = cleanUpOnExit(() => this.removeTemporary());
    try {
      // The content is never readable by more users than the finished file is.
      this.fd = fs.openSync(this.temporary, 'wx+', previous === undefined ? (this.mode ?? 0o666) : PRIVATE_MODE);
    } catch (error) {
      this.cancelCleanup();
      throw error;
    }
  }

  commit(): void {
    fs.fsyncSync(this.fd);
    if (this.isBesideTarget && succeeds(() => this.rename())) return syncIfPossible(dirname(this.target));
    this.keepsTemporary = true;
    try {
      this.copy();
    } catch (error) {
      if (error instanceof Error) error.message += ` (the new content is in ${this.temporary})`;
      throw error;
    }
    this.keepsTemporary = false;
  }

  close(): void {
    this.cancelCleanup();
    fs.closeSync(this.fd);
    this.removeTemporary();
  }

  private rename(): void {
    const { previous, fd } = this;
    if (previous !== undefined) {
      const own = fs.fstatSync(fd);
      if (own.uid !== previous.uid || own.gid !== previous.gid) fs.fchownSync(fd, previous.uid, previous.gid);
      fs.fchmodSync(fd, this.mode ?? previous.mode & 0o777);
    }
    fs.renameSync(this.temporary, this.target);
  }

  private copy(): void {
    const to = fs.openSync(this.target, fs.constants.O_WRONLY | fs.constants.O_CREAT, this.mode);
    try {
      const { mode } = this;
      // Only its owner can change a file's mode. That owner may share the file with a group, but not with everyone.
      if (mode !== undefined && !succeeds(() => fs.fchmodSync(to, mode)) && fs.fstatSync(to).mode & ~mode & 0o004)
        throw new Error(
          'all users can read it, and only its owner can change that; run chmod o-r, or choose another file',
        );
      fs.ftruncateSync(to);
      const buffer = Buffer.allocUnsafe(COPY_BYTES);
      for (let at = 0, count = 1; count > 0; at += count) {
        count = fs.readSync(this.fd, buffer, 0, buffer.length, at);
        writeAll(to, buffer.subarray(0, count));
      }
      fs.fsyncSync(to);
    } finally {
      fs.closeSync(to);
    }
  }

  private removeTemporary(): void {
    if (!this.keepsTemporary) fs.rmSync(this.temporary, { force: true });
  }
}

function writeAll(fd: number, bytes: Uint8Array): void {
  for (let at = 0; at < bytes.length;) {
    try {
      at += fs.writeSync(fd, bytes, at);
    } catch (error) {
      // Node puts the pipes of stdout and stderr into non-blocking mode.
      if (!hasCode(error, 'EAGAIN')) throw error;
      sleepSync(1);
    }
  }
}

/** Runs `work` and returns false if the file system does not permit it. Other errors are thrown. */
function succeeds(work: () => void): boolean {
  try {
    work();
    return true;
  } catch (error) {
    if (hasCode(error, 'EACCES', 'EPERM', 'EROFS', 'EBUSY', 'EXDEV', 'EINVAL', 'ENOTSUP')) return false;
    throw error;
  }
}
