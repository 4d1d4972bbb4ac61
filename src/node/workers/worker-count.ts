/**
 * Ties a data directory to its number of workers. With fewer workers, the shards of the others would be missing. With
 * more, each would have a smaller part of the memory limit than its shards may need.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DcacheError } from '../../base/errors.js';
import type { MachineConfig } from './worker-options.js';

const FILE = 'workers';
/** The Raft log, which is at the top of the directory only for a node without workers. */
const LOG_FILE = join('log', 'data.mdb');

export function workerCountPath(dataFolder: string): string {
  return join(dataFolder, FILE);
}

/** Throws CONFIG_INVALID if the directory was used with another number of workers. */
export function checkWorkerCount({ id, workers, dataFolder }: MachineConfig): void {
  const before = existsSync(join(dataFolder, LOG_FILE)) ? 1 : recordedCount(dataFolder);
  if (before === undefined || before === workers) return;
  throw new DcacheError(
    'CONFIG_INVALID',
    `the data directory ${dataFolder} was created with --workers ${before}, not ${workers}: start ${id} with ` +
      `--workers ${before}. To change the number, run \`dcache cluster remove ${id}\` and \`dcache cluster add ${id}\`, ` +
      'and start it with an empty data directory',
  );
}

/** Call it once all workers have started, so that a failed first start does not fix the number. */
export function recordWorkerCount({ workers, dataFolder }: MachineConfig): void {
  if (recordedCount(dataFolder) !== workers)
    writeFileSync(workerCountPath(dataFolder), `${workers}\n`, { flush: true, mode: 0o600 });
}

function recordedCount(dataDir: string): number | undefined {
  try {
    return Number(readFileSync(workerCountPath(dataDir), 'utf8')) || undefined;
  } catch {
    // A directory that cannot be read is reported when the log is opened.
    return undefined;
  }
}
