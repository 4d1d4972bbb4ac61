/** Describes where the nodes of an ecc-mode cluster keep their parity shards. The module is pure. */
import { formatBytes } from '../../../base/amounts.js';
import { keepsParityOnDisk, maxParityMemoryBytes } from '../../../core/cluster/parity-memory.js';
import type { ClusterReport, NodeReport } from '../cluster-report.js';
import { diskShortage } from './disks.js';

export const parityDiskBytesOf = ({ ecc }: Pick<NodeReport, 'ecc'>): number => ecc?.parityDiskBytes ?? 0;

/** Returns whether every running node keeps its parity on disk, so that the code hardly affects the memory. */
export function isParityOnDisk({ nodes }: ClusterReport): boolean {
  const running = nodes.flatMap(({ ecc }) => ecc ?? []);
  return running.length > 0 && running.every(({ parityDisk }) => parityDisk !== undefined);
}

/** Returns the most parity that a node's disk takes. Any more counts towards its memory limit. */
export const parityRoomOf = ({ ecc }: NodeReport): number => ecc?.parityDisk?.maxBytes ?? 0;

/** Returns the lowest `parityRoomOf` among the running nodes. */
export function leastParityRoomOf(report: ClusterReport): number {
  const running = report.nodes.filter(({ ecc }) => ecc !== undefined);
  return isParityOnDisk(report) ? Math.min(...running.map(parityRoomOf)) : 0;
}

export interface ParityShortage {
  readonly text: string;
  /** The memory and the parity of the full node together. */
  readonly fullBytes: number;
}

/** Names the disks that suffice for the journal, but not for the parity of a full node. */
export function parityDiskShortages({ nodes, map }: ClusterReport): readonly ParityShortage[] {
  const { k = 0, m = 0 } = map ?? {};
  return nodes.flatMap(({ nodeId, capBytes, ecc }) => {
    if (k === 0 || ecc?.parityDisk === undefined || diskShortage(nodeId, ecc.persistence) !== undefined) return [];
    const { maxBytes, cacheBytes } = ecc.parityDisk;
    const parityBytes = Math.ceil((capBytes * m) / k);
    if (maxBytes + cacheBytes >= parityBytes) return [];
    const room = `${formatBytes(maxBytes)} of the ${formatBytes(parityBytes)} of parity of a full node`;
    return {
      text: `the disk of ${nodeId} takes only ${room}, so the rest takes memory`,
      fullBytes: capBytes + parityBytes,
    };
  });
}

/** Returns a text such as "1.2 GiB on disk, 160.0 MiB in memory", or an empty one if none is on disk. */
export function describeParity({ nodes }: ClusterReport): string {
  const diskBytes = nodes.reduce((sum, node) => sum + parityDiskBytesOf(node), 0);
  const memoryBytes = nodes.reduce((sum, { bytesFor }) => sum + (bytesFor['parity'] ?? 0), 0);
  return diskBytes === 0 ? '' : `${formatBytes(diskBytes)} on disk, ${formatBytes(memoryBytes)} in memory`;
}

/** Says how much memory a journal would free. Returns undefined if it would free none. */
export function describeParityInMemory({ nodes, map }: ClusterReport): string | undefined {
  const positions = map?.groups.flatMap((group) => group.positions).filter(({ role }) => role === 'parity') ?? [];
  const savings = nodes.flatMap(({ nodeId, bytesFor, ecc }) => {
    if (ecc?.parityDiskBytes === undefined || ecc.persistence === undefined) return [];
    const { persist } = ecc.persistence;
    const held = positions.filter(({ holder }) => holder === nodeId).length;
    const bytes = (bytesFor['parity'] ?? 0) - maxParityMemoryBytes(held);
    return keepsParityOnDisk(persist) || bytes <= 0 ? [] : { persist, bytes };
  });
  if (savings.length === 0) return undefined;
  const settings = [...new Set(savings.map(({ persist }) => persist))].join(' or ');
  const freed = formatBytes(Math.round(savings.reduce((sum, { bytes }) => sum + bytes, 0)));
  return `in memory because --persist is ${settings}; a journal would move about ${freed} to disk`;
}
