/**
 * Runs this node's part in the cluster, from enrollment until shutdown. It drives the Raft state machine and
 * distributes its output to the cluster state, the membership, EccControl in ecc mode, and the main thread (as events).
 * The control actor owns it and passes it messages, ticks and requests.
 *
 * Invariant: leader-only requests are refused until this node has applied an entry of its own term (`leading`). Before
 * that, its member list could be older than what the previous leader confirmed.
 */
import { MAX_TIMEOUT_FACTOR } from '../../base/adaptive-timeout.js';
import { DcacheError } from '../../base/errors.js';
import type { ClusterId } from '../../base/ids.js';
import type { Prng } from '../../base/prng.js';
import { detach, rethrow } from '../../base/scheduling/detach.js';
import { describeBelowMinimum, type VersionUpgradeState } from '../../core/cluster/cluster-version.js';
import type { DataReport } from '../../core/cluster/leases/heartbeat.js';
import type { WorkerLocations } from '../../core/cluster/membership/machines.js';
import type { NodeIdentity } from '../../core/cluster/membership/node-identity.js';
import type { Users } from '../../core/cluster/users/users.js';
import type { ClusterView } from '../../core/cluster/view.js';
import { payloadBytes } from '../../core/raft/entry-size.js';
import type { PeerMessage } from '../../core/raft/messages.js';
import type { ReadState, SoftState } from '../../core/raft/ready.js';
import type { NodeStatus } from '../../core/raft/status.js';
import type { Entry, Snapshot } from '../../core/raft/types.js';
import { RaftStateMachine } from '../raft-state-machine.js';
import { MIN_TRANSFER_BYTES, handOver } from '../runtime/hand-over.js';
import { CatchUp } from './catch-up.js';
import { RegistryReads } from './registry-reads.js';
import type { ClusterState } from './cluster-state.js';
import { type ControlMessage, isHealthMessage, isHeartbeatMessage } from './control-message.js';
import { type ControlOptions, type ControlDeps, type ControlRequests, DEFAULT_FLOW } from './control-options.js';
import { DiscoveryDriver } from './discovery-driver.js';
import type { DataLosses } from './ecc/data-losses.js';
import { EccControl } from './ecc/ecc-control.js';
import type { ReshapeRequests } from './ecc/reshape-requests.js';
import type { ControlEvent } from './events.js';
import { HealthDriver } from './health/health-driver.js';
import type { ClusterIdentity } from './membership/cluster-identity.js';
import type { LeaderState } from './membership/join-requests.js';
import { Membership } from './membership/membership.js';
import type { ControlSender } from './ports.js';
import { replayEvent } from './raft/log-replay.js';
import { submitToRaft } from './raft/raft-requests.js';
import { ticketOfReadContext } from './raft/read-context.js';
import type { SnapshotStore } from './snapshots/snapshot-store.js';
import type { SnapshotTransfer } from './snapshots/snapshot-transfer.js';
import { UserAdmin } from './user-admin.js';

export type PeerReports = Pick<ClusterView, 'heldBackBy' | 'redisClusterAddresses'>;

export interface ParticipantDeps extends Omit<ControlDeps, 'files' | 'close'> {
  readonly options: ControlOptions;
  /** The identity of this node, which is already enrolled. */
  readonly identity: ClusterIdentity;
  readonly state: ClusterState;
  readonly snapshots: SnapshotStore;
  readonly traffic: SnapshotTransfer;
  readonly prng: Prng;
  readonly emit: (event: ControlEvent) => void;
  /** Emits a non-urgent event. */
  readonly emitLater: (event: ControlEvent) => void;
  /** Emits the view now, if it has changed. */
  readonly emitView: () => void;
  /** Called when this node's role or the known leader has changed. */
  readonly onSoftState: () => void;
  readonly isLogOverdue: () => boolean;
  /** Stops the node after a log I/O failure or an internal error. */
  readonly fail: (error: unknown) => void;
}

export class Participant {
  readonly discovery: DiscoveryDriver;
  readonly health: HealthDriver;
  private readonly deps: ParticipantDeps;
  private readonly raft: RaftStateMachine;
  private readonly membership: Membership;
  private readonly userAdmin: UserAdmin;
  private readonly catchUp: CatchUp;
  readonly registryReads: RegistryReads;
  private readonly ecc: EccControl | undefined;
  /** The soft state that Raft last reported. `status` returns the current state. */
  private softState: SoftState = { leader: 0, role: 'follower' };
  /** The term of the last entry applied on this node. */
  private appliedTerm = 0;
  /** The highest index that reads on this node are waiting for. */
  private awaitedIndex = 0;
  /** The last entry that the main thread has been sent as committed. */
  private deliveredIndex = 0;

  constructor(deps: ParticipantDeps) {
    this.deps = deps;
    const { options, identity, state, transport, scheduler } = deps;
    this.raft = this.newRaft();
    this.membership = new Membership({
      raft: this.raft,
      members: state.members,
      scheduler,
      confState: () => state.confState,
      replaceAfterMs: options.ecc?.replaceAfterMs ?? 0,
      tickMs: options.timings.tickMs,
      hasAppliedOwnTerm: () => this.hasAppliedOwnTerm,
      connected: () => transport.connected(),
      handOverLeadership: () => this.handOverLeadership(),
      toleratedFailures: () => state.map.current.m,
      groups: () => state.map.current.groups,
      whenDrained: (nodeId, remove, workers) => this.ecc?.drains?.drain(nodeId, remove, workers) ?? remove(),
    });
    const { raft } = this;
    const { members, users } = state;
    this.userAdmin = new UserAdmin({ raft, users, scheduler });
    const { incarnation } = options.nodeIdentity;
    const emit = (published: Users): void => {
      // The main thread must have the version and the settings when it learns that it has caught up.
      deps.emitView();
      deps.emit({ type: 'users', users: published });
    };
    const versionUpgradeState = (): VersionUpgradeState => this.membership.versionUpgradeState;
    const hasEarlierLeader = (): boolean => this.membership.hasEarlierRelease(this.leader);
    const onHeldBack = (): void => {
      const leader = { ...options.nodeIdentity, nodeId: 'the leader', clusterVersion: members.loggedVersion };
      deps.fail(new DcacheError('CONFIG_INVALID', describeBelowMinimum(leader)));
    };
    this.catchUp = new CatchUp(
      { raft, users, members, versionUpgradeState, hasEarlierLeader, onHeldBack, incarnation, emit },
      raft.status().applied,
    );
    const revision = (): number => members.registry?.revision ?? 0;
    this.registryReads = new RegistryReads({ raft, revision, incarnation }, raft.status().applied);
    const nodeIdentity = identity.nodeIdentity();
    this.membership.onPeerIdentity(nodeIdentity);
    const { ecc } = options;
    const { tickMs, heartbeatTicks, electionTicks } = options.timings;
    const { raftId, nodeId } = nodeIdentity;
    this.discovery = new DiscoveryDriver({
      options: { raftId, nodeId, followsLeader: ecc === undefined, heartbeatTicks, electionTicks },
      raft,
      members,
      transport,
      emit: (view) => deps.emit({ type: 'discovery', view }),
    });
    const raftHeartbeatMs = tickMs * heartbeatTicks;
    const workers = (): WorkerLocations => this.membership.workerLocations;
    const health = (this.health = new HealthDriver({
      ...deps,
      nodeIdentity,
      raft,
      workers,
      ecc: () => {
        const observed = this.ecc?.observations;
        return observed && { map: state.map.current, observed };
      },
      handOverLeadership: () => this.handOverLeadership(),
      emit: (evaluation) => deps.emit({ type: 'health', health: evaluation }),
    }));
    if (ecc !== undefined)
      this.ecc = new EccControl({ ...deps, ecc, nodeIdentity, raft, raftHeartbeatMs, workers, health });
  }

  stop(): void {
    this.membership.stop();
    this.userAdmin.onLeadershipLost();
    this.health.stop();
    this.ecc?.stop();
    this.raft.stop();
  }

  /** Returns the status of the Raft core. */
  status(): NodeStatus {
    return this.raft.status();
  }

  get isLeader(): boolean {
    return this.softState.role === 'leader';
  }

  /** The leader's raft id, or 0 if no leader is known. */
  get leader(): number {
    return this.softState.leader;
  }

  /** Submits the proposals and reads of one event-loop iteration. Returns the results that are known immediately. */
  ask(requests: ControlRequests): readonly ControlEvent[] {
    const { replay, handOverTo } = requests;
    const events = submitToRaft(requests, this.raft, this.deps.options.nodeIdentity.incarnation);
    if (handOverTo !== undefined) this.handOverLeadership(handOverTo);
    return replay === undefined ? events : [...events, replayEvent(this.deps.log, replay, this.deliveredIndex)];
  }

  /** The main thread has applied everything up to `index`. */
  onMainApplied(index: number): void {
    this.raft.onApplied(index);
  }

  get ticksUntilDue(): number {
    return this.raft.ticksUntilDue;
  }

  tick(): void {
    // Membership goes first, because this tick may make the core reset its record of active peers.
    if (this.isLeader) this.membership.onTick();
    const isDue = this.raft.ticksUntilDue === 1;
    this.raft.tick();
    this.catchUp.onTick();
    this.registryReads.onTick();
    if (isDue) this.ecc?.onRaftDue();
  }

  /** Called when a timer has woken the control thread and Raft has done its due work. */
  onAwake(): void {
    this.ecc?.onAwake();
  }

  onPeerMessages(messages: readonly PeerMessage[]): void {
    this.discovery.onRaftMessages(messages);
    try {
      this.raft.step(messages);
    } catch (error) {
      // The core rejects invalid messages itself, so this is an unreadable log or a defect.
      this.deps.fail(error);
    }
  }

  onControl(from: ControlSender, message: ControlMessage): void {
    if (isHeartbeatMessage(message)) this.ecc?.onControl(from, message);
    else if (isHealthMessage(message)) this.health.onMessage(from, message);
    else this.discovery.onMessage(from, message);
  }

  /** Sets what heartbeats report to the leader for the main thread, in ecc mode. */
  onReport(report: DataReport): void {
    this.ecc?.onReport(report);
  }

  stopHeartbeats(): void {
    this.ecc?.stopHeartbeats();
  }

  onPeerIdentity(nodeIdentity: NodeIdentity): void {
    this.membership.onPeerIdentity(nodeIdentity);
  }

  onPeerUnreachable(raftId: number): void {
    this.raft.onUnreachable(raftId);
  }

  /** Reports whether a snapshot has reached this follower. */
  onSnapshotSent(raftId: number, succeeded: boolean): void {
    this.raft.onSnapshotSent(raftId, succeeded);
  }

  /** Whether this leader has applied everything that earlier leaders committed. */
  private get hasAppliedOwnTerm(): boolean {
    return this.isLeader && this.status().hardState.term === this.appliedTerm;
  }

  /** The part of the other members' self-descriptions that is shown to operators and clients. */
  get peerReports(): PeerReports {
    const { versionPlan, redisClusterAddresses } = this.membership;
    return { heldBackBy: versionPlan.heldBackBy, redisClusterAddresses };
  }

  /** Returns the leader-only services. Throws NO_LEADER. */
  leading(): LeaderState & { readonly membership: Membership; readonly users: UserAdmin } {
    if (!this.isLeader) throw notLeaderError();
    // An entry after an uncommitted founding would bind this node to that cluster id (cluster-identity.ts).
    if (!this.hasAppliedOwnTerm || this.deps.state.members.clusterId === undefined) throw leaderNotReadyError();
    return { membership: this.membership, users: this.userAdmin, term: this.appliedTerm };
  }

  /** Returns the leader's data-loss service. Throws NO_LEADER, or INVALID_ARGUMENT in raft mode. */
  requireDataLosses(): DataLosses {
    this.leading();
    const losses = this.ecc?.losses;
    if (losses !== undefined) return losses;
    if (this.ecc !== undefined) throw leaderNotReadyError();
    const message = 'data loss can be declared only in ecc mode; in raft mode a majority of the disks decides';
    throw new DcacheError('INVALID_ARGUMENT', message);
  }

  /** Returns the leader's reshape service in ecc mode. Throws NO_LEADER. */
  requireReshapes(): ReshapeRequests {
    this.leading();
    const reshapes = this.ecc?.reshapes;
    if (reshapes === undefined) throw leaderNotReadyError();
    return reshapes;
  }

  /** Transfers leadership to the best other voter, if this node is leader. Returns false if there is no candidate. */
  handOverLeadership(candidates?: readonly number[]): boolean {
    const status = this.status();
    if (status.softState.role !== 'leader') return false;
    const others = status.peers.filter(
      (peer) => peer.id !== status.id && !peer.learner && candidates?.includes(peer.id) !== false,
    );
    const active = others.filter(({ recentlyActive }) => recentlyActive);
    // The core resets its record of active peers at each successful quorum check, until their next responses.
    const reachable = active.length > 0 ? active : others.filter(({ id }) => this.deps.transport.connected().has(id));
    const healthy = reachable.filter(({ id }) => !this.health.avoided.includes(id));
    const voters = healthy.length > 0 ? healthy : reachable;
    const max = Math.max(...voters.map(({ match }) => match));
    const best = voters.filter(({ match }) => match === max);
    if (best.length === 0) return false;
    // The choice is random, because two nodes that are both being removed would otherwise keep choosing each other.
    const { id } = this.deps.prng.pick(best);
    this.raft.transferLeader(id);
    return true;
  }

  // ------------------------------------------------------------------ effects of the core

  private newRaft(): RaftStateMachine {
    const { options, identity, state, log, scheduler, logger, prng } = this.deps;
    const { timings } = options;
    return new RaftStateMachine(
      {
        id: identity.raftId,
        // The log retains entries before the snapshot, but the state starts from the snapshot.
        applied: state.begin(),
        prng: prng.fork(),
        electionTicks: timings.electionTicks,
        heartbeatTicks: timings.heartbeatTicks,
        maxTimeoutFactor: MAX_TIMEOUT_FACTOR,
        preVote: true,
        checkQuorum: true,
        // I97: followers in raft mode respond only between two flushes.
        quorumTimeouts: options.ecc === undefined ? MAX_TIMEOUT_FACTOR : 1,
        stepDownOnRemoval: true,
        disableProposalForwarding: true,
        ...(options.flow ?? DEFAULT_FLOW),
      },
      {
        log,
        scheduler,
        logger,
        // In ecc mode the log holds the map, whose changes the other nodes wait for.
        holdsCommitNotices: options.ecc === undefined,
        listener: {
          send: (messages) => this.send(messages),
          onSoftState: (soft) => this.onSoftState(soft),
          beforeAppend: (write) => identity.beforeAppend(write),
          onEntry: (entry) => state.onEntry(entry),
          onCommitted: (entries) => this.onCommitted(entries),
          onMembership: (change, confState, entry) => state.onMembership(change, confState, entry),
          onReadState: (read) => this.onReadState(read),
          onSnapshot: (snapshot) => this.onSnapshot(snapshot),
          onLogFailure: (error) => this.deps.fail(error),
        },
      },
    );
  }

  /** Sends messages to peers. Snapshots take a separate path, because the message does not contain the state. */
  private send(messages: readonly PeerMessage[]): void {
    const { transport, traffic } = this.deps;
    transport.send(messages.filter((each) => each.type !== 'snapshot' && !this.membership.isTooNewForReceiver(each)));
    this.ecc?.onRaftSends();
    for (const message of messages) if (message.type === 'snapshot') detach(traffic.send(message), rethrow);
  }

  private onSoftState(softState: SoftState): void {
    this.softState = softState;
    if (!this.isLeader) {
      this.membership.onLeadershipLost();
      this.userAdmin.onLeadershipLost();
    } else if (this.deps.state.members.clusterId === undefined) {
      this.membership.proposeFounding(this.deps.newClusterId() as ClusterId, this.deps.options.founders);
    }
    if (this.leader !== 0) this.catchUp.onLeader();
    this.registryReads.onLeader();
    this.health.onRole(this.isLeader);
    this.ecc?.onSoftState(softState);
    this.deps.onSoftState();
  }

  private onCommitted(entries: readonly Entry[]): void {
    const last = entries.at(-1);
    this.appliedTerm = last?.term ?? this.appliedTerm;
    this.deliveredIndex = last?.index ?? this.deliveredIndex;
    // Only a follower's own reads need its store, so it applies entries in large batches.
    const isAwaited = this.isLeader || this.ecc !== undefined || (entries[0]?.index ?? 0) <= this.awaitedIndex;
    if (isAwaited || payloadBytes(entries) >= MIN_TRANSFER_BYTES) this.deps.emit(committedEvent(entries));
    else this.deps.emitLater(committedEvent(entries));
    if (last !== undefined) this.catchUp.onApplied(last.index);
    if (last !== undefined) this.registryReads.onApplied(last.index);
    this.ecc?.onCommitted(entries);
    if (this.deps.snapshots.onCommitted(entries)) this.deps.emit({ type: 'snapshot-due' });
    this.membership.onApplied();
    this.userAdmin.onApplied();
  }

  private onReadState(state: ReadState): void {
    const ticket = ticketOfReadContext(state.context, this.deps.options.nodeIdentity.incarnation);
    if (ticket !== undefined) {
      this.awaitedIndex = Math.max(this.awaitedIndex, state.index);
      this.deps.emit({ type: 'read-ready', ticket, index: state.index });
    } else if (!this.catchUp.onReadState(state) && !this.registryReads.onReadState(state)) this.ecc?.onReadState(state);
  }

  private onSnapshot(snapshot: Snapshot): void {
    this.deps.state.onSnapshot(snapshot);
    this.catchUp.onApplied(snapshot.metadata.index);
    this.registryReads.onApplied(snapshot.metadata.index);
    this.ecc?.onRestored(snapshot.metadata);
  }
}

/** Builds the error that sends the caller to the leader. */
export function notLeaderError(): DcacheError {
  return new DcacheError('NO_LEADER', 'this node is not the leader; send the request to the leader');
}

function leaderNotReadyError(): DcacheError {
  return new DcacheError('NO_LEADER', 'the new leader is not ready yet; try again in a moment');
}

/**
 * Builds the event that carries committed entries to the main thread.
 *
 * A typed-array view sent between threads is copied twice, together with its entire backing buffer. For a follower's
 * entry, that buffer is the whole message that it arrived in. Large entries are therefore gathered into one buffer that
 * is transferred.
 */
export function committedEvent(entries: readonly Entry[]): ControlEvent {
  if (entries.every(({ data }) => data.buffer.byteLength < MIN_TRANSFER_BYTES)) return { type: 'committed', entries };
  const bytes = new Uint8Array(payloadBytes(entries));
  let end = 0;
  const moved = entries.map((entry) => {
    const start = end;
    end += entry.data.length;
    bytes.set(entry.data, start);
    return { term: entry.term, index: entry.index, type: entry.type, data: bytes.subarray(start, end) };
  });
  return handOver({ type: 'committed', entries: moved }, [bytes.buffer]);
}
