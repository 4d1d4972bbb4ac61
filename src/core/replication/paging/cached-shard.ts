/**
 * Holds the bytes of one parity shard as the XOR of a stored copy and a block in memory, either of which may be missing
 * (docs/internals/parity-on-disk.md, I210). Changes are linear, so they need only the block. The module is pure.
 */
import { assert } from '../../../base/assert.js';
import { xorWords } from '../../erasure/xor-words.js';
import { type Block, clearBlock, type SlabPool } from '../../store/segments/slab-pool.js';
import type { ShardSlots, StoredCopy } from './shard-slots.js';

/** The parity position to which a shard belongs, except while it is part of an image. */
export interface ShardOwner {
  /** The size of its shards that are only on disk, which they keep up to date. */
  diskBytes: number;
  /** Applies the deferred changes of the shard, which may free it (I111). */
  catchUp(number: number): void;
  /** Frees a shard whose stored copy is unusable. */
  onDamaged(number: number): void;
}

/** The part of ShardCache that follows the shards. */
export interface ShardRegistry {
  readonly pool: SlabPool;
  readonly slots: ShardSlots;
  /** Called when a shard has been created (1) or freed (-1). */
  onShard(shard: CachedShard, change: 1 | -1): void;
  /** Called when a shard's block has been used, added or freed. */
  onUsed(shard: CachedShard): void;
  /** Called when a shard is about to get, change or lose its stored copy. */
  onMoved(shard: CachedShard, fromFile: number | undefined, toFile: number | undefined): void;
}

/** The terms whose XOR is a shard. */
export interface ShardParts {
  readonly block: Block | undefined;
  readonly stored: StoredCopy | undefined;
}

export class CachedShard {
  readonly number: number;
  readonly sizeBytes: number;
  owner: ShardOwner | undefined = undefined;
  /** This field and the next three are read-only for other classes. */
  block: Block | undefined = undefined;
  stored: StoredCopy | undefined = undefined;
  /** Whether the block equals the stored copy, instead of being added to it. */
  isLoaded = false;
  /** It rises with each change, so that a write-back can tell whether its copy is still current. */
  version = 0;
  private readonly cache: ShardRegistry;

  /** Takes ownership of the block, and a new reference to the slot. Without either, the shard is all zeros. */
  constructor(cache: ShardRegistry, number: number, sizeBytes: number, { block, stored }: ShardParts) {
    this.cache = cache;
    this.number = number;
    this.sizeBytes = sizeBytes;
    cache.onShard(this, 1);
    this.setStored(stored && cache.slots.retain(stored));
    this.setBlock(block ?? (stored === undefined ? this.zeros() : undefined));
  }

  /** Whether it has been freed, or was found damaged while it had no owner. */
  get isGone(): boolean {
    return this.block === undefined && this.stored === undefined;
  }

  /** Whether the block has the entire shard. */
  get isWhole(): boolean {
    return this.stored === undefined || this.isLoaded;
  }

  /** The parts to read now, which prefer memory. */
  get parts(): ShardParts {
    return { block: this.block, stored: this.isLoaded ? undefined : this.stored };
  }

  /** The parts to put into an image, which prefer the disk. */
  get savedParts(): ShardParts {
    return { block: this.isLoaded ? undefined : this.block, stored: this.stored };
  }

  /** Returns the block to which the caller is about to add a change. */
  change(): Block {
    this.version++;
    if (this.isLoaded) this.setStored(undefined);
    const block = this.block ?? this.zeros();
    this.setBlock(block);
    return block;
  }

  /** Takes ownership of a block that replaces the present one, to which a change has been added. */
  replaceBlock(block: Block): void {
    this.change();
    this.setBlock(block);
  }

  /** Takes ownership of a block with the verified bytes of `stored`. The owner must have caught up. */
  onLoaded(block: Block): void {
    assert(!this.isWhole, 'a shard is loaded once');
    const changes = this.block;
    if (changes === undefined) this.isLoaded = true;
    else {
      xorWords(changes.words, 0, changes.words.length, block.words, 0);
      this.setStored(undefined);
    }
    this.setBlock(block);
  }

  /** Replaces the block by a flushed copy of the entire shard, and takes over the reference to its slot. */
  onStored(stored: StoredCopy): void {
    assert(this.isWhole && !this.isGone, 'I210 a: only a whole shard is written back');
    this.setStored(stored);
    this.setBlock(undefined);
  }

  /** Frees the block of a loaded shard. */
  unload(): void {
    assert(this.isLoaded, 'I210 a: only a block that the disk has is freed');
    this.isLoaded = false;
    this.setBlock(undefined);
  }

  /** Gives up the slot of a loaded shard, which then stays in memory until it is written back. */
  leaveSlot(): void {
    assert(this.isWhole, 'a shard is loaded before it leaves its slot');
    this.setStored(undefined);
  }

  onDamaged(): void {
    this.owner?.onDamaged(this.number);
    this.free();
  }

  /** Idempotent. */
  free(): void {
    if (this.isGone) return;
    this.version++;
    if (this.owner !== undefined && this.block === undefined) this.owner.diskBytes -= this.sizeBytes;
    this.owner = undefined;
    this.setStored(undefined);
    this.setBlock(undefined);
    this.cache.onShard(this, -1);
  }

  private zeros(): Block {
    const block = this.cache.pool.allocate(this.sizeBytes);
    clearBlock(block);
    return block;
  }

  private setStored(stored: StoredCopy | undefined): void {
    this.cache.onMoved(this, this.stored?.file, stored?.file);
    if (this.stored !== undefined) this.cache.slots.release(this.stored);
    this.stored = stored;
    this.isLoaded = false;
  }

  private setBlock(block: Block | undefined): void {
    const before = this.block;
    this.block = block;
    if (before !== undefined && before !== block) this.cache.pool.free(before);
    if (this.owner !== undefined && (before === undefined) !== (block === undefined))
      this.owner.diskBytes += block === undefined ? this.sizeBytes : -this.sizeBytes;
    this.cache.onUsed(this);
  }
}
