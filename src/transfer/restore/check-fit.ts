/** Refuses to replace the keys of a cluster by data that exceeds its memory limits (I78). */
import { formatBytes } from '../../base/amounts.js';
import { concatBytes } from '../../base/bytes.js';
import { DcacheError } from '../../base/errors.js';
import type { NodeId } from '../../base/ids.js';
import type { Omission } from '../../base/omission-report.js';
import { defaultGroups, GROUPS_PER_NODE } from '../../core/cluster/default-layout.js';
import {
  defaultGrantBytes,
  partitionsHeld,
  slackBytes,
  unitBytes,
} from '../../core/replication/memory/memory-reserve.js';
import { policyNamed } from '../../core/store/reclaim/eviction-policy.js';
import { limitWithSlack, liveLimitOf } from '../../core/store/reclaim/memory-limiter.js';
import { toleratedDeadShare } from '../../core/store/reclaim/reclaim.js';
import { STANDARD_LAYOUT } from '../../core/store/segments/layout.js';
import type { ClusterReport, NodeReport } from '../../service/reports/cluster-report.js';
import { parityRoomOf } from '../../service/reports/status/parity.js';
import { holdingsOf, memoryBytesOf, NO_HOLDING } from '../estimate/cluster-memory.js';
import { type DataSize, measure, measureAll } from '../estimate/measure.js';
import type { Weighted } from '../estimate/priority-sample.js';
import { BLOCK_BYTES, type DataSample, type SampledKey } from '../estimate/sample.js';
import type { ImportPacer } from '../records/import-pacer.js';
import { mayEvict } from './evictions.js';

/** Data that takes less than this share of every node, even uncompressed, fits despite the error of a sample. */
const CERTAIN_SHARE = 1 / 2;
/**
 * The share of the slack that data may need, with and without `use-memory-slack`. Both stay below what the nodes admit,
 * because the same records do not always take the same memory.
 */
const SLACK_SHARES = { allowed: 1 / 2, denied: -1 / 4 } as const;
/** In ecc mode a write needs this multiple of its size to be free, for the log, new segments and enlarged grants. */
const ENTRY_COST = 4;
const ARGUMENT_OVERHEAD_BYTES = 16;

export interface FitOptions {
  readonly usesSlack?: boolean;
  /** The sum of `commandBytesOf` for the commands of an AOF, all of which may go to one node. */
  readonly commandBytes?: number;
  /** An input that can be read again is measured in full, unless the sample is conclusive. */
  readonly whole?: { readonly bytes: number; readonly read: (add: (part: SampledKey) => void) => Promise<void> };
}

/** Returns the most that storing a command's arguments takes. A sorted set has each member twice. */
export function commandBytesOf(args: readonly Uint8Array[]): number {
  return args.reduce((sum, { length }) => sum + 2 * length + ARGUMENT_OVERHEAD_BYTES, 0);
}

/** Returns the nodes at which the data must fit. */
export function limitedNodes({ nodes }: ClusterReport, allowed: readonly Omission[]): readonly NodeReport[] {
  return nodes.filter((node) => node.up && node.capBytes > 0 && !(mayEvict(node) && allowed.includes('eviction')));
}

/** Rejects with STORE_FULL if the data would not fit the empty cluster. Only a paced import can count on compression. */
export async function checkFit(
  keys: DataSample['keys'],
  cluster: ClusterReport,
  allowed: readonly Omission[],
  pacer: ImportPacer,
  { usesSlack = false, commandBytes = 0, whole }: FitOptions = {},
): Promise<void> {
  const nodes = limitedNodes(cluster, allowed);
  if (nodes.length === 0) return;
  const demandsOf = (data: DataSize): readonly Demand[] =>
    // A node that evicts would take the slack back afterwards.
    demands(cluster, nodes, data, (node) => (mayEvict(node) ? 0 : SLACK_SHARES[usesSlack ? 'allowed' : 'denied']));
  const excepted = new Set(cluster.nodes.flatMap(({ compression }) => compression?.exceptPrefixes ?? []));
  const rules = { isOn: pacer.isActive, exceptPrefixes: [...excepted].map((prefix) => Buffer.from(prefix)) };
  let data = measure({ keys: keys.map(withoutHoles), unsampledBytes: 0 }, rules);
  if (whole !== undefined) {
    // A sample has only a part of a large value, which may be smaller or more compressible than the rest.
    const factor = Math.max(data.uncompressedBytes, whole.bytes) / Math.max(1, data.bytes);
    if (demandsOf(data).every(({ bytes, maxBytes }) => bytes * factor + commandBytes <= CERTAIN_SHARE * maxBytes))
      return;
    data = { ...data, ...(await measureAll(whole.read, rules, data.dictionary)) };
  }
  for (const { node, bytes, maxBytes } of demandsOf(data)) {
    const { nodeId, capBytes } = node;
    if (bytes + commandBytes <= maxBytes) continue;
    if (bytes <= maxBytes)
      throw new DcacheError(
        'STORE_FULL',
        `the commands of the AOF may not fit the limit of ${nodeId}, ${formatBytes(capBytes)}. Nothing was deleted. ` +
          'Compact the AOF with BGREWRITEAOF, or flush the cluster and omit --replace to try anyway',
      );
    throw new DcacheError(
      'STORE_FULL',
      `the data does not fit: ${nodeId} would need ${formatBytes(Math.ceil(bytes - maxBytes))} more than its limit of ` +
        `${formatBytes(capBytes)}. Nothing was deleted. Raise the limit to what dcache estimate names, or flush ` +
        'the cluster and omit --replace to try anyway' +
        (mayEvict(node) ? ', or pass --allow eviction' : ''),
    );
  }
}

/** The zeros of a large string, such as a sparse bitmap, may take no memory. */
function withoutHoles({ item, weight }: Weighted<SampledKey>): Weighted<SampledKey> {
  if (item.type !== 'string' || item.scale === 1) return { item, weight };
  const blocks: Uint8Array[] = [];
  for (let at = 0; at < item.bytes.length; at += BLOCK_BYTES) blocks.push(item.bytes.subarray(at, at + BLOCK_BYTES));
  return { item: { ...item, bytes: concatBytes(blocks.filter((block) => block.some((byte) => byte !== 0))) }, weight };
}

/** What the data needs at a node, and what it may take there. */
interface Demand {
  readonly node: NodeReport;
  readonly bytes: number;
  readonly maxBytes: number;
}

function demands(
  { mode, map, nodes }: ClusterReport,
  limited: readonly NodeReport[],
  data: DataSize,
  slackShareOf: (node: NodeReport) => number,
): readonly Demand[] {
  if (mode === 'raft')
    return limited.map((node) => {
      const limitBytes = limitWithSlack(node.capBytes, slackShareOf(node));
      return { node, bytes: data.bytes, maxBytes: liveLimitOf(limitBytes, data.records, STANDARD_LAYOUT) };
    });
  if (map === undefined || map.groups.length === 0) return [];
  const { k, m } = map;
  const nodeIds = nodes.map(({ nodeId }) => nodeId as NodeId);
  // During a reshape the groups have different codes, so a new cluster of the new shape stands in.
  const groups: readonly (readonly string[])[] =
    map.reshape !== undefined && nodes.length >= k + m
      ? defaultGroups(nodeIds, k, m, GROUPS_PER_NODE * nodeIds.length)
      : map.groups.map(({ positions }) => positions.map(({ holder }) => holder));
  // Open segments count in full, because their growth is reserved.
  const holdings = holdingsOf(groups, k, data, 1);
  return limited.map((node) => {
    const { nodeId, capBytes, reserveBytes } = node;
    const parity = groups.filter((holders) => holders.indexOf(nodeId) >= k).length;
    const shardCounts = { data: groups.filter((holders) => holders.includes(nodeId)).length - parity, parity };
    const shape = { k, m, layout: STANDARD_LAYOUT, shardCounts };
    const grantedBytes = k * parity * defaultGrantBytes(capBytes, shape);
    const policy = policyNamed(node.settings?.values['maxmemory-policy'] ?? '');
    const slack = slackBytes(capBytes, shape, policy);
    const freeBytes = Math.max((1 - slackShareOf(node)) * slack, ENTRY_COST * (data.largestEntryBytes ?? 0));
    const bytes = memoryBytesOf(holdings.get(nodeId) ?? NO_HOLDING, parityRoomOf(node));
    // Cleaning opens a second segment in each partition, and leaves some dead bytes.
    const cleaningBytes =
      partitionsHeld(shape) * unitBytes(capBytes, shape) + bytes * toleratedDeadShare('noeviction', 0);
    const deadBytes = (bytes * (data.deadBytes ?? 0)) / Math.max(1, data.bytes);
    return {
      node,
      bytes: bytes + Math.min(deadBytes, cleaningBytes),
      maxBytes: capBytes - reserveBytes - grantedBytes - freeBytes,
    };
  });
}
