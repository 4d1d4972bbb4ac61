/**
 * This module plans which shard position moves next, so that every zone and node gets its share
 * (docs/internals/replication.md, I17 to I19). It is pure, and is consulted last: missing nodes recover first, and a
 * move is never urgent.
 *
 * The cost of a layout is lowest when the holders of each group are spread evenly over machines, then over zones and,
 * with strictly lower priority, when data positions, parity positions and their sum are spread evenly over nodes.
 * Each position counts with its weight, and the cost is the sum of the squares of the nodes' loads. A move is planned
 * only if it lowers the cost by at least {@link MIN_GAIN}. The cost cannot fall forever, so the planner converges
 * (I19) as long as the weights are stable.
 */
import { featuresOf } from '../../../base/features.js';
import type { NodeId } from '../../../base/ids.js';
import { sortedNodeIds } from '../default-layout.js';
import { type ClusterMap, type Group, groupOf, shardPositionOf } from '../map/cluster-map.js';
import type { MapCommand } from '../map/map-commands.js';
import { isAlive, isInGracePeriod, type Observations, isPresumedDead, isSilent } from '../map/observations.js';
import { machinesOf } from '../membership/machines.js';
import { mayTakeShards, shardPositionsHeld, shardCapacity } from './shard-counts.js';
import { countInZone, zoneNumbers, zonesOf } from './zones.js';

/** The gain of evening out a group's holders between two zones by one. It outweighs any balance between nodes. */
const ZONE_GAIN = 1e9;
/** The same gain between two machines with workers. It outweighs any balance between zones. */
const MACHINE_GAIN = 1e11;
/** The gain of draining a node, which outweighs all other gains. */
const DRAIN_GAIN = 1e14;
/**
 * The minimum gain of a move per unit of weight. It corresponds to a difference of one position when all weigh the
 * same.
 */
const MIN_GAIN = 2;

/** The load of a node. */
interface PositionLoad {
  readonly positions: number;
  /** The total weights of the node's data positions and of its parity positions. */
  readonly data: number;
  readonly parity: number;
}
const NO_LOAD: PositionLoad = { positions: 0, data: 0, parity: 0 };

const SHARD_KINDS = ['data', 'parity'] as const;
type ShardKind = (typeof SHARD_KINDS)[number];

/** A node that may receive a shard position. */
interface Recipient {
  readonly nodeId: NodeId;
  readonly slope: number;
}

/** The receivers in one zone, least loaded first. The workers of each machine have a list of their own. */
interface ZoneRecipients {
  /** Undefined for the nodes that are not workers. */
  readonly machine: string | undefined;
  readonly zone: number;
  readonly recipients: readonly [Recipient, ...Recipient[]];
}

/** The receivers by zone, starting with the zone of the least loaded node. */
type Recipients = Readonly<Record<ShardKind, readonly ZoneRecipients[]>>;

/**
 * A node that holds shard positions: its zone, its slopes, and the gain of its giving up one position of any weight.
 */
interface Donor extends Record<ShardKind, number> {
  readonly zone: number;
  readonly machine: string;
  readonly emptied: number;
}
const NO_DONOR: Donor = { zone: -1, machine: '', data: 0, parity: 0, emptied: 0 };

/** The part of a group that this module reads. */
type PlacedGroup = Pick<Group, 'id' | 'holders' | 'joining'>;

interface Move<G extends PlacedGroup> {
  readonly group: G;
  readonly position: number;
  readonly to: NodeId;
  /** The amount by which the move lowers the cost. */
  readonly gain: number;
}

/**
 * Plans the next move, or returns undefined if nothing should move now. Call it only while no group is about to change.
 */
export function planMove(map: ClusterMap, observed: Observations): MapCommand | undefined {
  if (!featuresOf(observed.clusterVersion).placementByCapacity || isInGracePeriod(observed)) return undefined;
  const busy = busyNodes(map);
  const best = bestMove(map, observed, {
    mayDonate: (nodeId) => isAlive(observed, nodeId) && !busy.has(nodeId),
    mayReceive: (nodeId, positions) => !busy.has(nodeId) && mayReceiveShard(observed, nodeId, positions),
    weightOf: positionWeights(map, observed),
  });
  if (best === undefined) return undefined;
  const { group, position, to: nodeId } = best;
  const incarnation = observed.nodes.get(nodeId)?.incarnation;
  if (incarnation === undefined) return undefined;
  return { type: 'begin-move', group: group.id, epoch: group.epoch, position, member: { nodeId, incarnation } };
}

/** Returns a human-readable reason for a move. */
export function moveReason(
  map: ClusterMap,
  observed: Observations,
  { group: id, position, member: { nodeId: to } }: Extract<MapCommand, { readonly type: 'begin-move' }>,
): string {
  const holders = groupOf(map, id)?.holders ?? [];
  const from = holders[position];
  if (from === undefined) return 'its holder is down';
  if (observed.draining.has(from)) return `${from} is to be removed`;
  const machineOf = machinesOf(observed.workers);
  const colocated = countInZone(holders, machineOf(from), machineOf);
  if (colocated > countInZone(holders, machineOf(to), machineOf) + 1)
    return `${colocated} holders of the group are workers of ${machineOf(from)}`;
  const zoneOf = zonesOf(observed);
  const [zone, other] = [zoneOf(from), zoneOf(to)];
  const [inSourceZone, inTargetZone] = [countInZone(holders, zone, zoneOf), countInZone(holders, other, zoneOf)];
  if (zone !== other && inSourceZone > inTargetZone + 1)
    return `${inSourceZone} holders of the group are in zone ${zone}, ${inTargetZone} in ${other}`;
  const positionLoads = loadsOf(map.groups, map.k, positionWeights(map, observed));
  const [more, less] = [from, to]
    .map((nodeId) => positionLoads.get(nodeId) ?? NO_LOAD)
    .map(({ data, parity }) => data + parity);
  return `${from} carries the load of ${more} average shard positions, ${to} ${less}`;
}

/** Returns the holders of groups that are yet to be created, after applying all moves that would follow immediately. */
export function applyMoves(
  groups: readonly (readonly NodeId[])[],
  k: number,
  observed: Observations,
): readonly (readonly NodeId[])[] {
  if (!featuresOf(observed.clusterVersion).placementByCapacity) return groups;
  let placed: readonly PlacedGroup[] = groups.map((holders, id) => ({ id, holders, joining: [] }));
  const constraints: MoveConstraints = {
    mayDonate: () => true,
    mayReceive: (nodeId, positions) => hasSpace(observed, nodeId, positions) && mayTakeShards(observed, nodeId),
    weightOf: UNIFORM_WEIGHT,
  };
  // One move per position is more than enough, and any others follow in a later plan.
  for (let left = groups.flat().length; left > 0; left--) {
    const best = bestMove({ k, groups: placed }, observed, constraints);
    if (best === undefined) break;
    const { group, position, to } = best;
    placed = placed.with(group.id, { ...group, holders: group.holders.with(position, to) });
  }
  return placed.map(({ holders }) => holders);
}

interface MoveConstraints {
  readonly mayDonate: (nodeId: NodeId) => boolean;
  /** @param positions The number of shard positions that the node already holds. */
  readonly mayReceive: (nodeId: NodeId, positions: number) => boolean;
  readonly weightOf: WeightOf;
}

function bestMove<G extends PlacedGroup>(
  { k, groups }: { readonly k: number; readonly groups: readonly G[] },
  observed: Observations,
  { mayDonate, mayReceive, weightOf }: MoveConstraints,
): Move<G> | undefined {
  const positionLoads = loadsOf(groups, k, weightOf);
  const zoneOfNode = zoneNumbers(observed);
  const ready = sortedNodeIds(observed.members).filter((nodeId) =>
    mayReceive(nodeId, positionLoads.get(nodeId)?.positions ?? 0),
  );
  const recipients = recipientsOf(observed, ready, positionLoads, zoneOfNode);
  const donors = donorsOf(observed, positionLoads, zoneOfNode);
  let best: Move<G> | undefined;
  for (const group of groups) {
    const move = bestOf(group, k, { recipients, donors, weightOf });
    if (move === undefined || (best !== undefined && move.gain <= best.gain)) continue;
    if (group.holders.every(mayDonate)) best = move;
  }
  return best;
}

/** The requirements for draining a node. */
export interface DrainPlan {
  /** The number of shard positions that the node holds. */
  readonly positions: number;
  /** The number of further positions that the other nodes have capacity for, or Infinity while one is silent. */
  readonly capacity: number;
}

/**
 * Returns what draining the node requires. Returns undefined if its positions cannot move, because some group already
 * includes all other nodes, or some member runs release 0.1.0. Nodes that are silent or stopping count, since they may
 * return.
 */
export function planDrain(map: ClusterMap, observed: Observations, nodeId: NodeId): DrainPlan | undefined {
  if (!featuresOf(observed.clusterVersion).placementByCapacity || isSilent(observed, nodeId)) return undefined;
  const groups = map.groups.filter(({ holders }) => holders.includes(nodeId));
  const others = observed.members.filter(
    (other) => other !== nodeId && !observed.draining.has(other) && !isPresumedDead(observed, other),
  );
  // A node that is taking another position in the group cannot take this one yet, which is no reason to refuse.
  const mayMove = groups.length > 0 && groups.every(({ holders }) => others.some((other) => !holders.includes(other)));
  if (!mayMove) return undefined;
  const held = shardPositionsHeld(map.groups);
  const free = others.map((other) =>
    mayTakeShards(observed, other) ? Math.max(0, shardCapacity(observed, other) - (held.get(other) ?? 0)) : Infinity,
  );
  return { positions: groups.length, capacity: free.reduce((sum, count) => sum + count, 0) };
}

function bestOf<G extends PlacedGroup>(
  group: G,
  k: number,
  {
    recipients,
    donors,
    weightOf,
  }: { readonly recipients: Recipients; readonly donors: ReadonlyMap<NodeId, Donor>; readonly weightOf: WeightOf },
): Move<G> | undefined {
  const from = group.holders.map((nodeId) => donors.get(nodeId) ?? NO_DONOR);
  const others = from.map(({ zone }) => countIn(from, zone) - 1);
  const siblings = from.map(({ machine }) => countOn(from, machine) - 1);
  let best: Move<G> | undefined;
  for (const kind of SHARD_KINDS) {
    const [first, end] = kind === 'data' ? [0, k] : [k, from.length];
    for (const { zone, machine, recipients: inZoneMembers } of recipients[kind]) {
      const onMachine = countOn(from, machine);
      const holders = countIn(from, zone);
      const recipient =
        holders === 0 ? inZoneMembers[0] : inZoneMembers.find(({ nodeId }) => shardPositionOf(group, nodeId) < 0);
      for (let position = first; position < end && recipient !== undefined; position++) {
        const donor = from[position] ?? NO_DONOR;
        // This is half the decrease in the sum of the squared numbers of holders per zone.
        const zoneGain = zone === donor.zone ? 0 : (others[position] ?? 0) - holders;
        const machineGain = machine === donor.machine ? 0 : (siblings[position] ?? 0) - onMachine;
        const weight = weightOf(group.id, position);
        const loadGain = weight * (donor[kind] - recipient.slope - 4 * weight);
        const gain = machineGain * MACHINE_GAIN + zoneGain * ZONE_GAIN + donor.emptied + loadGain;
        if (gain < MIN_GAIN * weight || gain <= (best?.gain ?? 0)) continue;
        best = { group, position, to: recipient.nodeId, gain };
      }
      // The zones that follow are no better.
      if (holders === 0) break;
    }
  }
  return best;
}

function countIn(donors: readonly Donor[], zone: number): number {
  let count = 0;
  for (const donor of donors) if (donor.zone === zone) count++;
  return count;
}

function countOn(donors: readonly Donor[], machine: string | undefined): number {
  let count = 0;
  for (const donor of donors) if (donor.machine === machine) count++;
  return count;
}

/** Returns the holders and learners of the groups in which a node is missing or learning. */
function busyNodes({ groups }: ClusterMap): ReadonlySet<NodeId> {
  return new Set(
    groups
      .filter(({ holders, inSync, joining }) => inSync.length < holders.length || joining.length > 0)
      .flatMap(({ holders, joining }) => [...holders, ...joining.map(({ nodeId }) => nodeId)]),
  );
}

/** Returns whether a shard position may move to the node now. */
function mayReceiveShard(observed: Observations, nodeId: NodeId, positions: number): boolean {
  const hasApplied = (observed.nodes.get(nodeId)?.heartbeat.mapIndex ?? 0) >= observed.mapIndex;
  const isBlocked = (observed.movesBlockedUntilMs.get(nodeId) ?? 0) > observed.nowMs;
  return hasApplied && !isBlocked && hasSpace(observed, nodeId, positions) && mayTakeShards(observed, nodeId);
}

function hasSpace(observed: Observations, nodeId: NodeId, positions: number): boolean {
  return shardCapacity(observed, nodeId) > positions;
}

function loadsOf(groups: readonly PlacedGroup[], k: number, weightOf: WeightOf): ReadonlyMap<NodeId, PositionLoad> {
  const positionLoads = new Map<NodeId, { positions: number; data: number; parity: number }>();
  for (const { id, holders } of groups) {
    for (const [position, nodeId] of holders.entries()) {
      let positionLoad = positionLoads.get(nodeId);
      if (positionLoad === undefined) positionLoads.set(nodeId, (positionLoad = { ...NO_LOAD }));
      positionLoad.positions++;
      positionLoad[position < k ? 'data' : 'parity'] += weightOf(id, position);
    }
  }
  return positionLoads;
}

function recipientsOf(
  { workers }: Observations,
  nodeIds: readonly NodeId[],
  positionLoads: ReadonlyMap<NodeId, PositionLoad>,
  zoneOfNode: (nodeId: NodeId) => number,
): Recipients {
  const bySlope = (kind: ShardKind): readonly ZoneRecipients[] => {
    const zones = new Map<number | string, [Recipient, ...Recipient[]]>();
    const recipients = nodeIds.map((nodeId) => ({
      nodeId,
      slope: slopeOf(positionLoads.get(nodeId) ?? NO_LOAD, kind),
    }));
    for (const recipient of recipients.sort((a, b) => a.slope - b.slope)) {
      const domain = workers?.get(recipient.nodeId)?.machine ?? zoneOfNode(recipient.nodeId);
      const known = zones.get(domain);
      if (known === undefined) zones.set(domain, [recipient]);
      else known.push(recipient);
    }
    return [...zones.values()].map((inZoneMembers) => {
      const [{ nodeId }] = inZoneMembers;
      return { zone: zoneOfNode(nodeId), machine: workers?.get(nodeId)?.machine, recipients: inZoneMembers };
    });
  };
  return { data: bySlope('data'), parity: bySlope('parity') };
}

function donorsOf(
  { draining, workers }: Observations,
  positionLoads: ReadonlyMap<NodeId, PositionLoad>,
  zoneOfNode: (nodeId: NodeId) => number,
): ReadonlyMap<NodeId, Donor> {
  const machineOf = machinesOf(workers);
  const donors = new Map<NodeId, Donor>();
  for (const [nodeId, positionLoad] of positionLoads) {
    const emptied = draining.has(nodeId) ? DRAIN_GAIN : 0;
    const [data, parity] = [slopeOf(positionLoad, 'data'), slopeOf(positionLoad, 'parity')];
    donors.set(nodeId, { zone: zoneOfNode(nodeId), machine: machineOf(nodeId), data, parity, emptied });
  }
  return donors;
}

/**
 * Returns the marginal cost of a node. A node costs the sum of the squares of its data load, parity load and total
 * load. A position of weight w therefore adds w × slope + 2 w² to the cost of the receiver, and subtracts w × slope - 2
 * w² from that of the giver.
 */
function slopeOf(positionLoad: PositionLoad, kind: ShardKind): number {
  return 2 * (positionLoad[kind] + positionLoad.data + positionLoad.parity);
}

/** Returns the weight of a shard position, by group and position. */
type WeightOf = (group: number, position: number) => number;

const UNIFORM_WEIGHT: WeightOf = () => 1;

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
): WeightOf {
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
