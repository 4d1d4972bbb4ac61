/** What a node has in the groups of ecc mode, and who would take its places, by the word of the cluster. Pure. */
import { PLACEMENT_CLUSTER_VERSION } from '../../cluster/cluster-version.js';
import { assignPositions, type GroupPositions } from '../../cluster/placement/position-assignment.js';
import { shardPositionsHeld } from '../../cluster/placement/shard-counts.js';
import type { ClusterReport, NodeReport } from '../cluster-report.js';

export interface NodePart {
  /** Partitions that it leads, and groups that it is in sync in; 0 while it is down, and in raft mode. */
  readonly led: number;
  readonly held: number;
}

export function partOf({ map, nodes }: ClusterReport, nodeId: string): NodePart {
  const isUp = nodes.some((node) => node.nodeId === nodeId && node.up);
  if (map === undefined || !isUp) return { led: 0, held: 0 };
  const positions = map.groups.flatMap((group) => group.positions);
  return {
    led: positions.filter(({ primary }) => primary === nodeId).length,
    held: positions.filter(({ holder, state }) => holder === nodeId && state === 'in-sync').length,
  };
}

/** In how many groups a place is that node's. */
export function placesLeft(report: ClusterReport, nodeId: string): number {
  return placesOfGroups(report).filter(({ holders }) => holders.includes(nodeId)).length;
}

/** Who has the places now that were that node's before. */
export function takersOf(before: ClusterReport, after: ClusterReport, nodeId: string): readonly string[] {
  const now = placesOfGroups(after);
  return placesOfGroups(before).flatMap(({ id, holders }) => {
    const taker = now[id]?.holders[holders.indexOf(nodeId)];
    return taker === undefined || taker === nodeId ? [] : taker;
  });
}

export interface Successors {
  /** Who would get its places, each once, in the order of groups. */
  readonly nodes: readonly string[];
  /** Places that would wait: there are nodes outside their groups, and none has room. */
  readonly withoutRoom: number;
}

/** Who would get the places of that node if it were given up now, as cluster/placement/replacement-plan.ts chooses. */
export function successorsOf(report: ClusterReport, nodeId: string): Successors {
  const groups = placesOfGroups(report);
  const others = report.nodes.filter((node) => node.up && node.nodeId !== nodeId);
  const zones = new Map(others.map((node) => [node.nodeId, node.ecc?.zone ?? '']));
  const zoneOf = (other: string): string => zones.get(other) ?? '';
  const allotted = assignPositions(groups, (_, holder) => holder === nodeId, takersAmong(others, report), zoneOf);
  const isAnybodyOutside = ({ group }: { readonly group: number }): boolean =>
    others.some((other) => groups[group]?.holders.includes(other.nodeId) === false);
  const waiting = countsPlaces(report) ? allotted.filter(({ by }) => by === undefined).filter(isAnybodyOutside) : [];
  return { nodes: [...new Set(allotted.flatMap(({ by }) => by ?? []))], withoutRoom: waiting.length };
}

function placesOfGroups({ map }: ClusterReport): readonly GroupPositions<string>[] {
  return (map?.groups ?? []).map(({ id, positions }) => ({ id, holders: positions.map(({ holder }) => holder) }));
}

function countsPlaces({ clusterVersion }: ClusterReport): boolean {
  return clusterVersion >= PLACEMENT_CLUSTER_VERSION;
}

/** With the places that each has room for. Before places are counted one node that has none takes them all. */
function takersAmong(nodes: readonly NodeReport[], report: ClusterReport): ReadonlyMap<string, number> {
  if (countsPlaces(report)) return new Map(nodes.map(({ nodeId, ecc }) => [nodeId, shardCapacity(ecc)]));
  const held = shardPositionsHeld(placesOfGroups(report));
  const [spare] = nodes
    .map(({ nodeId }) => nodeId)
    .filter((nodeId) => !held.has(nodeId))
    .sort();
  return new Map(spare === undefined ? [] : [[spare, Infinity]]);
}

/** None while it says that what it holds does not fit. */
function shardCapacity(ecc: NodeReport['ecc']): number {
  return ecc === undefined || ecc.refillPauseMs > 0 ? 0 : ecc.mostPlaces;
}
