/** Asks the kernel what the main thread is doing, from another thread. */
import { existsSync, openSync, readSync } from 'node:fs';

/** For the whole process, this file shows the state of its first thread. */
const STAT = '/proc/self/stat';
/** It stays open, because a busy node may have no descriptor to spare. */
const descriptor = existsSync(STAT) ? openSync(STAT, 'r') : undefined;
const buffer = Buffer.alloc(64);

/** Returns whether the main thread runs or waits for a CPU. It is false where that is unknown, as outside Linux. */
export function isMainThreadRunnable(): boolean {
  if (descriptor === undefined) return false;
  const text = buffer.toString('latin1', 0, readSync(descriptor, buffer, 0, buffer.length, 0));
  // The state follows the name of the program, which may contain parentheses.
  return text[text.lastIndexOf(')') + 2] === 'R';
}
