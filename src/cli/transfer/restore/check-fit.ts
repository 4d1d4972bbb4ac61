/** Refuses to replace the keys of a cluster by data that exceeds its memory limits (I78). */
import { formatBytes } from '../../../base/amounts.js';
import { concatBytes } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import type { NodeId } from '../../../base/ids.js';
import type { Omission } from '../../../base/omission-report.js';
import { defaultGroups, GROUPS_PER_NODE } from '../../../core/cluster/default-layout.js';
import type { ClusterReport, NodeReport } from '../../../service/reports/cluster-report.js';
import { bytesByHolder, fullCopyBytes, type Placed } from '../estimate/cluster-memory.js';
import { measure } from '../estimate/measure.js';
import type { Weighted } from '../estimate/priority-sample.js';
import { BLOCK_BYTES, type DataSample, type SampledKey } from '../estimate/sample.js';
import type { ImportPacer } from '../records/import-pacer.js';
import { mayEvict } from './evictions.js';

/** Data may fill 90% of the memory above the reserve. The rest allows for the error of the sample. */
const MAX_SHARE = 0.93;

/** Returns the nodes at which the data must fit. */
export function limitedNodes({ nodes }: ClusterReport, allowed: readonly Omission[]): readonly NodeReport[] {
  return nodes.filter((node) => node.up && node.capBytes > 0 && !(mayEvict(node) && allowed.includes('eviction')));
}

/** Rejects with STORE_FULL if the sampled data would not fit the empty cluster. Only a paced import can count on compression. */
export async function checkFit(
  keys: DataSample['keys'],
  cluster: ClusterReport,
  allowed: readonly Omission[],
  pacer: ImportPacer,
): Promise<void> {
  const nodes = limitedNodes(cluster, allowed);
  if (nodes.length === 0) return;
  const data = await measure(
    { keys: keys.map(withoutHoles), unsampledBytes: 0 },
    { isOn: pacer.isActive, exceptPrefixes: [] },
  );
  const needs = bytesByNode(cluster, data);
  for (const node of nodes) {
    const { nodeId, capBytes, reserveBytes } = node;
    const neededBytes = Math.ceil((needs.get(nodeId) ?? 0) / MAX_SHARE + reserveBytes);
    if (neededBytes <= capBytes) continue;
    throw new DcacheError(
      'STORE_FULL',
      `the data does not fit: ${nodeId} would need at least ${formatBytes(neededBytes)}, and its limit is ` +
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

function bytesByNode({ mode, map, nodes }: ClusterReport, data: Placed): ReadonlyMap<string, number> {
  const nodeIds = nodes.map(({ nodeId }) => nodeId as NodeId);
  if (mode === 'raft') return new Map(nodeIds.map((nodeId) => [nodeId, fullCopyBytes(data)]));
  if (map === undefined || map.groups.length === 0) return new Map();
  // During a reshape the groups have different codes, so a new cluster of the new shape stands in.
  const groups =
    map.reshape !== undefined && nodes.length >= map.k + map.m
      ? defaultGroups(nodeIds, map.k, map.m, GROUPS_PER_NODE)
      : map.groups.map(({ positions }) => positions.map(({ holder }) => holder));
  return bytesByHolder(groups, map.k, data);
}
