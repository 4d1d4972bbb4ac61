/**
 * Holds the state of `cluster recover`. It consumes successive status reports, and reports what changed and whether the
 * watch is finished. Pure: time is an argument.
 */
import { DcacheError } from '../../base/errors.js';
import { committedIn, hasVote } from '../../core/cluster/redundancy.js';
import { recoveryState, type CatchUpTarget, type RecoveringNode } from '../../core/recovery/recovery-state.js';
import type { ClusterReport, NodeReport } from '../../service/reports/cluster-report.js';
import { lostGroups, reportsLoss } from '../../service/reports/status/cluster-state.js';
import { explain, type Explanation } from '../../service/reports/status/explanation.js';
import { progressEvent, type RecoveryEvent } from '../../service/reports/status/recovery-events.js';
import { startCommand } from '../hints/start-command.js';

/**
 * The outcome of a watch. `whole`: all watched nodes are fully in sync. `loss`: they are, but a declared loss is
 * unacknowledged; or a group is lost and the operator must decide. `not-whole`: recovery is still in progress.
 */
export type Verdict = 'whole' | 'loss' | 'not-whole';

/** In raft mode, a node that lags by at most this many entries is as current as any follower of a busy cluster. */
const MAX_LAG_ENTRIES = 512;
/** How long a previously running node must be unresponsive before the operator is told to start it. */
const DOWN_SETTLES_MS = 3_000;
/**
 * How long a group must be lost before the watch ends with that verdict. By then `--on-loss reset` has recovered
 * automatically.
 */
const LOSS_SETTLES_MS = 5_000;

export class RecoveryWatch {
  private readonly requested: readonly string[];
  /** The catch-up target of each node, in raft mode. */
  private readonly targets = new Map<string, CatchUpTarget>();
  /** The time since which each node that has not returned has been missing. */
  private readonly missingSinceMs = new Map<string, number>();
  /** For every node that has been seen up, the time since which it has not responded, or Infinity if it responds. */
  private readonly downSinceMs = new Map<string, number>();
  /** What was last reported for each node. */
  private readonly reported = new Map<string, string>();
  private lostSinceMs: number | undefined;
  private state: readonly RecoveringNode[] = [];
  private report: ClusterReport | undefined;

  /** @param requested The nodes to watch, or empty for all. */
  constructor(requested: readonly string[]) {
    this.requested = requested;
  }

  /**
   * Returns the new events. Throws INVALID_ARGUMENT for a node that is unknown to the cluster.
   * @param report Undefined if no node responded.
   */
  observe(report: ClusterReport | undefined, nowMs: number): readonly RecoveryEvent[] {
    this.report = report;
    if (report === undefined) return this.ifChanged('', { event: 'unreachable' });
    this.reported.delete('');
    this.setTargets(report);
    const state = recoveryState(report, this.targets);
    const unknown = this.requested.find((nodeId) => !state.some((node) => node.nodeId === nodeId));
    if (unknown !== undefined) throw unknownNodeError(unknown, state);
    this.state = state.filter(({ nodeId }) => this.requested.length === 0 || this.requested.includes(nodeId));
    return [
      ...report.nodes.flatMap((node) => this.onSuspect(node)),
      ...this.state.flatMap((node) => this.onNode(node, report, nowMs)),
      ...this.onLoss(report, nowMs),
    ];
  }

  /** The verdict according to the last report. */
  get verdict(): Verdict {
    if (this.report === undefined) return 'not-whole';
    if (lostGroups(this.report).length > 0) return 'loss';
    if (!this.state.every(({ stage }) => stage === 'back') || !this.hasLeaderAndGroups(this.report)) return 'not-whole';
    return reportsLoss(this.report) ? 'loss' : 'whole';
  }

  /** Returns whether waiting longer would change nothing. */
  isOver(nowMs: number): boolean {
    if (this.lostSinceMs !== undefined) return nowMs - this.lostSinceMs >= LOSS_SETTLES_MS;
    return this.verdict !== 'not-whole';
  }

  /** The watched nodes that are not fully in sync. A node that is up and only waiting for them is not included. */
  get missing(): readonly RecoveringNode[] {
    const unrecovered = this.state.filter(({ stage }) => stage !== 'back' && stage !== 'short-of-nodes');
    const others = unrecovered.filter(({ stage }) => stage !== 'starting');
    return others.length > 0 ? others : unrecovered;
  }

  /** The last report, or undefined if no node responded. */
  get last(): ClusterReport | undefined {
    return this.report;
  }

  /** Whether any node has ever responded. */
  get hasSeen(): boolean {
    return this.state.length > 0;
  }

  /** Explains the state of the whole cluster. The explanation is empty if no node responded. */
  explain(): Explanation {
    if (this.report === undefined) {
      return { summary: 'no node is reachable', missing: [], underWay: [], order: [], toDo: ['start a node'] };
    }
    return explain(this.report, recoveryState(this.report, this.targets), startCommand);
  }

  private hasLeaderAndGroups({ nodes, map }: ClusterReport): boolean {
    return nodes.some(({ role }) => role === 'leader') && (map === undefined || map.groups.length > 0);
  }

  /** A node's target is the commit index at the time it was first seen lagging, because writes continue meanwhile. */
  private setTargets(report: ClusterReport): void {
    if (report.map !== undefined) return;
    const to = committedIn(report);
    for (const node of report.nodes) {
      const { nodeId, up, applied, notServing } = node;
      const isBehind = notServing !== '' || !hasVote(node) || to - applied > MAX_LAG_ENTRIES;
      if (!up) this.targets.delete(nodeId);
      else if (isBehind && !this.targets.has(nodeId)) this.targets.set(nodeId, { from: applied, to });
    }
  }

  private onNode(node: RecoveringNode, report: ClusterReport, nowMs: number): readonly RecoveryEvent[] {
    const { nodeId, stage } = node;
    if (stage === 'back') {
      const sinceMs = this.missingSinceMs.get(nodeId);
      this.missingSinceMs.delete(nodeId);
      this.downSinceMs.set(nodeId, Number.POSITIVE_INFINITY);
      this.reported.delete(nodeId);
      this.reported.delete(`start ${nodeId}`);
      return sinceMs === undefined ? [] : [{ event: 'back', node: nodeId, elapsedMs: Math.round(nowMs - sinceMs) }];
    }
    if (!this.missingSinceMs.has(nodeId)) this.missingSinceMs.set(nodeId, nowMs);
    const events = this.ifChanged(nodeId, progressEvent(node));
    if (stage !== 'down') {
      this.downSinceMs.set(nodeId, Number.POSITIVE_INFINITY);
      return events;
    }
    // A node that is down at the first poll counts as down. Later it may be only briefly unresponsive, as when it
    // starts.
    const since = this.downSinceMs.get(nodeId) ?? Number.NEGATIVE_INFINITY;
    this.downSinceMs.set(nodeId, Math.min(since, nowMs));
    const row = report.nodes.find((other) => other.nodeId === nodeId);
    if (row === undefined || nowMs - since < DOWN_SETTLES_MS) return events;
    const startEvents = this.ifChanged(`start ${nodeId}`, {
      event: 'start-it-now',
      node: nodeId,
      command: startCommand(row, report),
    });
    return [...events, ...startEvents];
  }

  /** The figures change every second, so only a new verdict is an event. */
  private onSuspect({ nodeId, suspect }: NodeReport): readonly RecoveryEvent[] {
    if (suspect === undefined || !this.state.some((node) => node.nodeId === nodeId)) return [];
    const verdict = [suspect.cause, suspect.decision, suspect.incidents].join();
    return this.ifChanged(`suspect ${nodeId}`, { event: 'suspect', node: nodeId, ...suspect }, verdict);
  }

  private onLoss(report: ClusterReport, nowMs: number): readonly RecoveryEvent[] {
    const groups = lostGroups(report);
    if (groups.length === 0) {
      this.lostSinceMs = undefined;
      this.reported.delete('lost groups');
      return [];
    }
    this.lostSinceMs ??= nowMs;
    return this.ifChanged('lost groups', { event: 'lost', groups });
  }

  private ifChanged(about: string, event: RecoveryEvent, text = JSON.stringify(event)): readonly RecoveryEvent[] {
    if (this.reported.get(about) === text) return [];
    this.reported.set(about, text);
    return [event];
  }
}

function unknownNodeError(nodeId: string, state: readonly RecoveringNode[]): DcacheError {
  const names = state.map((node) => node.nodeId).join(', ');
  return new DcacheError(
    'INVALID_ARGUMENT',
    `the cluster has no node named ${nodeId}; it has ${names}. A new one may join after \`dcache cluster add ` +
      `${nodeId}\``,
  );
}
