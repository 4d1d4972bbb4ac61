/** This module defines the argument and result types of SegmentStore. */
import type { ValueCompressor } from '../../compression/value-compressor.js';
import type { OtherDbCounts } from '../../../protocol/databases.js';
import type { KeyHash } from '../index/key-hash.js';
import type { EvictionPolicy } from '../reclaim/eviction-policy.js';
import type { SegmentLayout } from './layout.js';
import type { LocationCommands } from './location-commands.js';
import type { PartitionStore } from './partition-store.js';
import type { SlabPool } from './slab-pool.js';

/** The condition that the key's newest value must meet for a change to be made. An expired value counts as absent. */
export type Condition =
  | { readonly type: 'absent' }
  | { readonly type: 'present' }
  | { readonly type: 'version'; readonly version: number };

/**
 * The result of a lookup. `expired` means that there is a value but it has expired; a miss may be returned only once
 * its removal is committed (I2).
 */
export type LookUp = 'hit' | 'miss' | 'expired';

/**
 * The counters that a store keeps in addition to its segments. They are needed to continue with a partition that other
 * nodes have written.
 */
export interface StoreCounters {
  /** The largest time that a change has carried. */
  readonly clockMs: number;
  /** How far `clockMs` is ahead of the wall clock. */
  readonly clockOffsetMs: number;
  /** The number of keys that have a value. */
  readonly keys: number;
  /** The bytes of values that have a TTL. */
  readonly expiringBytes: number;
  /** The number of large values ever started. */
  readonly largeValues: number;
  /** In ecc mode, keys whose value has a lower version have been flushed. 0 means that none has. */
  readonly liveFrom: number;
  /** The part of `keys` that is in other databases. */
  readonly otherDbKeys: OtherDbCounts;
}

export interface SegmentStoreOptions {
  readonly hash: KeyHash;
  /** The pool that the stores of a node share. The default is a private pool. */
  readonly pool?: SlabPool;
  readonly layout?: SegmentLayout;
  /**
   * An existing partition to continue with, which brings its own hash, pool and layout. The default is an empty one.
   */
  readonly partition?: PartitionStore;
  /** The counters of `partition`; zeros by default. */
  readonly state?: StoreCounters;
  /** The memory limit, counting everything. By default there is none. */
  readonly maxBytes?: number;
  readonly policy?: EvictionPolicy;
  /** Whether cleaning is finished once writes pause (`Cleaner.stepInOne`), so that it may do less until then. */
  readonly cleansWhenIdle?: boolean;
  /** The compressor, which knows the dictionaries. By default no value is compressed. */
  readonly compressor?: ValueCompressor;
  readonly maxKeyBytes?: number;
  readonly maxValueBytes?: number;
  /** Intercepts the commands between the decisions and the store that executes them, to observe or log them. */
  readonly intercept?: (store: PartitionStore) => LocationCommands;
}
