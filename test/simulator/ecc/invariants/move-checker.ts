/**
 * Checks I19: a shard position starts to move only if that spreads the holders of its group more evenly over the zones
 * or, with that spread unchanged, the positions more evenly over the nodes' memory. Rebalancing therefore terminates.
 * The check recomputes this from the map and the memory limits.
 */
import type { NodeId } from '../../../../src/base/ids.js';
import { groupOf } from '../../../../src/core/cluster/map/cluster-map.js';
import { shardCountsOf } from '../../../../src/core/cluster/placement/shard-counts.js';
import { zoneOfHost } from '../sim-zones.js';
import type { MapChange } from './map-checker.js';

export interface MoveRules {
  readonly zones: number;
  /** Returns the memory for shard positions that the leader may have assumed. It is Infinity without any limit. */
  readonly sizesOf: (host: string) => readonly number[];
  /** How many times the leader may have counted the data positions among themselves. */
  readonly dataFactors: readonly number[];
  readonly machineOf: (host: string) => string;
  /** Its positions may move to nodes that have more. */
  readonly isRemoved: (host: string) => boolean;
  readonly fail: (invariant: string, details: string) => void;
}

export function checkMove(
  { command, before }: MapChange,
  { zones, sizesOf, dataFactors, machineOf, isRemoved, fail }: MoveRules,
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
  const [donor, recipient] = [shardCountsOf(before, from), shardCountsOf(before, member.nodeId)];
  const [donorSizes, recipientSizes] = [sizesOf(from), sizesOf(member.nodeId)];
  const isEvener = (kind === 'data' ? dataFactors : [1]).some((factor) => {
    // A position counts repeatedly, because both those of its kind and all together are balanced.
    const had = factor * donor[kind] + donor.data + donor.parity;
    const gets = factor * (recipient[kind] + 1) + recipient.data + recipient.parity + 1;
    // Per byte, the recipient must end with fewer positions than the donor had.
    return donorSizes.some((a) =>
      recipientSizes.some((b) => (a === b ? gets < had : Number.isFinite(a + b) && gets / b < had / a)),
    );
  });
  if (zonesAfter === zonesBefore && isEvener) return;
  const describe = (host: string, { data, parity }: typeof donor, sizes: readonly number[]): string =>
    `${host}, with ${data} data and ${parity} parity positions in ${sizes.join(' or ')} bytes`;
  const what = `from ${describe(from, donor, donorSizes)}, to ${describe(member.nodeId, recipient, recipientSizes)}`;
  fail('I19: a move spreads positions more evenly', `a ${kind} position of group ${command.group} goes ${what}`);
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

/** Returns the sum of the squares, which is smallest for an even distribution. */
function imbalance(counts: readonly number[]): number {
  return counts.reduce((sum, count) => sum + count * count, 0);
}
