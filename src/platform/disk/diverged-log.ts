/**
 * Sets aside a Raft log that has committed entries which the cluster has lost (docs/internals/persistence.md, I77 d).
 * The process that finds this out still has the log open, so it leaves a marker for the next one.
 */
import { existsSync, mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { syncDir } from './durable-folder.js';
import { QuarantineDir } from './quarantine-dir.js';
import { snapshotFolder } from './snapshot-folder.js';

export const LOG_DIR = 'log';
const MARKER = 'diverged';

/** The marker needs no flush: without it, the next process finds the divergence again. */
export function markLogAsDiverged(dataDir: string): void {
  writeFileSync(join(dataDir, LOG_DIR, MARKER), '');
}

/** This process must have locked the directory. The log moves last, so that a crash in between repeats the step. */
export function maybeSetLogAside(dataDir: string): void {
  const log = join(dataDir, LOG_DIR);
  if (!existsSync(join(log, MARKER))) return;
  const target = join(new QuarantineDir(dataDir).path, `raft-${new Date().toISOString().replaceAll(':', '-')}`);
  mkdirSync(target, { recursive: true, mode: 0o700 });
  for (const path of [snapshotFolder(dataDir), log])
    if (existsSync(path)) renameSync(path, join(target, basename(path)));
  for (const path of [target, dirname(target), dataDir]) syncDir(path);
}
