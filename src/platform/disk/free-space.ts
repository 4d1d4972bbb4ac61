/** This module computes the free space on a file system. */
import type { StatsFs } from 'node:fs';

/** Blocks are counted in `frsize`, where Node reports it. On bind mounts of Docker Desktop `bsize` is 256 times as large. */
export function freeBytesIn({
  bavail,
  bsize,
  frsize,
}: Pick<StatsFs, 'bavail' | 'bsize'> & { readonly frsize?: number }): number {
  return bavail * (frsize ?? bsize);
}
