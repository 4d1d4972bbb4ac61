/**
 * The control side of a node: Raft, its log, the member list, and joining the cluster. The main thread owns this actor,
 * submits proposals and reads in batches, and receives the outcomes as ControlEvents.
 *
 * Lifecycle: `Founding` enrolls the node in a cluster (skipped if the data directory is already enrolled), and the node
 * then remains a `Participant` until it stops. All handlers are synchronous, so every caller (mailbox, transport,
 * timer) sees consistent state.
 */
import { LIMITS } from '../../base/limits.js';
import { Prng } from '../../base/prng.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { FailoverRequest, NodeReport } from '../../core/cluster/discovery/directory.js';
import type { Vitals } from '../../core/cluster/health/health-messages.js';
import { overdueFlushMs } from '../../core/cluster/leases/ecc-timings.js';
import type { DataReport } from '../../core/cluster/leases/heartbeat.js';
import type { LossPreview } from '../../core/cluster/loss/loss-plan.js';
import type { AcceptedLoss } from '../../core/cluster/map/observations.js';
import type { Persist } from '../../core/cluster/membership/members.js';
import type { NodeIdentity } from '../../core/cluster/membership/node-identity.js';
import type { RegistryChange } from '../../core/cluster/membership/registry.js';
import type { ReshapeContext, ReshapePlan, ReshapeRequest } from '../../core/cluster/reshape/shape-plan.js';
import type { UserChange, Users } from '../../core/cluster/users/users.js';
import type { PeerMessage, SnapshotMessage } from '../../core/raft/messages.js';
import type { NodeStatus } from '../../core/raft/status.js';
import type { ActorContext } from '../runtime/actor.js';
import type { WrittenSnapshot } from '../snapshots/snapshot-files.js';
import { ClusterState } from './cluster-state.js';
import type { ControlMessage } from './control-message.js';
import type { ControlOptions, ControlDeps, ControlRequests, FileCheck } from './control-options.js';
import type { ControlEvent } from './events.js';
import { MainWatchdog } from './main-watchdog.js';
import { ClusterIdentity } from './membership/cluster-identity.js';
import { Founding } from './membership/founding.js';
import { JoinRequests } from './membership/join-requests.js';
import { KnownPeers } from './membership/known-peers.js';
import { PeerDirectory, PeerGate } from './membership/peer-gate.js';
import { notLeaderError, Participant } from './participant.js';
import type { ControlSender, JoinAnswer, PeerHandler, SnapshotReceiver } from './ports.js';
import { LogWatch } from './raft/log-watch.js';
import { RaftClock } from './raft/raft-clock.js';
import { submitToRaft } from './raft/raft-requests.js';
import { SnapshotStore } from './snapshots/snapshot-store.js';
import { type SnapshotSending, SnapshotTransfer } from './snapshots/snapshot-transfer.js';
import { ViewPublisher } from './view-publisher.js';

/** An election normally ends sooner. */
const FIND_LEADER_MS = 3_000;

export class ControlActor implements PeerHandler {
  private readonly options: ControlOptions;
  private readonly deps: ControlDeps;
  private readonly context: ActorContext<ControlEvent>;
  private readonly outbox: EventOutbox;
  private readonly identity: ClusterIdentity;
  private readonly state: ClusterState;
  private readonly prng: Prng;
  private readonly snapshots: SnapshotStore;
  private readonly mainWatchdog: MainWatchdog;
  private readonly logWatch: LogWatch | undefined;
  /** Set until the node has enrolled in a cluster. */
  private founding: Founding | undefined;
  /** When to ask the members for their leader. It is set while this node knows none, and cannot reach some member. */
  private findLeaderAtMs: number | undefined;
  /** Set once the node has enrolled in a cluster. */
  private participant: Participant | undefined;
  private readonly knownPeers: KnownPeers;
  private readonly gate: PeerGate;
  private readonly peers: PeerDirectory;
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
    this.identity = new ClusterIdentity(deps.log, options.nodeIdentity, () => this.state.members.version);
    this.mainWatchdog = new MainWatchdog(deps.mainLiveness, options.timings.hangMs, (isHung) =>
      this.onMainHungChanged(isHung),
    );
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
    this.snapshots = new SnapshotStore({ log, files, logger, policy: { ...options.snapshots, minLogBytes } });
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
      self: options.nodeIdentity,
      founders: options.founders,
      transport: deps.transport,
      onFound: (nodeIdentity) => this.onPeerFound(nodeIdentity),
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
    this.peers = new PeerDirectory(options.founders, this.state.members);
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

  /** Starts the actor. Called once, when the transport is listening. */
  start(): void {
    this.clock.start();
    if (this.identity.raftId !== 0) {
      this.startParticipant();
      return;
    }
    this.founding = new Founding({
      nodeIdentity: () => this.identity.nodeIdentity(),
      founders: this.options.founders,
      replaces: this.options.replaces ?? false,
      transport: this.deps.transport,
      scheduler: this.deps.scheduler,
      prng: this.prng.fork(),
      onEnrollment: (enrollment) => {
        this.founding = undefined;
        this.identity.enroll(enrollment);
        this.deps.logger.info(
          { raftId: enrollment.raftId },
          enrollment.type === 'found' ? 'bootstrapping a new cluster' : 'joined the cluster',
        );
        this.startParticipant();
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
   * Submits the proposals and reads of one event-loop iteration; the replies are events. A proposal's log position is
   * reported lazily, because it matters only once an entry is committed there.
   */
  submit(requests: ControlRequests): void {
    const { incarnation } = this.options.nodeIdentity;
    for (const event of this.participant?.ask(requests) ?? submitToRaft(requests, undefined, incarnation)) {
      if (event.type === 'proposed') this.outbox.emitLater(event);
      else this.outbox.emit(event);
    }
    if (requests.applied > 0) {
      this.participant?.onMainApplied(requests.applied);
      this.snapshots.onApplied(requests.applied);
    }
  }

  /**
   * Sets what heartbeats report to the leader for the main thread, in ecc mode. Called again whenever the report
   * changes.
   */
  report(report: DataReport): void {
    this.participant?.onReport(report);
  }

  /** Sets where clients reach this node, and whether it accepts them. */
  reportNode(report: NodeReport): void {
    this.nodeReport = report;
    this.pollDiscovery();
  }

  /** Ends a round of the detection of slow nodes. */
  reportVitals(vitals: Vitals): void {
    if (!this.disposed) this.participant?.health.onVitals(vitals);
  }

  /** Takes a slow or flapping node back (I92 d). Returns false if it is not a suspect. Throws NO_LEADER. */
  readmit(nodeId: string): boolean {
    this.placed().leading();
    return this.placed().health.readmit(nodeId);
  }

  /** Asks the leader to move a master name. The request may be lost. */
  requestFailover(request: FailoverRequest): void {
    this.participant?.discovery.requestFailover(request);
  }

  /**
   * Stops the heartbeats in ecc mode. The main thread no longer serves requests, but the process keeps running until it
   * has written its memory to disk.
   */
  stopHeartbeats(): void {
    this.participant?.stopHeartbeats();
  }

  /** Reports that the snapshot requested by `snapshot-due` is durable, or (undefined) could not be written. */
  snapshotWritten(written: WrittenSnapshot | undefined): void {
    if (written === undefined) this.snapshots.onNotWritten();
    else this.snapshots.onWritten(written);
  }

  /** Checks the files of the log, and has a lost snapshot taken again (I161). */
  async checkFiles(): Promise<FileCheck> {
    const { snapshots, deps } = this;
    const [file, recorded] = [snapshots.currentFile(), snapshots.recorded];
    const found = await deps.checkFiles?.(file);
    // A newer snapshot may have replaced the file meanwhile.
    const isCurrent = !this.disposed && snapshots.recorded === recorded && snapshots.currentFile()?.name === file?.name;
    const snapshot = isCurrent ? found?.snapshot : undefined;
    if (snapshot?.isLost === true && snapshots.onLost(deps.scheduler.nowMs()))
      this.outbox.emit({ type: 'snapshot-due' });
    const faults = [...(found?.log ?? []), ...(snapshot === undefined ? [] : [snapshot])];
    return { faults, isRewriting: snapshot?.isLost === true && snapshots.isRequested };
  }

  /** Returns the status of the Raft core, or undefined until the node is enrolled. */
  status(): NodeStatus | undefined {
    return this.participant?.status();
  }

  /** Returns the snapshots that this node is sending, by the follower's raft id. */
  snapshotsInFlight(): readonly SnapshotSending[] {
    return this.traffic.sending;
  }

  /**
   * Removes a node from the cluster permanently. In ecc mode a running node is first drained from its groups. Resolves
   * when the removal has been applied; rejects like NodeDrains.drain and Membership.remove.
   */
  async removeNode(nodeId: string): Promise<void> {
    await this.placed().leading().membership.remove(nodeId);
  }

  /** Allows a node with this name, still unknown to the cluster, to join later. */
  async expectNode(nodeId: string): Promise<void> {
    await this.placed().leading().membership.expect(nodeId);
  }

  /** Sets which keyspace events are published. The cluster version must already support this. */
  async setKeyEvents(letters: string): Promise<void> {
    await this.placed().leading().membership.setKeyEvents(letters);
  }

  async changeRegistry(change: RegistryChange): Promise<boolean> {
    return this.placed().leading().membership.changeRegistry(change);
  }

  /** See `RegistryReads.read`. */
  async readRegistryRevision(): Promise<number | undefined> {
    return this.participant?.registryReads.read();
  }

  async setPersist(persist: Persist): Promise<void> {
    await this.placed().leading().membership.setPersist(persist);
  }

  /** Changes or adds a user. Resolves when the change has been applied; rejects like UserAdmin. */
  async changeUser(change: UserChange): Promise<void> {
    await this.placed().leading().users.change(change);
  }

  async removeUser(name: string): Promise<void> {
    await this.placed().leading().users.remove(name);
  }

  /** Returns the current users. Throws NO_LEADER. */
  users(): Users {
    this.placed().leading();
    return this.state.users.current;
  }

  /** Previews the effect of declaring the loss of the lost groups now (ecc mode). Throws NO_LEADER. */
  previewLosses(): readonly LossPreview[] {
    return this.placed().requireDataLosses().preview();
  }

  /** Declares losses as previewed. Resolves when the declaration has been applied; rejects like DataLosses.accept. */
  async acceptLosses(losses: readonly AcceptedLoss[]): Promise<void> {
    await this.placed().requireDataLosses().accept(losses);
  }

  /** Acknowledges all losses so far, so that they are no longer reported. Resolves when that has been applied. */
  async acknowledgeLosses(): Promise<void> {
    await this.placed().requireDataLosses().acknowledge();
  }

  /** Plans a reshape and begins it (ecc mode). Settles like ReshapeRequests.request. */
  async reshape(request: ReshapeRequest & ReshapeContext): Promise<ReshapePlan> {
    return this.placed().requireReshapes().request(request);
  }

  /** Transfers leadership to the best other voter, if this node is leader. Returns false if there is no candidate. */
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

  nodeIdentity(): NodeIdentity {
    return this.identity.nodeIdentity();
  }

  admitPeer(nodeIdentity: NodeIdentity): void {
    this.gate.admit(this.identity.nodeIdentity(), nodeIdentity, this.state.map.current.groups.length > 0);
    this.registerPeer(nodeIdentity);
  }

  /** A founder that lacks the cluster id replies only if it has found this node at a configured address too (PeerGate). */
  private onPeerFound(nodeIdentity: NodeIdentity): void {
    const { clusterId } = this.identity;
    const isLateFounder = nodeIdentity.clusterId === '' && !this.deps.transport.connected().has(nodeIdentity.raftId);
    if (clusterId !== undefined && (nodeIdentity.clusterId === clusterId || isLateFounder))
      this.registerPeer({ ...nodeIdentity, clusterId });
  }

  /** Records a peer's identity. Throws NODE_ID_IN_USE if the peer is a duplicate of a running node. */
  private registerPeer(nodeIdentity: NodeIdentity): void {
    // A node that is not a member yet has no member list to consult.
    if (this.participant === undefined || this.disposed) return;
    this.participant.onPeerIdentity(nodeIdentity);
    if (this.peers.onPeerIdentity(nodeIdentity)) this.onMembersChanged();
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

  async onJoinRequest(nodeIdentity: NodeIdentity, replaces: boolean): Promise<JoinAnswer> {
    this.admitPeer(nodeIdentity);
    if (this.participant?.isLeader !== true) {
      const leader = this.state.members.byRaftId(this.participant?.leader ?? 0);
      return { type: 'ask-leader', controlAddress: leader?.controlAddress };
    }
    return this.joinRequests.ask(nodeIdentity, replaces);
  }

  onPeerConnected(): void {
    this.outbox.emit({ type: 'obstacle', message: undefined });
    this.emitView();
  }

  onPeerUnreachable(raftId: number): void {
    this.participant?.onPeerUnreachable(raftId);
    if (this.identity.clusterId !== undefined && this.peers.hasOtherAddresses) this.knownPeers.search();
    this.maybeFindLeader();
    this.emitView();
  }

  /** If this node and the leader have both moved, each dials the other's old address. */
  private maybeFindLeader(): void {
    const nowMs = this.deps.scheduler.nowMs();
    if (this.participant?.leader !== 0 || this.identity.clusterId === undefined) this.findLeaderAtMs = undefined;
    else if (nowMs >= (this.findLeaderAtMs ??= nowMs + FIND_LEADER_MS)) {
      this.findLeaderAtMs = nowMs + FIND_LEADER_MS;
      this.knownPeers.findLeader([...this.deps.transport.connected().values()]);
    }
  }

  onRefusedByPeer(nodeId: string, message: string): void {
    this.deps.logger.warn({ peer: nodeId }, message);
    this.outbox.emit({ type: 'obstacle', message });
  }

  // ------------------------------------------------------------------ the participant

  private startParticipant(): void {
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
      emitView: () => this.emitView(),
      onSoftState: () => {
        this.clock.onRole();
        this.emitView();
      },
      isLogOverdue: () => this.isLogOverdue,
      fail: (error) => this.context.fail(error),
    });
    this.onMembersChanged();
  }

  /** Returns the participant. Throws NO_LEADER if the node has not enrolled yet. */
  private placed(): Participant {
    if (this.participant === undefined) throw notLeaderError();
    return this.participant;
  }

  private onMembersChanged(): void {
    this.deps.transport.setPeers(this.peers.peersOf(this.identity.raftId));
    this.emitView();
  }

  // ------------------------------------------------------------------ time

  private onTicks(count: number, isAwake: boolean): void {
    // This node cannot serve clients, so it transfers leadership to one that can.
    const isStalled = this.mainWatchdog.checkHung(this.deps.scheduler.nowMs()) || this.isLogOverdue;
    this.participant?.discovery.onTicks(count);
    if (isStalled) return this.pollDiscovery();
    for (let i = 0; i < count; i++) this.participant?.tick();
    if (!isAwake) return;
    this.participant?.onAwake();
    this.emitView();
  }

  /**
   * I38: a node that cannot write its log cannot apply the map either. It goes silent so that the other nodes continue
   * without it.
   */
  private get isLogOverdue(): boolean {
    return this.logWatch?.check(this.deps.scheduler.nowMs()) === true;
  }

  private onMainHungChanged(isHung: boolean): void {
    const { logger } = this.deps;
    const { hangMs } = this.options.timings;
    if (!isHung) logger.info({}, 'the main thread is responsive again');
    else logger.error({ hangMs }, 'the main thread hangs: this node stops sending messages to its peers');
    if (isHung) this.handOverLeadership();
  }

  private emitView(): void {
    const { participant } = this;
    this.viewPublisher.publish(participant?.status(), participant?.peerReports, this.founding);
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

/** The maximum delay of events that are not urgent. */
export const MAX_WAIT_MS = 20;

/**
 * Queues events for the main thread, in order. A cross-thread message and the wake-up that it causes cost more than
 * handling most events. Non-urgent events therefore go out with the next urgent one, or after MAX_WAIT_MS at the
 * latest.
 */
export class EventOutbox {
  private readonly scheduler: Scheduler;
  private readonly send: (event: ControlEvent) => void;
  private waiting: ControlEvent[] = [];
  private cancelTimer: (() => void) | undefined;

  /** @param send Delivers an event immediately. */
  constructor(scheduler: Scheduler, send: (event: ControlEvent) => void) {
    this.scheduler = scheduler;
    this.send = send;
  }

  /** Sends the event immediately, after any queued events. */
  emit(event: ControlEvent): void {
    this.flush();
    this.send(event);
  }

  /** Queues a non-urgent event. */
  emitLater(event: ControlEvent): void {
    this.waiting.push(event);
    this.flushLater();
  }

  /** Sends all queued events. */
  flush(): void {
    this.cancelTimer?.();
    this.cancelTimer = undefined;
    const { waiting } = this;
    this.waiting = [];
    for (const event of waiting) this.send(event);
  }

  private flushLater(): void {
    this.cancelTimer ??= this.scheduler.after(MAX_WAIT_MS, () => this.flush());
  }
}
