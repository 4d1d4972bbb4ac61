/**
 * The protocol that keeps the directory equal on all nodes (docs/internals/raft.md, "Sentinel discovery").
 *
 * Each node reports to the Raft leader until the directory reflects its report. The leader derives liveness from Raft's own responses,
 * assigns the names, and sends the directory after each change and at a regular interval. Time is counted in Raft ticks, so a node that
 * was paused itself does not conclude that the others were silent.
 */
import { LIMITS } from '../../../base/limits.js';
import type { PeerMessage } from '../../raft/messages.js';
import type { Members } from '../membership/members.js';
import { planFailover, planNames } from './assign-names.js';
import {
  type Assignment,
  type Directory,
  type DirectoryNode,
  type DiscoveryMessage,
  type FailoverRequest,
  isOlder,
  type NodeReport,
  sameEndpoints,
} from './directory.js';
import type { DiscoveryView } from './discovery-view.js';

/** A directory expires after this many failure timeouts without a refresh. */
const EXPIRY_TIMEOUTS = 4;
/** The hold-down time, for which a node that went down gets no name from a healthy node: about ten seconds by default. */
const HOLD_DOWN_INTERVALS = 14;

export interface DiscoveryOptions {
  readonly raftId: number;
  readonly nodeId: string;
  /** Whether name 0 follows the leader, as it does in raft mode. */
  readonly followsLeader: boolean;
  readonly heartbeatTicks: number;
  readonly electionTicks: number;
}

/** The state of Raft and of the connections at the moment of a call. */
export interface DiscoveryContext {
  readonly term: number;
  /** The Raft id of the leader, or 0. */
  readonly leader: number;
  /** The factor by which Raft currently stretches its timeouts on an overloaded machine. */
  readonly timeoutFactor: number;
  readonly members: Pick<Members, 'list' | 'founders'>;
  readonly connected: Pick<ReadonlySet<number>, 'has'>;
}

export interface DiscoveryOutput {
  readonly messages: readonly (readonly [to: number, message: DiscoveryMessage])[];
  /** The Raft id of the node that should become the leader, after a manual failover in raft mode. */
  readonly transferTo?: number | undefined;
}

/** What a leader tracks during one term. */
interface Leadership {
  readonly term: number;
  readonly sinceTick: number;
  /** The tick from which the silence of a follower counts. */
  silenceFromTick: number;
  /** Reports that the directory does not reflect yet, by node id. */
  readonly reports: Map<string, NodeReport>;
  /** The tick at which each node last went down. */
  readonly downTicks: Map<string, number>;
  failover: FailoverRequest | undefined;
}

const NOTHING: DiscoveryOutput = { messages: [] };

export class Discovery {
  private readonly options: DiscoveryOptions;
  /** The time between two refreshes. */
  private readonly intervalTicks: number;
  /** The silence after which a node counts as failed: one interval, stretched as Raft's timeouts are. */
  private timeoutTicks: number;
  private now = 0;
  private report: NodeReport | undefined;
  /** Invariant: the directory is never replaced by an older one. */
  private directory: Directory | undefined;
  /** The tick at which the directory was last received or sent. */
  private refreshedTick = -Infinity;
  private lastReported: { readonly report: NodeReport; readonly term: number; readonly tick: number } | undefined;
  /** The tick of the last Raft response of each follower, by Raft id. */
  private readonly responseTicks = new Map<number, number>();
  /** The last tick at which this node was the leader or heard from one. */
  private contactTick = -Infinity;
  /** The last tick at which this node was connected to each member, by node id. */
  private readonly connectedTicks = new Map<string, number>();
  private leadership: Leadership | undefined;

  constructor(options: DiscoveryOptions) {
    this.options = options;
    this.intervalTicks = failureTimeoutTicks(options);
    this.timeoutTicks = this.intervalTicks;
  }

  onTicks(count: number): void {
    this.now += count;
  }

  onRaftMessage({ type, from }: PeerMessage): void {
    if (type === 'heartbeat' || type === 'append') this.recordLeaderContact();
    else if (type === 'heartbeat-response' || type === 'append-response') this.responseTicks.set(from, this.now);
  }

  /** Sets what this node reports from now on. The protocol does nothing before the first call. */
  setReport(report: NodeReport): void {
    if (JSON.stringify(report) !== JSON.stringify(this.report)) this.report = report;
  }

  onMessage(fromNodeId: string, message: DiscoveryMessage, context: DiscoveryContext): void {
    if (message.type === 'directory') {
      if (this.adopt(message.directory)) this.refreshedTick = this.now;
      return;
    }
    const leadership = this.leadershipIn(context);
    if (leadership === undefined) return;
    if (message.type === 'failover') {
      leadership.failover = message.request;
      return;
    }
    leadership.reports.set(fromNodeId, message.report);
    if (message.inherited !== undefined) this.adopt(message.inherited);
  }

  /**
   * Performs the work that is due. The caller polls after each input, and at least once per heartbeat while this node
   * is the leader.
   */
  poll(context: DiscoveryContext): DiscoveryOutput {
    const { report } = this;
    if (report === undefined) return NOTHING;
    this.timeoutTicks = this.intervalTicks * context.timeoutFactor;
    for (const { raftId, nodeId } of context.members.list) {
      if (context.connected.has(raftId)) this.connectedTicks.set(nodeId, this.now);
    }
    const leadership = this.leadershipIn(context);
    if (leadership === undefined) return this.maybeReport(report, context);
    this.recordLeaderContact();
    leadership.reports.set(this.options.nodeId, report);
    return this.maybeAnnounce(leadership, context);
  }

  view({ members, connected }: DiscoveryContext): DiscoveryView {
    const { hasLeader, isExpired } = this;
    const linked = new Set<string>(
      members.list.filter(({ raftId }) => connected.has(raftId)).map(({ nodeId }) => nodeId),
    );
    const recent = [...this.connectedTicks].filter(([, tick]) => this.now - tick <= 2 * this.timeoutTicks);
    return {
      directory: isExpired ? undefined : this.directory,
      nameCount: nameCountOf(members),
      hasLeader,
      disconnected: recent.map(([nodeId]) => nodeId).filter((nodeId) => !linked.has(nodeId)),
    };
  }

  private get hasLeader(): boolean {
    return this.now - this.contactTick <= this.timeoutTicks;
  }

  private get isExpired(): boolean {
    return this.now - this.refreshedTick > EXPIRY_TIMEOUTS * this.timeoutTicks;
  }

  private recordLeaderContact(): void {
    // The last report was probably lost, so the next one need not wait.
    if (!this.hasLeader) this.lastReported = undefined;
    this.contactTick = this.now;
  }

  /** Returns false if the directory has been superseded by a newer one. */
  private adopt(directory: Directory): boolean {
    const { directory: known } = this;
    if (known !== undefined && isOlder(directory, known)) return false;
    if (known === undefined || isOlder(known, directory)) this.directory = directory;
    return true;
  }

  private leadershipIn({ term, leader }: DiscoveryContext): Leadership | undefined {
    if (leader !== this.options.raftId || term < (this.directory?.term ?? 0)) this.leadership = undefined;
    else if (this.leadership?.term !== term) {
      this.leadership = {
        term,
        sinceTick: this.now,
        silenceFromTick: this.now,
        reports: new Map(),
        downTicks: new Map(),
        failover: undefined,
      };
    }
    return this.leadership;
  }

  private maybeReport(report: NodeReport, { term, leader, connected }: DiscoveryContext): DiscoveryOutput {
    if (leader === 0 || !connected.has(leader)) return NOTHING;
    const { directory, lastReported } = this;
    const isCurrent = directory !== undefined && directory.term >= term && !this.isExpired;
    const isReflected = isCurrent && reflects(directory, this.options.nodeId, report);
    const isRepetition = lastReported?.report === report && lastReported.term === term;
    if (isRepetition && (isReflected || this.now - lastReported.tick < this.intervalTicks)) return NOTHING;
    this.lastReported = { report, term, tick: this.now };
    const inherited = directory !== undefined && directory.term < term ? directory : undefined;
    return { messages: [[leader, { type: 'node-report', report, inherited }]] };
  }

  private maybeAnnounce(leadership: Leadership, context: DiscoveryContext): DiscoveryOutput {
    const { directory: before, options } = this;
    const { term, members } = context;
    const isInherited = before?.term !== term;
    // A leader that has just started or reconnected waits for the followers' directories, so that the names stay where they are.
    const mustWait = isInherited && this.isExpired && this.now - leadership.sinceTick < 2 * options.heartbeatTicks;
    if (mustWait || members.list.length === 0) return NOTHING;

    const reported = [...leadership.reports.values()].flatMap((report) => report.usedNames);
    const usedNames = [...new Set([...(before?.usedNames ?? []), ...reported])];
    const nodes = this.observeNodes(leadership, context);
    const planned = planNames(before?.names ?? [], nodes, {
      count: nameCountOf(members),
      preferred: options.followsLeader ? options.nodeId : undefined,
      recentlyFailed: this.recentlyFailedNodes(leadership),
    });
    const names = applyFailover(planned, nodes, leadership.failover);
    leadership.failover = undefined;

    const candidate: Directory = { term, sequence: isInherited ? 0 : before.sequence, nodes, names, usedNames };
    const isChanged = isInherited || JSON.stringify(candidate) !== JSON.stringify(before);
    if (!isChanged && this.now - this.refreshedTick < this.intervalTicks) return NOTHING;
    const directory = isChanged ? { ...candidate, sequence: candidate.sequence + 1 } : before;
    this.directory = directory;
    this.refreshedTick = this.now;
    const others = members.list.filter(({ raftId }) => raftId !== options.raftId);
    const successor = options.followsLeader && names[0] !== planned[0] ? names[0]?.nodeId : undefined;
    return {
      messages: others.map(({ raftId }) => [raftId, { type: 'directory', directory }]),
      transferTo: others.findLast(({ nodeId }) => nodeId === successor)?.raftId,
    };
  }

  /** A node is marked down by its own report, a broken connection or silence. Only a report marks it up again. */
  private observeNodes(leadership: Leadership, { members, connected }: DiscoveryContext): readonly DirectoryNode[] {
    const { reports, downTicks } = leadership;
    // While a node with a lost disk is replaced, two members have its id. The later one is current.
    const raftIds = new Map(members.list.map(({ nodeId, raftId }) => [nodeId, raftId]));
    // I97: a leader that waits for its quorum must not attract the clients of the others.
    if (this.options.followsLeader && !this.hearsMajorityOf([...raftIds.values()]))
      leadership.silenceFromTick = this.now;
    const nodes = [...raftIds].flatMap(([nodeId, raftId]): DirectoryNode[] => {
      const before = this.directory?.nodes.find((node) => node.nodeId === nodeId);
      const report = reports.get(nodeId) ?? (before && { ...before, isAccepting: before.isUp });
      if (report === undefined) return [];
      const silentTicks = this.now - Math.max(leadership.silenceFromTick, this.responseTicks.get(raftId) ?? 0);
      const responds = raftId === this.options.raftId || (connected.has(raftId) && silentTicks <= this.timeoutTicks);
      const { runId, redisAddress, sentinelAddress, isAccepting } = report;
      const isUp = isAccepting && responds;
      if (before?.isUp === true && !isUp) downTicks.set(nodeId, this.now);
      return [{ nodeId, runId, redisAddress, sentinelAddress, isUp }];
    });
    reports.clear();
    return nodes;
  }

  private hearsMajorityOf(raftIds: readonly number[]): boolean {
    const { raftId, electionTicks } = this.options;
    const heard = raftIds.filter(
      (id) => id === raftId || this.now - (this.responseTicks.get(id) ?? 0) <= electionTicks,
    );
    return 2 * heard.length > raftIds.length;
  }

  private recentlyFailedNodes({ downTicks }: Leadership): ReadonlySet<string> {
    const recent = [...downTicks].filter(([, tick]) => this.now - tick < HOLD_DOWN_INTERVALS * this.intervalTicks);
    return new Set(recent.map(([nodeId]) => nodeId));
  }
}

/** Returns the failure timeout, which is longer than an election without a split vote. */
export function failureTimeoutTicks(timings: Pick<DiscoveryOptions, 'electionTicks' | 'heartbeatTicks'>): number {
  return 2 * timings.electionTicks + timings.heartbeatTicks;
}

function reflects({ nodes, usedNames }: Directory, nodeId: string, report: NodeReport): boolean {
  const entry = nodes.find((node) => node.nodeId === nodeId);
  const hasNames = report.usedNames.every((index) => usedNames.includes(index));
  return entry?.isUp === report.isAccepting && sameEndpoints(entry, report) && hasNames;
}

function applyFailover(
  names: readonly Assignment[],
  nodes: readonly DirectoryNode[],
  request: FailoverRequest | undefined,
): readonly Assignment[] {
  if (request === undefined || names[request.index]?.epoch !== request.epoch) return names;
  return planFailover(names, nodes, request.index) ?? names;
}

/** There is one name per node. Raft ids are not counted, because a node that starts late or loses its disk gets a new one. */
function nameCountOf({ list, founders }: DiscoveryContext['members']): number {
  const nodes = new Set(list.map(({ nodeId }) => nodeId)).size;
  return Math.min(Math.max(1, founders.length, nodes), LIMITS.maxNodes);
}
