/** Reads what Linux tells about the users of a directory. */
import { readFileSync } from 'node:fs';

/** Returns a file below /proc, or an empty string on another system or if its process has exited. */
export function readProc(name: string): string {
  try {
    return readFileSync(`/proc/${name}`, 'utf8');
  } catch {
    return '';
  }
}
