/**
 * Moves Redis clients away from a node that cannot serve them (docs/guides/client-failover.md). The node reports its availability for Sentinel
 * discovery, keeps its Sentinel port up to date, and closes its connections once it has been unavailable for a few seconds.
 * A node that is excluded as slow sends its clients away too, but serves those that come back.
 */
import type { Isolation } from '../../actors/rpc-server.js';
import type { Logger } from '../../base/log.js';
import type { NodeReport } from '../../core/cluster/discovery/directory.js';
import { type DiscoveryView, NO_DISCOVERY, resolveMasters } from '../../core/cluster/discovery/discovery-view.js';
import type { ClusterView } from '../../core/cluster/view.js';
import type { Sentinel } from '../../redis/sentinel/sentinel.js';
import type { NodeConfig } from '../config/config.js';
import type { RedisPorts } from './redis-ports.js';

/** Connections survive an outage that is shorter than this, such as an election. */
const SHED_AFTER_MS = 3_000;
const SHED_AFTER_ELECTION_TIMEOUTS = 4;
/** How long a stopping node waits until no master name points to it. */
const WITHDRAW_TIMEOUT_MS = 1_500;
const NO_LEADER = 'the node cannot reach a leader';

export interface ClientFailoverDeps {
  readonly config: Pick<NodeConfig, 'nodeId' | 'timings'>;
  readonly logger: Logger;
  readonly sentinel: Sentinel;
  readonly ports: Pick<RedisPorts, 'endpoints' | 'disconnectClients'>;
  readonly clusterView: () =>
    | Pick<ClusterView, 'size' | 'up' | 'needed' | 'leader' | 'members' | 'missing'>
    | undefined;
  /** Whether the node has loaded its data and knows the users. */
  readonly hasStarted: () => boolean;
  /** Returns why the node cannot serve even if there is a leader: too few nodes are up, or its disk hangs. */
  readonly outage: () => string | undefined;
  /** Returns why the node is excluded as slow, if it is. */
  readonly exclusion: () => string | undefined;
  readonly cannotForwardTo: (clientAddress: string) => boolean;
  /** Publishes whether the network keeps the node from serving. */
  readonly setIsolation: (isolation: Isolation | undefined) => void;
  readonly report: (report: NodeReport) => void;
  /** Closes the Pub/Sub links of the client library, and returns their number. */
  readonly disconnectSubscribers: () => number;
}

export class ClientFailover {
  private readonly deps: ClientFailoverDeps;
  private readonly shedAfterMs: number;
  private view = NO_DISCOVERY;
  private reported = '';
  private isWithdrawn = false;
  /** Clients may connect to a node that is still waiting for its cluster. They are not disconnected. */
  private hasServed = false;
  /** The time at which clients are next disconnected; undefined while the node can serve. */
  private shedAtMs: number | undefined;
  /** The same for an excluded node. It is Infinity once they have been disconnected. */
  private redirectAtMs: number | undefined;
  /** The primaries that the leader has found this node unable to reach (I66). */
  private unreachable: readonly string[] = [];
  private leaderlessSinceMs: number | undefined;

  constructor(deps: ClientFailoverDeps) {
    this.deps = deps;
    const { tickMs, electionTicks } = deps.config.timings;
    this.shedAfterMs = Math.max(SHED_AFTER_MS, SHED_AFTER_ELECTION_TIMEOUTS * electionTicks * tickMs);
  }

  onView(view: DiscoveryView): void {
    const { config, ports, logger } = this.deps;
    const before = this.view.directory?.names ?? [];
    this.view = view;
    const isForcedFailover = view.directory?.names.some(
      ({ forcedFrom }, index) => forcedFrom === config.nodeId && before[index]?.nodeId === config.nodeId,
    );
    if (isForcedFailover !== true) return;
    // Redis does the same after a failover: most clients ask a Sentinel only when they reconnect.
    const connections = ports.disconnectClients(0, 'standalone');
    logger.info(
      { connections },
      'SENTINEL FAILOVER moved a master name to another node; closing the Redis connections',
    );
  }

  /** Returns whether the leader has reported that the node at that client address serves no clients. */
  isDown(clientAddress: string): boolean {
    const member = this.deps.clusterView()?.members.find((each) => each.clientAddress === clientAddress);
    return this.view.directory?.nodes.some(({ nodeId, isUp }) => nodeId === member?.nodeId && !isUp) === true;
  }

  onUnreachable(primaries: readonly string[], nowMs: number): void {
    // The leader has already waited for the link to return.
    if (this.unreachable.length === 0 && primaries.length > 0) this.shedAtMs = nowMs;
    this.unreachable = primaries;
    if (primaries.length > 0)
      this.deps.logger.warn({ primaries: primaries.join(' ') }, 'this node cannot reach some primaries');
    else this.deps.logger.info({}, 'this node reaches all primaries again');
  }

  /** Must be called after every change of the cluster's state, and several times a second. */
  update(nowMs: number): void {
    const { config, sentinel, ports, clusterView, hasStarted, outage } = this.deps;
    const { view } = this;
    const { isolation, reachesLeader } = this;
    this.leaderlessSinceMs = reachesLeader ? undefined : (this.leaderlessSinceMs ?? nowMs);
    // An election does not fail health checks.
    const isMapStale = nowMs - (this.leaderlessSinceMs ?? nowMs) >= this.shedAfterMs;
    const reason = isMapStale ? NO_LEADER : isolation;
    this.deps.setIsolation(reason === undefined ? undefined : { reason, isMapStale });
    // A leader that this node cannot reach marks it as down anyway.
    const outOfService = hasStarted() ? (outage() ?? (view.hasLeader ? reason : isolation)) : 'the node is starting';
    const ownProblem = this.isWithdrawn ? 'the node is stopping' : outOfService;
    const problem = ownProblem ?? (reachesLeader ? undefined : NO_LEADER);
    const status = { isAccepting: ownProblem === undefined, usedNames: sentinel.usedNames };
    const exclusion = this.deps.exclusion();
    const isAccepting = status.isAccepting && exclusion === undefined;
    this.maybeReport({ ...ports.endpoints('shared'), ...status, isAccepting });
    // An excluded node still names itself if the directory offers no other.
    const masters = resolveMasters(view, config.nodeId, { ...ports.endpoints('local'), ...status });
    const { up = 1, needed = 1, size = 1 } = clusterView() ?? {};
    sentinel.update({ view, masters, problem, quorum: { up, needed } });
    this.hasServed ||= problem === undefined;
    // The clients of a single node have nowhere else to go, and a stopping node closes its connections itself.
    this.maybeShed(this.hasServed && size > 1 && !this.isWithdrawn ? problem : undefined, nowMs);
    this.maybeRedirect(exclusion, nowMs);
  }

  /** Reports that the node is stopping. Resolves when its names have moved, when no other node can take them, or after a timeout. */
  async withdraw(): Promise<void> {
    this.isWithdrawn = true;
    this.update(performance.now());
    await this.deps.sentinel.until(() => !this.view.hasLeader || !this.isListedAsUp, WITHDRAW_TIMEOUT_MS);
  }

  /** The directory that marks a node as down also moves its names. */
  private get isListedAsUp(): boolean {
    return this.view.directory?.nodes.some(({ nodeId, isUp }) => nodeId === this.deps.config.nodeId && isUp) === true;
  }

  private get isolation(): string | undefined {
    const { unreachable } = this;
    return unreachable.length === 0 ? undefined : `the node cannot reach ${unreachable.join(', ')}; check the network`;
  }

  /** A node that hears the leader may still be unable to connect to it. */
  private get reachesLeader(): boolean {
    const { leader, members = [], missing = [] } = this.deps.clusterView() ?? {};
    const found = members.find(({ raftId }) => raftId === leader);
    const isBlocked =
      found !== undefined && (missing.includes(found.nodeId) || this.deps.cannotForwardTo(found.clientAddress));
    return this.view.hasLeader && !isBlocked;
  }

  private maybeReport(report: NodeReport): void {
    const text = JSON.stringify(report);
    if (text !== this.reported) this.deps.report(report);
    this.reported = text;
  }

  /**
   * Disconnects the Redis clients once per exclusion, when the names have moved and load balancers have had time to notice.
   * A client that returns knows no other node.
   */
  private maybeRedirect(exclusion: string | undefined, nowMs: number): void {
    this.redirectAtMs = exclusion === undefined ? undefined : (this.redirectAtMs ?? nowMs + SHED_AFTER_MS);
    if (nowMs < (this.redirectAtMs ?? Infinity) || this.isListedAsUp) return;
    this.redirectAtMs = Infinity;
    const connections = this.deps.ports.disconnectClients(0);
    this.deps.logger.warn({ connections, reason: exclusion }, 'closing client connections: the node is excluded');
  }

  /**
   * Disconnects clients repeatedly while the problem lasts, because a load balancer without health checks keeps sending
   * new connections here.
   */
  private maybeShed(problem: string | undefined, nowMs: number): void {
    if (problem === undefined) {
      this.shedAtMs = undefined;
      return;
    }
    this.shedAtMs ??= nowMs + this.shedAfterMs;
    if (nowMs < this.shedAtMs) return;
    this.shedAtMs = nowMs + this.shedAfterMs;
    const { ports, disconnectSubscribers, logger } = this.deps;
    // A new connection is left alone, so that its client gets the error that explains the outage.
    const connections = ports.disconnectClients(this.shedAfterMs / 2) + disconnectSubscribers();
    if (connections > 0)
      logger.warn({ connections, reason: problem }, 'closing client connections: the node cannot serve');
  }
}
