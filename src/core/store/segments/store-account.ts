/** Accounts for the memory of a segment store, for its statistics in raft mode. */
import type { SegmentStore } from './segment-store.js';

/**
 * A breakdown of a store's memory in bytes. Typed arrays are counted exactly, by their allocated size. The objects
 * around them (one per segment and one per index bucket) are estimated with constants.
 */
interface StoreAccount {
  /** The number of keys with a value, including expired keys that have not been removed yet. */
  readonly keys: number;
  /** The number of index entries: keys, and fragments of large values. */
  readonly entries: number;
  /** The size of the indexed records, including headers and padding. */
  readonly liveBytes: number;
  /** The part of `liveBytes` in fragments of values whose head is not written yet. */
  readonly headlessBytes: number;
  /** The size of the dead records in segments that have not been cleaned yet. */
  readonly deadBytes: number;
  /** The memory in segments after their last record. */
  readonly unusedBytes: number;
  /** The memory of the segments' bitmaps and objects, and of the ghost queue. */
  readonly tableBytes: number;
  readonly indexBytes: number;
  /** The blocks of released segments that readers still pin. */
  readonly lingeringBytes: number;
  /** Pool memory that belongs to no segment. It is either untouched or kept for the next segment. */
  readonly idleBytes: number;
  /** The sum of all: live + dead + unused + table + index + lingering + idle. */
  readonly totalBytes: number;
  /** The amount that is compared with the memory limit `maxBytes`. */
  readonly chargedBytes: number;
}

/**
 * Adds up the memory of one store. If stores share a pool, `lingeringBytes` and `idleBytes` are those of the whole
 * pool.
 */
export function accountOf(store: SegmentStore): StoreAccount {
  const partition = store.partition;
  const { heldBytes: memoryBytes, length: lengths } = partition.table.raw;
  const tableBytes = partition.table.overheadBytes;
  const { pool } = store;
  const liveBytes = partition.table.liveBytes;
  const indexBytes = partition.index.heldBytes;
  const lingeringBytes = pool.lingeringBytes;
  const idleBytes = pool.slabBytes - pool.blockBytes;
  return {
    keys: store.values.keyCount,
    entries: partition.index.size,
    liveBytes,
    headlessBytes: partition.headless.bytes,
    deadBytes: lengths - liveBytes,
    unusedBytes: memoryBytes - lengths,
    tableBytes,
    indexBytes,
    lingeringBytes,
    idleBytes,
    totalBytes: memoryBytes + tableBytes + indexBytes + lingeringBytes + idleBytes,
    chargedBytes: store.limiter.chargedBytes,
  };
}
