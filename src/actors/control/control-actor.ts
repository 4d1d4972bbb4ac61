/**
 * The control side of a node: Raft, its log, the list of nodes, and the node's way into the cluster. Owned by the main
 * thread, which hands it proposals and reads in batches and is told by ControlEvents what became of them.
 *
 * Its life: `Founding` finds the node's place (a data folder that has one skips that), then the node is a `Participant` until the
 * end. All handlers are synchronous, so whatever calls them — mailbox, transport, timer — finds consistent state.
 */
import { LIMITS } from '../../base/limits.js';
import { Prng } from '../../base/prng.js';
import type { FailoverRequest, NodeReport } from '../../cluster/discovery/directory.js';
import type { DataReport, GroupEpoch } from '../../cluster/leases/heartbeat.js';
import { overdueFlushMs } from '../../cluster/leases/ecc-timings.js';
import type { Persist } from '../../cluster/membership/members.js';
import type { LossPreview } from '../../cluster/loss/loss-plan.js';
import type { NodeIdentity } from '../../cluster/membership/node-identity.js';
import type { UserChange, Users } from '../../cluster/users/users.js';
import type { PeerMessage, SnapshotMessage } from '../../raft/messages.js';
import type { NodeStatus } from '../../raft/status.js';
import type { ActorContext } from '../runtime/actor.js';
import type { Scheduler } from '../runtime/scheduler.js';
import { KnownPeers } from './membership/known-peers.js';
import { askRaft } from './raft/raft-requests.js';
import { ClusterIdentity } from './membership/cluster-identity.js';
import { ClusterState } from './cluster-state.js';
import type { ControlMessage } from './control-message.js';
import { type ControlOptions, type ControlDeps, type ControlRequests } from './control-options.js';
import type { ControlEvent } from './events.js';
import { Founding } from './membership/founding.js';
import { JoinRequests } from './membership/join-requests.js';
import { LogWatch } from './raft/log-watch.js';
import { MainWatchdog } from './main-watchdog.js';
import { notLeading, Participant } from './participant.js';
import { PeerBook, PeerGate } from './membership/peer-gate.js';
import type { ControlSender, JoinAnswer, PeerHandler, SnapshotReceiver } from './ports.js';
import { RaftClock } from './raft/raft-clock.js';
import { SnapshotKeeper, type WrittenSnapshot } from './snapshots/snapshot-keeper.js';
import { type SnapshotSending, SnapshotTransfer } from './snapshots/snapshot-transfer.js';
import { ViewPublisher } from './view-publisher.js';

export class ControlActor implements PeerHandler {
  private readonly options: ControlOptions;
  private readonly deps: ControlDeps;
  private readonly context: ActorContext<ControlEvent>;
  private readonly outbox: EventOutbox;
  private readonly identity: ClusterIdentity;
  private readonly state: ClusterState;
  private readonly prng: Prng;
  private readonly snapshots: SnapshotKeeper;
  private readonly mainWatchdog: MainWatchdog;
  private readonly logWatch: LogWatch | undefined;
  /** While the node looks for its place. */
  private founding: Founding | undefined;
  /** From when it has one. */
  private participant: Participant | undefined;
  private readonly knownPeers: KnownPeers;
  private readonly gate: PeerGate;
  private readonly peers: PeerBook;
  private readonly joinRequests: JoinRequests;
  private readonly traffic: SnapshotTransfer;
  private readonly viewPublisher: ViewPublisher;
  private readonly clock: RaftClock;
  /** What the main thread last reported for Sentinel discovery. */
  private nodeReport: NodeReport | undefined;
  private disposed = false;

  constructor(options: ControlOptions, deps: ControlDeps, context: ActorContext<ControlEvent>) {
    this.options = options;
    this.deps = deps;
    this.context = context;
    this.outbox = new EventOutbox(deps.scheduler, (event) => context.emit(event));
    this.prng = new Prng(options.seed);
    this.identity = new ClusterIdentity(deps.log, options.speaker, () => this.state.members.version);
    this.mainWatchdog = new MainWatchdog(deps.mainLiveness, options.timings.hangMs, (hangs) => this.onMainHangs(hangs));
    const { log, logActivity, files, logger } = deps;
    if (logActivity !== undefined && options.ecc !== undefined) {
      this.logWatch = new LogWatch(logActivity, overdueFlushMs(options.ecc.timings), (isOverdue) => {
        if (isOverdue) this.handOverLeadership();
      });
    }
    // In ecc mode the whole log is in memory.
    const minLogBytes = Math.min(
      options.snapshots.minLogBytes,
      options.ecc === undefined ? Infinity : LIMITS.maxLogTailBytes,
    );
    this.snapshots = new SnapshotKeeper({ log, files, logger, policy: { ...options.snapshots, minLogBytes } });
    this.state = new ClusterState({
      log,
      identity: this.identity,
      snapshots: this.snapshots,
      emit: (event) => this.outbox.emit(event),
      onChanged: () => this.onMembersChanged(),
    });
    this.viewPublisher = new ViewPublisher({
      identity: this.identity,
      state: this.state,
      founders: options.founders,
      ecc: options.ecc,
      connected: () => deps.transport.connected(),
      emit: (view) => this.outbox.emit({ type: 'view', view }),
    });
    this.knownPeers = new KnownPeers({
      self: options.speaker,
      founders: options.founders,
      transport: deps.transport,
      onFound: (speaker) => {
        if (speaker.clusterId !== '' && speaker.clusterId === this.identity.clusterId) this.getToKnow(speaker);
      },
      onFailure: (error) => this.context.fail(error),
    });
    this.clock = new RaftClock({
      scheduler: deps.scheduler,
      tickMs: options.timings.tickMs,
      isLeader: () => this.participant?.isLeader === true,
      ticksUntilDue: () => this.participant?.ticksUntilDue ?? 1,
      onTicks: (count, isAwake) => this.onTicks(count, isAwake),
    });
    this.gate = new PeerGate(this.state.members, this.knownPeers);
    this.peers = new PeerBook(options.founders, this.state.members);
    this.joinRequests = new JoinRequests({ transport: deps.transport, leading: () => this.placed().leading() });
    this.traffic = new SnapshotTransfer({
      transport: deps.transport,
      files,
      logger,
      nowMs: () => deps.scheduler.nowMs(),
      onArrived: (message) => this.onPeerMessages([message]),
      onSent: (raftId, succeeded) => {
        if (!this.disposed) this.participant?.onSnapshotSent(raftId, succeeded);
      },
    });
  }

  /** Begins to take part. Called once, when the transport listens. */
  start(): void {
    this.clock.start();
    if (this.identity.raftId !== 0) {
      this.participate();
      return;
    }
    this.founding = new Founding({
      speaker: () => this.identity.speaker(),
      founders: this.options.founders,
      replaces: this.options.replaces ?? false,
      transport: this.deps.transport,
      scheduler: this.deps.scheduler,
      prng: this.prng.fork(),
      onPlace: (place) => {
        this.founding = undefined;
        this.identity.takePlace(place);
        this.deps.logger.info(
          { raftId: place.raftId },
          place.type === 'found' ? 'bootstrapping a new cluster' : 'joined the cluster',
        );
        this.participate();
      },
      onProgress: (obstacle) => {
        this.outbox.emit({ type: 'obstacle', message: obstacle });
        this.emitView();
      },
      onFailure: (error) => this.context.fail(error),
    });
    this.founding.start();
    this.emitView();
  }

  /**
   * Proposals and reads of one turn, answered by events. Where a proposal stands is of interest once something is committed there.
   */
  submit(requests: ControlRequests): void {
    const { incarnation } = this.options.speaker;
    for (const event of this.participant?.ask(requests) ?? askRaft(requests, undefined, incarnation)) {
      if (event.type === 'proposed') this.outbox.emitLater(event);
      else this.outbox.emit(event);
    }
    if (requests.applied > 0) {
      this.participant?.onMainApplied(requests.applied);
      this.snapshots.onApplied(requests.applied);
    }
  }

  /** In ecc mode: what the main thread has to say to the leader from now on. Renewed as it changes. */
  report(report: DataReport): void {
    this.participant?.onReport(report);
  }

  /** Sets where clients reach this node, and whether it accepts them. */
  reportNode(report: NodeReport): void {
    this.nodeReport = report;
    this.pollDiscovery();
  }

  /** Asks the leader to move a master name. The request may be lost. */
  requestFailover(request: FailoverRequest): void {
    this.participant?.discovery.requestFailover(request);
  }

  /** In ecc mode: the main thread answers nothing any more, though the process goes on until it has written its memory. */
  endHeartbeats(): void {
    this.participant?.endHeartbeats();
  }

  /** The cut that was asked for by `snapshot-due` is durable, or could not be made. */
  snapshotWritten(written: WrittenSnapshot | undefined): void {
    if (written === undefined) this.snapshots.onNotWritten();
    else this.snapshots.onWritten(written);
  }

  /** What the Raft core says of itself; undefined while the node has no place. */
  status(): NodeStatus | undefined {
    return this.participant?.status();
  }

  /** Snapshots that this node sends, by raft id of the follower. */
  snapshotsInFlight(): readonly SnapshotSending[] {
    return this.traffic.sending;
  }

  /**
   * Takes a node out of the cluster for good; in ecc mode out of its groups first, if it is up. Resolves when that is in force; rejects as
   * NodeDrains.drain and Membership.remove do.
   */
  async removeNode(nodeId: string): Promise<void> {
    await this.placed().leading().membership.remove(nodeId);
  }

  /** Lets a node of this name, which the cluster does not know yet, join when it comes. */
  async expectNode(nodeId: string): Promise<void> {
    await this.placed().leading().membership.expect(nodeId);
  }

  /** Changes which events of keys are published; the cluster has a version that knows it. */
  async setKeyEvents(letters: string): Promise<void> {
    await this.placed().leading().membership.setKeyEvents(letters);
  }

  async setPersist(persist: Persist): Promise<void> {
    await this.placed().leading().membership.setPersist(persist);
  }

  /** Changes a user, or adds one. Resolves when that is in force; rejects as UserAdmin does. */
  async changeUser(change: UserChange): Promise<void> {
    await this.placed().leading().users.change(change);
  }

  async removeUser(name: string): Promise<void> {
    await this.placed().leading().users.remove(name);
  }

  /** As they are now. Throws NO_LEADER. */
  users(): Users {
    this.placed().leading();
    return this.state.users.current;
  }

  /** ecc mode: what declaring the loss of the groups that are lost would do now. Throws NO_LEADER. */
  previewLosses(): readonly LossPreview[] {
    return this.placed().leadingLosses().preview();
  }

  /** Declares losses as they were previewed. Resolves when that is in force; rejects as DataLosses.accept does. */
  async acceptLosses(losses: readonly GroupEpoch[]): Promise<void> {
    await this.placed().leadingLosses().accept(losses);
  }

  /** Nobody needs to be told any more of the losses so far. Resolves when that is in force. */
  async acknowledgeLosses(): Promise<void> {
    await this.placed().leadingLosses().acknowledge();
  }

  /** Hands leadership to the best other voter, if this node leads. False when there is nobody to take over. */
  handOverLeadership(): boolean {
    return this.participant?.handOverLeadership() ?? false;
  }

  async dispose(): Promise<void> {
    this.disposed = true;
    this.clock.stop();
    this.founding?.stop();
    this.participant?.stop();
    this.outbox.flush();
    await this.deps.close();
  }

  // ------------------------------------------------------------------ PeerHandler

  speaker(): NodeIdentity {
    return this.identity.speaker();
  }

  admitPeer(speaker: NodeIdentity): void {
    this.gate.admit(this.identity.speaker(), speaker);
    this.getToKnow(speaker);
  }

  /** Throws NODE_ID_IN_USE for a copy of a node that is up. */
  private getToKnow(speaker: NodeIdentity): void {
    // Without a place of its own this node cannot tell whose it is.
    if (this.participant === undefined || this.disposed) return;
    this.participant.onPeerIdentity(speaker);
    if (this.peers.onPeerIdentity(speaker)) this.onMembersChanged();
  }

  onPeerMessages(messages: readonly PeerMessage[]): void {
    this.clock.onMessages();
    this.participant?.onPeerMessages(messages);
  }

  onControl(from: ControlSender, message: ControlMessage): void {
    this.participant?.onControl(from, message);
  }

  onSnapshotStream(message: SnapshotMessage): Promise<SnapshotReceiver> {
    return this.traffic.receive(message);
  }

  async onJoinRequest(speaker: NodeIdentity, replaces: boolean): Promise<JoinAnswer> {
    this.admitPeer(speaker);
    if (this.participant?.isLeader !== true) {
      const leader = this.state.members.byRaftId(this.participant?.leader ?? 0);
      return { type: 'ask-leader', controlAddress: leader?.controlAddress };
    }
    return this.joinRequests.ask(speaker, replaces);
  }

  onPeerConnected(): void {
    this.outbox.emit({ type: 'obstacle', message: undefined });
    this.emitView();
  }

  onPeerUnreachable(raftId: number): void {
    this.participant?.onPeerUnreachable(raftId);
    if (this.identity.clusterId !== undefined && this.peers.hasOtherAddresses) this.knownPeers.search();
    this.emitView();
  }

  onRefusedByPeer(nodeId: string, message: string): void {
    this.deps.logger.warn({ peer: nodeId }, message);
    this.outbox.emit({ type: 'obstacle', message });
  }

  // ------------------------------------------------------------------ the participant

  private participate(): void {
    const { options, identity, state, snapshots, traffic, prng } = this;
    this.participant = new Participant({
      ...this.deps,
      options,
      identity,
      state,
      snapshots,
      traffic,
      prng,
      emit: (event) => this.outbox.emit(event),
      emitLater: (event) => this.outbox.emitLater(event),
      onSoftState: () => {
        this.clock.onRole();
        this.emitView();
      },
      isLogOverdue: () => this.isLogOverdue,
      fail: (error) => this.context.fail(error),
    });
    this.onMembersChanged();
  }

  /** Throws NO_LEADER. */
  private placed(): Participant {
    if (this.participant === undefined) throw notLeading();
    return this.participant;
  }

  private onMembersChanged(): void {
    this.deps.transport.setPeers(this.peers.peersOf(this.identity.raftId));
    this.emitView();
  }

  // ------------------------------------------------------------------ time

  private onTicks(count: number, isAwake: boolean): void {
    // Nobody could be served here: leadership goes to somebody who can.
    const isStalled = this.mainWatchdog.hangs(this.deps.scheduler.nowMs()) || this.isLogOverdue;
    this.participant?.discovery.onTicks(count);
    if (isStalled) return this.pollDiscovery();
    for (let i = 0; i < count; i++) this.participant?.tick();
    if (!isAwake) return;
    this.participant?.onAwake();
    this.emitView();
  }

  /** I38: a node that cannot write its log cannot apply the map either. It falls silent, so that the others go on without it. */
  private get isLogOverdue(): boolean {
    return this.logWatch?.check(this.deps.scheduler.nowMs()) === true;
  }

  private onMainHangs(hangs: boolean): void {
    const { logger } = this.deps;
    const { hangMs } = this.options.timings;
    if (!hangs) logger.info({}, 'the main thread is responsive again');
    else logger.error({ hangMs }, 'the main thread hangs: this node stops sending messages to its peers');
    if (hangs) this.handOverLeadership();
  }

  private emitView(): void {
    const { participant } = this;
    this.viewPublisher.tell(participant?.status(), participant?.peerReports, this.founding);
    this.pollDiscovery();
  }

  private pollDiscovery(): void {
    const { participant, nodeReport } = this;
    if (participant === undefined || nodeReport === undefined || this.disposed) return;
    // A main thread that hangs cannot withdraw its report.
    const isAccepting = nodeReport.isAccepting && !this.mainWatchdog.isHung;
    participant.discovery.setReport({ ...nodeReport, isAccepting });
    participant.discovery.poll();
  }
}

/** For what only has to be said some time. */
export const PATIENCE_MS = 20;

/**
 * Events on their way to the main thread, in the order in which they happened. A message to another thread and the wake-up that
 * it means cost more than most of what is said, so that what nobody waits for leaves with the next event that somebody
 * does wait for, PATIENCE_MS later at the latest.
 */
export class EventOutbox {
  private readonly scheduler: Scheduler;
  private readonly send: (event: ControlEvent) => void;
  private waiting: ControlEvent[] = [];
  private cancelTimer: (() => void) | undefined;

  /** @param send takes an event at once. */
  constructor(scheduler: Scheduler, send: (event: ControlEvent) => void) {
    this.scheduler = scheduler;
    this.send = send;
  }

  /** Sends the event now, behind those that have waited. */
  emit(event: ControlEvent): void {
    this.flush();
    this.send(event);
  }

  /** Nobody waits for this one. */
  emitLater(event: ControlEvent): void {
    this.waiting.push(event);
    this.flushLater();
  }

  /** Sends everything that waits. */
  flush(): void {
    this.cancelTimer?.();
    this.cancelTimer = undefined;
    const { waiting } = this;
    this.waiting = [];
    for (const event of waiting) this.send(event);
  }

  private flushLater(): void {
    this.cancelTimer ??= this.scheduler.after(PATIENCE_MS, () => this.flush());
  }
}
