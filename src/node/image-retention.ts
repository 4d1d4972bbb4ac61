/**
 * Decides what becomes of the files that a node found on its disk at start. They are deleted for good only once the cluster has
 * served every group for a while. If a group loses data without having used them, they are set aside for the operator.
 */
import { reasonOf } from '../base/errors.js';
import { errorFields, type Logger } from '../base/log.js';
import { QuarantineDir } from '../platform/disk/quarantine-dir.js';
import type { ValueFolder } from '../platform/disk/value-folder.js';

const CHECK_MS = 250;

export interface ImageRetentionDeps {
  readonly dataFolder: string;
  readonly values: ValueFolder;
  readonly logger: Logger;
  /** Returns whether the node knows of no group that lacks members. */
  readonly isClusterServing: () => boolean;
  /** How long `isClusterServing` must hold: several times what the Raft leader needs to notice a missing node. */
  readonly settleMs: number;
}

export class ImageRetention {
  private readonly deps: ImageRetentionDeps;
  private readonly folder: QuarantineDir;
  private state: 'new' | 'pending' | 'released' | 'kept' = 'new';
  private servingSinceMs: number | undefined;
  private timer: NodeJS.Timeout | undefined;
  private work = Promise.resolve();

  constructor(deps: ImageRetentionDeps) {
    this.deps = deps;
    this.folder = new QuarantineDir(deps.dataFolder);
  }

  /** Returns whether an earlier process deleted files without learning that the cluster can do without them. */
  hasUndecidedFiles(): Promise<boolean> {
    return this.folder.hasPending();
  }

  /**
   * Must be called after this process has taken ownership of the data directory and before any file is removed.
   * Idempotent.
   */
  hold(): void {
    if (this.state !== 'new') return;
    const { values, logger } = this.deps;
    this.state = 'pending';
    values.shards.shareAll();
    this.timer = setInterval(() => this.check(), CHECK_MS).unref();
    this.enqueue(async () => {
      for (const folder of await this.folder.kept()) {
        logger.warn(
          { folder },
          'value files that were set aside still use disk space; remove them when they are no longer needed',
        );
      }
      await this.folder.hold(await values.files());
    });
  }

  /** @param reason Completes the sentence "files of values are set aside, because ...". */
  keep(reason: string): void {
    this.hold();
    if (this.state === 'kept') return;
    const { values, logger } = this.deps;
    this.state = 'kept';
    values.shards.shareAll();
    clearInterval(this.timer);
    const kept = this.work.then(async () => {
      let folders = await this.folder.keep();
      if (folders.length === 0) {
        await this.folder.holdOrCopy(await values.files());
        folders = await this.folder.keep();
      }
      for (const folder of folders)
        logger.warn({ folder }, `value files are set aside instead of deleted, because ${reason}`);
    });
    this.enqueue(() => kept);
    const refuse = (error: unknown): never => {
      const remedy = `move them out of ${values.path} or free disk space, and restart the node`;
      throw new Error(`value files could not be set aside (${reasonOf(error)}): ${remedy}`, { cause: error });
    };
    values.allowRemovalsAfter(kept.catch(refuse));
  }

  /** Stops checking, and resolves when all queued work is done. */
  stop(): Promise<void> {
    clearInterval(this.timer);
    return this.work;
  }

  /** Frees the space immediately if the node has served. It is used when the node is about to write new images. */
  releaseIfServed(): Promise<void> {
    if (this.state === 'pending' && this.servingSinceMs !== undefined) this.release();
    return this.work;
  }

  private check(): void {
    const { isClusterServing, settleMs } = this.deps;
    if (!isClusterServing()) this.servingSinceMs = undefined;
    else if (performance.now() - (this.servingSinceMs ??= performance.now()) >= settleMs) this.release();
  }

  private release(): void {
    this.state = 'released';
    clearInterval(this.timer);
    this.enqueue(() => this.folder.release());
  }

  /** A failure of the task is only logged. */
  private enqueue(task: () => Promise<void>): void {
    const { values, logger } = this.deps;
    this.work = this.work.then(task).catch((error: unknown) => {
      logger.warn({ ...errorFields(error), folder: this.folder.path }, 'value files cannot be set aside');
    });
    values.allowRemovalsAfter(this.work);
  }
}
