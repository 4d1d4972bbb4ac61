/**
 * All that a node held of one group when it was stopped, taken out of its roles: what is written to its disk (image-codec.ts), and what the next
 * process has until the map says what that is good for (docs/internals/replication.md, I29). An image owns the memory in it.
 */
import type { ClusterId, Incarnation, NodeId } from '../base/ids.js';
import { formerMember, type Group, type GroupMember, shardPositionOf } from '../cluster/map/cluster-map.js';
import type { PartitionStore } from '../store/segments/partition-store.js';
import type { SlabPool } from '../store/segments/slab-pool.js';
import type { EntryHeader } from './entry-codec.js';
import type { LogEntry } from './messages.js';
import type { LooseShards } from './parity-shards.js';
import type { SegmentCandidates } from './reusable-segments.js';

/** As a backup has it. */
export interface PartitionImage {
  readonly position: number;
  /** The state at `appliedIndex`. */
  readonly store: PartitionStore;
  readonly appliedIndex: number;
  /** Of the entry at `appliedIndex`. */
  readonly appliedEpoch: number;
  readonly header: EntryHeader;
  /** Behind it. They may have been acknowledged, and be committed. */
  readonly entries: readonly LogEntry[];
}

/** What the roles in a group leave. */
export interface GroupHoldings {
  readonly group: number;
  readonly place: number;
  /** Of the group, then. */
  readonly logStarts: readonly number[];
  /** Of which this is all that they have acknowledged. None: there are only bytes, which a learner need not be sent. */
  readonly lives: readonly Incarnation[];
  /** The node had handed the group over, so k others were in sync without it (I35). */
  readonly hasDeparted?: boolean;
  readonly partitions: readonly PartitionImage[];
  readonly parity: LooseShards;
  readonly kept: SegmentCandidates;
}

/** Whose place an image is of. */
export interface ImageHead extends Pick<GroupHoldings, 'group' | 'place' | 'logStarts'> {
  readonly clusterId: ClusterId;
  readonly nodeId: NodeId;
  /** Up to which the map was applied: maps before it are history, which a node goes through when it starts. */
  readonly mapIndex: number;
}

/** By which the journal says where among its records an image was cut. */
export interface CutName {
  readonly life: number;
  readonly serial: number;
}

export interface GroupImage extends GroupHoldings, ImageHead {
  /** Of one that was cut while its node ran. Its file names no lives: the journal does. */
  readonly cut?: CutName | undefined;
}

/** What a node holds of a group while it runs, all of it committed. Borrowed for the turn. */
export type LiveHoldings = Pick<GroupHoldings, 'partitions' | 'parity'>;

/** Data positions that the holder of a place is a member of. */
export function heldPositions({ place, logStarts }: Pick<ImageHead, 'place' | 'logStarts'>): readonly number[] {
  return place < logStarts.length ? [place] : logStarts.map((_, position) => position);
}

/** Whether it is still open if `self` will go on with a life of the image. @param group as of `mapIndex` */
export function isUndecided(image: GroupImage, group: Group, mapIndex: number, self: GroupMember): boolean {
  // A learner may have been declared, and be promoted after its end.
  const named = [...group.inSync, ...group.joining].find(({ nodeId }) => nodeId === self.nodeId)?.incarnation;
  if (named === self.incarnation) return false;
  const candidates = [named, formerMember(group, self.nodeId)?.incarnation];
  return mapIndex < image.mapIndex || image.lives.some((life) => candidates.includes(life));
}

/** Returns the name by which a journal refers to the image. A shutdown image has the last of its lives, and serial 0 (I36). */
export function nameOf({ cut, lives }: GroupImage): CutName {
  return cut ?? { life: lives.at(-1) ?? 0, serial: 0 };
}

/** Whether it is of the place that its node has now, and of nothing that has begun empty since. */
export function fitsPosition(image: GroupImage, group: Group): boolean {
  return shardPositionOf(group, image.nodeId) === image.place && !hasRestartedEmpty(image, group);
}

/** Whether a partition in the image has started empty since the image was cut. */
export function hasRestartedEmpty(image: ImageHead, group: Group): boolean {
  return heldPositions(image).some((position) => group.logStarts[position] !== image.logStarts[position]);
}

/** Memory that is in it. */
export function heldBytesOf({ partitions, parity, kept }: GroupHoldings): number {
  let bytes = kept.heldBytes;
  for (const { block } of parity.shards) bytes += block.bytes.length;
  for (const { store } of partitions) {
    bytes += store.index.heldBytes + store.table.overheadBytes;
    for (const segment of store.table.all()) bytes += segment.heldBytes;
  }
  return bytes;
}

/** Gives its memory back. */
export function discard(
  { partitions, parity, kept }: Pick<GroupHoldings, 'partitions' | 'parity' | 'kept'>,
  pool: SlabPool,
): void {
  for (const { store } of partitions) store.clear();
  for (const { block } of parity.shards) pool.free(block);
  kept.clear();
}
