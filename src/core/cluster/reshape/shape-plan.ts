/**
 * This module plans a reshape for an operator (docs/internals/reshaping.md): the groups of the new shape, what they
 * tolerate and need, and why the reshape cannot begin. It is pure, and runs on the Raft leader.
 */
import { formatBytes } from '../../../base/amounts.js';
import { DcacheError, type ErrorCode, isErrorCode } from '../../../base/errors.js';
import type { NodeId } from '../../../base/ids.js';
import { SLOT_COUNT } from '../../../base/slots.js';
import { checkCode, type Code } from '../code-layout.js';
import { sortedNodeIds } from '../default-layout.js';
import type { ClusterMap, Reshape, Shape } from '../map/cluster-map.js';
import type { ReshapeCommand } from '../map/map-commands.js';
import { reportShape, type ShapeReport } from '../map/map-report.js';
import { isAlive, isRemoved, type NodeObservation, type Observations } from '../map/observations.js';
import { lacksWorkers, machinesOf } from '../membership/machines.js';
import { judgeTolerance } from '../placement/layout.js';
import { placeGroups } from '../placement/new-groups.js';
import { observedNodes } from '../placement/observed-nodes.js';
import { mayTakeShards } from '../placement/shard-counts.js';
import { areZonesInformative, zonesOf } from '../placement/zones.js';
import { GROUP_ID_MODULUS, shapeOf } from './reshape.js';

export interface ReshapeRequest {
  /** An omitted number keeps its value. */
  readonly k?: number | undefined;
  readonly m?: number | undefined;
  /** Returns to the shape that the cluster had before the running reshape. */
  readonly cancel: boolean;
  readonly dryRun: boolean;
}

/** What the leader knows beside the map and the heartbeats. */
export interface ReshapeContext {
  /** The value of `min-replicas-to-write`. */
  readonly minReplicas: number;
}

export interface PlannedShape extends ShapeReport {
  /** Omitted if there is only one zone, or each node is alone in its own. */
  readonly zonesMayFail?: number | undefined;
}

/** The memory of one node for values, parity and indexes. */
export interface NodeForecast {
  readonly nodeId: string;
  readonly beforeBytes: number;
  readonly peakBytes: number;
  readonly afterBytes: number;
  /** The node's memory limit, or 0 for none. */
  readonly limitBytes: number;
  /** About the lowest limit that suffices, including the reserve, or 0 if the present one does. */
  readonly neededLimitBytes: number;
}

export interface MemoryForecast {
  readonly nodes: readonly NodeForecast[];
  /** The highest sum over all nodes. The nodes reach their own peaks at different times. */
  readonly peakBytes: number;
  /** The size of the records that are copied, without parity. */
  readonly movedBytes: number;
  readonly largestPartitionBytes: number;
}

/** The memory rules of the data plane, which core/replication/memory/reshape-memory.ts implements. */
export interface MemoryModel {
  readonly maxPartitionBytes: number;
  /** Returns how many shard positions of the code fit under the limit, which is 0 for none. */
  capacity(limitBytes: number, code: Code): number;
  forecast(map: ClusterMap, to: Shape, observed: Observations): MemoryForecast;
}

export interface ReshapePlan extends Omit<MemoryForecast, 'largestPartitionBytes'> {
  /** One of "begin", "cancel", "follow" (the cluster is already on its way to `to`) and "none" (it is there). */
  readonly action: string;
  readonly from: PlannedShape;
  readonly to: PlannedShape;
  /** The Raft index of the map that the plan is based on or, once it is carried out, that has the reshape. */
  readonly mapIndex: number;
  /** Why the reshape cannot begin. `code` is an ErrorCode. */
  readonly refusal?: { readonly code: string; readonly message: string } | undefined;
}

export interface PlannedReshape {
  readonly plan: ReshapePlan;
  /** Omitted if there is nothing to propose, or the plan is refused. */
  readonly command?: Extract<ReshapeCommand, { readonly type: 'begin-reshape' | 'cancel-reshape' }>;
}

interface Refusal {
  readonly code: ErrorCode;
  readonly message: string;
}

const MIB = 1024 ** 2;
const MAX_LIMIT_ROUNDS = 4;
const NO_FORECAST = { nodes: [], peakBytes: 0, movedBytes: 0 } as const;

export function planReshape(
  map: ClusterMap,
  observed: Observations,
  request: ReshapeRequest & ReshapeContext,
  memory: MemoryModel,
): PlannedReshape {
  const code = { k: request.k ?? map.k, m: request.m ?? map.m };
  if (map.reshape !== undefined) return planWhileRunning(map, map.reshape, observed, { ...request, ...code }, memory);
  const from = shapeOf(map);
  const unchanged = outline('none', from, from, observed);
  if (request.cancel) return { plan: unchanged };
  const obstacle = refuseRequest(map, code, request) ?? refuseNodes(map, observed, code);
  if (obstacle !== undefined) return { plan: { ...unchanged, refusal: obstacle } };
  const to = newShape(map, observed, code, memory);
  if (to.k === from.k && to.m === from.m && to.holders.length === from.holders.length) return { plan: unchanged };
  const { largestPartitionBytes, ...present } = memory.forecast(map, to, observed);
  const forecast = { ...present, nodes: withSufficientLimit(present.nodes, map, observed, code, memory) };
  const plan = { ...outline('begin', from, to, observed), ...forecast };
  const refusal =
    refuseZones(plan, observed) ??
    refusePartitions(largestPartitionBytes, memory) ??
    refuseMemory(forecast.nodes, observed);
  if (refusal !== undefined) return { plan: { ...plan, refusal } };
  return { plan, command: { type: 'begin-reshape', ...code, holders: to.holders, version: map.history?.version ?? 0 } };
}

export function throwIfRefused({ refusal }: ReshapePlan): void {
  if (refusal === undefined) return;
  throw new DcacheError(isErrorCode(refusal.code) ? refusal.code : 'INVALID_ARGUMENT', refusal.message);
}

/** A cancellation is never refused, because it may be the only way out of a reshape that cannot continue. */
function planWhileRunning(
  map: ClusterMap,
  { from, to, isCancelled }: Reshape,
  observed: Observations,
  { k, m, cancel }: ReshapeRequest & Code,
  memory: MemoryModel,
): PlannedReshape {
  if (cancel && !isCancelled) {
    const { nodes, peakBytes, movedBytes } = memory.forecast(map, from, observed);
    const plan = { ...outline('cancel', to, from, observed), nodes, peakBytes, movedBytes };
    return { plan, command: { type: 'cancel-reshape', layout: to.layout } };
  }
  const plan = outline('follow', from, to, observed);
  if (cancel || (k === to.k && m === to.m)) return { plan };
  const message =
    `the cluster is already changing to RS(${to.k},${to.m}): wait for that with \`dcache cluster reshape\`` +
    (isCancelled ? '' : ', or go back with `dcache cluster reshape --cancel`');
  return { plan: { ...plan, refusal: { code: 'INVALID_ARGUMENT', message } } };
}

function outline(action: string, from: Shape, to: Shape, observed: Observations): ReshapePlan {
  const nodes = observedNodes(observed);
  const hasZones = areZonesInformative(observed.members.map(zonesOf(observed)));
  const planned = (shape: Shape): PlannedShape => {
    const groups = shape.holders.map((holders) => ({ k: shape.k, holders, members: holders }));
    // A reshape changes no vote.
    const { ofShards } = judgeTolerance({ groups, nodes, voters: [], votesNeeded: 0 });
    return { ...reportShape(shape), ...(hasZones && groups.length > 0 && { zonesMayFail: ofShards.zones }) };
  };
  return { action, from: planned(from), to: planned(to), mapIndex: observed.mapIndex, ...NO_FORECAST };
}

/** Places the groups as in a new cluster. */
function newShape(map: ClusterMap, observed: Observations, code: Code, memory: MemoryModel): Shape {
  // The nodes report their capacity for the present code, and beside the present groups.
  const withCapacity = (node: NodeObservation): NodeObservation => {
    const mostPlaces = memory.capacity(node.heartbeat.limitBytes ?? 0, code);
    return { ...node, heartbeat: { ...node.heartbeat, mostPlaces } };
  };
  const anew = { ...observed, nodes: new Map([...observed.nodes].map(([id, node]) => [id, withCapacity(node)])) };
  const nodeIds = sortedNodeIds(observed.members);
  const maxGroups = Math.min(GROUP_ID_MODULUS - 1 - map.groups.length, SLOT_COUNT / code.k);
  return {
    ...code,
    layout: map.history?.partitionCounts.length ?? 1,
    holders: placeGroups(anew, nodeIds, code, maxGroups),
  };
}

/** A higher limit may give the new shape more groups, so the limit that a refusal suggests is tried with its own shape. */
function withSufficientLimit(
  nodes: readonly NodeForecast[],
  map: ClusterMap,
  observed: Observations,
  code: Code,
  memory: MemoryModel,
): readonly NodeForecast[] {
  const neededBy = (all: readonly NodeForecast[]): number => Math.max(...all.map((node) => node.neededLimitBytes));
  const firstBytes = neededBy(nodes);
  let neededBytes = firstBytes;
  for (let round = 0; round < MAX_LIMIT_ROUNDS && neededBytes > 0; round++) {
    const limitBytes = Math.ceil(neededBytes / MIB) * MIB;
    const raise = (node: NodeObservation): NodeObservation => {
      const { heartbeat } = node;
      const addedBytes = limitBytes - (heartbeat.limitBytes ?? Infinity);
      if (addedBytes <= 0) return node;
      return { ...node, heartbeat: { ...heartbeat, limitBytes, freeBytes: heartbeat.freeBytes + addedBytes } };
    };
    const raised = { ...observed, nodes: new Map([...observed.nodes].map(([id, node]) => [id, raise(node)])) };
    const stillBytes = neededBy(memory.forecast(map, newShape(map, raised, code, memory), raised).nodes);
    if (stillBytes <= neededBytes) break;
    neededBytes = stillBytes;
  }
  return nodes.map((node) =>
    node.neededLimitBytes === firstBytes ? { ...node, neededLimitBytes: neededBytes } : node,
  );
}

function refuseRequest({ groups }: ClusterMap, { k, m }: Code, { minReplicas }: ReshapeContext): Refusal | undefined {
  if (groups.length === 0)
    return notEnoughNodes('the groups have not been created yet: `dcache cluster status` shows what is missing');
  const problem = checkCode(k, m, k + m);
  if (problem !== undefined) return { code: 'INVALID_ARGUMENT', message: problem.message };
  if (minReplicas <= m) return undefined;
  const message =
    `min-replicas-to-write is ${minReplicas}, so RS(${k},${m}) would refuse every write: lower it first with ` +
    `\`dcache cluster config min-replicas-to-write ${m}\``;
  return { code: 'INVALID_ARGUMENT', message };
}

function refuseNodes({ groups }: ClusterMap, observed: Observations, { k, m }: Code): Refusal | undefined {
  const members = sortedNodeIds(observed.members);
  const machines = new Set(members.map(machinesOf(observed.workers))).size;
  if (machines < k + m) {
    const unit = machines < members.length ? 'machines' : 'nodes';
    return notEnoughNodes(
      `RS(${k},${m}) needs ${k + m} ${unit}, and the cluster has ${machines}: add ${k + m - machines} with ` +
        '`dcache cluster add`, or choose a smaller --k or --m',
    );
  }
  // A node reports no capacity until its main thread runs.
  const down = members.filter((id) => !isAlive(observed, id) || observed.nodes.get(id)?.heartbeat.mostPlaces === 0);
  if (down.length > 0)
    return notEnoughNodes(`a reshape needs all nodes, and ${areNamed(down)} down: see \`dcache cluster recover\``);
  const leaving = members.filter((nodeId) => !mayTakeShards(observed, nodeId));
  if (leaving.length > 0) return notEnoughNodes(`${areNamed(leaving)} stopping or being removed: try again afterwards`);
  if (lacksWorkers(observed.workers)) return notEnoughNodes('some workers have not joined yet: try again afterwards');
  const removed = [...new Set(groups.flatMap(({ holders }) => holders))].filter((id) => isRemoved(observed, id));
  if (removed.length === 0) return undefined;
  return notEnoughNodes(
    `a reshape needs full redundancy, and no node has taken the shard positions of ${removed.join(', ')}: add one ` +
      'with `dcache cluster add`',
  );
}

/** An operator who lowers m accepts fewer zone failures too, but not fewer than m. */
function refuseZones({ from, to }: ReshapePlan, observed: Observations): Refusal | undefined {
  const [before = 0, after = 0] = [from.zonesMayFail, to.zonesMayFail];
  const wanted = Math.min(before, to.m);
  if (after >= wanted) return undefined;
  const zones = new Set(observed.members.map(zonesOf(observed))).size;
  const neededZones = Math.ceil((to.k + to.m) / Math.floor(to.m / wanted));
  return notEnoughNodes(
    `the cluster tolerates the failure of ${before} of its ${zones} zones, and with RS(${to.k},${to.m}) it would ` +
      `tolerate ${after}: spread the nodes evenly over ${neededZones} zones, or choose a smaller --k or a larger --m`,
  );
}

function refusePartitions(largestBytes: number, { maxPartitionBytes }: MemoryModel): Refusal | undefined {
  if (largestBytes <= maxPartitionBytes) return undefined;
  const message =
    `a new partition would hold ${formatBytes(largestBytes)}, and can address ${formatBytes(maxPartitionBytes)}: ` +
    'choose a larger --k, add nodes or delete keys';
  return { code: 'STORE_FULL', message };
}

function refuseMemory(nodes: readonly NodeForecast[], { workers }: Observations): Refusal | undefined {
  const short = nodes.filter(({ neededLimitBytes }) => neededLimitBytes > 0);
  const [worst] = short.toSorted((a, b) => b.neededLimitBytes - a.neededLimitBytes);
  if (worst === undefined) return undefined;
  // A machine divides its limit among its workers.
  const workersOf = new Map<string, number>([...(workers ?? [])].map(([id, location]) => [id, location.workers]));
  const mib = Math.max(
    ...short.map((node) => Math.ceil(node.neededLimitBytes / MIB) * (workersOf.get(node.nodeId) ?? 1)),
  );
  const message =
    `the reshape does not fit the memory of ${short.map(({ nodeId }) => nodeId).join(', ')}: ${worst.nodeId} would ` +
    `hold ${formatBytes(worst.peakBytes)} at the peak and ${formatBytes(worst.afterBytes)} afterwards, which with ` +
    `its reserve needs a limit of about ${formatBytes(worst.neededLimitBytes)} instead of ` +
    `${formatBytes(worst.limitBytes)}. Add nodes, delete keys, or raise the limit: \`dcache cluster config ` +
    `maxmemory ${mib}mb\``;
  return { code: 'STORE_FULL', message };
}

function notEnoughNodes(message: string): Refusal {
  return { code: 'NOT_ENOUGH_NODES', message };
}

function areNamed(nodeIds: readonly NodeId[]): string {
  return `${nodeIds.join(', ')} ${nodeIds.length === 1 ? 'is' : 'are'}`;
}
