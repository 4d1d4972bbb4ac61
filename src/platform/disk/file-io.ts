/** Writes to the files of values, and classifies the errors of reading them. */
import { write } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { promisify } from 'node:util';
import { hasCode } from './folders.js';

/** A promisified `write`. It is cheaper than the FileHandle method, which matters at a thousand flushes per second. */
const writeTo = promisify(write);

/**
 * Writes all bytes. A disk that fills up accepts a partial write, and reports the error only when the rest is written.
 */
export async function writeAll(file: FileHandle, bytes: Uint8Array, offset: number): Promise<void> {
  if (bytes.length === 0) await nextIteration();
  for (let done = 0; done < bytes.length;) {
    done += (await writeTo(file.fd, bytes, done, bytes.length - done, offset + done)).bytesWritten;
  }
}

/** Whether a read failed because of what is stored there: a bad sector, or a wrong checksum of the file system. */
export function isMediaError(error: unknown): boolean {
  return hasCode(error, 'EIO') || hasCode(error, 'EBADMSG');
}
