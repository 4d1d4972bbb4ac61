/**
 * Forecasts the memory of each node during a reshape, by replaying its migrations on the sizes that the nodes report
 * (docs/internals/reshaping.md). Pure.
 *
 * It assumes that data is even within a partition, that a target is full before its switch, and that the parity and
 * indexes of a source are freed only with its last slot. Dead bytes count as data, although they are not copied. Parity
 * shards count only as far as a node does not keep them on disk.
 */
import type { NodeId } from '../../../base/ids.js';
import { evenRange, SLOT_COUNT, type SlotRange } from '../../../base/slots.js';
import type { Code } from '../../cluster/code-layout.js';
import type { ParityDisk, PositionLoad } from '../../cluster/leases/heartbeat.js';
import { type ClusterMap, groupOf, kOf, type Shape } from '../../cluster/map/cluster-map.js';
import type { Observations } from '../../cluster/map/observations.js';
import { shareOfSlots, slotTableOf } from '../../cluster/map/slot-table.js';
import { sortedNodeIds } from '../../cluster/default-layout.js';
import { bytesOnDisk } from '../../cluster/placement/position-memory.js';
import { finishedGroups, owningGroups, widestCodeOf } from '../../cluster/reshape/reshape.js';
import type { MemoryForecast, MemoryModel, NodeForecast } from '../../cluster/reshape/shape-plan.js';
import type { SegmentLayout } from '../../store/segments/layout.js';
import { HEADROOM_SHARE } from './address-space.js';
import {
  defaultGrantBytes,
  isSufficient,
  minMemoryLimitBytes,
  mostPlaces,
  type NodeShape,
  positionReserveBytes,
  reserveBytes,
  RESHAPE_SLACK_SHARE,
  slackBytes,
  unitBytes,
} from './memory-reserve.js';

/** A limit must rise by more than the shortfall, because the slack, the grants and the number of groups rise with it. */
const LIMIT_PER_MISSING_BYTE = 1.25;
/**
 * A group takes more than its records while it is filled: its logs hold the batches in flight, and parity holders keep
 * raw segments until they fold them. The margin for that is a share of the duplicates, and some segments.
 */
const MARGIN_SHARE = 1 / 8;
const MARGIN_UNITS = 8;

export function reshapeMemory(layout: SegmentLayout): MemoryModel {
  return {
    maxPartitionBytes: layout.addressBytes * (1 - HEADROOM_SHARE),
    capacity: (limitBytes, code) => mostPlaces(limitBytes || Infinity, { ...code, layout }),
    forecast: (map, to, observed) => forecast(map, to, observed, layout),
  };
}

interface ReplayedGroup {
  readonly holders: readonly NodeId[];
  /** The slots that its shape assigns to each partition. */
  readonly partitions: readonly SlotRange[];
  readonly slots: SlotRange;
  readonly movedBelow: number;
}

/** The cost of one shard position. */
interface Position {
  readonly nodeId: NodeId;
  readonly isParity: boolean;
  readonly partitions: number;
  readonly bytes: number;
  /** The part of `bytes` that is parity shards. */
  readonly shardBytes: number;
  /** The share of that cost which is for slots that another group owns. */
  readonly duplicateShare: number;
}

function forecast(map: ClusterMap, to: Shape, observed: Observations, layout: SegmentLayout): MemoryForecast {
  const sizes = new SlotSizes(map, observed);
  const nodes = new Map(sortedNodeIds(observed.members).map((id) => [id, new NodeReplay(id, observed, layout)]));
  const hold = (group: ReplayedGroup, sign: 1 | -1, isTarget = false): void => {
    for (const position of positionsOf(group, sizes, isTarget)) nodes.get(position.nodeId)?.hold(position, sign);
  };
  const finished = new Set(finishedGroups(map, to).map(({ share }) => share?.index));
  let groups = owningGroups(map).map((group): ReplayedGroup => {
    const partitions = group.acting.map((_, position) => shareOfSlots(map, group, position));
    return { holders: group.holders, partitions, slots: shareOfSlots(map, group), movedBelow: group.movedBelow ?? 0 };
  });
  for (const group of groups) hold(group, 1);
  const present = widestCodeOf(map);
  for (const node of nodes.values()) node.begin(present);

  const widest = present.k + present.m > to.k + to.m ? present : to;
  const totalBytes = (): number => [...nodes.values()].reduce((sum, { bytes }) => sum + bytes, 0);
  let [peakBytes, movedBytes, largestPartitionBytes] = [totalBytes(), 0, 0];
  for (const [index, holders] of to.holders.entries()) {
    if (finished.has(index)) continue;
    const count = to.holders.length;
    const partitions = Array.from({ length: to.k }, (_, position) => evenRange(index * to.k + position, count * to.k));
    const slots = evenRange(index, count);
    const target = { holders, partitions, slots, movedBelow: 0 };
    hold(target, 1, true);
    for (const node of nodes.values()) node.check(widest, Math.min(present.k + present.m, to.k + to.m));
    peakBytes = Math.max(peakBytes, totalBytes());
    movedBytes += sizes.dataIn(slots);
    largestPartitionBytes = Math.max(largestPartitionBytes, ...partitions.map((range) => sizes.dataIn(range)));
    hold(target, -1, true);
    hold(target, 1);
    groups = groups.flatMap((group) => {
      const isSource = Math.max(group.slots.first, group.movedBelow) <= slots.last && group.slots.last >= slots.first;
      if (!isSource) return group;
      hold(group, -1);
      if (group.slots.last <= slots.last) return [];
      const rest = { ...group, movedBelow: slots.last + 1 };
      hold(rest, 1);
      return rest;
    });
  }
  return {
    nodes: [...nodes.values()].map((node) => node.end(to)),
    peakBytes: Math.round(peakBytes),
    movedBytes: Math.round(movedBytes),
    largestPartitionBytes,
  };
}

function positionsOf(group: ReplayedGroup, sizes: SlotSizes, isTarget: boolean): readonly Position[] {
  const { holders, partitions, slots, movedBelow } = group;
  const duplicateShareOf = ({ first, last }: SlotRange): number =>
    isTarget ? 1 : Math.min(1, Math.max(0, (movedBelow - first) / (last + 1 - first)));
  const shardBytes = Math.max(...partitions.map((range) => sizes.dataIn(range)));
  const parity = {
    isParity: true,
    partitions: partitions.length,
    bytes: shardBytes + sizes.indexIn(slots),
    shardBytes,
  };
  return holders.map((nodeId, position) => {
    const range = partitions[position];
    if (range === undefined) return { nodeId, ...parity, duplicateShare: duplicateShareOf(slots) };
    const bytes = sizes.dataIn({ first: Math.max(range.first, movedBelow), last: range.last }) + sizes.indexIn(range);
    return { nodeId, isParity: false, partitions: 1, bytes, shardBytes: 0, duplicateShare: duplicateShareOf(range) };
  });
}

/** The sizes of the records and index entries of any range of slots. */
class SlotSizes {
  /** Element i of each is the sum over the slots below i. */
  private readonly data = new Float64Array(SLOT_COUNT + 1);
  private readonly index = new Float64Array(SLOT_COUNT + 1);

  constructor(map: ClusterMap, { nodes }: Observations) {
    for (const { group: id, position, first, last } of slotTableOf(map).ranges) {
      const group = groupOf(map, id);
      if (group === undefined) continue;
      const loadOf = (nodeId: NodeId): PositionLoad | undefined =>
        group.inSync.some((member) => member.nodeId === nodeId)
          ? nodes.get(nodeId)?.heartbeat.loads.find((load) => load.group === id)
          : undefined;
      const own = group.holders.slice(position, position + 1).map(loadOf)[0];
      // The parity is as large as the largest partition, so it stands in for a holder that is resyncing.
      const load = own ?? group.holders.slice(kOf(group)).map(loadOf).find(Boolean);
      const { bytes = 0, indexBytes = 0 } = load ?? {};
      const slots = last + 1 - first;
      for (let slot = first; slot <= last; slot++) {
        this.data[slot + 1] = (this.data[slot] ?? 0) + bytes / slots;
        this.index[slot + 1] = (this.index[slot] ?? 0) + indexBytes / (own === undefined ? kOf(group) : 1) / slots;
      }
    }
  }

  dataIn(range: SlotRange): number {
    return sumIn(this.data, range);
  }

  indexIn(range: SlotRange): number {
    return sumIn(this.index, range);
  }
}

function sumIn(sums: Float64Array, { first, last }: SlotRange): number {
  return first > last ? 0 : (sums[last + 1] ?? 0) - (sums[first] ?? 0);
}

/** Follows the shard positions of one node through the replay, and compares them with its memory limit. */
class NodeReplay {
  private readonly nodeId: NodeId;
  private readonly layout: SegmentLayout;
  /** 0 for no limit. */
  private readonly limitBytes: number;
  private readonly freeBytes: number;
  private readonly parityDisk: ParityDisk | undefined;
  /** The size of its positions in memory and on disk, and the part of that which is parity shards. */
  private readonly held = { bytes: 0, shardBytes: 0 };
  private readonly counts = { data: 0, parity: 0, partitions: 0 };
  /** What is held for slots that are stored twice: those two sizes, segments that are reserved, and grants. */
  private readonly duplicates = { bytes: 0, shardBytes: 0, units: 0, grants: 0 };
  /** The memory in use that the replay does not explain, such as logs and holes in the pool. It is taken as constant. */
  private otherBytes = 0;
  private beforeBytes = 0;
  private peakBytes = 0;
  private neededLimitBytes = 0;
  /** Heartbeats do not name the policy, so the one with the most slack is assumed unless the node has too little free. */
  private policy: 'noeviction' | undefined;

  constructor(nodeId: NodeId, { nodes }: Observations, layout: SegmentLayout) {
    const { limitBytes = 0, freeBytes = 0, parityDisk } = nodes.get(nodeId)?.heartbeat ?? {};
    this.nodeId = nodeId;
    this.layout = layout;
    this.limitBytes = limitBytes;
    this.freeBytes = freeBytes;
    this.parityDisk = parityDisk;
  }

  /** The memory of its values, parity and indexes. */
  get bytes(): number {
    return this.held.bytes - this.onDisk(this.held.shardBytes);
  }

  /** Adds a position, or with a sign of -1 removes it. */
  hold({ isParity, partitions, bytes, shardBytes, duplicateShare }: Position, sign: 1 | -1): void {
    this.held.bytes += sign * bytes;
    this.held.shardBytes += sign * shardBytes;
    this.counts[isParity ? 'parity' : 'data'] += sign;
    this.counts.partitions += sign * partitions;
    this.duplicates.bytes += sign * duplicateShare * bytes;
    this.duplicates.shardBytes += sign * duplicateShare * shardBytes;
    this.duplicates.units += sign * duplicateShare * positionReserveBytes(partitions, 1);
    if (isParity) this.duplicates.grants += sign * duplicateShare * partitions;
  }

  /** Call it once the node holds its present positions. */
  begin(code: Code): void {
    this.beforeBytes = this.peakBytes = this.bytes;
    if (this.limitBytes === 0) return;
    const shape = this.shapeFor(code);
    const meanSlackBytes = (slackBytes(this.limitBytes, shape) + slackBytes(this.limitBytes, shape, 'noeviction')) / 2;
    this.policy = this.freeBytes > meanSlackBytes ? 'noeviction' : undefined;
    // A full node is often a little short while it reclaims memory, which is not due to the reshape. One that
    // evicts has a smaller slack, and evicts for the difference.
    const freeBytes = Math.max(this.freeBytes, slackBytes(this.limitBytes, shape, this.policy));
    this.otherBytes = this.limitBytes - freeBytes - this.demandBytes(shape);
  }

  check(code: Code, narrowestNodes?: number): void {
    const { limitBytes, held, duplicates } = this;
    this.peakBytes = Math.max(this.peakBytes, this.bytes);
    if (limitBytes === 0) return;
    const shape = { ...this.shapeFor(code), narrowestNodes };
    const slack = slackBytes(limitBytes, shape, this.policy);
    const unit = unitBytes(limitBytes, shape);
    const marginBytes = duplicates.units < 1 ? 0 : MARGIN_SHARE * duplicates.bytes + MARGIN_UNITS * unit;
    const diskBytes = this.onDisk(held.shardBytes) - this.onDisk(held.shardBytes - duplicates.shardBytes);
    const reservedBytes = duplicates.units * unit + duplicates.grants * this.extraGrantBytes(shape);
    const duplicateBytes = duplicates.bytes - diskBytes + marginBytes + reservedBytes;
    const borrowedBytes = Math.min(duplicateBytes, RESHAPE_SLACK_SHARE * slack);
    const demandBytes = this.demandBytes(shape) + marginBytes;
    const missingBytes = Math.round(demandBytes + this.otherBytes + slack - borrowedBytes - limitBytes);
    const forData = missingBytes > 0 ? limitBytes + Math.ceil(missingBytes * LIMIT_PER_MISSING_BYTE) : 0;
    this.neededLimitBytes = Math.max(this.neededLimitBytes, forData);
    // The minimum is expensive to find, so it is sought only if the limit found so far is too low.
    if (!isSufficient(Math.max(limitBytes, this.neededLimitBytes), shape))
      this.neededLimitBytes = minMemoryLimitBytes(shape);
  }

  end(code: Code): NodeForecast {
    this.check(code);
    const { nodeId, limitBytes, neededLimitBytes } = this;
    const [beforeBytes, peakBytes] = [Math.round(this.beforeBytes), Math.round(this.peakBytes)];
    const afterBytes = Math.max(0, Math.round(this.bytes));
    return { nodeId, beforeBytes, peakBytes, afterBytes, limitBytes, neededLimitBytes };
  }

  private onDisk(shardBytes: number): number {
    return bytesOnDisk(this.parityDisk, this.counts.parity, shardBytes);
  }

  /** Each partition has about one segment open or granted, beside the reserve. */
  private demandBytes(shape: NodeShape): number {
    const { limitBytes, counts } = this;
    const openBytes = counts.partitions * unitBytes(limitBytes, shape);
    const grantBytes = (counts.partitions - counts.data) * this.extraGrantBytes(shape);
    return this.bytes + reserveBytes(limitBytes, shape) + openBytes + grantBytes;
  }

  /** What a grant takes beyond one unit. */
  private extraGrantBytes(shape: NodeShape): number {
    return defaultGrantBytes(this.limitBytes, shape) - unitBytes(this.limitBytes, shape);
  }

  private shapeFor({ k, m }: Code): NodeShape {
    return { k, m, layout: this.layout, shardCounts: this.counts };
  }
}
