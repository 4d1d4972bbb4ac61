/** This module computes the free space on a file system. */
import type { StatsFs } from 'node:fs';
import { readFile, stat, statfs } from 'node:fs/promises';
import { hostname, uptime } from 'node:os';

/** Returns the free space at a path, and a name that all processes on its file system share. */
export async function spaceAt(path: string): Promise<{ readonly disk: string; readonly freeBytes: number }> {
  const [boot, { dev }, space] = await Promise.all([bootId(), stat(path), statfs(path)]);
  return { disk: `${boot}:${dev}`, freeBytes: Math.min(Number.MAX_SAFE_INTEGER, freeBytesIn(space)) };
}

/** Returns a name that all processes share until their kernel stops, also those in containers. */
export async function bootId(): Promise<string> {
  if (process.platform === 'linux') return (await readFile('/proc/sys/kernel/random/boot_id', 'utf8')).trim();
  // Other systems have only the time of their start, whose seconds vary between calls.
  return `${hostname()} ${Math.round((Date.now() / 1000 - uptime()) / 60)}`;
}

/** Blocks are counted in `frsize`, where Node reports it. On bind mounts of Docker Desktop `bsize` is 256 times as large. */
export function freeBytesIn({
  bavail,
  bsize,
  frsize,
}: Pick<StatsFs, 'bavail' | 'bsize'> & { readonly frsize?: number }): number {
  return bavail * (frsize ?? bsize);
}
