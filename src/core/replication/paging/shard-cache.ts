/**
 * Tracks which of a node's parity shards are in memory, in the order of their use, and how much of the memory limit
 * they take (docs/internals/parity-on-disk.md, I212). All groups share one instance. It is pure: the pager
 * (actors/ecc/disk/shard-pager.ts) moves the bytes.
 */
import { assert } from '../../../base/assert.js';
import { REGION_BYTES } from '../../../base/limits.js';
import { PARITY_CACHE_BYTES } from '../../cluster/parity-memory.js';
import type { SlabPool } from '../../store/segments/slab-pool.js';
import type { CachedShard, ShardRegistry } from './cached-shard.js';
import { ShardSlots, type StoredCopy } from './shard-slots.js';

export interface PagingRules {
  /** The memory that is set aside for the shards that may be on disk. */
  readonly cacheBytes: number;
  /** Smaller shards stay in memory. Each would leave a hole in most of its slot, and they add up to little. */
  readonly minShardBytes: number;
  readonly slotsPerFile: number;
}

export const PAGING_RULES: PagingRules = {
  cacheBytes: PARITY_CACHE_BYTES,
  minShardBytes: REGION_BYTES / 4,
  slotsPerFile: 1024,
};

/** Shards are written back while they take more than this share of the cache. */
const WRITE_BACK_SHARE = 1 / 2;
const MARGIN_SHARE = 1 / 4;

/** Some words of a stored copy. */
export interface StoredRange {
  readonly fromWord: number;
  readonly target: Int32Array;
}

/** The I/O that the pager provides. Both methods call `done` once, and never before they return. */
export interface ShardReader {
  /** `done` runs in the step in which the shard has become whole or gone, or with false if the disk does not answer. */
  load(shard: CachedShard, done: (isDecided: boolean) => void): void;
  /** Fills the targets with bytes that are not verified. */
  readRanges(stored: StoredCopy, ranges: readonly StoredRange[], done: (isRead: boolean) => void): void;
}

const NO_DISK = 'a shard is on disk only if the node has a pager';
const NO_READER: ShardReader = { load: () => assert(false, NO_DISK), readRanges: () => assert(false, NO_DISK) };

export class ShardCache implements ShardRegistry {
  readonly pool: SlabPool;
  readonly rules: PagingRules;
  readonly slots = new ShardSlots();
  /** The pager sets this field and the next. */
  reader = NO_READER;
  onGrown: () => void = () => undefined;
  /** The size of all shards that may be on disk. This field and the next five are read-only for other classes. */
  totalBytes = 0;
  /** The part of them that has a block. */
  residentBytes = 0;
  /** The memory of the blocks into which shards are being read. */
  loadingBytes = 0;
  /** The memory that the limit counts for them, and that their blocks do not use now. */
  reservedBytes = 0;
  /** The memory that their blocks use beyond what the limit counts. */
  transientBytes = 0;
  /** The most bytes of shards that the limit need not count. */
  allowedBytes = 0;
  /** The shards that have a block, least recently used first. */
  private readonly resident = new Set<CachedShard>();
  private readonly byFile = new Map<number, Set<CachedShard>>();

  constructor(pool: SlabPool, rules = PAGING_RULES) {
    this.pool = pool;
    this.rules = rules;
  }

  /** The size of the shards that are only on disk. */
  get diskBytes(): number {
    return this.totalBytes - this.residentBytes;
  }

  /** The size of the shards that the memory limit does not count. */
  get uncountedBytes(): number {
    return this.totalBytes - this.countedOf(this.totalBytes);
  }

  /** Whether the memory limit would count a further shard, and one fewer would free memory. */
  get countsGrowth(): boolean {
    return this.countedGrowthOf(1) > 0;
  }

  /** The bytes of blocks that should be written back. */
  get surplusBytes(): number {
    return this.residentBytes - WRITE_BACK_SHARE * this.rules.cacheBytes;
  }

  /** The memory for the entries that are on their way when changes stop. */
  get marginBytes(): number {
    return MARGIN_SHARE * this.rules.cacheBytes;
  }

  /** Whether further blocks need memory that the limit has not set aside. */
  get isFull(): boolean {
    const unusedBytes = this.countedOf(this.totalBytes) - this.residentBytes;
    return this.diskBytes > Math.max(0, unusedBytes) && unusedBytes < this.marginBytes;
  }

  /** Returns how much more the memory limit counts once the shards have grown by `bytes`. */
  countedGrowthOf(bytes: number): number {
    return this.countedOf(this.totalBytes + bytes) - this.countedOf(this.totalBytes);
  }

  /** Returns the part of a group's shards, which have this size, that the memory limit counts. */
  countedPartOf(bytes: number): number {
    return bytes - Math.floor(Math.min(1, this.uncountedBytes / Math.max(1, this.totalBytes)) * bytes);
  }

  /** Sets the most bytes of shards that the memory limit need not count. */
  allowUncounted(bytes: number): void {
    this.allowedBytes = bytes;
    this.recount();
  }

  /** Records that a block for a load has been allocated (positive), or handed on (negative). */
  addLoading(bytes: number): void {
    this.loadingBytes += bytes;
    this.recount();
  }

  /** The iterator follows later changes. */
  oldestFirst(): Iterable<CachedShard> {
    return this.resident;
  }

  /** The files in which shards have their stored copies. */
  get files(): readonly number[] {
    return [...this.byFile.keys()];
  }

  shardsIn(file: number): Iterable<CachedShard> {
    return this.byFile.get(file) ?? [];
  }

  onShard({ sizeBytes }: CachedShard, change: 1 | -1): void {
    if (sizeBytes < this.rules.minShardBytes) return;
    this.totalBytes += change * sizeBytes;
    this.recount();
  }

  onUsed(shard: CachedShard): void {
    if (shard.sizeBytes < this.rules.minShardBytes) return;
    const wasResident = this.resident.delete(shard);
    const isResident = shard.block !== undefined;
    if (isResident) this.resident.add(shard);
    if (isResident === wasResident) return;
    this.residentBytes += isResident ? shard.sizeBytes : -shard.sizeBytes;
    this.recount();
    if (isResident) this.onGrown();
  }

  onMoved(shard: CachedShard, fromFile: number | undefined, toFile: number | undefined): void {
    const left = fromFile === undefined ? undefined : this.byFile.get(fromFile);
    left?.delete(shard);
    if (left?.size === 0) this.byFile.delete(fromFile!);
    if (toFile !== undefined) this.byFile.set(toFile, (this.byFile.get(toFile) ?? new Set<CachedShard>()).add(shard));
  }

  private countedOf(totalBytes: number): number {
    return Math.max(Math.min(totalBytes, this.rules.cacheBytes), totalBytes - this.allowedBytes);
  }

  private recount(): void {
    const unusedBytes = this.countedOf(this.totalBytes) - this.residentBytes - this.loadingBytes;
    this.reservedBytes = Math.max(0, unusedBytes);
    this.transientBytes = Math.max(0, -unusedBytes);
  }
}
