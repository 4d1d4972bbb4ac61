/**
 * Checks that the data directory still has what the next start needs (docs/internals/persistence.md, I161). The owner of
 * each file does the check and rewrites what it can. This module collects what is still wrong, for the log, the status
 * and the decision whether the node has saved.
 */
import { readFile, writeFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import type { FileCheck, FileFault } from '../../actors/control/control-options.js';
import { DcacheError, reasonOf } from '../../base/errors.js';
import { errorFields, type Logger } from '../../base/log.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import type { DirectoryLock } from '../../platform/disk/directory-lock.js';
import { hasCode } from '../../platform/disk/folders.js';
import { describeFileProblems, LOST_FILES_HINT } from '../../service/reports/status/sentences.js';
import type { Persistence } from '../persistence.js';

const CHECK_INTERVAL_MS = 2_000;
/** A disk that hangs must not keep the node from stopping. */
const CHECK_TIMEOUT_MS = 10_000;
/** How long a stopping node waits for the snapshot that replaces a lost one. */
const REWRITE_WAIT_MS = 120_000;
const REWRITE_POLL_MS = 100;

export interface FileWatchDeps {
  readonly nodeId: string;
  readonly logger: Logger;
  readonly lock: Pick<DirectoryLock, 'renew' | 'release'>;
  /** Called if another node has taken a directory that replaced this node's, which must then write no more. */
  readonly onFailure: (error: unknown) => void;
  /** Checks the Raft log and its snapshot. Returns undefined until the log is open. */
  readonly checkLog: () => Promise<FileCheck> | undefined;
  readonly persistence: Pick<Persistence, 'checkFiles'> | undefined;
  /** Small files that never change once they exist. They are written again if they disappear. */
  readonly markers: readonly string[];
}

export class FileWatch {
  /** What the last check found, as one clause per file. */
  problems: readonly string[] = [];
  private readonly deps: FileWatchDeps;
  private readonly markers = new Map<string, Uint8Array>();
  private timer: NodeJS.Timeout | undefined;
  private isChecking = false;
  private isStopped = false;

  constructor(deps: FileWatchDeps) {
    this.deps = deps;
  }

  start(): void {
    this.timer = setInterval(() => this.checkInBackground(), CHECK_INTERVAL_MS).unref();
    this.checkInBackground();
  }

  stop(): void {
    this.isStopped = true;
    clearInterval(this.timer);
  }

  /** Lets the next node have the directory. Call it once all its files are closed. */
  unlock(): void {
    this.deps.lock.release();
  }

  /** Checks now, and returns the problems that a shutdown would leave. It writes lost values again, but no log. */
  async obstacles(): Promise<readonly string[]> {
    return (await this.checkInTime()).log.faults.map(describe);
  }

  /** Waits for the snapshot that replaces a lost one, which needs the running store. */
  async finishRewriting(): Promise<void> {
    const endMs = performance.now() + REWRITE_WAIT_MS;
    while ((await this.checkInTime()).log.isRewriting && performance.now() < endMs) await sleep(REWRITE_POLL_MS);
  }

  /** Rejects with DATA_CORRUPT unless the next start will find everything. Call it after the last write. */
  async requireIntact(): Promise<void> {
    const { log, values } = await this.checkInTime();
    const problems = [...log.faults, ...values].map(describe);
    if (problems.length > 0) throw new DcacheError('DATA_CORRUPT', describeFileProblems(this.deps.nodeId, problems));
  }

  private checkInBackground(): void {
    if (this.isChecking) return;
    this.isChecking = true;
    detach(
      this.check()
        .catch((error: unknown) => {
          if (!this.isStopped) this.deps.logger.warn(errorFields(error), 'the data directory could not be checked');
        })
        .finally(() => (this.isChecking = false)),
      rethrow,
    );
  }

  /** Never rejects. A check that fails or takes too long is a problem itself. */
  private async checkInTime(): Promise<Found> {
    let timer: NodeJS.Timeout | undefined;
    const overdue = new Promise<never>((_, reject) => {
      timer = setTimeout(reject, CHECK_TIMEOUT_MS, new Error(`no result within ${CHECK_TIMEOUT_MS} ms`));
    });
    try {
      return await Promise.race([this.check(), overdue]);
    } catch (error) {
      const fault = { path: 'the data directory', problem: `cannot be checked (${reasonOf(error)})`, isLost: false };
      return { log: { faults: [fault], isRewriting: false }, values: [] };
    } finally {
      clearTimeout(timer);
    }
  }

  private async check(): Promise<Found> {
    const { checkLog, persistence, markers } = this.deps;
    // The other checks write what is missing, which they must not do in another node's directory.
    await this.renewLock();
    const [log = { faults: [], isRewriting: false }, values = []] = await Promise.all([
      checkLog(),
      persistence?.checkFiles(),
      ...markers.map((path) => this.keepMarker(path)),
    ]);
    this.report([...log.faults, ...values].map(describe));
    return { log, values };
  }

  private async renewLock(): Promise<void> {
    try {
      await this.deps.lock.renew();
    } catch (error) {
      if (error instanceof DcacheError) this.deps.onFailure(error);
      throw error;
    }
  }

  private report(problems: readonly string[]): void {
    const { nodeId, logger } = this.deps;
    if (problems.some((problem) => !this.problems.includes(problem)))
      logger.error({}, `${describeFileProblems(nodeId, problems)}; ${LOST_FILES_HINT}`);
    else if (problems.length === 0 && this.problems.length > 0) logger.info({}, 'the data directory is complete again');
    this.problems = problems;
  }

  private async keepMarker(path: string): Promise<void> {
    const known = this.markers.get(path);
    try {
      const found = await readFile(path).catch((error: unknown) => {
        if (!hasCode(error, 'ENOENT')) throw error;
      });
      if (found !== undefined) return void this.markers.set(path, found);
      if (known === undefined) return;
      await writeFile(path, known, { flush: true, mode: 0o600 });
      this.deps.logger.warn({ file: path }, 'a file of the data directory was missing, and has been written again');
    } catch (error) {
      // A directory that is gone is reported with the log.
      if (known !== undefined && !hasCode(error, 'ENOENT', 'ENOTDIR'))
        this.deps.logger.warn({ file: path, ...errorFields(error) }, 'a file of the data directory cannot be checked');
    }
  }
}

interface Found {
  readonly log: FileCheck;
  readonly values: readonly FileFault[];
}

function describe({ path, problem }: FileFault): string {
  return `${path} ${problem}`;
}
