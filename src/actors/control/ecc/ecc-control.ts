/**
 * The control thread's work in ecc mode besides Raft: it sends this node's heartbeats, runs the heartbeat monitor while
 * this node is leader, and passes the cluster map to the main thread. The control actor owns it once the node is
 * enrolled in the cluster.
 */
import { assert, assertNever } from '../../../base/assert.js';
import { isIncarnation } from '../../../base/ids.js';
import type { DataReport, Heartbeat, HeartbeatReply } from '../../../core/cluster/leases/heartbeat.js';
import type { Observations } from '../../../core/cluster/map/observations.js';
import type { WorkerLocations } from '../../../core/cluster/membership/machines.js';
import type { NodeIdentity } from '../../../core/cluster/membership/node-identity.js';
import type { ReadState, SoftState } from '../../../core/raft/ready.js';
import type { Entry, SnapshotMetadata } from '../../../core/raft/types.js';
import { HeartbeatMonitor, type HeartbeatMonitorDeps } from '../../heartbeat-monitor.js';
import type { RaftStateMachine } from '../../raft-state-machine.js';
import type { ClusterState } from '../cluster-state.js';
import type { HeartbeatMessage } from '../control-message.js';
import type { ControlDeps, EccOptions } from '../control-options.js';
import type { ControlEvent } from '../events.js';
import type { NodeDrains } from '../membership/node-drains.js';
import type { ControlSender } from '../ports.js';
import type { DataLosses } from './data-losses.js';
import { HeartbeatSender } from './heartbeat-sender.js';
import type { ReshapeRequests } from './reshape-requests.js';
import { suspectsOfRegistry } from '../../../core/cluster/containment/suspect-copies.js';

export interface EccControlDeps extends Pick<
  ControlDeps,
  'log' | 'transport' | 'scheduler' | 'logger' | 'mainLiveness' | 'isMainRunnable' | 'publishLease'
> {
  readonly ecc: EccOptions;
  /** This node's identity, including its raft id. */
  readonly nodeIdentity: NodeIdentity;
  readonly raft: RaftStateMachine;
  /** The interval between the Raft leader's heartbeats. */
  readonly raftHeartbeatMs: number;
  readonly state: ClusterState;
  readonly workers: () => WorkerLocations;
  readonly isLogOverdue: () => boolean;
  readonly health: HeartbeatMonitorDeps['health'];
  emit(event: ControlEvent): void;
}

export class EccControl {
  private readonly deps: EccControlDeps;
  private readonly self: ControlSender;
  private readonly sender: HeartbeatSender;
  /** Set while this node is the Raft leader. */
  private monitor: HeartbeatMonitor | undefined;
  /** Replaced for each period of leadership. */
  private renewals: LeaseRenewals;
  private softState: SoftState = { leader: 0, role: 'follower' };
  /** The position of the last entry applied on this node. */
  private applied = { index: 0, term: 0 };

  constructor(deps: EccControlDeps) {
    this.deps = deps;
    const { ecc, scheduler, logger, mainLiveness, log } = deps;
    const { nodeId, incarnation, raftId } = deps.nodeIdentity;
    assert(isIncarnation(incarnation), 'an incarnation is drawn from its range');
    this.self = { nodeId, incarnation, raftId };
    this.sender = new HeartbeatSender({
      self: { nodeId, incarnation },
      zone: ecc.zone ?? '',
      resumes: ecc.resumes,
      timings: ecc.timings,
      scheduler,
      logger,
      mainLiveness,
      isMainRunnable: deps.isMainRunnable,
      isLogOverdue: deps.isLogOverdue,
      maxDelayMs: this.maxDelayMs,
      leader: () => this.softState.leader,
      send: (leader, heartbeat) => this.sendHeartbeat(leader, heartbeat),
      publishLease: (lease) => deps.publishLease(lease),
      onReleased: (groups) => deps.emit({ type: 'let-go', groups }),
      onHandOver: (groups) => deps.emit({ type: 'hand-over', groups }),
      onLeaveRefused: () => deps.emit({ type: 'leave-refused' }),
      onUnavailableGroups: (unavailableGroups) => deps.emit({ type: 'unavailable-groups', unavailableGroups }),
      onUnreachable: (primaries) => deps.emit({ type: 'unreachable', primaries }),
      onAwaitingRoom: (groups) => deps.emit({ type: 'awaiting-room', groups }),
    });
    this.renewals = this.newRenewals();
    this.sender.start();
    const snapshot = log.snapshot();
    if (snapshot !== 'unavailable' && snapshot.metadata.index > 0) this.onRestored(snapshot.metadata);
  }

  stop(): void {
    this.sender.stop();
    this.monitor?.stop();
  }

  stopHeartbeats(): void {
    this.sender.stop();
  }

  /** Called when Raft has had work due, so its heartbeats may be going out. */
  onRaftDue(): void {
    if (this.monitor === undefined) return;
    this.monitor.onAwake();
    this.sender.onAwake();
  }

  /** Called when a timer woke this thread, possibly because the Raft leader is silent. */
  onAwake(): void {
    if (this.monitor === undefined) this.sender.onAwake();
  }

  /** Piggybacks heartbeats and their replies on outgoing Raft messages. */
  onRaftSends(): void {
    if (this.monitor === undefined) this.sender.onAwake();
    else this.renewals.onRaftSends();
  }

  onReport(report: DataReport): void {
    this.sender.onReport(report);
  }

  /** Undefined unless this node is leader. */
  get losses(): DataLosses | undefined {
    return this.monitor?.losses;
  }

  /** Undefined unless this node is leader. */
  get drains(): NodeDrains | undefined {
    return this.monitor?.drains;
  }

  /** Undefined unless this node is leader. */
  get reshapes(): ReshapeRequests | undefined {
    return this.monitor?.reshapes;
  }

  /** Undefined unless this node is leader. */
  get observations(): Observations | undefined {
    return this.monitor?.observations();
  }

  onControl(from: ControlSender, message: HeartbeatMessage): void {
    switch (message.type) {
      case 'heartbeat':
        this.onHeartbeat(from, message.heartbeat);
        return;
      case 'heartbeat-reply':
        this.sender.onReply(message.reply);
        return;
      default:
        assertNever(message, 'control message');
    }
  }

  onSoftState(state: SoftState): void {
    const { leader } = this.softState;
    this.softState = state;
    if (state.role !== 'leader') this.stopLeading();
    else if (this.monitor === undefined) this.startLeading();
    if (state.leader !== 0 && state.leader !== leader) this.sender.onLeader();
  }

  onReadState(state: ReadState): void {
    this.monitor?.onReadState(state);
  }

  /** Called after all `entries` have been applied to the cluster state and the main thread has been notified. */
  onCommitted(entries: readonly Entry[]): void {
    const last = entries.at(-1);
    if (last === undefined) return;
    this.onApplied(last.index, last.term);
  }

  /** Called after the state has been restored from a snapshot. */
  onRestored({ index, term }: SnapshotMetadata): void {
    this.onApplied(index, term);
  }

  private onApplied(index: number, term: number): void {
    this.applied = { index, term };
    this.deps.emit({ type: 'map', index, map: this.deps.state.map.current });
    this.monitor?.onApplied(index);
  }

  private onHeartbeat(from: ControlSender, heartbeat: Heartbeat): void {
    const isOwn = heartbeat.nodeId === from.nodeId && heartbeat.incarnation === from.incarnation;
    const member = this.deps.state.members.byRaftId(from.raftId);
    if (!isOwn || member?.nodeId !== from.nodeId) return;
    const reply = this.monitor?.onHeartbeat(heartbeat);
    if (reply === undefined) return;
    if (from.raftId === this.self.raftId) this.sender.onReply(reply);
    else this.renewals.answer(from.raftId, reply);
  }

  private sendHeartbeat(leader: number, heartbeat: Heartbeat): void {
    if (leader === this.self.raftId) this.onHeartbeat(this.self, heartbeat);
    else this.deps.transport.sendControl(leader, { type: 'heartbeat', heartbeat });
  }

  private startLeading(): void {
    const { ecc, raft, state, scheduler, logger } = this.deps;
    const { term } = raft.status().hardState;
    this.monitor = new HeartbeatMonitor({
      ecc,
      incarnation: this.self.incarnation,
      term,
      raft,
      scheduler,
      maxDelayMs: this.maxDelayMs,
      logger,
      map: () => state.map.current,
      dictionaries: () => state.dictionaries.current,
      members: () => state.members.list.map(({ nodeId }) => nodeId),
      workers: this.deps.workers,
      suspects: () => suspectsOfRegistry(state.members.registry),
      health: this.deps.health,
      isCaughtUp: () => {
        const { index } = this.applied;
        const isFounded = state.members.clusterId !== undefined;
        return isFounded && this.applied.term === term && index === raft.status().hardState.commit;
      },
    });
    this.renewals = this.newRenewals();
    this.monitor.start();
  }

  /** The delay after which a message that normally piggybacks on Raft heartbeats is sent on its own. */
  private get maxDelayMs(): number {
    const { ecc, raftHeartbeatMs } = this.deps;
    const { heartbeatMs } = ecc.timings;
    return raftHeartbeatMs <= heartbeatMs ? Infinity : 1.125 * heartbeatMs;
  }

  private newRenewals(): LeaseRenewals {
    const { ecc, raftHeartbeatMs, scheduler, transport } = this.deps;
    return new LeaseRenewals({
      heartbeatMs: ecc.timings.heartbeatMs,
      raftHeartbeatMs,
      nowMs: () => scheduler.nowMs(),
      send: (to, reply) => transport.sendControl(to, { type: 'heartbeat-reply', reply }),
    });
  }

  private stopLeading(): void {
    this.monitor?.stop();
    this.monitor = undefined;
  }
}

interface LeaseRenewalsDeps {
  /** The interval between two heartbeats of a node. */
  readonly heartbeatMs: number;
  /** The interval between two Raft broadcasts. If it exceeds `heartbeatMs`, no reply is deferred. */
  readonly raftHeartbeatMs: number;
  readonly nowMs: () => number;
  send(raftId: number, reply: HeartbeatReply): void;
}

/** The number of heartbeats that a node may miss and still have its replies deferred. */
const MAX_MISSED_HEARTBEATS = 2;

/**
 * Defers heartbeat replies that only renew a lease until the next Raft message to the same node, so that the node wakes
 * once instead of twice. Replies with new information, and replies to a node that was silent, are sent immediately.
 *
 * A lease counts from the sending of its heartbeat, so deferring a reply does not lengthen the lease. The node only
 * learns of it later.
 */
export class LeaseRenewals {
  private readonly deps: LeaseRenewalsDeps;
  /** The last reply to each node, without its heartbeat sequence number, by raft id. */
  private readonly reported = new Map<number, { readonly text: string; readonly atMs: number }>();
  private readonly waiting = new Map<number, HeartbeatReply>();

  constructor(deps: LeaseRenewalsDeps) {
    this.deps = deps;
  }

  answer(raftId: number, reply: HeartbeatReply): void {
    const { heartbeatMs, raftHeartbeatMs } = this.deps;
    const nowMs = this.deps.nowMs();
    const before = this.reported.get(raftId);
    const text = JSON.stringify({ ...reply, sequence: 0 });
    this.reported.set(raftId, { text, atMs: nowMs });
    const isRegular = before !== undefined && nowMs - before.atMs <= MAX_MISSED_HEARTBEATS * heartbeatMs;
    const mayWait = reply.leaseMs > 0 && isRegular && before.text === text && raftHeartbeatMs <= heartbeatMs;
    if (mayWait) this.waiting.set(raftId, reply);
    else {
      this.waiting.delete(raftId);
      this.deps.send(raftId, reply);
    }
  }

  /** Sends the deferred replies along with outgoing Raft messages. */
  onRaftSends(): void {
    for (const [raftId, reply] of this.waiting) this.deps.send(raftId, reply);
    this.waiting.clear();
  }
}
