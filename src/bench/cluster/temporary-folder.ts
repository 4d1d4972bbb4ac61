/**
 * Provides temporary directories for what a benchmark starts. They are removed however the process exits, except by
 * `kill -9`.
 */
import { mkdtempSync, rmSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const folders = new Set<string>();
process.once('exit', () => {
  for (const dir of folders) removeTempDir(dir);
});

/** The file system type of tmpfs, as reported by statfs(2). */
const TMPFS = 0x01021994;
/** The directory for temporary files that must survive a reboot, which is therefore on disk. */
const ON_DISK = '/var/tmp';

/**
 * Returns a disk-backed root for temporary files. Many systems keep /tmp in memory, and a measurement there would not
 * involve a disk. TMPDIR takes precedence.
 * @param typeOf Returns the file system type of a directory.
 */
export function temporaryRoot(typeOf: (dir: string) => number = (dir) => statfsSync(dir).type): string {
  const defaultDir = tmpdir();
  if (process.env['TMPDIR'] !== undefined) return defaultDir;
  try {
    return typeOf(defaultDir) === TMPFS && typeOf(ON_DISK) !== TMPFS ? ON_DISK : defaultDir;
  } catch {
    return defaultDir; // No other directory exists.
  }
}

export function makeTempDir(name: string): string {
  const dir = mkdtempSync(join(temporaryRoot(), `dcache-${name}-`));
  folders.add(dir);
  return dir;
}

export function removeTempDir(dir: string): void {
  // The kernel may still be writing the last pages of a process that was just killed.
  rmSync(dir, { recursive: true, force: true, maxRetries: 5, retryDelay: 50 });
  folders.delete(dir);
}
