/**
 * This module defines machines: the nodes of one `node start --workers N`, which fail together and have one vote
 * (docs/internals/raft.md, I49). The first worker has the machine's id. The module is pure.
 */
import type { NodeId } from '../../../base/ids.js';

/** Where a node runs, as it states in its handshake. */
export interface Location {
  /** The id of the first worker of the node's machine, or empty if the node runs without workers. */
  readonly machine: string;
  /** The number of workers of that machine, or 0 if the node runs without workers. */
  readonly workers: number;
  /** The node's zone, or empty in raft mode. */
  readonly zone: string;
}

export const NO_LOCATION: Location = { machine: '', workers: 0, zone: '' };

/** The locations of the members that are workers. */
export type WorkerLocations = ReadonlyMap<NodeId, Location>;

/** Returns whether the node is a worker other than the first, and therefore never votes. */
export function isAdditionalWorker(nodeId: string, { machine }: Location): boolean {
  return machine !== '' && machine !== nodeId;
}

/** @param number The worker's number, counted from 1. */
export function workerId(machine: string, number: number): string {
  return number === 1 ? machine : `${machine}-w${number}`;
}

/** Returns a lookup of each node's machine. A node that is not known as a worker is a machine of its own. */
export function machinesOf(locations: WorkerLocations | undefined): (nodeId: NodeId) => string {
  return (nodeId) => locations?.get(nodeId)?.machine ?? nodeId;
}

/** Returns whether some machine has announced more workers than have joined. */
export function lacksWorkers(locations: WorkerLocations | undefined): boolean {
  const joined = [...(locations?.values() ?? [])];
  return joined.some(({ machine, workers }) => joined.filter((other) => other.machine === machine).length < workers);
}

/** A node as the member list or a report has it. */
interface ListedNode {
  readonly nodeId: string;
  readonly workerOf?: string | undefined;
}

/** Returns the additional workers of a machine, whether they are up or down. */
export function workersOf<Node extends ListedNode>(nodes: readonly Node[], machine: string): readonly Node[] {
  return nodes.filter(({ workerOf }) => workerOf === machine);
}

/** Returns the lowest `--workers` that starts all listed nodes of a machine. It is 1 for an ordinary node. */
export function workerCountOf(nodes: readonly ListedNode[], machine: string): number {
  return Math.max(1, ...workersOf(nodes, machine).map(({ nodeId }) => Number(/-w(\d+)$/.exec(nodeId)?.[1] ?? 1)));
}

/**
 * Returns whether all members stop with this worker, so that none could take anything over. The workers of a machine
 * stop together, except that an additional one restarts alone.
 */
export function stopsAllMembers(members: readonly ListedNode[], self: string, isRestart: boolean): boolean {
  const machine = members.find(({ nodeId }) => nodeId === self)?.workerOf ?? self;
  if (isRestart && machine !== self) return false;
  return (
    workersOf(members, machine).length > 0 && members.every(({ nodeId, workerOf }) => (workerOf ?? nodeId) === machine)
  );
}
