/**
 * Finds out what has become of a cluster from which the client hears nothing: it is silent, or its endpoints lead to
 * another one. After a failure without any reply for half a second, the client surveys all the nodes that it knows. During
 * an ordinary failover some node replies, so no survey begins, or it ends at once.
 */
import { SessionClient } from '../net/grpc/session/session-client.js';
import type { Dialer } from '../net/security/dialer.js';
import { clearTimeout, nowMs, setTimeout } from '../platform/system/real-timers.js';

/** Time is counted in ticks, because it also passes while the event loop is blocked and replies wait to be read. */
const TICK_MS = 100;
const QUIET_TICKS = 5;
/** After a tick that is this late, the process has not run, and what the survey has found is out of date. */
const MAX_TICK_MS = 1_000;
/** Later surveys last longer, so that a slow handshake completes. */
const SURVEY_TICKS = [10, 10, 20, 40];
const ANY_CLUSTER = { id: '', accepts: () => true };

export interface ClusterWatchDeps {
  readonly dialer: Dialer;
  /** The addresses that the application has given. */
  readonly seeds: readonly string[];
  addresses(): readonly string[];
  clusterId(): string;
  /** Called at each tick while no node answers. */
  onSilent(): void;
  onReplaced(clusterId: string): void;
}

export class ClusterWatch {
  /** Callers only read it. */
  isWatching = false;
  /** Whether no node has answered the last survey, and nothing since. */
  private isSilent = false;
  private readonly deps: ClusterWatchDeps;
  private timer: NodeJS.Timeout | undefined;
  private sessions: readonly SessionClient[] = [];
  /** The other clusters that this survey has found, by address. */
  private readonly foreign = new Map<string, string>();
  /** The cluster that the previous survey has found at the seeds. */
  private successor: string | undefined;
  private isClosed = false;

  constructor(deps: ClusterWatchDeps) {
    this.deps = deps;
  }

  /** Call it when a node has failed to answer. */
  suspect(): void {
    if (this.isWatching || this.isClosed) return;
    this.isWatching = true;
    this.afterTicks(QUIET_TICKS, () => this.survey(0));
  }

  /** Call it when a node of the cluster has answered anything. */
  onHeard(): void {
    if (!this.isWatching) return;
    this.isWatching = this.isSilent = false;
    this.successor = undefined;
    clearTimeout(this.timer);
    this.closeSessions();
  }

  close(): void {
    this.isClosed = true;
    this.onHeard();
  }

  private afterTicks(count: number, step: () => void): void {
    const setAtMs = nowMs();
    this.timer = setTimeout(() => {
      if (this.sessions.length > 0 && nowMs() - setAtMs > MAX_TICK_MS) {
        this.isSilent = false;
        return this.survey(0);
      }
      if (count > 1) this.afterTicks(count - 1, step);
      else step();
      if (this.isSilent) this.deps.onSilent();
    }, TICK_MS).unref();
  }

  private survey(number: number): void {
    this.closeSessions();
    this.foreign.clear();
    this.sessions = this.deps.addresses().map((address) => {
      const onTopology = ({ clusterId }: { readonly clusterId: string }): void => {
        const own = this.deps.clusterId();
        // A node that has no cluster yet is starting, and answers requests with an error.
        if (clusterId === own || clusterId === '' || own === '') this.onHeard();
        else this.foreign.set(address, clusterId);
      };
      const session = new SessionClient(address, onTopology, undefined, ANY_CLUSTER, this.deps.dialer);
      session.keepsHandshake = () => true;
      void session.prepare();
      return session;
    });
    this.afterTicks(SURVEY_TICKS[number] ?? SURVEY_TICKS.at(-1)!, () => this.conclude(number));
  }

  private conclude(number: number): void {
    const successor = this.clusterAtSeeds();
    // Requests fail at once if all connections are refused.
    const isSilent = this.sessions.some((each) => each.isHandshaking || (each.isConnected && !each.hasResponded));
    const isReplaced = successor !== undefined && successor === this.successor;
    if (isReplaced || (!isSilent && successor === undefined)) this.onHeard();
    if (isReplaced) this.deps.onReplaced(successor);
    if (!this.isWatching) return;
    this.isSilent = isSilent;
    this.successor = successor;
    this.survey(successor === undefined ? number + 1 : 0);
  }

  /** Returns the other cluster that answers at most of the seeds, unless a third answers too. One stray node is a minority. */
  private clusterAtSeeds(): string | undefined {
    const { seeds } = this.deps;
    const found = seeds.flatMap((address) => this.foreign.get(address) ?? []);
    return new Set(found).size === 1 && found.length > seeds.length / 2 ? found[0] : undefined;
  }

  private closeSessions(): void {
    for (const session of this.sessions) session.close();
    this.sessions = [];
  }
}
