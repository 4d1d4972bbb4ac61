/** Identifies the page cache of a directory, which outlasts a crash of a process but not one of the machine. */
import { createHash } from 'node:crypto';
import { stat } from 'node:fs/promises';
import { bootId } from './free-space.js';

/** A copy or another device has a different value, because it may have been made without the unflushed writes. */
export async function pageCacheIdOf(path: string): Promise<string> {
  const [boot, { dev, ino, birthtimeNs }] = await Promise.all([bootId(), stat(path, { bigint: true })]);
  return createHash('sha256').update(`${boot} ${dev} ${ino} ${birthtimeNs}`).digest('hex').slice(0, 32);
}
