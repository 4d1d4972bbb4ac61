/**
 * Implements the rolling restart of `cluster restart`. A node is restarted only when all others are in sync, and the
 * next one only when that node is in sync again. A node run by `cluster start` restarts itself on request. For any
 * other node, the command tells the operator what to do and waits until it is done. The id of a machine with
 * workers stands for all of them: its supervisor restarts them together.
 */
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { graceMsFor } from '../../core/cluster/map/planned-restarts.js';
import { judgeTolerance, type LayoutGroup, type ToleranceVerdict } from '../../core/cluster/placement/layout.js';
import { hasRejoined, rejoinProgress } from '../../core/cluster/redundancy.js';
import { callNode } from '../../net/grpc/cluster-client.js';
import type { Dialer } from '../../net/security/dialer.js';
import { pause } from '../../platform/system/pause.js';
import type { ClusterReport, NodeReport } from '../../service/reports/cluster-report.js';
import { nodesThatMayFail } from '../../service/reports/status/cluster-state.js';
import { layoutOf } from '../../service/reports/status/layout.js';
import { additionalWorkers, machineOf } from '../../service/reports/status/machines.js';
import { summary } from '../../service/reports/status/sentences.js';
import { isExcludedNode, readmitHint, summarizeSuspect } from '../../service/reports/status/suspects.js';
import { startCommand } from '../hints/start-command.js';

const POLL_MS = 100;
const REQUEST_TIMEOUT_MS = 2_000;
/**
 * A busy node may miss one report and appear down in it, so a problem that waiting cannot fix is believed only after
 * this long.
 */
const FINAL_AFTER_MS = 3_000;
const BASE_WAIT_MS = 600_000;
/** One grace period covers saving and loading, and two more a full resync beside clients. */
const WAIT_GRACE_PERIODS = 3;

/** The events of a restart, in order. */
export type RestartEvent =
  /** Other nodes are not in sync yet. */
  | { readonly event: 'waiting'; readonly node: string; readonly reason: string }
  /** The node has been asked to restart. */
  | { readonly event: 'restarting'; readonly node: string }
  /** Nothing would start the node again, so the operator must restart it now with these commands. */
  | { readonly event: 'restart-it-now'; readonly node: string; readonly commands: readonly string[] }
  | { readonly event: 'left'; readonly node: string; readonly elapsedMs: number }
  /** The node's new process is up and is rejoining; `done` of `total` steps are complete. */
  | { readonly event: 'returning'; readonly node: string; readonly done: number; readonly total: number }
  | { readonly event: 'back'; readonly node: string; readonly elapsedMs: number };

export interface RestartDeps {
  /** Fetches a report from any node that responds. Rejects with a DcacheError. */
  readonly fetchReport: () => Promise<ClusterReport>;
  /** The dialer for connecting to the nodes to be restarted. */
  readonly dialer?: Dialer;
  readonly onEvent: (event: RestartEvent) => void;
  /** The timeout per node, covering the waits before and after its restart. */
  readonly waitMs: number;
}

/** Returns the timeout per node. It follows from the largest machine, because a restart also waits for the others. */
export function defaultWaitMs({ nodes }: ClusterReport): number {
  const bytes = new Map<string, number>();
  for (const node of nodes) bytes.set(machineOf(node), (bytes.get(machineOf(node)) ?? 0) + node.bytes);
  return BASE_WAIT_MS + WAIT_GRACE_PERIODS * graceMsFor(Math.max(0, ...bytes.values()));
}

/**
 * Returns the nodes to restart, in order: those requested, or else all with the Raft leader last, so that leadership
 * moves only once. An excluded node is first, because its restart ends the exclusion. Throws INVALID_ARGUMENT.
 */
export function restartOrder({ nodes }: ClusterReport, requested: readonly string[]): readonly string[] {
  const unknown = requested.find((nodeId) => !nodes.some((node) => node.nodeId === nodeId));
  if (unknown !== undefined) {
    const names = nodes.map(({ nodeId }) => nodeId).join(', ');
    throw new DcacheError('INVALID_ARGUMENT', `the cluster has no node named ${unknown}; it has ${names}`);
  }
  if (requested.length > 0) return [...new Set(requested)];
  const rank = (node: NodeReport): number => (isExcludedNode(node) ? -1 : Number(node.role === 'leader'));
  return nodes
    .filter((node) => machineOf(node) === node.nodeId)
    .toSorted((a, b) => rank(a) - rank(b))
    .map(({ nodeId }) => nodeId);
}

/**
 * Restarts one node. Rejects with NOT_ENOUGH_NODES if the cluster cannot tolerate its absence or the node does not
 * return in time.
 */
export async function restartOne(nodeId: string, { fetchReport, dialer, onEvent, waitMs }: RestartDeps): Promise<void> {
  const startedAtMs = performance.now();
  const elapsedMs = (): number => Math.round(performance.now() - startedAtMs);
  const poll = (): Promise<ClusterReport | undefined> => unlessUnreachable(fetchReport());
  const check = (what: string): void => {
    if (elapsedMs() > waitMs) throw new DcacheError('NOT_ENOUGH_NODES', `${what} after ${Math.round(waitMs / 1000)} s`);
  };

  const { node: before, report: seen } = await untilTolerable(nodeId, poll, onEvent, check);
  if (before.supervised) {
    await callNode(before.clientAddress, 'restartNode', { nodeId }, REQUEST_TIMEOUT_MS, dialer).catch(
      (error: unknown) => {
        // The node may have exited before it replied, which the next check detects.
        if (asDcacheError(error).outcome !== 'unknown') throw error;
      },
    );
    onEvent({ event: 'restarting', node: nodeId });
  } else onEvent({ event: 'restart-it-now', node: nodeId, commands: commandsFor(before, seen) });

  let hasLeft = false;
  let lastDone = -1;
  let exclusion: string | undefined;
  let index: number | undefined;
  for (;;) {
    await pause(POLL_MS);
    const report = await poll();
    const node = report?.nodes.find((other) => other.nodeId === nodeId);
    check(hasLeft ? `${nodeId} is not back in sync` : `${nodeId} has not been restarted`);
    if (report === undefined || node === undefined) continue;
    const isNewIncarnation = node.up && !isSameIncarnation(before, node);
    if (!hasLeft && (!node.up || isNewIncarnation)) {
      hasLeft = true;
      onEvent({ event: 'left', node: nodeId, elapsedMs: elapsedMs() });
    }
    if (!isNewIncarnation) continue;
    // The cluster keeps advancing, so the target is its index when the node returned.
    index ??= Math.max(...report.nodes.map(({ applied }) => applied));
    const { done, total } = rejoinProgress(report, node, index);
    if (done !== lastDone) onEvent({ event: 'returning', node: nodeId, done, total });
    lastDone = done;
    const reason = exclusionAmong(report, report.nodes);
    if (reason !== undefined && reason !== exclusion) onEvent({ event: 'waiting', node: nodeId, reason });
    exclusion = reason;
    if (hasRejoined(report, node, index) && report.nodes.every((other) => hasRejoined(report, other))) break;
  }
  onEvent({ event: 'back', node: nodeId, elapsedMs: elapsedMs() });
}

async function untilTolerable(
  nodeId: string,
  poll: () => Promise<ClusterReport | undefined>,
  onEvent: (event: RestartEvent) => void,
  check: (what: string) => void,
): Promise<{ readonly node: NodeReport; readonly report: ClusterReport }> {
  let lastMessage = '';
  let finalSinceMs: number | undefined;
  for (;;) {
    const report = await poll();
    const node = report?.nodes.find((other) => other.nodeId === nodeId);
    if (report !== undefined && node !== undefined) {
      const problem = absenceProblem(report, nodeId);
      if (problem === undefined) return { node, report };
      const { reason, isFinal } = problem;
      finalSinceMs = isFinal ? (finalSinceMs ?? performance.now()) : undefined;
      if (finalSinceMs !== undefined && performance.now() - finalSinceMs > FINAL_AFTER_MS) {
        throw new DcacheError(
          'NOT_ENOUGH_NODES',
          `the cluster cannot serve without ${nodeId} now: ${reason}; see \`dcache cluster status\``,
        );
      }
      if (reason !== lastMessage) onEvent({ event: 'waiting', node: nodeId, reason });
      lastMessage = reason;
      check(`the cluster cannot serve without ${nodeId}: ${reason}`);
    } else check('no node of the cluster has replied');
    await pause(POLL_MS);
  }
}

function isSameIncarnation(before: NodeReport, { pid, uptimeMs, ecc }: NodeReport): boolean {
  if (!before.up) return false;
  if (ecc !== undefined && before.ecc !== undefined) return ecc.incarnation === before.ecc.incarnation;
  return pid === before.pid && uptimeMs >= before.uptimeMs;
}

/** Returns the commands that the operator must run on the node's machine. */
function commandsFor(node: NodeReport, report: ClusterReport): readonly string[] {
  const start = startCommand(node, report);
  return node.up ? [`kill ${node.pid}`, start] : [start];
}

async function unlessUnreachable(report: Promise<ClusterReport>): Promise<ClusterReport | undefined> {
  try {
    return await report;
  } catch (error) {
    if (error instanceof DcacheError && error.retryable) return undefined;
    throw error;
  }
}

/**
 * Determines from a status report whether the cluster can tolerate the brief absence of `nodeId` now.
 *
 * Returns undefined if it can, and otherwise a readable reason. `isFinal` means that waiting alone will not resolve the
 * problem.
 */
export function absenceProblem(
  report: ClusterReport,
  nodeId: string,
): { readonly reason: string; readonly isFinal: boolean } | undefined {
  const absent = [nodeId, ...additionalWorkers(report, nodeId).map((worker) => worker.nodeId)];
  const others = report.nodes.filter((node) => !absent.includes(node.nodeId));
  const down = others.filter(({ up }) => !up).map((node) => node.nodeId);
  if (down.length > 0) return { reason: `${down.join(', ')} ${down.length === 1 ? 'is' : 'are'} down`, isFinal: true };
  const exclusion = exclusionAmong(report, others);
  if (exclusion !== undefined) return { reason: exclusion, isFinal: false };
  const unready = report.nodes
    .filter((node) => node.up && !isExcludedNode(node) && !hasRejoined(report, node))
    .map((node) => node.nodeId);
  if (unready.length > 0)
    return { reason: `${unready.join(', ')} ${unready.length === 1 ? 'is' : 'are'} not in sync yet`, isFinal: false };
  const target = report.nodes.find((node) => node.nodeId === nodeId);
  if (target?.up === true && absent.length > 1) return machineProblem(report, absent);
  if (target?.up === true && nodesThatMayFail(report) < 1) return { reason: summary(report), isFinal: true };
  return undefined;
}

/** Explains the wait for one of these nodes that is out of sync because it is excluded. */
function exclusionAmong(report: ClusterReport, nodes: readonly NodeReport[]): string | undefined {
  const node = nodes.find((each) => isExcludedNode(each) && !hasRejoined(report, each));
  if (node?.suspect === undefined) return undefined;
  const { nodeId, suspect } = node;
  return `${summarizeSuspect({ nodeId, ...suspect })} until it has recovered (${readmitHint(nodeId)})`;
}

/** Checks that the cluster serves without all workers of one machine, given that all other nodes are in sync. */
function machineProblem(report: ClusterReport, workers: readonly string[]): ReturnType<typeof absenceProblem> {
  if (report.map === undefined) return undefined;
  const layout = layoutOf(report, report.map);
  const others = (nodeIds: readonly string[] = []): readonly string[] => nodeIds.filter((id) => !workers.includes(id));
  const without = (groups: readonly LayoutGroup[]): ToleranceVerdict =>
    judgeTolerance({
      ...layout,
      voters: others(layout.voters),
      groups: groups.map((group) => ({ ...group, members: others(group.members) })),
    });
  if (without([]).ofVotes.nodes < 0)
    return { reason: 'the other machines are not a majority of the voters', isFinal: true };
  const short = layout.groups.filter((group) => without([group]).ofShards.nodes < 0);
  if (short.length === 0) return undefined;
  const k = Math.max(...short.map((group) => group.k));
  // With enough machines, the shard positions are still moving apart.
  const isFinal =
    new Set(report.nodes.map(machineOf)).size <= k || short.some((group) => group.holders.length === group.k);
  return { reason: `${short.length} groups have fewer than ${k} shards on other machines`, isFinal };
}
