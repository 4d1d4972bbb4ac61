/**
 * Records in the data directory the derived memory limit under which an ecc-mode node stores its values. A full cache
 * and one that has outgrown a new, lower limit look alike, but only the second needs a higher one.
 */
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { errorFields, type Logger } from '../../base/log.js';
import type { NodeConfig } from '../config/config.js';
import { isUsedDataDir } from '../config/data-dir.js';
import { DerivedMemoryRules } from './memory-limit.js';

const FILE = 'derived-memory-limit';

export class StoredLimit {
  /** Resolves when the limit is written, or the failure has been logged. */
  saved = Promise.resolve();
  private readonly path: string;
  private readonly rules: DerivedMemoryRules | undefined;
  private readonly earlierBytes: number;
  private readonly logger: Logger;

  constructor(
    { dataFolder, memoryRules, cgroup }: Pick<NodeConfig, 'dataFolder' | 'memoryRules' | 'cgroup'>,
    logger: Logger,
  ) {
    this.path = join(dataFolder, FILE);
    this.rules = memoryRules instanceof DerivedMemoryRules ? memoryRules : undefined;
    this.logger = logger;
    // Up to release 0.11.0 nothing was recorded, and the limit was derived from `cgroup` alone.
    const mayBeLower = isUsedDataDir(dataFolder) && this.rules?.pool.nodes !== cgroup?.nodes;
    this.earlierBytes = readBytes(this.path) ?? (mayBeLower ? Infinity : 0);
  }

  /** See `ShardStoreDeps.keepLoaded`. */
  keep(neededBytes: number, isComplete: boolean): boolean {
    const { rules, logger } = this;
    if (rules === undefined) return false;
    const isRaised = rules.keep(neededBytes, Math.min(this.earlierBytes, rules.pool.limitBytes));
    if (isRaised) logger.warn({ maxBytes: rules.maxBytes }, rules.raiseWarning);
    if (isComplete && rules.maxBytes !== this.earlierBytes) {
      this.saved = writeFile(this.path, `${rules.maxBytes}\n`, { mode: 0o600 }).catch((error: unknown) =>
        logger.warn(errorFields(error), `${FILE} could not be written: the next start may raise the memory limit`),
      );
    }
    return isRaised;
  }
}

function readBytes(path: string): number | undefined {
  try {
    return Number(readFileSync(path, 'utf8')) || undefined;
  } catch {
    // A directory that cannot be read is reported when it is locked.
    return undefined;
  }
}
