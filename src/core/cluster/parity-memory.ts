/**
 * This module forecasts how much of a node's parity takes memory, for the status, the estimate and the check of a
 * restore. A node with a journal keeps the rest on its disk (docs/operations/sizing.md#disk). It is pure.
 */

const MIB = 1024 ** 2;
/** The cache for the parity shards on disk, per node or worker. It counts towards the memory limit. */
export const PARITY_CACHE_BYTES = 32 * MIB;
/** The first shards of a parity position are small, and stay in memory. */
const SMALL_SHARDS_BYTES = 0.3 * MIB;

export function keepsParityOnDisk(persist: string | undefined): boolean {
  return persist === 'everysec' || persist === 'always';
}

/** Returns the most memory that the shards of this many parity positions take on a node that keeps them on disk. */
export function maxParityMemoryBytes(parityPositions: number): number {
  return PARITY_CACHE_BYTES + parityPositions * SMALL_SHARDS_BYTES;
}
