/** Finds the memory from which a node derives its limit, and the nodes that share it (docs/operations/sizing.md). Pure. */
import { formatBytes } from '../../base/amounts.js';
import { isLoopback, isWildcard, parseAddress } from '../../base/address.js';
import type { MachineLimits } from '../../platform/system/machine-limits.js';

/** A machine also has to hold its kernel, the page cache of the journal and other programs. */
const MACHINE_SHARE = 3 / 4;

export interface SharedBytes {
  readonly limitBytes: number;
  /** The number of nodes that share them. Each worker is a node. */
  readonly nodes: number;
}

export interface MemoryPool extends SharedBytes {
  readonly source: 'cgroup' | 'machine';
}

/** Returns undefined if nothing is known about the machine, as when options are only validated. */
export function memoryPoolOf({ memoryBytes, machine }: MachineLimits, nodes: number): MemoryPool | undefined {
  if (memoryBytes < Infinity) return { source: 'cgroup', limitBytes: memoryBytes, nodes };
  return machine && { source: 'machine', limitBytes: Math.floor(machine.memoryBytes * MACHINE_SHARE), nodes };
}

export function describePool({ source, limitBytes, nodes }: MemoryPool): string {
  const bytes = formatBytes(limitBytes);
  const pool =
    source === 'cgroup' ? `the cgroup limit of ${bytes}` : `three quarters of the machine's memory (${bytes})`;
  return nodes === 1 ? pool : `${pool}, which ${nodes} nodes share`;
}

export interface AddressedNode {
  readonly nodeId: string;
  readonly controlAddress: string;
}

/**
 * Counts this node, and those of `nodes` that run on its machine as far as their addresses tell.
 * @param hosts Names and addresses of this machine. Loopback and the host of this node's own entry are implied.
 */
export function countLocalNodes(ownId: string, nodes: readonly AddressedNode[], hosts: readonly string[]): number {
  const hostOf = ({ controlAddress }: AddressedNode): string => parseAddress(controlAddress)?.host.toLowerCase() ?? '';
  const own = nodes.filter(({ nodeId }) => nodeId === ownId).map(hostOf);
  const known = new Set([...hosts.map((host) => host.toLowerCase().replace(/^\[|\]$/g, '')), ...own]);
  const isLocal = (host: string): boolean => host !== '' && (isLoopback(host) || isWildcard(host) || known.has(host));
  return new Set([ownId, ...nodes.filter((node) => isLocal(hostOf(node))).map(({ nodeId }) => nodeId)]).size;
}
