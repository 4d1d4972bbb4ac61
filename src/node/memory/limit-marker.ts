/**
 * Records in the data directory that the cluster has overridden `--max-memory`. A node reads its values before its Raft
 * log, and would otherwise refuse those that exceed the flag (I48 c). The marker outlives a reset, as such values may.
 */
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { errorFields, type Logger } from '../../base/log.js';
import { syncDir } from '../../platform/disk/folders.js';

const FILE = 'max-memory-overridden';

export function limitMarkerPath(dataFolder: string): string {
  return join(dataFolder, FILE);
}

export class LimitMarker {
  isSet: boolean;
  /** Resolves when the marker is on disk, or the failure has been logged. */
  saved = Promise.resolve();
  private readonly folder: string;
  private readonly logger: Logger;

  constructor(folder: string, logger: Logger) {
    this.folder = folder;
    this.logger = logger;
    this.isSet = existsSync(limitMarkerPath(folder));
  }

  set(): void {
    if (this.isSet) return;
    this.isSet = true;
    this.saved = this.save();
  }

  private async save(): Promise<void> {
    try {
      await writeFile(limitMarkerPath(this.folder), '', { mode: 0o600 });
      await syncDir(this.folder);
    } catch (error) {
      this.isSet = false;
      this.logger.error(
        errorFields(error),
        `${FILE} could not be written: the next start needs a --max-memory that fits the data`,
      );
    }
  }
}
