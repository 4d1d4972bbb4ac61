/**
 * Reads the stored copies of parity shards, a bounded number at a time (docs/internals/parity-on-disk.md, I210). It
 * loads and verifies whole shards, and reads ranges for degraded reads, which go first.
 */
import { reasonOf } from '../../../base/errors.js';
import { detach, rethrow } from '../../../base/scheduling/detach.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import type { CachedShard } from '../../../core/replication/paging/cached-shard.js';
import type { ShardCache, ShardReader, StoredRange } from '../../../core/replication/paging/shard-cache.js';
import type { StoredCopy } from '../../../core/replication/paging/shard-slots.js';
import { bytesOfWords } from '../../../core/store/holes/delta.js';
import { hashBytes } from '../../../core/store/segments/byte-hash.js';
import type { OutstandingWrite } from '../../runtime/flush-watchdog.js';
import type { ReadOutcome, ShardDisk } from './value-disk.js';

/** Each load takes a block, and each range a few threads of the pool, in which the journal must not have to wait. */
const MAX_RUNNING = { load: 4, range: 8 } as const;
/** Other nodes repeat the requests that a slow disk has not answered, so the queues need a bound. */
const MAX_WAITING = { load: 256, range: 16_384 } as const;

type ReadType = keyof typeof MAX_RUNNING;

type Outcome = ReadOutcome | { readonly reason: string };

interface Read extends OutstandingWrite {
  readonly type: ReadType;
  /** Never rejects. It resolves with the step that completes the read. */
  start(): Promise<() => void>;
  /** Fails the callbacks. If the read has started, its completion still frees its block and its slot. */
  giveUp(): void;
  /** Frees what a read holds that is never started. */
  cancel(): void;
}

export interface ShardReadsDeps {
  readonly cache: ShardCache;
  readonly disk: ShardDisk;
  readonly scheduler: Pick<Scheduler, 'soon'>;
  onDamaged(shard: CachedShard, file: number): void;
}

export class ShardReads implements ShardReader {
  /** Set while the disk hangs, so that no caller waits for it. Read-only for other classes. */
  isRefusing = false;
  /** Why the latest load has failed, or undefined if it has not. Read-only for other classes. */
  error: string | undefined;
  private readonly deps: ShardReadsDeps;
  /** The number of operations that the disk has completed, and that number when each copy was first unreadable. */
  private successes = 0;
  private isStopped = false;
  private readonly unreadableSince = new WeakMap<StoredCopy, number>();
  private readonly waiting: Record<ReadType, Set<Read>> = { load: new Set(), range: new Set() };
  /** The reads that the disk has been given, oldest first. */
  private readonly running = new Set<Read>();
  private readonly runningCounts: Record<ReadType, number> = { load: 0, range: 0 };
  private readonly loads = new Map<CachedShard, ((isDecided: boolean) => void)[]>();

  constructor(deps: ShardReadsDeps) {
    this.deps = deps;
  }

  get oldest(): OutstandingWrite | undefined {
    return this.running.values().next().value;
  }

  /** Notes that the disk has completed some other operation. */
  onDiskWorks(): void {
    this.successes++;
  }

  /** While it is set, all reads fail at once, including those that have begun. */
  setRefusing(isRefusing: boolean): void {
    this.isRefusing = isRefusing;
    if (!isRefusing) return;
    const queued = Object.values(this.waiting).flatMap((reads) => [...reads]);
    for (const reads of Object.values(this.waiting)) reads.clear();
    for (const read of queued) read.cancel();
    for (const read of [...this.running, ...queued]) read.giveUp();
  }

  load(shard: CachedShard, done: (isDecided: boolean) => void): void {
    const known = this.loads.get(shard);
    if (known !== undefined && known.length < MAX_WAITING.load) return void known.push(done);
    if (known !== undefined || !this.admits('load')) return this.deps.scheduler.soon(() => done(false));
    const callbacks = [done];
    const finish = (isDecided: boolean): void => {
      if (this.loads.get(shard) === callbacks) this.loads.delete(shard);
      for (const callback of callbacks.splice(0)) callback(isDecided);
    };
    this.loads.set(shard, callbacks);
    const start = (): Promise<() => void> => this.readShard(shard, finish);
    this.enqueue({ type: 'load', bytes: shard.sizeBytes, start, giveUp: () => finish(false), cancel: () => undefined });
  }

  readRanges(stored: StoredCopy, ranges: readonly StoredRange[], done: (isRead: boolean) => void): void {
    const { cache, scheduler } = this.deps;
    if (!this.admits('range')) return scheduler.soon(() => done(false));
    let isAwaited = true;
    const finish = (isRead: boolean): void => {
      if (!isAwaited) return;
      isAwaited = false;
      done(isRead);
    };
    const release = (): void => cache.slots.release(stored);
    const start = async (): Promise<() => void> => {
      const reads = ranges.map(({ fromWord, target }) => this.read(stored, 4 * fromWord, bytesOfWords(target)));
      const outcomes = await Promise.all(reads);
      return () => {
        release();
        finish(outcomes.every((outcome) => outcome === 'done'));
      };
    };
    // The shard may be written to another slot meanwhile.
    cache.slots.retain(stored);
    this.enqueue({ type: 'range', bytes: 0, start, giveUp: () => finish(false), cancel: release });
  }

  /** No read completes from now on. */
  stop(): void {
    this.isStopped = this.isRefusing = true;
  }

  private admits(type: ReadType): boolean {
    return !this.isRefusing && this.waiting[type].size < MAX_WAITING[type];
  }

  private async readShard(shard: CachedShard, finish: (isDecided: boolean) => void): Promise<() => void> {
    const { cache } = this.deps;
    const { stored } = shard.parts;
    if (stored === undefined) return () => finish(true);
    cache.slots.retain(stored);
    const block = cache.pool.allocate(shard.sizeBytes);
    cache.addLoading(shard.sizeBytes);
    const outcome = await this.read(stored, 0, block.bytes);
    return () => {
      cache.addLoading(-shard.sizeBytes);
      this.error = outcome === 'unreadable' ? 'a parity file cannot be read' : errorOf(outcome);
      // A worker's result would replace the block to which the copy is added.
      shard.owner?.catchUp(shard.number);
      const isWanted = shard.parts.stored === stored && this.isConclusive(stored, outcome);
      const isIntact = isWanted && outcome === 'done' && hashBytes(block.bytes, shard.sizeBytes, 0) === stored.hash;
      if (isIntact) shard.onLoaded(block);
      else cache.pool.free(block);
      if (isWanted && !isIntact) this.deps.onDamaged(shard, stored.file);
      cache.slots.release(stored);
      finish(shard.isWhole);
    };
  }

  /** I210 c: a detached volume fails like a bad sector, but fails all other operations too. */
  private isConclusive(stored: StoredCopy, outcome: Outcome): boolean {
    if (outcome !== 'unreadable') return typeof outcome === 'string';
    const since = this.unreadableSince.get(stored) ?? this.successes;
    this.unreadableSince.set(stored, since);
    return this.successes > since;
  }

  private async read(stored: StoredCopy, offset: number, target: Uint8Array): Promise<Outcome> {
    try {
      const outcome = await this.deps.disk.read(stored, offset, target);
      if (outcome === 'done') this.successes++;
      return outcome;
    } catch (error) {
      return { reason: reasonOf(error) };
    }
  }

  private enqueue(read: Read): void {
    this.waiting[read.type].add(read);
    this.startNext(read.type);
  }

  private startNext(type: ReadType): void {
    for (const read of this.waiting[type]) {
      if (this.runningCounts[type] >= MAX_RUNNING[type]) return;
      this.waiting[type].delete(read);
      this.running.add(read);
      this.runningCounts[type]++;
      detach(read.start(), rethrow, (complete) =>
        this.deps.scheduler.soon(() => {
          if (this.isStopped) return;
          this.running.delete(read);
          this.runningCounts[type]--;
          complete();
          this.startNext(type);
        }),
      );
    }
  }
}

function errorOf(outcome: Outcome): string | undefined {
  return typeof outcome === 'string' ? undefined : outcome.reason;
}
