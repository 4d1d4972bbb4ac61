/** This module computes the free space on a file system. */
import type { StatsFs } from 'node:fs';
import { readFile, stat, statfs } from 'node:fs/promises';
import { hostname } from 'node:os';

/** Returns the free space at a path, and a name that all processes on its file system share. */
export async function spaceAt(path: string): Promise<{ readonly disk: string; readonly freeBytes: number }> {
  // Containers have their own host names, but share the kernel's boot id. Only Linux has one.
  const host = await readFile('/proc/sys/kernel/random/boot_id', 'utf8').catch(() => hostname());
  const [{ dev }, space] = await Promise.all([stat(path), statfs(path)]);
  return { disk: `${host.trim()}:${dev}`, freeBytes: Math.min(Number.MAX_SAFE_INTEGER, freeBytesIn(space)) };
}

/** Blocks are counted in `frsize`, where Node reports it. On bind mounts of Docker Desktop `bsize` is 256 times as large. */
export function freeBytesIn({
  bavail,
  bsize,
  frsize,
}: Pick<StatsFs, 'bavail' | 'bsize'> & { readonly frsize?: number }): number {
  return bavail * (frsize ?? bsize);
}
