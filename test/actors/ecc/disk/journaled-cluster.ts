/** Five nodes with journals, in virtual time. Group 0 has data on n1, n2, n3 and parity on n4, n5. */
import { expect } from 'vitest';
import { partitionOfSlot, slotOf } from '../../../../src/base/slots.js';
import type { ClusterMap } from '../../../../src/core/cluster/map/cluster-map.js';
import type { Persist } from '../../../../src/core/cluster/membership/members.js';
import type { KvRequest } from '../../../../src/protocol/requests.js';
import { applyAll, groupOf, newMap } from '../../../core/cluster/some-maps.js';
import type { ValueFiles } from '../../../support/memory-disk.js';
import { bytes, set } from '../partition/served-partition.js';
import { type Outcome, VirtualNodes } from '../virtual-nodes.js';

export const MAP: ClusterMap = { ...newMap(3, 2), groups: newMap(3, 2).groups.slice(0, 1) };
export const ALL = [1, 2, 3, 4, 5];
/** Keys for which n1 is the primary. */
export const KEYS = Array.from({ length: 900 }, (_, i) => bytes(`key-${i}`)).filter(
  (key) => partitionOfSlot(slotOf(key), 1, 3).position === 0,
);
export const KEY = KEYS[0] ?? bytes('');
export const write = (value: string, key = KEY): KvRequest => set(value, { key });

export async function clusterWith(persist: Persist, clusterVersion?: number): Promise<VirtualNodes> {
  const cluster = new VirtualNodes(5);
  cluster.clusterVersion = clusterVersion ?? cluster.clusterVersion;
  cluster.persist = persist;
  await cluster.updateMap(10, MAP);
  return cluster;
}

/**
 * Cuts the power of all nodes, and admits their next incarnations to the map.
 * @param dataDirs Replaces the data directories of some nodes.
 */
export async function cutPower(
  cluster: VirtualNodes,
  type: 'resume' | 'undo',
  dataDirs: ValueFiles[] = [],
): Promise<void> {
  const { map } = cluster.node(1).side;
  const successions = ALL.map((number) => {
    const member = cluster.node(number).self;
    return { member, successor: cluster.restart(number, dataDirs[number]).self.incarnation };
  });
  await cluster.updateMap(20, applyAll(map, [{ type, group: 0, epoch: groupOf(map).epoch, successions }]));
}

export async function valueOf(cluster: VirtualNodes, key = KEY): Promise<string | undefined> {
  const reply = await cluster.execute(1, { type: 'get', key }, 20);
  return reply !== undefined && 'value' in reply && reply.value instanceof Uint8Array
    ? Buffer.from(reply.value).toString()
    : undefined;
}

export const versionOf = (outcome: Outcome): number =>
  outcome !== undefined && 'version' in outcome ? outcome.version : NaN;

export async function fill(cluster: VirtualNodes, letter: string): Promise<void> {
  const requests = KEYS.map((key) => write(letter.repeat(3_000), key));
  const outcomes = await cluster.executeAll(requests, 5_000, () => undefined);
  expect(outcomes.filter((outcome) => !(versionOf(outcome) > 0))).toEqual([]);
}

/** Kills all processes, and lets their successors resume from the same page caches. */
export function killAll(cluster: VirtualNodes): Promise<void> {
  const dataDirs: ValueFiles[] = [];
  for (const number of ALL) dataDirs[number] = cluster.node(number).values;
  return cutPower(cluster, 'resume', dataDirs);
}
