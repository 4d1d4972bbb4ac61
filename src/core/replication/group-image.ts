/**
 * Defines a group image: everything that a node held of one group when it was stopped, detached from its roles. The
 * image is written to disk (image-codec.ts), and the next process holds it until the map decides how it can be used
 * (docs/internals/persistence.md, I29). An image owns its memory.
 */
import type { ClusterId, Incarnation, NodeId } from '../../base/ids.js';
import { formerMember, type Group, type GroupMember, shardPositionOf } from '../cluster/map/cluster-map.js';
import type { PartitionStore } from '../store/segments/partition-store.js';
import type { EntryHeader } from './codecs/entry-codec.js';
import type { DetachedShards } from './detached-shards.js';
import type { ImageHistory } from './image-history.js';
import type { LogEntry } from './messages.js';
import type { ParityShards } from './parity-shards.js';
import type { SegmentCandidates } from './resync/segment-candidates.js';

/** A partition's state, in the form in which a replica holds it. */
export interface PartitionImage {
  readonly position: number;
  /** The state at `appliedIndex`. */
  readonly store: PartitionStore;
  readonly appliedIndex: number;
  /** The epoch of the entry at `appliedIndex`. */
  readonly appliedEpoch: number;
  readonly header: EntryHeader;
  /** The entries after `appliedIndex`. They may have been acknowledged and committed. */
  readonly entries: readonly LogEntry[];
}

/** The state that a node's roles in a group leave behind. */
export interface GroupHoldings {
  readonly group: number;
  readonly shardPosition: number;
  /** The group's log starts at that time. */
  readonly logStarts: readonly number[];
  /**
   * The incarnations for which this image has everything that they acknowledged. If empty, the image holds only bytes
   * that a learner need not be sent.
   */
  readonly incarnations: readonly Incarnation[];
  /** Whether the node had handed the group over, so that k other nodes were in sync without it (I35). */
  readonly hasDeparted?: boolean;
  readonly partitions: readonly PartitionImage[];
  readonly parity: DetachedShards;
  readonly retained: SegmentCandidates;
}

/** Identifies the node and shard position that an image belongs to. */
export interface ImageHead extends Pick<GroupHoldings, 'group' | 'shardPosition' | 'logStarts'> {
  readonly clusterId: ClusterId;
  readonly nodeId: NodeId;
  /** The index up to which the map was applied. Earlier maps are history that a node replays at startup. */
  readonly mapIndex: number;
}

/** The name by which the journal marks the point among its records at which an image was taken. */
export interface CutName {
  readonly incarnation: number;
  readonly serial: number;
}

export interface GroupImage extends GroupHoldings, ImageHead {
  readonly history: ImageHistory;
  /** Set for an image that was taken while its node was running. Its file lists no incarnations; the journal does. */
  readonly cut?: CutName | undefined;
}

/** A running node's state of a group, all of it committed. It is borrowed for the current event-loop iteration. */
export interface LiveHoldings extends Pick<GroupHoldings, 'partitions'> {
  readonly parity: ParityShards | undefined;
}

/** Returns the data positions of the partitions of which the holder of a shard position is a member. */
export function heldPositions({
  shardPosition,
  logStarts,
}: Pick<ImageHead, 'shardPosition' | 'logStarts'>): readonly number[] {
  return shardPosition < logStarts.length ? [shardPosition] : logStarts.map((_, position) => position);
}

/**
 * Returns whether it is still undecided if `self` will resume one of the image's incarnations.
 * @param group The group as of `mapIndex`.
 */
export function isUndecided(image: GroupImage, group: Group, mapIndex: number, self: GroupMember): boolean {
  // A learner may have been declared complete, and be promoted after its process has exited.
  const named = [...group.inSync, ...group.joining].find(({ nodeId }) => nodeId === self.nodeId)?.incarnation;
  if (named === self.incarnation) return false;
  const candidates = [named, formerMember(group, self.nodeId)?.incarnation];
  return mapIndex < image.mapIndex || image.incarnations.some((incarnation) => candidates.includes(incarnation));
}

/**
 * Returns the name by which a journal refers to the image. A shutdown image is named by its last incarnation and serial
 * 0 (I36).
 */
export function nameOf({ cut, incarnations }: GroupImage): CutName {
  return cut ?? { incarnation: incarnations.at(-1) ?? 0, serial: 0 };
}

/**
 * Returns whether the image is for its node's current shard position, and none of its partitions has restarted empty
 * since.
 */
export function fitsPosition(image: GroupImage, group: Group): boolean {
  return shardPositionOf(group, image.nodeId) === image.shardPosition && !hasRestartedEmpty(image, group);
}

/** Returns whether a partition in the image has restarted empty since the image was taken. */
export function hasRestartedEmpty(image: ImageHead, group: Group): boolean {
  return heldPositions(image).some((position) => group.logStarts[position] !== image.logStarts[position]);
}

/** Returns the memory that the image holds. */
export function heldBytesOf({ partitions, parity, retained }: GroupHoldings): number {
  let bytes = retained.heldBytes;
  for (const { shard } of parity.shards) bytes += shard.block?.bytes.length ?? 0;
  for (const { store } of partitions)
    bytes += store.index.heldBytes + store.table.overheadBytes + store.table.raw.heldBytes;
  return bytes;
}

/** Frees the image's memory. */
export function freeImage({
  partitions,
  parity,
  retained,
}: Pick<GroupHoldings, 'partitions' | 'parity' | 'retained'>): void {
  for (const { store } of partitions) store.clear();
  for (const { shard } of parity.shards) shard.free();
  retained.clear();
}
