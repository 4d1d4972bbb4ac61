/** Describes what the nodes' disks lack (docs/operations/persistence.md). The module is pure. */
import { formatBytes } from '../../../base/amounts.js';
import { featuresOf } from '../../../base/features.js';
import { releaseOnAllNodes } from '../../../core/cluster/cluster-version.js';
import type { ClusterReport, NodeReport, PersistenceReport } from '../cluster-report.js';

export const DISK_SPACE_HINT =
  'free disk space for its data directory, or disable persistence: dcache cluster persist off';
export const JOURNAL_HINT =
  'the journal starts by itself once that is resolved; to do without it: dcache cluster persist stop';

/**
 * Returns a message such as "n2 needs 8.0 GiB for its values, and its disk has 1.2 GiB free", or undefined if there is
 * enough space.
 */
export function diskShortage(nodeId: string, report: PersistenceReport | undefined): string | undefined {
  if (report === undefined) return undefined;
  const { neededBytes, freeBytes, limitBytes, awaitsJournal } = report;
  const lack = `${nodeId} needs ${formatBytes(neededBytes)} for its values, and its disk has ${formatBytes(freeBytes)} free`;
  if (limitBytes === 0) return neededBytes <= freeBytes || awaitsJournal ? undefined : lack;
  const limit = `lowers its memory limit to ${formatBytes(limitBytes)}`;
  return neededBytes <= freeBytes ? `the space on the disk of ${nodeId} ${limit}` : `${lack}, which ${limit}`;
}

/** Returns one message for each node that lacks disk space or cannot write. */
export function diskProblems({ nodes }: ClusterReport): readonly string[] {
  return nodes.flatMap(({ nodeId, ecc }) => {
    const { failure = '' } = ecc?.persistence ?? {};
    if (failure === '') return diskShortage(nodeId, ecc?.persistence) ?? [];
    return `${nodeId} cannot write its values to its disk (${failure}): it acknowledges only writes that reach the disk`;
  });
}

/** Returns what keeps these nodes, which are all members, from starting their default journals. */
export function journalObstacles(nodes: readonly NodeReport[]): readonly string[] {
  const unknown = nodes.filter(({ ecc }) => (ecc?.persistence?.disk ?? '') === '');
  const disks = nodes.flatMap(({ nodeId, ecc }) => (ecc?.persistence?.disk ? { ...ecc.persistence, nodeId } : []));
  const shortages = [...new Set(disks.map(({ disk }) => disk))].flatMap((disk) => {
    const sharing = disks.filter((report) => report.disk === disk);
    const neededBytes = sharing.reduce((sum, report) => sum + report.neededBytes, 0);
    const freeBytes = Math.min(...sharing.map((report) => report.freeBytes));
    if (neededBytes <= freeBytes || !sharing.some(({ awaitsJournal }) => awaitsJournal)) return [];
    const owners = sharing.map(({ nodeId }) => nodeId).join(', ');
    return `the disk of ${owners} has ${formatBytes(freeBytes)} free, and needs ${formatBytes(neededBytes)}`;
  });
  return [...unknown.map(({ nodeId }) => `the disk of ${nodeId} is unknown until that node is up`), ...shortages];
}

/** Returns why an upgraded cluster has no journal yet, or undefined if it has one or does not want one. */
export function missingJournal({ nodes, clusterVersion }: ClusterReport): string | undefined {
  if (!nodes.some(({ ecc }) => ecc?.persistence?.awaitsJournal === true)) return undefined;
  const obstacles = featuresOf(clusterVersion).writtenJournals
    ? journalObstacles(nodes)
    : [`it needs ${releaseOnAllNodes('writtenJournals')}`];
  const reason = obstacles.length === 0 ? 'it is about to start' : obstacles.join('; ');
  return `the cluster has no journal yet, so a crash of all nodes would lose its keys: ${reason}`;
}

/** Returns why the cluster cannot make its acknowledged writes durable now, or undefined if it can. */
export function durabilityObstacle({ nodes, clusterVersion }: ClusterReport): string | undefined {
  for (const { nodeId, ecc } of nodes) {
    if (ecc === undefined) continue;
    const { persist = 'off', unsavedGroups = 0 } = ecc.persistence ?? {};
    if (persist === 'off' || persist === 'stop')
      return `${nodeId} has no journal (--persist ${persist}); start one with \`dcache cluster persist everysec\``;
    if (persist === 'everysec' && !featuresOf(clusterVersion).writtenJournals)
      return `with --persist everysec, that needs ${releaseOnAllNodes('writtenJournals')}`;
    if (unsavedGroups > 0) return `the journal of ${nodeId} does not cover all of its values yet`;
  }
  return undefined;
}

/** Says which nodes lack the memory for the parity that they have on disk, if any do (I212 d). */
export function parityShortage({ nodes }: Pick<ClusterReport, 'nodes'>): string | undefined {
  const short = nodes.flatMap(({ nodeId, ecc }) => {
    const { parityDiskBytes = 0, parityDisk, roomBytes = Infinity } = ecc ?? {};
    const missingBytes = Math.min(parityDiskBytes, parityDisk?.maxBytes ?? 0) - roomBytes;
    return missingBytes > 0 ? `${nodeId} lacks ${formatBytes(missingBytes)}` : [];
  });
  return short.length === 0 ? undefined : `without a journal, parity is kept in memory, for which ${short.join(', ')}`;
}
