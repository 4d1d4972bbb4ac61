/** This module derives the weights and sizes of shard positions from the loads that their holders report. It is pure. */
import type { Group } from '../map/cluster-map.js';
import type { Observations } from '../map/observations.js';
import type { OfPosition } from './balance.js';

const UNIFORM_WEIGHT: OfPosition = () => 1;

/** The average memory per shard position from which differences in memory matter. */
const MIN_POSITION_BYTES = 1024 * 1024;
/** The average CPU time per node, in millionths of a core, from which CPU time may be the cluster's bottleneck. */
const MIN_NODE_CPU = 200_000;
/**
 * The maximum weight due to CPU time. The primary of a busy partition has CPU time for few others, but as much memory
 * as any node.
 */
const MAX_CPU_FACTOR = 4;

const LIGHT = 0.5;
const HEAVY = 1.5;

/**
 * Returns the weight of each shard position for balancing. It is 1 unless the position uses far more or far less memory
 * than the others, or its partition uses far more CPU time. Keys that are spread by their hash make all positions
 * alike; a few hash tags or one hot key do not.
 *
 * Small differences are ignored; otherwise every change to the stored data would cause moves. The function is pure.
 */
export function positionWeights(
  { k, groups }: { readonly k: number; readonly groups: readonly Pick<Group, 'id' | 'holders'>[] },
  { nodes }: Pick<Observations, 'nodes'>,
): OfPosition {
  let [bytes, processor, positions] = [0, 0, 0];
  for (const { heartbeat } of nodes.values()) {
    for (const load of heartbeat.loads) {
      bytes += load.bytes;
      processor += load.processor;
      positions++;
    }
  }
  const meanBytes = bytes / positions;
  const meanCpu = processor / (groups.length * k);
  const isLarge = meanBytes >= MIN_POSITION_BYTES;
  const isBusy = processor / nodes.size >= MIN_NODE_CPU;
  if (!isLarge && !isBusy) return UNIFORM_WEIGHT;
  const holdersOf = new Map(groups.map(({ id, holders }) => [id, holders]));
  const weights = new Map(groups.map(({ id, holders }) => [id, holders.map(() => 1)]));
  for (const [nodeId, { heartbeat }] of nodes) {
    for (const load of heartbeat.loads) {
      const position = holdersOf.get(load.group)?.indexOf(nodeId) ?? -1;
      const ofGroup = weights.get(load.group);
      if (position < 0 || ofGroup === undefined) continue;
      const byMemory = isLarge ? load.bytes / meanBytes : 1;
      const byCpu = isBusy ? Math.min(load.processor / meanCpu, MAX_CPU_FACTOR) : 0;
      ofGroup[position] = rounded(Math.max(byMemory, byCpu));
    }
  }
  return (group, position) => weights.get(group)?.[position] ?? 1;
}

function rounded(weight: number): number {
  if (weight >= HEAVY) return Math.round(weight);
  return weight > LIGHT ? 1 : LIGHT;
}

/**
 * Returns the memory of each shard position with its indexes. One whose holder reports none is as large as any of its
 * group.
 */
export function positionBytes(
  groups: readonly Pick<Group, 'id' | 'holders'>[],
  { nodes }: Pick<Observations, 'nodes'>,
): OfPosition {
  const holdersOf = new Map(groups.map(({ id, holders }) => [id, holders]));
  const sizes = new Map(groups.map(({ id, holders }) => [id, holders.map(() => 0)]));
  for (const [nodeId, { heartbeat }] of nodes) {
    for (const { group, bytes, indexBytes = 0 } of heartbeat.loads) {
      const [position, ofGroup] = [holdersOf.get(group)?.indexOf(nodeId) ?? -1, sizes.get(group)];
      if (position >= 0 && ofGroup !== undefined) ofGroup[position] = bytes + indexBytes;
    }
  }
  return (group, position) => sizes.get(group)?.[position] || Math.max(0, ...(sizes.get(group) ?? []));
}
