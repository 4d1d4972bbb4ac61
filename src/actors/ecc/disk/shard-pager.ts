/**
 * Moves a node's parity shards between memory and disk (docs/internals/parity-on-disk.md). It writes back the least
 * recently used ones, one batch at a time, empties and removes files, and notices when the disk fails or hangs.
 */
import { reasonOf } from '../../../base/errors.js';
import type { Logger } from '../../../base/log.js';
import { detach, rethrow } from '../../../base/scheduling/detach.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import type { CachedShard } from '../../../core/replication/paging/cached-shard.js';
import type { ShardCache } from '../../../core/replication/paging/shard-cache.js';
import { hashBytes } from '../../../core/store/segments/byte-hash.js';
import { FlushWatchdog, type OutstandingWrite } from '../../runtime/flush-watchdog.js';
import { REFUSAL_TIMEOUT_FACTOR, UNAWAITED_TIMEOUT_FACTOR, WRITE_TIMEOUT_FACTOR } from './disk-watch.js';
import { FlushWindow } from './flush-window.js';
import { ShardReads } from './shard-reads.js';
import type { DiskRules, ShardDisk } from './value-disk.js';

/** A batch has at most this share of the cache. */
const BATCH_SHARE = 1 / 8;

export type ParityPlace = 'memory' | 'disk';

export interface ShardPagerDeps {
  readonly cache: ShardCache;
  readonly disk: ShardDisk;
  readonly rules: DiskRules;
  /** Its tasks still run after the node has stopped serving, for `finish`. */
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  /** Returns whether blocks may take memory beyond the cache. */
  hasFreeMemory(): boolean;
  /** Called when `isBehind` may have changed. It may be called in the middle of a change to a partition. */
  onRoomChanged(): void;
  /** Called when the disk has failed or recovered. */
  onReportDue(): void;
  /** Called when a shard has been reset, because its stored copy was unusable. */
  onDamaged(): void;
  /** Called when batches have begun to fail, possibly for lack of the slots that only old images refer to. */
  onFailing(): void;
}

export class ShardPager {
  /** Where the shards belong. The owner sets it. */
  place: ParityPlace = 'memory';
  private readonly deps: ShardPagerDeps;
  private readonly reads: ShardReads;
  private readonly window: FlushWindow;
  private readonly watchdogs = { read: new FlushWatchdog(), write: new FlushWatchdog() };
  /** The files that have been deleted or replaced, and can be read only through their open descriptors. */
  private readonly lostFiles = new Set<number>();
  private isBusy = false;
  private isStopped = false;
  private writing: OutstandingWrite | undefined;
  /** The reason why the last batch has failed. */
  private error: string | undefined;
  /** Set once writers have had to wait for a failed batch, until one succeeds. */
  private hasBlockedWrites = false;
  private readonly batchCallbacks: (() => void)[] = [];
  private cancelRetry: (() => void) | undefined;

  constructor(deps: ShardPagerDeps) {
    const { cache, rules, logger } = deps;
    this.deps = deps;
    this.window = new FlushWindow(Math.min(rules.maxUnflushedBytes, BATCH_SHARE * cache.rules.cacheBytes));
    this.reads = cache.reader = new ShardReads({
      ...deps,
      onDamaged: (shard, file) => {
        logger.warn({ stripe: shard.number, file }, 'a parity shard on disk is corrupt: it will be rebuilt');
        shard.onDamaged();
        deps.onDamaged();
      },
    });
    cache.onGrown = () => {
      if (this.place === 'memory' || cache.surplusBytes <= 0) return;
      this.wake();
      deps.onRoomChanged();
    };
  }

  /** Whether changes must wait for the disk (I212 b). */
  get isBehind(): boolean {
    return this.deps.cache.isFull && !this.deps.hasFreeMemory();
  }

  get isHung(): boolean {
    return this.watchdogs.read.state === 'overdue' || this.watchdogs.write.state === 'overdue';
  }

  /** Whether the node has to leave its groups (I212 e). */
  get isStuck(): boolean {
    return this.isHung || this.hasBlockedWrites;
  }

  /** See `DiskWatch.mayBeHandedOver`. */
  get mayBeHandedOver(): boolean {
    return this.isHung && this.watchdogs.read.waitedMs < REFUSAL_TIMEOUT_FACTOR * this.deps.rules.overdueMs;
  }

  /** The reason why shards cannot be read or written, or undefined while the disk works. */
  get failure(): string | undefined {
    return this.isHung ? 'a read or write of parity has not completed in time' : this.error;
  }

  get isAwaitingDisk(): boolean {
    return this.writing !== undefined || this.reads.oldest !== undefined;
  }

  /** Whether shards have their stored copies in files that the next start will not find. */
  get usesLostFiles(): boolean {
    return this.lostFiles.size > 0 && this.deps.cache.files.some((file) => this.lostFiles.has(file));
  }

  /** Notes that the disk has completed a write. */
  onDiskWorks(): void {
    this.reads.onDiskWorks();
  }

  onFileLost(file: number): void {
    this.lostFiles.add(file);
    this.wake();
  }

  /** Returns undefined unless the cache is full. Otherwise it resolves once a batch has ended, even if that has failed. */
  whenWrittenBack(): Promise<void> | undefined {
    if (!this.isBusy || this.error !== undefined || !this.deps.cache.isFull) return undefined;
    return new Promise((resolve) => this.batchCallbacks.push(resolve));
  }

  /** Continues as an earlier process that had parity on disk, until the setting is known. */
  resume(): void {
    this.place = 'disk';
    this.deps.cache.allowUncounted(Infinity);
    this.wake();
  }

  /** Call it periodically, once the images that refer to the files have been read. */
  step(): void {
    const { cache, disk, logger } = this.deps;
    if (this.isStopped) return;
    this.watch();
    for (const file of cache.slots.takeUnusedFiles()) {
      this.lostFiles.delete(file);
      detach(disk.remove(file), (error) => logger.warn({ file, reason: reasonOf(error) }, 'a parity file stays'));
    }
    if (cache.slots.hasFiles || (this.place === 'disk' && cache.surplusBytes > 0)) this.wake();
    else this.setError(undefined);
  }

  /** Stops once no shard depends on a lost file (I161). Rejects if some still do. */
  async finish(): Promise<void> {
    while (this.usesLostFiles && this.isBusy && this.error === undefined && !this.isStopped)
      await new Promise<void>((resolve) => this.batchCallbacks.push(resolve));
    this.stop();
    if (this.usesLostFiles) throw new Error(`parity is in a file that was deleted (${this.error ?? 'not moved yet'})`);
  }

  /** From now on shards stay as they are, so that images can be written from them. */
  stop(): void {
    this.isStopped = true;
    this.reads.stop();
    this.cancelRetry?.();
    for (const callback of this.batchCallbacks.splice(0)) callback();
  }

  private watch(): void {
    const { rules, scheduler } = this.deps;
    const before = [this.failure, this.isStuck];
    const check = (watchdog: FlushWatchdog, operation: OutstandingWrite | undefined, factor: number): void => {
      watchdog.check(operation, factor * rules.overdueMs, scheduler.nowMs());
      // Only the operation that was overdue has been seen before.
      if (watchdog.waitedMs === 0 && watchdog.state === 'overdue') watchdog.reset();
    };
    check(this.watchdogs.read, this.reads.oldest, WRITE_TIMEOUT_FACTOR);
    check(this.watchdogs.write, this.writing, UNAWAITED_TIMEOUT_FACTOR);
    this.hasBlockedWrites = this.error !== undefined && (this.hasBlockedWrites || this.isBehind);
    const readsHang = this.watchdogs.read.state === 'overdue';
    if (readsHang !== this.reads.isRefusing) this.reads.setRefusing(readsHang);
    if (this.failure !== before[0] || this.isStuck !== before[1]) this.report();
  }

  private setError(error: unknown): void {
    const reason = error === undefined ? undefined : reasonOf(error);
    if (reason === this.error) return;
    if (this.error === undefined) this.deps.onFailing();
    this.error = reason;
    this.hasBlockedWrites &&= reason !== undefined;
    this.report();
  }

  private report(): void {
    const { logger } = this.deps;
    const { failure: reason } = this;
    if (reason === undefined) logger.info({}, 'parity is written to the disk again');
    else logger.error({ reason }, 'parity cannot be kept on the disk');
    this.deps.onReportDue();
  }

  private wake(delayMs = 0): void {
    const { scheduler } = this.deps;
    if (this.isBusy || this.isStopped) return;
    this.isBusy = true;
    if (delayMs === 0) scheduler.nextIteration(() => this.loadBatch());
    else this.cancelRetry = scheduler.after(delayMs, () => this.loadBatch());
  }

  private readonly isWritable = (file: number): boolean => !this.lostFiles.has(file) && !this.deps.disk.isShared(file);

  /** Returns the shards that should leave their slots, and then those that should leave memory. */
  private nextBatch(): readonly CachedShard[] {
    const { cache } = this.deps;
    const batch = new Set<CachedShard>();
    let bytes = 0;
    const isFullWith = (shard: CachedShard): boolean => {
      if (!batch.has(shard)) bytes += shard.sizeBytes;
      batch.add(shard);
      return bytes >= this.window.bytes;
    };
    if (this.place === 'disk') {
      for (const shard of cache.oldestFirst()) {
        if (cache.surplusBytes <= 0) break;
        if (shard.isLoaded) shard.unload();
        else if (isFullWith(shard)) return [...batch];
      }
    }
    for (const file of cache.files.filter(this.isToEmpty()))
      for (const shard of cache.shardsIn(file)) if (isFullWith(shard)) return [...batch];
    return [...batch];
  }

  private isToEmpty(): (file: number) => boolean {
    if (this.place === 'memory') return () => true;
    const sparse = this.deps.cache.slots.fileToDrain(this.isWritable);
    return (file) => file === sparse || this.lostFiles.has(file);
  }

  private loadBatch(): void {
    if (this.isStopped) return;
    const batch = this.nextBatch();
    if (batch.length === 0) return this.endBatch('idle');
    let left = batch.length;
    const onDecided = (): void => {
      if (--left === 0) this.writeBatch(batch);
    };
    for (const shard of batch) {
      if (shard.isWhole) onDecided();
      else this.reads.load(shard, onDecided);
    }
  }

  private writeBatch(batch: readonly CachedShard[]): void {
    const { cache, disk, scheduler } = this.deps;
    if (this.isStopped) return;
    for (const shard of batch) shard.owner?.catchUp(shard.number);
    const whole = batch.filter(({ isWhole, isGone }) => isWhole && !isGone);
    const outcome = batch.every(({ isWhole }) => isWhole) ? 'done' : 'failed';
    if (outcome === 'failed') this.setError(this.reads.error ?? this.error);
    for (const shard of whole) shard.leaveSlot();
    if (this.place === 'memory' || whole.length === 0) return this.endBatch(outcome);
    const writes = whole.map((shard) => {
      const [block, { version }] = [shard.block!, shard];
      cache.pool.pin(block);
      const slot = cache.slots.allocate(cache.rules.slotsPerFile, this.isWritable);
      const stored = { ...slot, sizeBytes: shard.sizeBytes, hash: hashBytes(block.bytes, shard.sizeBytes, 0) };
      return { shard, version, block, stored, bytes: block.bytes };
    });
    const bytes = whole.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    const startedAtMs = scheduler.nowMs();
    const finish = (error?: unknown): void => {
      if (this.isStopped) return;
      this.writing = undefined;
      for (const { shard, version, block, stored } of writes) {
        if (error === undefined && shard.version === version) shard.onStored(stored);
        else cache.slots.release(stored);
        cache.pool.unpin(block);
      }
      if (error !== undefined) {
        this.setError(error);
        return this.endBatch('failed');
      }
      this.window.onFlushed(bytes, scheduler.nowMs() - startedAtMs);
      this.onDiskWorks();
      this.endBatch(outcome);
    };
    this.writing = { bytes };
    const written = disk.write(writes).then(
      () => undefined,
      (error: unknown) => error ?? 'unknown error',
    );
    detach(written, rethrow, (error) => scheduler.soon(() => finish(error)));
  }

  private endBatch(outcome: 'idle' | 'done' | 'failed'): void {
    this.isBusy = false;
    if (outcome !== 'failed') this.setError(undefined);
    if (outcome !== 'idle') this.wake(outcome === 'failed' ? this.deps.rules.flushIntervalMs : 0);
    this.deps.onRoomChanged();
    for (const callback of this.batchCallbacks.splice(0)) callback();
  }
}
