/** Probes this node's peers from the control thread, and answers their probes (docs/internals/slow-nodes.md). */
import type { NodeId } from '../../../base/ids.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import type { HealthReport, Probe } from '../../../core/cluster/health/health-messages.js';
import { PROBED_PEERS, ProbedLink } from '../../../core/cluster/health/probes.js';

/** The peers take turns. The timer also measures this thread's delay, so its period must not exceed the jitter floor. */
const TICK_MS = 50;
/** I93: more than a jumbo frame, and as much as a batch of ordinary writes. */
const PADDING_BYTES = 16 * 1024;

export interface ProberDeps {
  readonly scheduler: Scheduler;
  /** Returns whether either end of the link to that peer is excluded. */
  readonly isOnProbation: (peer: NodeId) => boolean;
  readonly send: (peer: NodeId, probe: Probe) => void;
}

export class Prober {
  private readonly deps: ProberDeps;
  private links: readonly ProbedLink[] = [];
  private lagMs = 0;
  private previousLagMs = 0;
  private cancelTimer: (() => void) | undefined;

  constructor(deps: ProberDeps) {
    this.deps = deps;
  }

  /** Returns the measurements of the round that ends, and probes the connected `peers` in the next one. */
  nextRound(peers: readonly NodeId[], isActive: boolean): Pick<HealthReport, 'links' | 'controlLagMs'> {
    this.links = peers.map((peer) => this.linkTo(peer) ?? new ProbedLink(peer));
    const { scheduler, isOnProbation } = this.deps;
    const links = this.links.flatMap((link) => link.take(scheduler.nowMs(), isOnProbation(link.nodeId)) ?? []);
    const controlLagMs = Math.max(this.lagMs, this.previousLagMs);
    [this.previousLagMs, this.lagMs] = [this.lagMs, 0];
    if (!isActive || peers.length === 0) {
      this.stop();
      for (const link of this.links) this.probe(link);
    } else if (this.cancelTimer === undefined) this.tick(0);
    return { links, controlLagMs };
  }

  onProbe(peer: NodeId, probe: Probe): void {
    if (probe.isEcho) this.linkTo(peer)?.onEcho(probe.sentMs, this.deps.scheduler.nowMs(), probe.paddingBytes > 0);
    else this.deps.send(peer, { ...probe, isEcho: true });
  }

  stop(): void {
    this.cancelTimer?.();
    this.cancelTimer = undefined;
  }

  private linkTo(peer: NodeId): ProbedLink | undefined {
    return this.links.find(({ nodeId }) => nodeId === peer);
  }

  private tick(turn: number): void {
    const { scheduler } = this.deps;
    const dueMs = scheduler.nowMs() + TICK_MS;
    this.cancelTimer = scheduler.after(TICK_MS, () => {
      this.lagMs = Math.max(this.lagMs, scheduler.nowMs() - dueMs);
      this.tick((turn + 1) % PROBED_PEERS);
    });
    const link = this.links[turn];
    if (link !== undefined) this.probe(link);
  }

  private probe(link: ProbedLink): void {
    const { scheduler, isOnProbation, send } = this.deps;
    const paddingBytes = link.sent === 0 && isOnProbation(link.nodeId) ? PADDING_BYTES : 0;
    const sentMs = scheduler.nowMs();
    if (!link.maySend(sentMs)) return;
    link.onSent(sentMs);
    send(link.nodeId, { sentMs, paddingBytes, isEcho: false });
  }
}
