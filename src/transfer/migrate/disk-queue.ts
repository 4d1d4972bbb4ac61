/**
 * Queues bytes in temporary files, so that a source never has to wait for dcache. Redis would otherwise buffer them in
 * its memory, and drop the replica at its output buffer limit.
 */
import { closeSync, readSync, writeSync } from 'node:fs';
import { openTemporaryFile, temporaryFileError } from '../../redis/scratch/scratch.js';

/** Disk space is returned a file at a time. */
const FILE_BYTES = 256 * 1024 * 1024;
const CHUNK_BYTES = 128 * 1024;

interface QueueFile {
  readonly descriptor: number;
  written: number;
  read: number;
}

export class DiskQueue implements AsyncIterable<Buffer> {
  /** The number of bytes that have ever been pushed. */
  pushedBytes = 0;
  private readonly directory: string;
  private readonly files: QueueFile[] = [];
  private hasEnded = false;
  private failure: Error | undefined;
  private wake: (() => void) | undefined;

  constructor(directory: string) {
    this.directory = directory;
  }

  push(bytes: Buffer): void {
    if (this.failure !== undefined) throw this.failure;
    try {
      const last = this.files.at(-1);
      const file = last === undefined || last.written >= FILE_BYTES ? this.addFile() : last;
      for (let at = 0; at < bytes.length;) at += writeSync(file.descriptor, bytes, at);
      file.written += bytes.length;
    } catch (error) {
      throw temporaryFileError(this.directory, error);
    }
    this.pushedBytes += bytes.length;
    this.wake?.();
  }

  end(): void {
    this.hasEnded = true;
    this.wake?.();
  }

  /** Frees the files. The reader fails with `reason`. */
  destroy(reason: Error): void {
    this.failure ??= reason;
    for (const { descriptor } of this.files.splice(0)) closeSync(descriptor);
    this.wake?.();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Buffer> {
    for (;;) {
      if (this.failure !== undefined) throw this.failure;
      const [file] = this.files;
      if (file !== undefined && file.read < file.written) {
        const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, file.written - file.read));
        const length = readSync(file.descriptor, chunk, 0, chunk.length, file.read);
        file.read += length;
        yield chunk.subarray(0, length);
      } else if (file !== undefined && this.files.length > 1) {
        this.files.shift();
        closeSync(file.descriptor);
      } else if (this.hasEnded) return;
      else await new Promise<void>((resolve) => (this.wake = resolve));
    }
  }

  private addFile(): QueueFile {
    const file = { descriptor: openTemporaryFile(this.directory), written: 0, read: 0 };
    this.files.push(file);
    return file;
  }
}
