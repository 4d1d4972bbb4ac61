/**
 * This module computes the memory that shard positions take on a node (docs/internals/placement.md). It is pure.
 *
 * A data position takes its records and its index. A parity position takes the indexes of all k partitions, and shards
 * as large as the records of one. A node that keeps its parity on disk counts only a part of those shards (I212).
 */
import type { ParityDisk } from '../leases/heartbeat.js';

export type ShardKind = 'data' | 'parity';
export type PositionCounts = Readonly<Record<ShardKind, number>>;

export const NO_POSITIONS: PositionCounts = { data: 0, parity: 0 };

/** The sizes of a group's positions. */
export interface PositionSizes {
  /** The records of a data position, and the shards of a parity position. */
  readonly recordBytes: number;
  readonly dataIndexBytes: number;
  readonly parityIndexBytes: number;
}

/** It is the same for all positions, because keys are spread evenly. */
export interface PositionShape {
  readonly k: number;
  /**
   * The share of a data position that is its index. By default it is 0, so that all positions have one size, which is
   * close enough while parity is in memory.
   */
  readonly indexShare?: number | undefined;
}

/** The index of a smaller data position is mostly empty, and says nothing about its share in a full one. */
const MIN_SAMPLE_BYTES = 1024 * 1024;

/** Returns `PositionShape.indexShare` for an average data position of these sizes. */
export function indexShareOf(recordBytes: number, indexBytes: number): number {
  return recordBytes >= MIN_SAMPLE_BYTES ? indexBytes / (recordBytes + indexBytes) : 0;
}

/** @param positionBytes The size of a data position with its index. */
export function sizesAt(positionBytes: number, { k, indexShare = 0 }: PositionShape): PositionSizes {
  const dataIndexBytes = indexShare * positionBytes;
  return { recordBytes: positionBytes - dataIndexBytes, dataIndexBytes, parityIndexBytes: k * dataIndexBytes };
}

export function hasParityDisks(nodes: ReadonlyMap<unknown, { readonly parityDisk?: ParityDisk | undefined }>): boolean {
  return [...nodes.values()].some(({ parityDisk }) => parityDisk !== undefined);
}

/** Returns how much of the shards of a node's parity positions does not count towards its memory limit. */
export function bytesOnDisk(disk: ParityDisk | undefined, parityPositions: number, shardBytes: number): number {
  if (disk === undefined) return 0;
  return Math.max(0, Math.min(disk.maxBytes, shardBytes - residentBytes(disk, parityPositions)));
}

/** Returns the memory of a node whose positions all have these sizes. */
export function memoryOf(disk: ParityDisk | undefined, { data, parity }: PositionCounts, sizes: PositionSizes): number {
  const { recordBytes, dataIndexBytes, parityIndexBytes } = sizes;
  const bytes = data * (recordBytes + dataIndexBytes) + parity * (recordBytes + parityIndexBytes);
  return bytes - bytesOnDisk(disk, parity, parity * recordBytes);
}

/** Inverts `memoryOf`: returns the size of a data position at which the node's positions take `usableBytes`. */
export function maxPositionBytes(
  disk: ParityDisk | undefined,
  counts: PositionCounts,
  shape: PositionShape,
  usableBytes: number,
): number {
  const sizes = sizesAt(1, shape);
  const allShare = memoryOf(undefined, counts, sizes);
  const inMemory = usableBytes / allShare;
  if (disk === undefined) return inMemory;
  const leftBytes = usableBytes - residentBytes(disk, counts.parity);
  if (leftBytes <= 0) return inMemory;
  const onDisk = leftBytes / Math.max(0, allShare - counts.parity * sizes.recordBytes);
  return Math.min(Math.max(inMemory, onDisk), (usableBytes + disk.maxBytes) / allShare);
}

/** Counts the positions of each node. Nodes with none are omitted. */
export function countPositions<Id extends string>(
  groups: readonly { readonly k: number; readonly holders: readonly Id[] }[],
  isCounted: (nodeId: Id, group: number) => boolean = () => true,
): Map<Id, PositionCounts> {
  const counts = new Map<Id, PositionCounts>();
  for (const [i, { k, holders }] of groups.entries()) {
    for (const [position, nodeId] of holders.entries())
      if (isCounted(nodeId, i)) counts.set(nodeId, plus(counts.get(nodeId) ?? NO_POSITIONS, kindOf(position, k)));
  }
  return counts;
}

export function kindOf(position: number, k: number): ShardKind {
  return position < k ? 'data' : 'parity';
}

export function plus({ data, parity }: PositionCounts, kind: ShardKind, added = 1): PositionCounts {
  return kind === 'data' ? { data: data + added, parity } : { data, parity: parity + added };
}

export function totalOf({ data, parity }: PositionCounts): number {
  return data + parity;
}

function residentBytes({ cacheBytes, smallShardBytes }: ParityDisk, parityPositions: number): number {
  return cacheBytes + parityPositions * smallShardBytes;
}
