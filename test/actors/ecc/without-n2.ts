/** The shared fixture for tests of an acting primary: three nodes with RS(2,1), of which n2 goes down. */
import { partitionOfSlot, slotOf } from '../../../src/base/slots.js';
import type { ClusterMap } from '../../../src/core/cluster/map/cluster-map.js';
import type { Replica } from '../../../src/core/replication/replica.js';
import type { SegmentTable } from '../../../src/core/store/segments/segment-table.js';
import { applyAll, incarnationOf, newMap } from '../../core/cluster/some-maps.js';
import type { VirtualNodes } from './virtual-nodes.js';

export const MAP = newMap(2, 1);
export const WITHOUT_N2: ClusterMap = applyAll(
  MAP,
  MAP.groups.map(({ id }) => ({ type: 'remove', group: id, epoch: 1, member: incarnationOf(2) }) as const),
);
/** The data holder of this partition is n2, the parity holder of its group n1. */
const [GROUP, POSITION] = [1, 0];
/** The acting primary. */
export const ACTING = 1;

/** Returns those of `prefix-0`, `prefix-1`, ... that belong to that partition. */
export function* keysOfFailedNode(prefix: string): Generator<string, never> {
  for (let i = 0; ; i++) {
    const key = `${prefix}-${i}`;
    const { group, position } = partitionOfSlot(slotOf(new TextEncoder().encode(key)), 3, 2);
    if (group === GROUP && position === POSITION) yield key;
  }
}

export function keysOf(prefix: string, count: number): string[] {
  const keys = keysOfFailedNode(prefix);
  return Array.from({ length: count }, () => keys.next().value);
}

/** Kills n2 and updates the map on the other nodes. */
export async function loseN2(cluster: VirtualNodes): Promise<void> {
  cluster.kill(2);
  await cluster.updateMap(6, WITHOUT_N2);
  await cluster.scheduler.advance(100);
}

/** Returns a node's replica of that partition's group. */
export function replicaOf(cluster: VirtualNodes, node: number): Replica | undefined {
  return cluster.node(node).replicas[GROUP];
}

/** The segments of that partition. */
export function tableOf(cluster: VirtualNodes, node: number): SegmentTable {
  const table = replicaOf(cluster, node)?.state(POSITION)?.store.table;
  if (table === undefined) throw new Error(`n${node} holds nothing of the partition`);
  return table;
}

/** Drops all folded segments at the acting primary, as a full cache of rebuilt segments does. */
export function dropFolded(cluster: VirtualNodes): void {
  const parity = replicaOf(cluster, ACTING)?.parity;
  const table = tableOf(cluster, ACTING);
  for (const { number, state, isRaw, checksum } of table.all()) {
    if (state === 'sealed' && isRaw && parity?.has(POSITION, number, checksum) === true) table.dropBytes(number);
  }
}
