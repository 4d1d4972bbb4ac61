/** Describes where the nodes of an ecc-mode cluster keep their parity shards. The module is pure. */
import { formatBytes } from '../../../base/amounts.js';
import { keepsParityOnDisk, maxParityMemoryBytes } from '../../../core/cluster/parity-memory.js';
import type { ClusterReport, NodeReport } from '../cluster-report.js';

export const parityDiskBytesOf = ({ ecc }: Pick<NodeReport, 'ecc'>): number => ecc?.parityDiskBytes ?? 0;

/** A node of 0.11.0 reports no parity on disk, and keeps all of it in memory even with a journal. */
export function hasParityOnDisk({ ecc }: Pick<NodeReport, 'ecc'>): boolean {
  return ecc?.parityDiskBytes !== undefined && keepsParityOnDisk(ecc.persistence?.persist);
}

/** Returns whether every running node keeps its parity on disk, so that the code hardly affects the memory. */
export function isParityOnDisk({ nodes }: ClusterReport): boolean {
  const running = nodes.filter(({ ecc }) => ecc !== undefined);
  return running.length > 0 && running.every(hasParityOnDisk);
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
