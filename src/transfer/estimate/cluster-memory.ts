/**
 * Computes the memory of a new cluster that has just been loaded with some data. Pure.
 *
 * In ecc mode the data is placed as the cluster map would place it. A partition's records are on its primary, and its
 * index, segment metadata and open segment also on the m parity holders. Each of those has as much parity as the
 * group's largest partition has data, so a large key or hash tag costs more than the same bytes spread evenly. A node
 * with a journal has only a cache of that parity in memory.
 */
import { formatBytes } from '../../base/amounts.js';
import { partitionNumber } from '../../base/slots.js';
import type { Code } from '../../core/cluster/code-layout.js';
import { defaultGroups, defaultNode, GROUPS_PER_NODE } from '../../core/cluster/default-layout.js';
import { maxParityMemoryBytes } from '../../core/cluster/parity-memory.js';
import { plannedTolerance } from '../../core/cluster/placement/layout.js';
import { usableBytesWith } from '../../core/replication/memory/memory-reserve.js';
import type { EvictionPolicy } from '../../core/store/reclaim/eviction-policy.js';
import { MAX_STORE_BYTES, STANDARD_LAYOUT } from '../../core/store/segments/layout.js';
import { segmentCharge } from '../../core/store/segments/segment.js';
import { MIN_MAX_MEMORY_BYTES, RAFT_LIMIT_REASON } from '../../node/config/config.js';
import { minMemoryBytes } from '../../node/config/ecc-config.js';
import { machineBytesFor } from '../../node/memory/memory-limit.js';
import type { DataSize, Stored } from './measure.js';
import { LARGE_NODE_FILL, PLANNED_FILL } from './unit-costs.js';
import { zoneSkew } from './zones.js';

const MIB = 1024 ** 2;
/** The resident memory of a node beyond its store, at rest. Measurements range from 65 to 100 MiB. */
export const PROCESS_BYTES = 80 * MIB;
/** An index entry has 8 bytes, and the buckets are about three quarters full. */
const INDEX_BYTES_PER_RECORD = 10.5;
/** Segments take this multiple of their records, because of the gaps at their ends and a few dead records. */
const SEGMENT_SLACK = 1.01;
/** A segment's live bits, objects and line sums, as a share of its size. */
const METADATA_SHARE = segmentCharge(STANDARD_LAYOUT.largestBytes) / STANDARD_LAYOUT.largestBytes - 1 + 1 / 256;
/** An open segment is half full on average. */
const OPEN_SHARE = 1 / 2;
/** Clients write about this much uncompressed, in the few seconds until the first dictionary is trained. */
const UNTRAINED_BYTES = 128 * MIB;
/** A partition refuses to grow into the last sixteenth of its address space. */
const MAX_PARTITION_BYTES = (MAX_STORE_BYTES * 15) / 16;

export interface Shape {
  /** The number of machines. */
  readonly nodes: number;
  /** The erasure code, or undefined in raft mode. */
  readonly code: Code | undefined;
  readonly workers?: number | undefined;
  readonly zones?: number | undefined;
  readonly eviction?: EvictionPolicy | undefined;
  /** The parity that the disk of each node takes. The default is 0, as it is without a journal. */
  readonly parityRoomBytes?: number | undefined;
}

export interface ClusterMemory {
  readonly toleratedFailures: number;
  /** What counts towards the memory limits of all nodes: records, indexes, metadata and the parity in memory. */
  readonly dataBytes: number;
  /** The parity of all nodes that is on disk instead. */
  readonly parityDiskBytes: number;
  /** The resident memory of all nodes, and that of the fullest. */
  readonly totalBytes: number;
  readonly nodeBytes: number;
  /** The `--max-memory` that holds the data and leaves room for overwrites, in whole MiB. */
  readonly maxMemoryBytes: number;
  /** The memory to buy for each machine, with all headroom. */
  readonly machineBytes: number;
  /** Why the cluster cannot hold the data with any memory limit. */
  readonly problem: string | undefined;
}

export type Placed = Pick<DataSize, 'bytes' | 'records' | 'bySlot' | 'uncompressedBytes'>;

interface Placement extends Pick<ClusterMemory, 'maxMemoryBytes' | 'parityDiskBytes' | 'problem'> {
  readonly bytesByNode: readonly number[];
}

export function memoryOn(shape: Shape, data: Placed): ClusterMemory {
  const { nodes, code, workers = 1 } = shape;
  const place = (bytes: number): Placement =>
    code === undefined ? inRaft(nodes, { ...data, bytes }) : inEcc(shape, code, { ...data, bytes });
  const { bytesByNode, parityDiskBytes } = place(data.bytes);
  const { maxMemoryBytes, problem } = place(Math.min(data.uncompressedBytes, data.bytes + UNTRAINED_BYTES));
  const limitBytes = workers * Math.ceil(maxMemoryBytes / MIB) * MIB;
  const skew = code === undefined ? 1 : zoneSkew(nodes, code, shape.zones ?? 1);
  const dataBytes = Math.ceil(bytesByNode.reduce((sum, bytes) => sum + bytes, 0));
  return {
    toleratedFailures: Math.max(0, plannedTolerance(nodes, code).nodes),
    problem,
    dataBytes,
    parityDiskBytes: Math.ceil(parityDiskBytes),
    totalBytes: dataBytes + nodes * workers * PROCESS_BYTES,
    nodeBytes: Math.ceil(skew * Math.max(...bytesByNode)) + PROCESS_BYTES,
    maxMemoryBytes: limitBytes,
    machineBytes: machineBytesFor(limitBytes, workers),
  };
}

/** Returns what every member of a partition holds, whether or not it has the sealed segments. */
function memberBytes({ bytes, records }: Stored, openShare: number): number {
  const openBytes = Math.min(bytes, openShare * STANDARD_LAYOUT.sizeAtBytes(bytes));
  return records * INDEX_BYTES_PER_RECORD + bytes * METADATA_SHARE + openBytes;
}

/** Returns the memory of a node that has all records of a store. */
function fullCopyBytes(data: Stored, openShare = OPEN_SHARE): number {
  return data.bytes * SEGMENT_SLACK + memberBytes(data, openShare);
}

function inRaft(nodes: number, data: Placed): Placement {
  const bytes = fullCopyBytes(data);
  const maxMemoryBytes = Math.max(MIN_MAX_MEMORY_BYTES, bytes / PLANNED_FILL.raft);
  return {
    bytesByNode: Array.from({ length: nodes }, () => bytes),
    parityDiskBytes: 0,
    maxMemoryBytes,
    problem:
      maxMemoryBytes > MAX_STORE_BYTES
        ? `a node would need a limit above ${formatBytes(MAX_STORE_BYTES)}: ${RAFT_LIMIT_REASON}`
        : undefined,
  };
}

/** What a node holds if all its parity is in memory. */
export interface Holding {
  readonly bytes: number;
  /** The part of that which is parity shards, and the number of positions that they belong to. */
  readonly parityBytes: number;
  readonly parityPositions: number;
}

export const NO_HOLDING: Holding = { bytes: 0, parityBytes: 0, parityPositions: 0 };

export function memoryBytesOf({ bytes, parityBytes, parityPositions }: Holding, parityRoomBytes: number): number {
  return bytes - Math.min(parityRoomBytes, Math.max(0, parityBytes - maxParityMemoryBytes(parityPositions)));
}

/** @param groups The holders of each group's positions, in the order of the groups' slots. */
export function holdingsOf(
  groups: readonly (readonly string[])[],
  k: number,
  data: Placed,
  openShare = OPEN_SHARE,
): ReadonlyMap<string, Holding> {
  const holdings = new Map<string, Holding>();
  const partitions = partitionsOf(data, groups.length * k);
  for (const [group, holders] of groups.entries()) {
    const own = partitions.slice(group * k, (group + 1) * k);
    const parityBytes = Math.max(...own.map(({ bytes }) => bytes)) * SEGMENT_SLACK;
    const parityHolderBytes = own.reduce((sum, partition) => sum + memberBytes(partition, openShare), parityBytes);
    for (const [position, node] of holders.entries()) {
      const partition = own[position];
      const held = holdings.get(node) ?? NO_HOLDING;
      holdings.set(
        node,
        partition
          ? { ...held, bytes: held.bytes + fullCopyBytes(partition, openShare) }
          : {
              bytes: held.bytes + parityHolderBytes,
              parityBytes: held.parityBytes + parityBytes,
              parityPositions: held.parityPositions + 1,
            },
      );
    }
  }
  return holdings;
}

function inEcc(shape: Shape, { k, m }: Code, data: Placed): Placement {
  const { nodes: machines, workers = 1, zones = 1, eviction = 'noeviction', parityRoomBytes = 0 } = shape;
  const nodes = machines * workers;
  const nodeIds = Array.from({ length: nodes }, (_, i) => defaultNode(i + 1).nodeId);
  const groups = defaultGroups(nodeIds, k, m, GROUPS_PER_NODE * nodes);
  const holdings = [...holdingsOf(groups, k, data).values()];
  const bytesByNode = holdings.map((holding) => memoryBytesOf(holding, parityRoomBytes));
  const fill = eviction === 'lru' ? PLANNED_FILL.lru : PLANNED_FILL.refusing;
  const fullestBytes = zoneSkew(machines, { k, m }, zones) * Math.max(...bytesByNode);
  const neededBytes = Math.min(fullestBytes / fill, fullestBytes / LARGE_NODE_FILL.share + LARGE_NODE_FILL.spareBytes);
  const shardCounts = { data: GROUPS_PER_NODE * k, parity: GROUPS_PER_NODE * m };
  const usableBytes = usableBytesWith(STANDARD_LAYOUT, eviction);
  const shortfallAt = (limit: number): number => neededBytes - Math.max(0, usableBytes(limit, { k, m }, shardCounts));
  // The reserve and the slack grow with the limit that includes them.
  let limitBytes = minMemoryBytes({ k, m });
  while (shortfallAt(limitBytes) > 0) limitBytes = Math.ceil((limitBytes + shortfallAt(limitBytes)) / MIB) * MIB;
  const largestBytes = Math.max(...partitionsOf(data, groups.length * k).map(({ bytes }) => bytes));
  return {
    bytesByNode,
    parityDiskBytes: holdings.reduce((sum, held) => sum + held.bytes - memoryBytesOf(held, parityRoomBytes), 0),
    maxMemoryBytes: limitBytes,
    problem:
      largestBytes > MAX_PARTITION_BYTES
        ? `one partition would have ${formatBytes(largestBytes)}, and is full at ${formatBytes(MAX_PARTITION_BYTES)}: ` +
          'use more nodes, or split the largest key, hash tag or database above 7'
        : undefined,
  };
}

function partitionsOf({ bytes, records, bySlot }: Placed, count: number): readonly Stored[] {
  const placed = [...bySlot.values()];
  const even = {
    bytes:
      Math.max(
        0,
        placed.reduce((rest, slot) => rest - slot.bytes, bytes),
      ) / count,
    records:
      Math.max(
        0,
        placed.reduce((rest, slot) => rest - slot.records, records),
      ) / count,
  };
  const partitions = Array.from({ length: count }, () => even);
  for (const [slot, stored] of bySlot) {
    const number = partitionNumber(slot, count);
    const before = partitions[number] ?? even;
    partitions[number] = { bytes: before.bytes + stored.bytes, records: before.records + stored.records };
  }
  return partitions;
}
