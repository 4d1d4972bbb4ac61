/**
 * Checks that all founding nodes of a cluster get the same share, with each position equally often
 * (src/core/cluster/default-layout.ts), and that a vacant shard position goes to a node that has none in the group
 * (src/core/cluster/placement/position-assignment.ts).
 */
import { type ClusterMap, groupOf } from '../../../../src/core/cluster/map/cluster-map.js';
import { shardCountsOf } from '../../../../src/core/cluster/placement/shard-counts.js';
import type { Entry } from '../../../../src/core/raft/types.js';
import { mapCommandOf, type MapChange } from './map-checker.js';

export function checkShares({ command, after }: MapChange, fail: (invariant: string, details: string) => void): void {
  if (command.type !== 'create-groups') return;
  const times = after.groups.length / command.members.length;
  for (const { nodeId } of command.members) {
    const { data, parity } = shardCountsOf(after, nodeId);
    // With a few more groups than a multiple of the nodes, only the totals can be equal.
    const hasEachKind = !Number.isInteger(times) || data === times * after.k;
    if (hasEachKind && data + parity === Math.round(times * (after.k + after.m))) continue;
    fail('every founder has its share', `${nodeId} has ${data} data and ${parity} parity positions`);
  }
}

/**
 * The map refuses a second position in a group, so the vacant one would wait.
 * @param map The map that the committed entry is applied to.
 */
export function checkSuccessor(
  entry: Entry,
  map: ClusterMap,
  fail: (invariant: string, details: string) => void,
): void {
  const command = mapCommandOf(entry);
  if (command?.type !== 'replace-holder') return;
  const { group: id, epoch, holder, by } = command;
  const group = groupOf(map, id);
  if (group?.epoch !== epoch || !group.holders.includes(holder) || !group.holders.includes(by)) return;
  fail('a vacant position goes to a node without one', `${by} has one in group ${id}, and is to get that of ${holder}`);
}
