/**
 * This module derives whether an ecc-mode cluster is serving, how many more nodes it can lose, and which nodes are
 * rejoining. It uses the map and the set of live incarnations, and is the single source for status output, logs and the
 * node's own progress messages. It is pure.
 */
import { assertNever } from '../../base/assert.js';
import { LOSS_NOTICES } from './map/cluster-map.js';
import { dataPositionsOf, type GroupReport, type MapReport } from './map/map-report.js';
import { judgeTolerance, type LayoutGroup, type Quorums } from './placement/layout.js';
import { areZonesInformative } from './placement/zones.js';

export interface Liveness {
  /** The number of nodes that the cluster has or expects, and how many of them are up. */
  readonly nodes: number;
  readonly up: number;
  /** The number of voters that are up, and the number that must be. */
  readonly votersUp: number;
  readonly votersNeeded: number;
  /** Returns whether this incarnation of the node is up. */
  readonly isUp: (nodeId: string, incarnation: number) => boolean;
  /** The groups that have lost more than the code tolerates, and await a decision. */
  readonly lostGroups: readonly number[];
  /** The voters, and the zones as far as they are known. */
  readonly quorums: Omit<Quorums, 'groups'>;
}

export interface Recovering {
  readonly nodeId: string;
  /** The number of groups in which the node is not yet in sync, and the number in which it has a shard position. */
  readonly joining: number;
  readonly groups: number;
}

export type ServiceState =
  /** The groups are created once `needed` nodes are up at the same time and the others have been awaited briefly. */
  | { readonly type: 'founding'; readonly nodes: number; readonly up: number; readonly needed: number }
  | { readonly type: 'too-few-nodes'; readonly nodes: number; readonly up: number; readonly needed: number }
  /** Too few of the nodes that held these groups' data can return. */
  | { readonly type: 'lost'; readonly groups: readonly number[] }
  /** Enough nodes are up, but in some groups too few of them have the data. */
  | { readonly type: 'out-of-sync'; readonly group: number; readonly inSync: number; readonly needed: number }
  | { readonly type: 'no-leader'; readonly nodes: number; readonly up: number }
  | {
      readonly type: 'serving';
      readonly toleratedFailures: number;
      readonly zonesMayFail: number | undefined;
      readonly recovering: readonly Recovering[];
      /** The nodes that are down and whose partitions have not failed over yet. */
      readonly takingOver: readonly string[];
      readonly losses: readonly UnacknowledgedLoss[];
    };

/** The groups with one kind of unacknowledged loss (LOSS_NOTICES). */
export interface UnacknowledgedLoss {
  readonly loss: string;
  readonly groups: readonly number[];
  /** Whether these are all groups of the cluster. */
  readonly isTotal: boolean;
}

/**
 * @param hasLeader Whether the control plane has a Raft leader.
 * @param n The number of nodes that the groups are created with.
 */
export function serviceState(map: MapReport, n: number, hasLeader: boolean, liveness: Liveness): ServiceState {
  const { nodes, up, votersUp, votersNeeded } = liveness;
  const k = Math.max(0, ...map.groups.map(dataPositionsOf));
  if (votersUp < votersNeeded) {
    return { type: 'too-few-nodes', nodes, up, needed: Math.max(votersNeeded, k) };
  }
  if (!hasLeader) return { type: 'no-leader', nodes, up };
  if (map.groups.length === 0) return { type: 'founding', nodes, up, needed: n };
  const { lostGroups } = liveness;
  if (lostGroups.length > 0) return { type: 'lost', groups: lostGroups };
  for (const group of map.groups) {
    const inSync = inSyncAndUp(group, liveness.isUp).length;
    const needed = neededPositions(group, dataPositionsOf(group));
    if (inSync < needed) {
      if (up < k) return { type: 'too-few-nodes', nodes, up, needed: k };
      return { type: 'out-of-sync', group: group.id, inSync, needed };
    }
  }
  const { quorums, isUp } = liveness;
  const { tolerance } = judgeTolerance({ ...quorums, groups: layoutGroupsOf(map, isUp) });
  const hasZones = areZonesInformative([...quorums.nodes.values()].map(({ zone }) => zone));
  return {
    type: 'serving',
    // After a declared loss a group serves with fewer than k members.
    toleratedFailures: Math.max(0, tolerance.nodes),
    zonesMayFail: hasZones ? tolerance.zones : undefined,
    recovering: recoveringNodes(map),
    takingOver: deadPrimaries(map, liveness),
    losses: unacknowledgedLosses(map),
  };
}

/** Describes the groups for the judge of layouts. */
export function layoutGroupsOf({ groups }: MapReport, isUp: Liveness['isUp']): readonly Required<LayoutGroup>[] {
  return groups.map((group) => ({
    k: dataPositionsOf(group),
    holders: group.positions.map(({ holder }) => holder),
    members: inSyncAndUp(group, isUp),
  }));
}

/** Returns the unacknowledged losses, most severe first. */
export function unacknowledgedLosses({ groups }: MapReport): readonly UnacknowledgedLoss[] {
  return LOSS_NOTICES.toReversed().flatMap((loss) => {
    const ids = groups.filter((group) => group.loss === loss).map(({ id }) => id);
    return loss === 'none' || ids.length === 0 ? [] : [{ loss, groups: ids, isTotal: ids.length === groups.length }];
  });
}

/** Computes neededMembers from the report instead of the map. */
function neededPositions({ positions }: GroupReport, k: number): number {
  return Math.min(k, positions.filter(({ state }) => state === 'in-sync').length);
}

function inSyncAndUp({ positions }: GroupReport, isUp: Liveness['isUp']): readonly string[] {
  return positions
    .filter(({ state, holder, incarnation }) => state === 'in-sync' && isUp(holder, incarnation))
    .map(({ holder }) => holder);
}

/** Returns the nodes that have started to join some group. */
function recoveringNodes({ groups }: MapReport): readonly Recovering[] {
  const positions = groups.flatMap(({ positions }) => positions);
  const learners = new Set(positions.filter(({ state }) => state === 'joining').map(({ holder }) => holder));
  return [...learners].sort().map((nodeId) => {
    const own = positions.filter(({ holder }) => holder === nodeId);
    return { nodeId, joining: own.filter(({ state }) => state !== 'in-sync').length, groups: own.length };
  });
}

function deadPrimaries({ groups }: MapReport, { isUp }: Liveness): readonly string[] {
  const dead = groups.flatMap(({ positions }) =>
    positions
      .map(({ primary }) => positions.find(({ holder }) => holder === primary))
      .filter((leading) => leading !== undefined)
      .filter(({ holder, incarnation }) => !isUp(holder, incarnation))
      .map(({ holder }) => holder),
  );
  return [...new Set(dead)].sort();
}

/** Describes the state in words, such as "serving; 2 more nodes may fail". */
export function describeService(state: ServiceState): string {
  switch (state.type) {
    case 'founding':
      return `initializing the cluster (${founders(state)})`;
    case 'too-few-nodes':
      if (state.up >= state.needed)
        return `not serving; ${state.up} of ${state.nodes} nodes up, but too few of them vote`;
      return `not serving; ${state.up} of ${state.nodes} nodes up, ${state.needed} needed`;
    case 'lost':
      return (
        `partly serving; data of ${formatGroups(state.groups)} is lost: more nodes failed than the erasure code ` +
        'tolerates. Bring back nodes that still have it, or continue without it: `dcache cluster recover ' +
        '--accept-data-loss`'
      );
    case 'out-of-sync':
      return `not serving; group ${state.group} has ${state.inSync} of the ${state.needed} in-sync nodes that it needs`;
    case 'no-leader':
      return `not serving; ${state.up} of ${state.nodes} nodes up, no leader elected yet`;
    case 'serving':
      return [
        'serving',
        ...state.takingOver.map(takingOver),
        ...state.recovering.map(describeRecovery),
        describeTolerance(state.toleratedFailures, state.zonesMayFail),
        ...state.losses.map(describeLoss),
      ].join('; ');
    default:
      return assertNever(state, 'service state');
  }
}

function founders({ nodes, up, needed }: ServiceState & { type: 'founding' }): string {
  if (up < needed) return `${up} of ${needed} nodes present`;
  return `${up} of ${nodes} nodes present${up < nodes ? '; waiting a few seconds for the others' : ''}`;
}

function describeLoss({ loss, groups, isTotal }: UnacknowledgedLoss): string {
  const acknowledgeHint = '`dcache cluster recover --acknowledge-loss` hides this note';
  if (loss === 'declared') return `${formatGroups(groups)} lost data in a declared loss (${acknowledgeHint})`;
  if (loss === 'undone') return `${formatGroups(groups)} rolled back to the state on disk (${acknowledgeHint})`;
  if (isTotal) return `all nodes were stopped, so the cache started empty (${acknowledgeHint})`;
  const cause = 'because too few nodes had saved that data; the other groups did not';
  return `${formatGroups(groups)} started empty, ${cause} (${acknowledgeHint})`;
}

/** Formats group ids as "group 3" or "groups 0, 1, 2". */
function formatGroups(groups: readonly number[]): string {
  return `${groups.length === 1 ? 'group' : 'groups'} ${groups.join(', ')}`;
}

function takingOver(nodeId: string): string {
  return `failing over from ${nodeId}`;
}

function describeRecovery({ nodeId, joining, groups }: Recovering): string {
  return `recovering ${nodeId} (joining ${joining} of ${groups} groups)`;
}

export function describeTolerance(toleratedFailures: number, zonesMayFail?: number): string {
  if (toleratedFailures <= 0) return 'no further node may fail';
  const nodes = `${toleratedFailures} more ${toleratedFailures === 1 ? 'node' : 'nodes'} may fail`;
  if (zonesMayFail === undefined) return nodes;
  if (zonesMayFail === 0) return `${nodes}, but no whole zone`;
  return `${nodes}, or ${zonesMayFail} whole ${zonesMayFail === 1 ? 'zone' : 'zones'}`;
}
