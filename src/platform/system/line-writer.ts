/**
 * Writes lines to a file descriptor without ever blocking the node. Lines wait in memory, and one write is in flight at
 * a time. If the reader hangs or the disk is full, lines beyond a limit are dropped, and the next line written is
 * preceded by a count of them. (sonic-boom, pino's own writer, retries a full disk forever when it flushes.) Unread
 * lines never keep the process alive.
 */
import { constants, fstatSync, openSync, write, writeSync } from 'node:fs';
import { isatty } from 'node:tty';

const MAX_BUFFERED_BYTES = 4 * 1024 * 1024;
const RETRY_MS = 10;
/** The number of retries of flushSync while the reader is not reading. */
const MAX_SYNC_RETRIES = 50;

const isBusy = (error: unknown): boolean => error instanceof Error && 'code' in error && error.code === 'EAGAIN';

export function sleepSync(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

interface Chunk {
  readonly bytes: Buffer;
  readonly lines: number;
}

const standardWriters = new Map<number, LineWriter>();

/**
 * Returns this thread's writer for stdout (1) or stderr (2). It is shared so that lines keep their order, and is
 * flushed when the thread exits.
 */
export function standardWriter(fd: 1 | 2): LineWriter {
  const known = standardWriters.get(fd);
  if (known !== undefined) return known;
  const writer = new LineWriter(nonBlocking(fd));
  standardWriters.set(fd, writer);
  process.once('exit', () => writer.flushSync());
  return writer;
}

/**
 * Opens a pipe or terminal again, in non-blocking mode. The mode of the inherited descriptor is shared with other processes, which may
 * change it, and a write that blocks a thread of Node's pool keeps the process from exiting.
 */
function nonBlocking(fd: number): number {
  try {
    if (process.platform !== 'linux' || !(isatty(fd) || fstatSync(fd).isFIFO())) return fd;
    return openSync(`/proc/self/fd/${fd}`, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
  } catch (error) {
    // The pipe belongs to another user or has no reader, or /proc is not mounted. The inherited descriptor still works.
    if (error instanceof Error && 'syscall' in error) return fd;
    throw error;
  }
}

export class LineWriter {
  /** The lines not yet passed to a write. */
  private waiting: Buffer[] = [];
  private bufferedBytes = 0;
  /** The number of lines dropped since the last notice. */
  private lost = 0;
  private writing = false;
  /** The chunk that the reader could not accept, kept for the next attempt. */
  private refused: Chunk | undefined;
  private onIdle: (() => void)[] = [];

  private readonly fd: number;
  private readonly maxBufferedBytes: number;

  /** @param maxBufferedBytes The buffer limit, beyond which lines are dropped. */
  constructor(fd: number, maxBufferedBytes = MAX_BUFFERED_BYTES) {
    this.fd = fd;
    this.maxBufferedBytes = maxBufferedBytes;
  }

  /** @param line Must end with a newline. */
  write(line: string): void {
    const bytes = Buffer.from(line);
    if (this.bufferedBytes + bytes.length > this.maxBufferedBytes) {
      this.lost++;
      return;
    }
    this.waiting.push(bytes);
    this.bufferedBytes += bytes.length;
    if (!this.writing) this.writeNext();
  }

  /** Resolves when all buffered lines are written, or after `timeoutMs`. */
  async flush(timeoutMs: number): Promise<void> {
    if (!this.writing) return;
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      this.onIdle.push(resolve);
      timer = setTimeout(resolve, timeoutMs);
    });
    clearTimeout(timer);
  }

  /**
   * Writes the buffered lines synchronously, and gives up after half a second without progress. A write already in
   * flight completes on its own.
   */
  flushSync(): void {
    const chunks = [...(this.refused === undefined ? [] : [this.refused]), this.takeBuffered()];
    this.refused = undefined;
    const lines = chunks.reduce((sum, chunk) => sum + chunk.lines, 0);
    let rest: Buffer = Buffer.concat(chunks.map(({ bytes }) => bytes));
    let retries = 0;
    while (rest.length > 0 && retries < MAX_SYNC_RETRIES) {
      try {
        rest = rest.subarray(writeSync(this.fd, rest));
        retries = 0;
      } catch (error) {
        if (!isBusy(error)) break;
        retries++;
        sleepSync(RETRY_MS);
      }
    }
    // The lines cannot be written, and there is nowhere else to report that. Later lines may succeed.
    if (rest.length > 0) this.lost += lines;
  }

  /**
   * Runs `work` and writes its lines before returning. It is meant for the final messages of a process that is about to
   * be killed.
   */
  synchronously(work: () => void): void {
    const wasWriting = this.writing;
    this.writing = true;
    work();
    this.flushSync();
    this.writing = wasWriting;
  }

  /**
   * Takes the waiting lines, preceded by a notice of any lost lines. `lines` counts both, which is the number lost if
   * this chunk is lost.
   */
  private takeBuffered(): Chunk {
    const lines = this.waiting.length + this.lost;
    if (this.lost > 0) {
      const notice = {
        level: 'warn',
        time: new Date().toISOString(),
        lostLines: this.lost,
        msg: 'log lines were lost',
      };
      this.waiting.unshift(Buffer.from(`${JSON.stringify(notice)}\n`));
      this.lost = 0;
    }
    const bytes = Buffer.concat(this.waiting);
    this.waiting = [];
    this.bufferedBytes = 0;
    return { bytes, lines };
  }

  private writeNext(): void {
    this.writing = this.waiting.length > 0;
    if (this.writing) {
      const { bytes, lines } = this.takeBuffered();
      this.writeRest(bytes, lines);
      return;
    }
    for (const resolve of this.onIdle.splice(0)) resolve();
  }

  private retry(): void {
    const { refused } = this;
    this.refused = undefined;
    if (refused === undefined) this.writeNext();
    else this.writeRest(refused.bytes, refused.lines);
  }

  private writeRest(rest: Buffer, lines: number): void {
    write(this.fd, rest, 0, rest.length, null, (error, written) => {
      if (error && isBusy(error)) {
        this.refused = { bytes: rest, lines };
        setTimeout(() => this.retry(), RETRY_MS).unref();
        return;
      }
      if (error) this.lost += lines;
      else if (written < rest.length) return this.writeRest(rest.subarray(written), lines);
      this.writeNext();
    });
  }
}
