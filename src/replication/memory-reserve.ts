/**
 * How much of a node's memory cap is held back from writes, so that what makes memory free again never lacks any: deletes, moves,
 * releases, and the rebuilding of segments that are read or released (docs/internals/storage.md).
 *
 * Counted in units of the segment that a partition of that size opens next. For each partition that a node holds, as primary or as
 * backup: the segment that cleaning moves to, and the bytes of a release in the log. For each group whose parity it holds: two
 * shards, since a move may open a stripe that nobody else uses. Once for the node: the shards of one rebuild, and the blocks that
 * a fold, or a segment that grows, takes for a moment. And regions of the pool, since small blocks do not always fill them.
 */
import { REGION_BYTES } from '../store/segments/slab-pool.js';
import type { ShardCounts } from '../cluster/placement/shard-counts.js';
import type { SegmentLayout } from '../store/segments/layout.js';
import { segmentCharge } from '../store/segments/segment.js';

const UNITS_A_PARTITION = 2.5;
const UNITS_A_PARITY = 2;
const MOMENTARY_UNITS = 2;
const SPARE_REGIONS = 3;
/** A cap below this many times its own reserve leaves next to nothing for values. */
const LEAST_RESERVES = 1.5;
const CAP_STEP_BYTES = 256 * 1024;
/** Of what lies above the reserve, writes that make the data larger leave this part free: without dead bytes cleaning costs too much. */
const SLACK_SHARE = 0.1;
/** A primary is granted about this part of the cap at a time, shared by all partitions. */
const GRANT_SHARE = 1 / 32;
const MAX_GRANT_BYTES = 4 * 1024 * 1024;
const ENTRY_ROOM_BYTES = 64 * 1024;

/** More is never said to fit. */
const MOST_PLACES = 1_000;

/** A node of a cluster of RS(k, m). */
export interface NodeShape {
  readonly k: number;
  readonly m: number;
  readonly layout: SegmentLayout;
  /** Left out: those of a node of a new cluster, which holds every position once. */
  readonly places?: ShardCounts;
}

type HeldShape = Omit<NodeShape, 'layout'>;

function placesIn({ k, m, places }: HeldShape): ShardCounts {
  return places ?? { data: k, parity: m };
}

/** Partitions that a node holds, in whatever role: one for each data position, and the k of each group whose parity it holds. */
export function partitionsHeld(shape: HeldShape): number {
  const { data, parity } = placesIn(shape);
  return data + shape.k * parity;
}

/**
 * Size of the segments that a partition opens when a node is full of k partitions of equal size and m parities of theirs. However many places
 * this node has: a partition is as large as the others of its group can hold.
 */
export function unitBytes(capBytes: number, { k, m, layout }: Omit<NodeShape, 'places'>): number {
  return layout.sizeAtBytes(capBytes / (k + m));
}

export function reserveBytes(capBytes: number, shape: NodeShape): number {
  const { k, m } = shape;
  const { parity } = placesIn(shape);
  const units = partitionsHeld(shape) * UNITS_A_PARTITION + parity * UNITS_A_PARITY + (k + m + 1) + MOMENTARY_UNITS;
  return Math.ceil(units * unitBytes(capBytes, shape)) + SPARE_REGIONS * REGION_BYTES;
}

/** Bytes above the reserve that writes which make the data larger leave free. */
export function slackBytes(capBytes: number, shape: NodeShape): number {
  const share = (capBytes - reserveBytes(capBytes, shape)) * SLACK_SHARE;
  // One partition may be larger than the others, and need a larger segment to move to.
  return Math.floor(Math.max(share, segmentCharge(shape.layout.largestBytes) + ENTRY_ROOM_BYTES));
}

/** What the primary of a partition elsewhere is granted at a time, where there is plenty (`MemoryGrant`). */
export function usualGrantBytes(capBytes: number, shape: NodeShape): number {
  const least = 1.25 * unitBytes(capBytes, shape) + ENTRY_ROOM_BYTES;
  return Math.min(MAX_GRANT_BYTES, Math.max(least, (capBytes * GRANT_SHARE) / Math.max(1, partitionsHeld(shape))));
}

/**
 * The least cap that leaves something for values, and above which every cap does, in steps of 256 KiB. A smaller one may as well where
 * its segments are smaller; but then a larger one would not, and more memory must never be the mistake.
 */
export function minMemoryLimitBytes(shape: NodeShape): number {
  // Larger caps have larger units until the largest segment is reached; from there on the reserve stays.
  const settledBytes = partitionsHeld(shape) * shape.layout.largestBytes * 64;
  let least = Math.max(CAP_STEP_BYTES, Math.ceil(settledBytes / CAP_STEP_BYTES) * CAP_STEP_BYTES);
  while (least > CAP_STEP_BYTES && isEnough(least - CAP_STEP_BYTES, shape)) least -= CAP_STEP_BYTES;
  return least;
}

/**
 * How many places a node has room for, what it has to hold back for each included: those of a node of a new cluster, for which every cap is
 * enough, and as many more as fit. These are counted as parity, which takes more. What lies in them is not looked at.
 */
export function mostPlaces(capBytes: number, shape: NodeShape): number {
  if (capBytes === Infinity) return MOST_PLACES;
  const { k, m } = shape;
  const held = placesIn(shape);
  let [data, parity] = [Math.max(held.data, k), Math.max(held.parity, m)];
  const fits = (): boolean => isEnough(capBytes, { ...shape, places: { data, parity } });
  let most = Math.max(held.data + held.parity, k + m);
  while (most < MOST_PLACES && fits()) {
    most = data + parity;
    if (m === 0) data++;
    else parity++;
  }
  return most;
}

/**
 * Grants are not taken back, every partition keeps a segment open, and a region of the pool counts in full though little of it be in use: with
 * less, a node could be full of promises, and hold nothing.
 */
export function isEnough(capBytes: number, shape: NodeShape): boolean {
  const reserve = reserveBytes(capBytes, shape);
  const partitions = partitionsHeld(shape);
  const promised =
    (partitions - placesIn(shape).data) * usualGrantBytes(capBytes, shape) +
    partitions * segmentCharge(unitBytes(capBytes, shape));
  return (
    capBytes >= Math.max(LEAST_RESERVES * reserve, reserve + slackBytes(capBytes, shape) + promised + REGION_BYTES)
  );
}
