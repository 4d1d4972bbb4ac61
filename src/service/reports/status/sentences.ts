/**
 * Describes the state of a cluster in sentences, shared by `cluster status`, `cluster recover` and each node's web
 * dashboard. Pure.
 */
import { formatBytes, formatDuration } from '../../../base/amounts.js';
import type { MapReport } from '../../../core/cluster/map/map-report.js';
import { removedHolders } from '../../../core/cluster/redundancy.js';
import { describeService, describeTolerance } from '../../../core/cluster/service-state.js';
import { recoveryProgress, type NodeRecovery } from '../../../core/recovery/recovery-progress.js';
import type { ClusterReport, NodeReport } from '../cluster-report.js';
import { nodesThatMayFail, stateOf } from './cluster-state.js';
import { healthOf } from './health.js';
import { summarizeContainment } from './internal-errors.js';
import { successorsOf, successorsAfterRemoval } from './node-positions.js';
import { summarizeSuspect, suspectsOf } from './suspects.js';

/** Returns the summary, such as "serving; 1 more node may fail". */
export function summary(report: ClusterReport): string {
  const clauses = [
    describeCluster(report),
    ...suspectsOf(report).map(summarizeSuspect),
    ...summarizeContainment(report),
  ];
  return `${healthOf(report)}: ${clauses.join('; ')}`;
}

function describeCluster(report: ClusterReport): string {
  const { nodes, up, needed, clusterId, mode } = report;
  const cluster = clusterId === '' ? 'cluster not bootstrapped yet' : `cluster ${clusterId.slice(0, 8)}, ${mode} mode`;
  if (report.map !== undefined) return `${cluster}${eccSummary(report, report.map)}`;
  const leader = nodes.find((node) => node.role === 'leader');
  const count = `${up} of ${nodes.length} nodes up`;
  if (up < needed) return `${cluster}: not serving; ${count}, ${needed} needed`;
  if (leader === undefined) return `${cluster}: not serving; ${count}, no leader elected yet`;
  return `${cluster}: serving; ${count}, ${describeTolerance(nodesThatMayFail(report))}`;
}

/**
 * Returns lines such as "n2 is not serving: ...", omitting what the summary already says.
 */
export function notServingReasons(report: ClusterReport): readonly string[] {
  const sentence = summary(report);
  return report.nodes
    .filter(({ up, notServing }) => up && notServing !== '' && !sentence.includes(notServing))
    .map(({ nodeId, notServing }) => `${nodeId} is not serving: ${notServing}`);
}

/** Returns the ecc part of the summary, such as ", RS(3,2): serving; 2 more nodes may fail, or 1 whole zone". */
function eccSummary(report: ClusterReport, map: MapReport): string {
  const { ecc } = report.nodes.find((node) => node.ecc !== undefined) ?? {};
  const { k, m } = map.groups.length > 0 ? map : (ecc ?? map);
  const { from } = map.reshape ?? {};
  const earlier = from === undefined || (from.k === k && from.m === m) ? '' : `RS(${from.k},${from.m}) to `;
  return `, ${earlier}RS(${k},${m}): ${describeService(stateOf(report, map, k + m))}`;
}

/**
 * Returns one line per resyncing node, such as "n3 is resyncing: 45%, 1.2 GiB of 2.6 GiB (0.8 GiB of it kept), 120.0
 * MiB/s, 12 s left", and one per node that cannot resync.
 */
export function recoveryLines(nodes: readonly NodeReport[]): readonly string[] {
  const paused = nodes.filter(({ ecc }) => (ecc?.refillPauseMs ?? 0) > 0);
  const pausedLines = paused.map(({ nodeId, ecc }) => {
    const again = `the resync is retried in ${formatDuration(ecc?.refillPauseMs ?? 0)}`;
    return (
      `${nodeId} cannot fit its share of the data under its --max-memory: raise the limit with ` +
      `dcache cluster config maxmemory SIZE, or delete keys; ${again}`
    );
  });
  const resyncing = recoveryProgress(nodes).map((progress) => {
    const { nodeId, doneBytes, totalBytes } = progress;
    const percent = totalBytes === 0 ? 100 : Math.floor((100 * doneBytes) / totalBytes);
    return `${nodeId} is resyncing: ${percent}%, ${describeResync(progress)}`;
  });
  return [...resyncing, ...pausedLines];
}

/** Returns one line for each node that is away for a planned restart. */
export function restartLines(report: ClusterReport): readonly string[] {
  return (report.map?.restarts ?? []).flatMap(({ nodeId, graceMs }) => {
    if (!report.nodes.some((node) => node.nodeId === nodeId && !node.up)) return [];
    const wait = replacementWait(report, nodeId);
    const replacement = wait === undefined ? '' : `; other nodes may take its shards when it has been down for ${wait}`;
    return `${nodeId} was stopped cleanly, and has a grace period of ${formatDuration(graceMs)} to save and load its values${replacement}`;
  });
}

/** Describes how long a node must be down to be replaced, such as "--replace-after (10 min)". Undefined means never. */
export function replacementWait({ nodes, map }: ClusterReport, nodeId: string): string | undefined {
  const afterMs = nodes.find(({ role }) => role === 'leader')?.ecc?.replaceAfterMs;
  if (afterMs === 0) return undefined;
  const setting = `--replace-after (${afterMs === undefined ? 'default 10m' : formatDuration(afterMs)})`;
  const graceMs = map?.restarts?.find((restart) => restart.nodeId === nodeId)?.graceMs;
  return graceMs === undefined ? setting : `${setting} plus its grace period (${formatDuration(graceMs)})`;
}

/** Returns one line for each node that has background jobs. */
export function jobLines(nodes: readonly NodeReport[]): readonly string[] {
  return nodes.flatMap(({ nodeId, jobs = [] }) => {
    const parts = jobs.map(({ name, state, progress }) => {
      const percent = progress === undefined ? '' : ` ${Math.floor(100 * progress)}%`;
      return `${name}${percent} (${state})`;
    });
    return parts.length === 0 ? [] : `background jobs of ${nodeId}: ${parts.join(', ')}`;
  });
}

/** Returns one line for each saturated node. */
export function saturationLines(nodes: readonly NodeReport[]): readonly string[] {
  return nodes.flatMap(({ nodeId, saturation }) => {
    if (saturation === undefined) return [];
    const { share, command, commandShare } = saturation;
    return (
      `${nodeId} is saturated: requests queue ${Math.round(100 * share)}% of the time, and "${command}" is ` +
      `${Math.round(100 * commandShare)}% of its client work`
    );
  });
}

/** The reason given while a node is still loading its values. */
export const LOADING_REASON = 'the node is loading its values from disk';

export const LOST_FILES_HINT =
  'wait if they are values or snapshots, which are written again; otherwise move the original files back, or delete ' +
  'what is left of the directory `log` and restart one node at a time: dcache cluster restart';
const MAX_LISTED_FILES = 3;

export function listFileProblems(problems: readonly string[]): string {
  const more = problems.length - MAX_LISTED_FILES;
  return `${problems.slice(0, MAX_LISTED_FILES).join(', ')}${more > 0 ? `, and ${more} more` : ''}`;
}

export function describeFileProblems(nodeId: string, problems: readonly string[]): string {
  return `the next start of ${nodeId} would not find its data: ${listFileProblems(problems)}`;
}

/** Returns one message for each node that has lost files of its data directory. */
export function lostFiles({ nodes }: ClusterReport): readonly string[] {
  return nodes.flatMap(({ nodeId, fileProblems = [] }) =>
    fileProblems.length === 0 ? [] : describeFileProblems(nodeId, fileProblems),
  );
}

export const ROLLBACK_NOTICE =
  'more than m nodes were killed at the same time, or restored from snapshots of different moments: the ' +
  'last writes before that may have been rolled back';
export const ACKNOWLEDGE_LOSS_HINT = 'acknowledge the loss: dcache cluster recover --acknowledge-loss';

/**
 * Describes the groups that were rolled back to their disks and are not yet acknowledged. Returns undefined if there
 * are none.
 */
export function describeRollback({ map }: ClusterReport): string | undefined {
  const count = map?.groups.filter(({ loss }) => loss === 'undone').length ?? 0;
  return count === 0 ? undefined : `${ROLLBACK_NOTICE}, in ${count} of ${map?.groups.length} groups`;
}

/**
 * Returns messages such as "2 shard positions of n3 are unassigned: no other node has free memory ...", one for each
 * node that was removed or would be if it stayed down.
 */
export function describeUnassigned(report: ClusterReport): readonly string[] {
  const down = report.nodes.filter(({ up }) => !up).map(({ nodeId }) => nodeId);
  return [...down, ...removedHolders(report)].flatMap((nodeId) => {
    const { withoutCapacity } = successorsOf(report, nodeId);
    if (withoutCapacity === 0) return [];
    const [positions, wait, them] =
      withoutCapacity === 1
        ? ['a shard position', 'is unassigned', 'it']
        : [`${withoutCapacity} shard positions`, 'are unassigned', 'them'];
    const when = down.includes(nodeId) ? `if ${nodeId} stays down, ` : '';
    const evicts = when !== '' && successorsAfterRemoval(report, nodeId).withoutCapacity < withoutCapacity;
    const remedy = evicts ? `; to evict keys for ${them}: dcache cluster remove ${nodeId}` : '';
    return [
      `${when}${positions} of ${nodeId} ${wait}: no other node has free memory for ${them} under its --max-memory${remedy}`,
    ];
  });
}

/** Formats resync progress, such as "1.2 GiB of 2.6 GiB (0.8 GiB of it kept), 120.0 MiB/s, 12 s left". */
export function describeResync({
  doneBytes,
  totalBytes,
  keptBytes,
  bytesPerSecond,
  leftMs,
}: Omit<NodeRecovery, 'nodeId'>): string {
  const reused = keptBytes === 0 ? '' : ` (${formatBytes(keptBytes)} of it kept)`;
  const left = leftMs === undefined ? '' : `, ${formatDuration(leftMs)} left`;
  return `${formatBytes(doneBytes)} of ${formatBytes(totalBytes)}${reused}, ${formatBytes(bytesPerSecond)}/s${left}`;
}

/** Describes the savings from compression. Empty if no values are compressed. */
export function describeCompression({ nodes }: ClusterReport): string {
  const raw = nodes.reduce((sum, node) => sum + node.packedRawBytes, 0);
  const stored = nodes.reduce((sum, node) => sum + node.packedStoredBytes, 0);
  if (raw === 0) return '';
  const ms = nodes.reduce((sum, node) => sum + node.packingMs, 0);
  const share = `${Math.round((stored / raw) * 100)}%, which took ${formatDuration(ms)}`;
  return `compression: ${formatBytes(raw)} of values were stored as ${formatBytes(stored)}, ${share}`;
}

/** Names the nodes that keep the cluster from writing newer formats. Empty if there are none. */
export function describeVersion({ clusterVersion, heldBackBy }: ClusterReport): string {
  if (heldBackBy.length === 0) return '';
  const [nodeList, runs] = [heldBackBy.join(', '), heldBackBy.length === 1 ? 'runs' : 'run'];
  return `cluster version ${clusterVersion}: it is raised when ${nodeList} ${runs} a release that supports the next one`;
}

/** Describes the memory limits, such as "memory limit: 512 MiB at n1, n2; none at n3". Empty if no node has one. */
export function describeMemoryLimits({ nodes }: ClusterReport): string {
  const running = nodes.filter(({ up }) => up);
  if (running.every(({ capBytes }) => capBytes === 0)) return '';
  const limits = [...new Set(running.map(({ capBytes }) => capBytes))].map((limit) => {
    const names = running.filter(({ capBytes }) => capBytes === limit).map(({ nodeId }) => nodeId);
    return `${limit === 0 ? 'none' : formatBytes(limit)} at ${names.join(', ')}`;
  });
  return `memory limit: ${limits.join('; ')}`;
}
