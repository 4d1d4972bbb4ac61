/**
 * Finds the highest memory limit that a node in ecc mode can use (docs/operations/sizing.md). Pure.
 *
 * There are two bounds. Each shard position holds one address space. And each segment of a partition has objects on the
 * JavaScript heap of every member, also of the parity holders, which lack its bytes. Both bound the data with its
 * parity, so a node that keeps its parity on disk reaches them under a lower memory limit.
 */
import { formatBytes } from '../../base/amounts.js';
import type { NodeId } from '../../base/ids.js';
import { GROUPS_PER_NODE } from '../../core/cluster/default-layout.js';
import type { ClusterMap } from '../../core/cluster/map/cluster-map.js';
import { shardCountsOf } from '../../core/cluster/placement/shard-counts.js';
import { MAX_STORE_BYTES, STANDARD_LAYOUT } from '../../core/store/segments/layout.js';

/** The heap usage of a segment or a parity shard. A segment takes 1,170 bytes in Node 20. */
const HEAP_BYTES_PER_SEGMENT = 1_200;
/** The rest of the heap is for requests, scripts and garbage. */
const SEGMENT_HEAP_SHARE = 1 / 2;

export interface NodeCapacity {
  readonly nodeId: NodeId;
  /** The node's memory limit, or Infinity for none. */
  readonly maxBytes: number;
  /** The number of workers on its machine, each of which has that limit. */
  readonly workers: number;
  readonly heapLimitBytes: number;
  readonly isParityOnDisk: boolean;
}

/** Returns a warning that names the remedy if the node cannot use all of its memory limit. */
export function unusableMemoryWarning(node: NodeCapacity, map: ClusterMap): string | undefined {
  const { nodeId, maxBytes, workers, heapLimitBytes, isParityOnDisk } = node;
  const { k, m, groups } = map;
  if (maxBytes === Infinity || maxBytes <= MAX_STORE_BYTES || groups.length === 0) return undefined;
  const inMemory = (count: number): number => Math.ceil(isParityOnDisk ? (count * k) / (k + m) : count);
  const positions = inMemory(expectedPositions(map, nodeId));
  const addressableBytes = positions * MAX_STORE_BYTES;
  const heapBoundBytes = heapBoundOf(heapLimitBytes, map, isParityOnDisk);
  if (maxBytes <= Math.min(addressableBytes, heapBoundBytes)) return undefined;
  // Only a reshape adds partitions, and so address space.
  const perNewWorkerBytes = Math.min(inMemory(GROUPS_PER_NODE * (k + m)) * MAX_STORE_BYTES, heapBoundBytes);
  const neededWorkers = Math.ceil((maxBytes * workers) / perNewWorkerBytes);
  const remedy = `${neededWorkers > workers ? `--workers ${neededWorkers} and then ` : ''}\`dcache cluster reshape\``;
  const limit = `its memory limit of ${formatBytes(maxBytes)}`;
  if (addressableBytes <= heapBoundBytes) {
    return (
      `this node can use only ${formatBytes(addressableBytes)} of ${limit}, because its ${positions} ${isParityOnDisk ? 'data' : 'shard'} positions ` +
      `address ${formatBytes(MAX_STORE_BYTES)} each: ${remedy} would use all of it`
    );
  }
  return (
    `this node may run out of its JavaScript heap of ${formatBytes(heapLimitBytes)} once it holds more than ` +
    `${formatBytes(heapBoundBytes)} of ${limit}: lower the limit, raise --max-old-space-size in NODE_OPTIONS, ` +
    `or use ${remedy}`
  );
}

/** A node that has just joined holds few positions, and will get about as many as the others. */
function expectedPositions(map: ClusterMap, nodeId: NodeId): number {
  const holders = map.groups.flatMap((group) => group.holders);
  const { data, parity } = shardCountsOf(map, nodeId);
  return Math.max(data + parity, Math.ceil(holders.length / new Set([...holders, nodeId]).size));
}

/** Returns the highest memory limit for whose metadata a JavaScript heap of this size has room. */
export function heapBoundOf(
  heapLimitBytes: number,
  { k, m }: Pick<ClusterMap, 'k' | 'm'>,
  isParityOnDisk: boolean,
): number {
  // A parity holder has the shard and the metadata of the k segments in it.
  const segmentsPerShard = (k + m * (k + 1)) / (k + m);
  const shards = (heapLimitBytes * SEGMENT_HEAP_SHARE) / (HEAP_BYTES_PER_SEGMENT * segmentsPerShard);
  return Math.floor(isParityOnDisk ? (shards * k) / (k + m) : shards) * STANDARD_LAYOUT.largestBytes;
}
