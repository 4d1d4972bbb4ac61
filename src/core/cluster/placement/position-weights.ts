/** This module derives the weights and sizes of shard positions from the loads that their holders report. It is pure. */
import type { PositionLoad } from '../leases/heartbeat.js';
import type { Group } from '../map/cluster-map.js';
import type { Observations } from '../map/observations.js';
import type { OfPosition } from './balance.js';
import { indexShareOf } from './position-memory.js';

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

type Holding = Pick<Group, 'id' | 'holders'>;

/**
 * Returns the weight of each shard position for balancing. It is 1 unless the position uses far more or far less memory
 * than the others, or its partition uses far more CPU time. Keys that are spread by their hash make all positions
 * alike; a few hash tags or one hot key do not.
 *
 * Small differences are ignored; otherwise every change to the stored data would cause moves. The function is pure.
 * @param byMemory By default it follows the present sizes.
 */
export function positionWeights(
  { k, groups }: { readonly k: number; readonly groups: readonly Holding[] },
  observed: Pick<Observations, 'nodes'>,
  byMemory = memoryWeights(groups, observed),
): OfPosition {
  const processor = allLoads(observed).reduce((sum, load) => sum + load.processor, 0);
  if (!(processor / observed.nodes.size >= MIN_NODE_CPU)) return byMemory;
  const meanCpu = processor / (groups.length * k);
  const byCpu = figures(groups, observed, (load) => rounded(Math.min(load.processor / meanCpu, MAX_CPU_FACTOR)));
  return (group, position) => Math.max(byMemory(group, position), byCpu.get(group)?.[position] ?? 0);
}

/** Returns the weights by the sizes in the last heartbeats. */
export function memoryWeights(groups: readonly Holding[], observed: Pick<Observations, 'nodes'>): OfPosition {
  const loads = allLoads(observed);
  const meanBytes = loads.reduce((sum, { bytes }) => sum + bytes, 0) / loads.length;
  if (!(meanBytes >= MIN_POSITION_BYTES)) return UNIFORM_WEIGHT;
  const weights = figures(groups, observed, ({ bytes }) => rounded(bytes / meanBytes));
  return (group, position) => weights.get(group)?.[position] || 1;
}

function allLoads({ nodes }: Pick<Observations, 'nodes'>): readonly PositionLoad[] {
  return [...nodes.values()].flatMap(({ heartbeat }) => heartbeat.loads);
}

/** Returns a figure for each position of each group, which is 0 if its holder reports no load. */
function figures(
  groups: readonly Holding[],
  { nodes }: Pick<Observations, 'nodes'>,
  figureOf: (load: PositionLoad) => number,
): ReadonlyMap<number, readonly number[]> {
  const holdersOf = new Map(groups.map(({ id, holders }) => [id, holders]));
  const found = new Map(groups.map(({ id, holders }) => [id, holders.map(() => 0)]));
  for (const [nodeId, { heartbeat }] of nodes) {
    for (const load of heartbeat.loads) {
      const [position, ofGroup] = [holdersOf.get(load.group)?.indexOf(nodeId) ?? -1, found.get(load.group)];
      if (position >= 0 && ofGroup !== undefined) ofGroup[position] = figureOf(load);
    }
  }
  return found;
}

function rounded(weight: number): number {
  if (weight >= HEAVY) return Math.round(weight);
  return weight > LIGHT ? 1 : LIGHT;
}

/**
 * Returns the size of each shard position with its indexes. One whose holder reports none is as large as any of its
 * group.
 */
export function positionBytes(groups: readonly Holding[], observed: Pick<Observations, 'nodes'>): OfPosition {
  return orLargest(figures(groups, observed, ({ bytes, indexBytes = 0 }) => bytes + indexBytes));
}

/** Works like `positionBytes`, without the indexes. */
export function recordBytes(groups: readonly Holding[], observed: Pick<Observations, 'nodes'>): OfPosition {
  return orLargest(figures(groups, observed, ({ bytes }) => bytes));
}

function orLargest(sizes: ReadonlyMap<number, readonly number[]>): OfPosition {
  return (group, position) => sizes.get(group)?.[position] || Math.max(0, ...(sizes.get(group) ?? []));
}

/** Returns the share of the data positions that is their indexes. */
export function reportedIndexShare(
  { k, groups }: { readonly k: number; readonly groups: readonly Holding[] },
  observed: Pick<Observations, 'nodes'>,
): number {
  const meanOf = (figureOf: (load: PositionLoad) => number): number => {
    const all = [...figures(groups, observed, figureOf).values()].flatMap((ofGroup) => ofGroup.slice(0, k));
    return all.reduce((sum, figure) => sum + figure, 0) / all.length;
  };
  return indexShareOf(
    meanOf(({ bytes }) => bytes),
    meanOf(({ indexBytes = 0 }) => indexBytes),
  );
}
