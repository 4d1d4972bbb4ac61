/**
 * Computes the part of a node's memory limit that is withheld from writes, so that the operations that free memory
 * never run out of it: deletes, moves, releases, and rebuilds of segments that are read or released
 * (docs/internals/storage.md).
 *
 * The unit is the segment that a partition of that size would open next. The reserve covers:
 * - for each partition held as primary or replica, the segment that cleaning moves records to, and the bytes of a
 *   release in the log;
 * - for each group whose parity the node holds, two shards, since a move may open a stripe that no other partition
 *   uses;
 * - once per node, the shards of one rebuild, and the blocks that a fold or a growing segment needs briefly;
 * - spare regions of the pool, since small blocks do not always fill them.
 */
import type { EvictionPolicy } from '../../store/reclaim/eviction-policy.js';
import type { UsableBytes } from '../../cluster/placement/layout.js';
import type { ShardCounts } from '../../cluster/placement/shard-counts.js';
import { type SegmentLayout, STANDARD_LAYOUT } from '../../store/segments/layout.js';
import { segmentCharge } from '../../store/segments/segment.js';
import { REGION_BYTES } from '../../../base/limits.js';

const UNITS_PER_PARTITION = 2.5;
const UNITS_PER_PARITY = 2;
const TRANSIENT_UNITS = 2;
const SPARE_REGIONS = 3;
/** A memory limit below this multiple of its own reserve leaves almost nothing for values. */
const MIN_RESERVES = 1.5;
const LIMIT_STEP_BYTES = 256 * 1024;
/**
 * The fraction of the memory above the reserve that growing writes leave free in a small node. Without eviction, nothing
 * else makes room for the overwrites, consumers, restores and reshapes of a full node.
 */
const SLACK_SHARE = 0.1;
const MAX_SLACK_SHARE = 0.25;
/** A splice rewrites a fragment, which takes its log entry, two segments and a parity shard. */
const REMOVAL_UNITS = 4;
/**
 * The slack of a large node. The fixed part is for logs and rebuilds, and the share for the dead records of an acting
 * primary, which cannot reuse holes. A node under `lru` frees memory on demand.
 */
const LARGE_SLACK = { bytes: 32 * 1024 * 1024, share: 1 / 25, evictingShare: 1 / 128 } as const;
/** The fraction of that slack which a reshape may borrow. */
export const RESHAPE_SLACK_SHARE = 0.75;
/**
 * The approximate fraction of the memory limit that is granted to primaries at a time, divided among all partitions.
 */
const GRANT_SHARES = { ample: 1 / 32, scarce: 1 / 128 } as const;
const MAX_GRANT_BYTES = 4 * 1024 * 1024;
const ENTRY_RESERVE_BYTES = 64 * 1024;

/** No writer adds this much between two checks of a limit. */
const NEAR_BYTES = 512 * 1024 * 1024;

/** The upper bound on a node's reported capacity in shard positions. */
const MAX_POSITIONS = 1_000;

/** The shape of a node in an RS(k, m) cluster. */
export interface NodeShape {
  readonly k: number;
  readonly m: number;
  readonly layout: SegmentLayout;
  /** During a reshape, k and m are those of the wider code, and this is the sum of those of the narrower one. */
  readonly narrowestNodes?: number | undefined;
  /** The node's shard positions. Defaults to those of a node in a new cluster, which holds every position once. */
  readonly shardCounts?: ShardCounts;
}

type HeldShape = Omit<NodeShape, 'layout'>;

function shardCountsOf({ k, m, shardCounts }: HeldShape): ShardCounts {
  return shardCounts ?? { data: k, parity: m };
}

/**
 * Returns the number of partitions that a node holds in any role: one per data position, and k per group whose parity
 * it holds.
 */
export function partitionsHeld(shape: HeldShape): number {
  const { data, parity, partitions } = shardCountsOf(shape);
  return partitions ?? data + shape.k * parity;
}

/**
 * Returns the size of the segments that a partition opens when a node is filled by k equal partitions and their m
 * parities. It does not depend on this node's number of shard positions, because a partition is only as large as the
 * other nodes of its group can hold.
 */
export function unitBytes(
  limitBytes: number,
  { k, m, layout, narrowestNodes }: Omit<NodeShape, 'shardCounts'>,
): number {
  return layout.sizeAtBytes(limitBytes / (narrowestNodes ?? k + m));
}

export function reserveBytes(limitBytes: number, shape: NodeShape): number {
  const { k, m } = shape;
  const { parity } = shardCountsOf(shape);
  const units = partitionsHeld(shape) * UNITS_PER_PARTITION + parity * UNITS_PER_PARITY + (k + m + 1) + TRANSIENT_UNITS;
  return Math.ceil(units * unitBytes(limitBytes, shape)) + SPARE_REGIONS * REGION_BYTES;
}

/** Returns about how much memory is reserved and granted for a shard position that holds this many partitions. */
export function positionReserveBytes(partitions: number, unit: number): number {
  return (partitions * (UNITS_PER_PARTITION + 1) + UNITS_PER_PARITY) * unit;
}

/** Returns the bytes above the reserve that growing writes leave free. Without a policy, it is the usual slack. */
export function slackBytes(limitBytes: number, shape: NodeShape, policy?: EvictionPolicy): number {
  const usableBytes = limitBytes - reserveBytes(limitBytes, shape);
  const maxBytes = LARGE_SLACK.bytes + usableBytes * (policy === 'lru' ? LARGE_SLACK.evictingShare : LARGE_SLACK.share);
  const share = Math.min(usableBytes * SLACK_SHARE, maxBytes);
  const minBytes = policy === 'noeviction' ? slackForRemovals(limitBytes, shape, usableBytes) : 0;
  // One partition may be larger than the others, and need a larger segment to move to.
  return Math.floor(Math.max(share, minBytes, segmentCharge(shape.layout.largestBytes) + ENTRY_RESERVE_BYTES));
}

/** Once a node is full, each partition may still open a segment for cleaning, and a removal must fit beside those. */
function slackForRemovals(limitBytes: number, shape: NodeShape, usableBytes: number): number {
  const neededBytes = (partitionsHeld(shape) + REMOVAL_UNITS) * segmentCharge(unitBytes(limitBytes, shape));
  return Math.min(neededBytes, (usableBytes - standingBytes(limitBytes, shape)) * MAX_SLACK_SHARE);
}

/** Returns the memory granted at a time to a remote primary (grants.ts), by default that of a nearly full node. */
export function defaultGrantBytes(
  limitBytes: number,
  shape: NodeShape,
  memory: keyof typeof GRANT_SHARES = 'scarce',
): number {
  const min = 1.25 * unitBytes(limitBytes, shape) + ENTRY_RESERVE_BYTES;
  return Math.min(
    MAX_GRANT_BYTES,
    Math.max(min, (limitBytes * GRANT_SHARES[memory]) / Math.max(1, partitionsHeld(shape))),
  );
}

/**
 * Returns the smallest memory limit, in steps of 256 KiB, such that it and every larger limit leave memory for values.
 * A smaller limit may also work because its segments are smaller, but some larger limit would then fail, and adding
 * memory must never be a mistake.
 */
export function minMemoryLimitBytes(shape: NodeShape): number {
  // A higher limit has larger units, up to the largest segment. Beyond that the reserve is constant.
  const settledBytes = partitionsHeld(shape) * shape.layout.largestBytes * 64;
  let min = Math.max(LIMIT_STEP_BYTES, Math.ceil(settledBytes / LIMIT_STEP_BYTES) * LIMIT_STEP_BYTES);
  while (min > LIMIT_STEP_BYTES && isSufficient(min - LIMIT_STEP_BYTES, shape)) min -= LIMIT_STEP_BYTES;
  return min;
}

/** Returns the memory limit, or the minimum if it is too low for the node's shard positions. */
export function sufficientLimitBytes(limitBytes: number, shape: NodeShape): number {
  return limitBytes === Infinity || isSufficient(limitBytes, shape) ? limitBytes : minMemoryLimitBytes(shape);
}

/**
 * Returns whether a limit need not be enforced yet, because the node could hold twice as much.
 * @param isEnforced Whether it is now, in which case the distance must be twice as large.
 */
export function isFarBelow(limitBytes: number, heldBytes: number, isEnforced: boolean): boolean {
  return limitBytes - heldBytes > (isEnforced ? 2 : 1) * Math.max(heldBytes, NEAR_BYTES);
}

/** Returns a sufficient limit under which a node holds at most `dataBytes`, unless `usedBytes` needs a higher one. */
export function limitForData(dataBytes: number, usedBytes: number, shape: NodeShape, policy: EvictionPolicy): number {
  let limitBytes = sufficientLimitBytes(Math.floor(dataBytes + reserveBytes(dataBytes, shape)), shape);
  // The reserve and the slack grow with the limit.
  for (;;) {
    const keptBytes = reserveBytes(limitBytes, shape) + slackBytes(limitBytes, shape, policy);
    // A lowered limit voids the grants, and must leave room for new ones.
    const neededBytes = Math.ceil(usedBytes + keptBytes + partitionsHeld(shape) * defaultGrantBytes(limitBytes, shape));
    if (neededBytes <= limitBytes) return limitBytes;
    limitBytes = sufficientLimitBytes(neededBytes, shape);
  }
}

/**
 * Returns how many shard positions a node has capacity for, including the reserve for each. It counts those of a node
 * in a new cluster, for which every valid limit suffices, plus as many more as fit. The extra ones are counted as
 * parity, which needs more memory. The data in them is not considered.
 */
export function mostPlaces(limitBytes: number, shape: NodeShape): number {
  if (limitBytes === Infinity) return MAX_POSITIONS;
  const { k, m } = shape;
  const held = shardCountsOf(shape);
  let [data, parity] = [Math.max(held.data, k), Math.max(held.parity, m)];
  const fits = (): boolean => isSufficient(limitBytes, { ...shape, shardCounts: { data, parity } });
  let max = Math.max(held.data + held.parity, k + m);
  while (max < MAX_POSITIONS && fits()) {
    max = data + parity;
    if (m === 0) data++;
    else parity++;
  }
  return max;
}

/**
 * Returns whether the memory limit suffices. Every partition keeps a grant and an open segment, and a pool
 * region counts in full even if barely used. With less memory, a node could be filled by reservations and hold no data.
 */
export function isSufficient(limitBytes: number, shape: NodeShape): boolean {
  const reserve = reserveBytes(limitBytes, shape);
  const standing = standingBytes(limitBytes, shape);
  return (
    limitBytes >= Math.max(MIN_RESERVES * reserve, reserve + slackBytes(limitBytes, shape) + standing + REGION_BYTES)
  );
}

/** Returns the memory of grants and open segments, which eviction does not free. */
export function standingBytes(limitBytes: number, shape: NodeShape): number {
  const partitions = partitionsHeld(shape);
  return (
    (partitions - shardCountsOf(shape).data) * defaultGrantBytes(limitBytes, shape) +
    partitions * segmentCharge(unitBytes(limitBytes, shape))
  );
}

/** Returns the memory model by which layouts are judged. Without a policy it assumes the usual slack. */
export function usableBytesWith(layout: SegmentLayout = STANDARD_LAYOUT, policy?: EvictionPolicy): UsableBytes {
  return (limitBytes, { k, m }, shardCounts) => {
    if (limitBytes === Infinity) return Infinity;
    const shape = { k, m, layout, shardCounts };
    return (
      limitBytes -
      reserveBytes(limitBytes, shape) -
      slackBytes(limitBytes, shape, policy) -
      standingBytes(limitBytes, shape)
    );
  };
}
