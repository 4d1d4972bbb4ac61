/**
 * Checks I19: a shard position starts to move only if that spreads the holders of its group more evenly over the zones
 * or, with that spread unchanged, the positions more evenly over the nodes. Rebalancing therefore terminates. The check
 * recomputes this from the map alone.
 */
import type { NodeId } from '../../../../src/base/ids.js';
import { groupOf } from '../../../../src/core/cluster/map/cluster-map.js';
import { shardCountsOf, type ShardCounts } from '../../../../src/core/cluster/placement/shard-counts.js';
import { zoneOfHost } from '../sim-zones.js';
import type { MapChange } from './map-checker.js';

export interface MoveRules {
  readonly zones: number;
  /** Otherwise a larger node may take positions from one that has fewer. */
  readonly hasEqualNodes: boolean;
  readonly machineOf: (host: string) => string;
  /** Its positions may move to nodes that have more. */
  readonly isRemoved: (host: string) => boolean;
  readonly fail: (invariant: string, details: string) => void;
}

export function checkMove(
  { command, before }: MapChange,
  { zones, hasEqualNodes, machineOf, isRemoved, fail }: MoveRules,
): void {
  if (command.type !== 'begin-move') return;
  const { position, member } = command;
  const holders = groupOf(before, command.group)?.holders ?? [];
  const from = holders[position];
  if (from === undefined || isRemoved(from)) return;
  const machinesBefore = countBy(holders, machineOf);
  const machinesAfter = countBy(holders.with(position, member.nodeId), machineOf);
  if (machinesAfter.length > machinesBefore.length) return;
  if (imbalance(machinesAfter) > imbalance(machinesBefore))
    fail('I19', `a move to ${member.nodeId} spreads the holders less evenly over the machines`);
  const zonesBefore = imbalance(countZones(holders, zones));
  const zonesAfter = imbalance(countZones(holders.with(position, member.nodeId), zones));
  if (zonesAfter < zonesBefore) return;
  const kind = position < before.k ? 'data' : 'parity';
  const nodes = [from, member.nodeId].map((nodeId) => shardCountsOf(before, nodeId));
  const nodesAfter = nodes.map((counts, i) => ({ ...counts, [kind]: counts[kind] + (i === 0 ? -1 : 1) }));
  if (zonesAfter === zonesBefore && (!hasEqualNodes || imbalanceOf(nodesAfter) < imbalanceOf(nodes))) return;
  const [has, gets] = nodes.map(({ data, parity }) => `${data} data and ${parity} parity places`);
  const what = `a ${kind} place of group ${command.group} goes from ${from}, with ${has}, to ${member.nodeId}, with ${gets}`;
  fail('I19: a move spreads positions more evenly', what);
}

function countZones(holders: readonly NodeId[], zones: number): readonly number[] {
  return countBy(holders, (holder) => zoneOfHost(holder, zones));
}

function countBy(holders: readonly NodeId[], domainOf: (host: string) => string): readonly number[] {
  const counts = new Map<string, number>();
  for (const holder of holders) {
    const domain = domainOf(holder);
    counts.set(domain, (counts.get(domain) ?? 0) + 1);
  }
  return [...counts.values()];
}

function imbalanceOf(nodes: readonly ShardCounts[]): number {
  return imbalance(nodes.flatMap(({ data, parity }) => [data, parity, data + parity]));
}

/** Returns the sum of the squares, which is smallest for an even distribution. */
function imbalance(counts: readonly number[]): number {
  return counts.reduce((sum, count) => sum + count * count, 0);
}
