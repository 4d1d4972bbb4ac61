/** This module places the groups of a new cluster, or of a new shape. It is pure. */
import type { NodeId } from '../../../base/ids.js';
import type { Code } from '../code-layout.js';
import { defaultGroups, GROUPS_PER_NODE } from '../default-layout.js';
import type { Observations } from '../map/observations.js';
import { settle } from './balance.js';
import { observedNodes } from './observed-nodes.js';
import { inZoneOrder } from './zones.js';

/**
 * A node must have capacity for this many times its initial number of shard positions. About a twentieth of its memory
 * limit is then reserved for them.
 */
const RESERVES_PER_POSITION = 12;
/** A few more groups are worth their reserves, down to this multiple, if they let a further node take its share. */
const MIN_RESERVES_PER_POSITION = 3;
/** An added node should raise the capacity by at least this part of its proportional share. */
export const MIN_GROWTH_SHARE = 0.8;

/**
 * Returns the number of groups for a new shape. Each shard position reserves memory, so under small limits fewer
 * positions leave more for values. For example, three small nodes with RS(2,1) get four groups instead of three: each
 * holds four positions, and can give one to a fourth node.
 * @param capacity The number of positions that fit on the smallest node.
 */
export function groupCount(nodes: number, { k, m }: Code, capacity: number, maxPerNode = GROUPS_PER_NODE): number {
  const perNode = Math.max(1, Math.min(maxPerNode, Math.floor(capacity / (RESERVES_PER_POSITION * (k + m)))));
  for (let groups = perNode * nodes; groups <= maxPerNode * nodes; groups++) {
    const positions = (groups * (k + m)) / nodes;
    if (positions * MIN_RESERVES_PER_POSITION > capacity) break;
    const growth = positions / Math.ceil((positions * nodes) / (nodes + 1)) - 1;
    if (Number.isInteger(positions) && growth * nodes >= MIN_GROWTH_SHARE) return groups;
  }
  return perNode * nodes;
}

/** Returns the holders of each group by position, after all moves that would follow immediately. */
export function placeGroups(
  observed: Observations,
  nodeIds: readonly NodeId[],
  { k, m }: Code,
  maxGroups = Infinity,
): readonly (readonly NodeId[])[] {
  const capacity = Math.min(...nodeIds.map((nodeId) => observed.nodes.get(nodeId)?.heartbeat.mostPlaces ?? 0));
  const maxPerNode = Math.min(observed.groupsPerNode, Math.floor(maxGroups / nodeIds.length));
  const count = groupCount(nodeIds.length, { k, m }, capacity, maxPerNode);
  const groups = defaultGroups(inZoneOrder(nodeIds, observed), k, m, count);
  // The groups are empty, and the memory of an earlier shape is not theirs to count.
  const nodes = new Map([...observedNodes(observed)].map(([id, node]) => [id, { ...node, roomBytes: Infinity }]));
  const { usableBytes } = observed;
  const empty = { k, m, nodes, usableBytes, weightOf: () => 1, bytesOf: () => 0 };
  return settle({ ...empty, groups: groups.map((holders, id) => ({ id, holders })) }).map(({ holders }) => holders);
}
