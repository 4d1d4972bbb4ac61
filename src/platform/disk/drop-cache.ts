/**
 * Tells Linux that flushed bytes will not be read. The page cache would otherwise hold several times a node's data, and
 * every write would take a cold page instead of one that has just been freed. Node has no posix_fadvise(2).
 */
import { createRequire } from 'node:module';
import { promisify } from 'node:util';
import type * as Koffi from 'koffi';

const POSIX_FADV_DONTNEED = 4;

type Advise = (fd: number, offset: number, length: number, advice: number) => Promise<unknown>;

let advise: Advise | undefined;

/** Drops the first `length` bytes of the file from the page cache. The kernel is free to ignore that. */
export async function dropCache(fd: number, length: number): Promise<void> {
  // A length of 0 would mean the whole file.
  if (process.platform !== 'linux' || length === 0) return;
  advise ??= bind();
  await advise(fd, 0, length, POSIX_FADV_DONTNEED);
}

function bind(): Advise {
  const koffi = createRequire(import.meta.url)('koffi') as typeof Koffi;
  const call = koffi.load(null).func('int posix_fadvise(int fd, long offset, long length, int advice)');
  return promisify(call.async) as Advise;
}
