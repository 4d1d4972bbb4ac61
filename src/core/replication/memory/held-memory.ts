/**
 * Adds up the memory that a node's data side holds and has promised: the pool, the registered users and the buffers.
 * NodeMemory (node-memory.ts) relates these sums to the limit.
 */
import type { SlabPool } from '../../store/segments/slab-pool.js';
import { ShardCache } from '../paging/shard-cache.js';
import type { BacklogOwner } from '../resync/backlog-budget.js';
import type { MemorySumsCache } from '../resync/memory-sums-cache.js';
import type { ResyncNeed } from '../resync/resync-space.js';

/** A part of the data side that holds memory outside the pool and has promised more. */
export interface MemoryUser extends BacklogOwner {
  /** The memory that it holds outside the pool, and the memory that it has promised. */
  readonly sums: Pick<MemorySumsCache, 'cached' | 'now' | 'isAccurate' | 'invalidate'>;
  /** The size of its parity shards, which only remote primaries can free. */
  readonly parityBytes: number;
  /** The part of those bytes that they can free without evicting. */
  readonly cleanableParityBytes?: number;
  /** Set while segments of a resync are still to come. */
  readonly resyncNeed?: ResyncNeed | undefined;
}

export class HeldMemory {
  readonly pool: SlabPool;
  readonly shards: ShardCache;
  /** Whether cleaning and evicting parity frees memory, as of the last `allowUncounted`. Read-only for other classes. */
  countsParity = true;
  protected users: readonly MemoryUser[] = [];
  protected buffers = 0;
  /** The pool memory of the segments that are only cached. */
  protected cached = 0;
  /** The pool memory that deferred folds hold (I111 e). The fold queues maintain it. */
  foldBytes = 0;

  constructor(pool: SlabPool, shards = new ShardCache(pool)) {
    this.pool = pool;
    this.shards = shards;
  }

  /** See `ShardCache.allowUncounted`. Call it periodically. */
  allowUncounted(bytes: number): void {
    this.shards.allowUncounted(bytes);
    if (this.countsParity === this.shards.countsGrowth) return;
    this.countsParity = !this.countsParity;
    for (const { sums } of this.users) sums.invalidate();
  }

  join(user: MemoryUser): void {
    this.users = [...this.users, user];
  }

  /** Unregisters a user that holds no memory and never will again. */
  leave(user: MemoryUser): void {
    this.users = this.users.filter((other) => other !== user);
  }

  /** Whether the cached sums are accurate, for invariant checks. It costs as much as recounting everything. */
  get areSumsAccurate(): boolean {
    return this.users.every((user) => user.sums.isAccurate);
  }

  /** Records the allocation (positive) or release (negative) of a transfer or rebuild buffer. */
  addBuffer(bytes: number): void {
    this.buffers += bytes;
  }

  /** Records that pool memory has become (positive) or ceased to be (negative) that of a cached segment. */
  addCached(bytes: number): void {
    this.cached += bytes;
  }

  /** The size of all parity shards. */
  get parityBytes(): number {
    return this.users.reduce((bytes, user) => bytes + user.parityBytes, 0);
  }

  /** The part of that memory which other nodes can free by cleaning. */
  get cleanableParityBytes(): number {
    return this.users.reduce((bytes, user) => bytes + (user.cleanableParityBytes ?? 0), 0);
  }

  get bufferBytes(): number {
    return this.buffers;
  }

  /** All held memory, excluding what the pool keeps idle for reuse. It is at most the memory limit. */
  get heldBytes(): number {
    return this.pool.regionBytes + this.nonPoolBytes;
  }

  /** The held memory, plus what the limit counts for shards that are on disk (I212). */
  get countedBytes(): number {
    return this.heldBytes + this.shards.reservedBytes;
  }

  private get nonPoolBytes(): number {
    let bytes = this.buffers;
    for (const { sums } of this.users) bytes += (sums.cached ?? sums.now).heldBytes;
    return bytes;
  }

  /** The memory that is held or promised. */
  protected get usedBytes(): number {
    let bytes = this.pool.regionBytes + this.buffers + this.shards.reservedBytes;
    for (const { sums } of this.users) {
      const { heldBytes, reservedBytes } = sums.cached ?? sums.now;
      bytes += heldBytes + reservedBytes;
    }
    return bytes;
  }

  protected sumOf(name: 'deadBytes' | 'liveBytes'): number {
    let bytes = 0;
    for (const { sums } of this.users) bytes += (sums.cached ?? sums.now)[name] ?? 0;
    return bytes;
  }
}
