/** Makes the backups that Redis clients request from a node, and keeps `dump.rdb` in its data directory. */
import { open, rename, rm, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { DcacheError, reasonOf } from '../../base/errors.js';
import { errorFields, type Logger } from '../../base/log.js';
import { OmissionReport } from '../../base/omission-report.js';
import { AsyncJob } from '../../base/scheduling/jobs.js';
import { eventLoopScheduler } from '../../base/scheduling/scheduler.js';
import { hasCode, syncDir } from '../../platform/disk/folders.js';
import { requireSpace } from '../../platform/disk/spool-file.js';
import { type Backups, DUMP_FILE, type SaveStatus } from '../../redis/backup/backups.js';
import { durabilityObstacle } from '../../service/reports/status/disks.js';
import { convertCapture } from './convert-capture.js';
import { takeCapture, type TakeCaptureDeps } from './take-capture.js';

/** The file is flushed in steps, because one large flush would delay those of the log on the same disk. */
const FLUSH_BYTES = 32 * 1024 * 1024;

export interface NodeBackupsDeps extends Pick<TakeCaptureDeps, 'dialer' | 'report'> {
  readonly dataFolder: string;
  /** Returns the free space there that the node's values may need. */
  readonly keptBytes: () => number;
  readonly logger: Logger;
  readonly totals: { readonly writes: number };
}

export class NodeBackups implements Backups {
  readonly folder: string;
  status: SaveStatus = { savedAtMs: Date.now(), saves: 0, hasFailed: false };
  private readonly deps: NodeBackupsDeps;
  private isStopped = false;

  constructor(deps: NodeBackupsDeps) {
    this.deps = deps;
    this.folder = resolve(deps.dataFolder);
  }

  /** Reads the time of a file that an earlier process has saved. */
  async start(): Promise<void> {
    try {
      this.status = { ...this.status, savedAtMs: (await stat(join(this.folder, DUMP_FILE))).mtimeMs };
    } catch (error) {
      if (!hasCode(error, 'ENOENT')) this.deps.logger.warn(errorFields(error), `${DUMP_FILE} cannot be examined`);
    }
  }

  stop(): void {
    this.isStopped = true;
  }

  async withRdb(
    use: (rdb: () => AsyncIterable<Uint8Array>) => Promise<void>,
    isWanted = (): boolean => true,
    awaitsDisks = false,
  ): Promise<void> {
    const { dialer, report, logger } = this.deps;
    const check = (): void => {
      if (this.isStopped || !isWanted())
        throw new DcacheError('CANCELLED', 'the node is stopping, or the client has left');
    };
    const capture = await takeCapture({
      dialer,
      tempDir: this.folder,
      keptBytes: this.deps.keptBytes(),
      awaitsDisks,
      report: () => report().finally(check),
      onProgress: check,
    });
    const job = new AsyncJob('backup', eventLoopScheduler);
    try {
      let [omissions, keys] = [new OmissionReport(), 0];
      await use(async function* () {
        [omissions, keys] = [new OmissionReport(), 0];
        const onKeys = (count: number): void => void (keys += count);
        for await (const chunk of convertCapture(capture, {
          format: 'redis7',
          omissions,
          onKeys,
          isBackground: true,
        })) {
          check();
          yield chunk;
          await job.turn();
        }
      });
      logger.info({ keys, moment: capture.moment }, 'a backup is complete');
      for (const line of omissions.lines()) logger.warn({}, line);
      const { groupsWithLoss } = capture;
      if (groupsWithLoss.length > 0)
        logger.warn({}, `groups that lost data before this backup: ${groupsWithLoss.join(', ')}`);
    } finally {
      job.end();
      await capture.close();
    }
  }

  async refusal(): Promise<string | undefined> {
    const obstacle = durabilityObstacle(await this.deps.report());
    if (obstacle === undefined) return undefined;
    return `a restart would not find the saved keys: ${obstacle}. For a backup alone, use dcache backup or redis-cli --rdb`;
  }

  async save(): Promise<string | undefined> {
    const startedAtMs = Date.now();
    const savedWrites = this.deps.totals.writes;
    this.status = { ...this.status, startedAtMs };
    try {
      const write = async (rdb: () => AsyncIterable<Uint8Array>): Promise<void> => {
        // A journal may have ended while the capture was waiting for it.
        const refusal = await this.refusal();
        if (refusal !== undefined) throw new DcacheError('DISK_FULL', refusal);
        await this.replaceFile(rdb());
      };
      await this.withRdb(write, undefined, true);
      this.status = { savedAtMs: Date.now(), saves: this.status.saves + 1, savedWrites, hasFailed: false };
      return undefined;
    } catch (error) {
      this.deps.logger.error(errorFields(error), `${DUMP_FILE} was not saved`);
      this.status = { ...this.status, hasFailed: true };
      return reasonOf(error);
    } finally {
      this.status = { ...this.status, startedAtMs: undefined, lastDurationMs: Date.now() - startedAtMs };
    }
  }

  private async replaceFile(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const path = join(this.folder, DUMP_FILE);
    const temporary = `${path}.tmp`;
    const file = await open(temporary, 'w', 0o600);
    try {
      let unflushedBytes = 0;
      for await (const chunk of chunks) {
        if (unflushedBytes === 0) await requireSpace(this.folder, FLUSH_BYTES + this.deps.keptBytes());
        await file.writeFile(chunk);
        unflushedBytes += chunk.length;
        if (unflushedBytes < FLUSH_BYTES) continue;
        await file.datasync();
        unflushedBytes = 0;
      }
      await file.sync();
      await rename(temporary, path);
      await syncDir(this.folder);
    } finally {
      await file.close();
      await rm(temporary, { force: true });
    }
  }
}
