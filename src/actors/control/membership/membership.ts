/**
 * Maintains the member list while this node is leader. It admits joining nodes, promotes learners that have caught up,
 * demotes voters that are down, removes nodes, and records changed addresses. The decisions come from
 * cluster/membership/membership-plan.ts and take effect only through the Raft log.
 */
import { assert } from '../../../base/assert.js';
import { DcacheError } from '../../../base/errors.js';
import { MIN_CLUSTER_VERSION } from '../../../base/features.js';
import { type ClusterId, isNodeId, type NodeId, type RaftId } from '../../../base/ids.js';
import { LIMITS } from '../../../base/limits.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import {
  NEWEST_CLUSTER_VERSION,
  planClusterVersion,
  type VersionUpgradeState,
  upgradeStateOf,
  type VersionPlan,
} from '../../../core/cluster/cluster-version.js';
import { type Group, kOf } from '../../../core/cluster/map/cluster-map.js';
import { refuseNewMember } from '../../../core/cluster/membership/admission.js';
import {
  isAdditionalWorker,
  workerCountOf,
  type WorkerLocations,
  workersOf,
} from '../../../core/cluster/membership/machines.js';
import { encodeAddedMembers, encodeMemberCommand } from '../../../core/cluster/membership/member-codec.js';
import {
  planFounding,
  reportedBy,
  sameMember,
  type Member,
  type MemberCommand,
  type Persist,
} from '../../../core/cluster/membership/members.js';
import {
  planAdmission,
  planRemoval,
  planVotes,
  type MembershipChange,
  type MembershipObservation,
} from '../../../core/cluster/membership/membership-plan.js';
import type { Founder, NodeIdentity } from '../../../core/cluster/membership/node-identity.js';
import {
  applyRegistryChange,
  EMPTY_REGISTRY,
  type Registry,
  registryBytes,
  type RegistryChange,
} from '../../../core/cluster/membership/registry.js';
import type { NodeAddress } from '../../../core/cluster/view.js';
import type { PeerMessage } from '../../../core/raft/messages.js';
import type { ConfState } from '../../../core/raft/types.js';
import type { RaftStateMachine } from '../../raft-state-machine.js';
import type { JoinAnswer } from '../ports.js';
import { AppliedWaiters } from '../raft/applied-waiters.js';
import { memberCommandIn } from './cluster-identity.js';
import type { MemberTable } from './member-table.js';
import { withoutContainment } from '../../../core/cluster/containment/containment-entries.js';

const SMALL_CHANGE_BYTES = 64;

/** The ticks between checks for a voter change or an address to record. */
const TICKS_BETWEEN_CHECKS = 5;
/** How many ticks a step of a machine's removal waits for the previous membership change to be applied. */
const TICKS_PER_REMOVAL = 100;

export interface MembershipDeps {
  readonly raft: RaftStateMachine;
  readonly members: MemberTable;
  readonly scheduler: Scheduler;
  readonly confState: () => ConfState;
  /** How long a voter may be silent before it is demoted. 0 means never. */
  readonly replaceAfterMs: number;
  readonly tickMs: number;
  /** Returns whether this node has applied everything that earlier leaders committed. */
  readonly hasAppliedOwnTerm: () => boolean;
  readonly connected: () => ReadonlyMap<number, string>;
  /** Transfers leadership. Returns false if there is no candidate. */
  readonly handOverLeadership: () => boolean;
  /** Returns the m of the cluster's code, or 0 if it has none. */
  readonly toleratedFailures?: () => number;
  readonly groups?: () => readonly Group[];
  /** Calls `remove` once nothing depends on the node or its additional workers, which may be immediately. */
  readonly whenDrained: (nodeId: NodeId, remove: () => Promise<void>, workers: readonly NodeId[]) => Promise<void>;
}

export class Membership {
  private readonly deps: MembershipDeps;
  private readonly waiters: AppliedWaiters;
  /** The identity that each peer (and this node) last reported, by raft id. */
  private readonly peerIdentities = new Map<number, NodeIdentity>();
  private ticks = 0;
  /**
   * The number of consecutive ticks in which this leader has not heard from each node, by raft id. A pause of this node
   * does not count as ticks.
   */
  private readonly silentTicks = new Map<number, number>();
  /** The cluster version that this leader has proposed to raise the cluster to. */
  private proposedVersion = 0;
  /** The number of node admissions in progress. */
  private admissions = 0;

  constructor(deps: MembershipDeps) {
    this.deps = deps;
    this.waiters = new AppliedWaiters(deps.scheduler);
  }

  /**
   * Records the identity that a peer has presented. Every node keeps these, since any may become leader.
   *
   * Throws NODE_ID_IN_USE for a copy of a running node, because two processes with the same log would have two votes.
   * The original counts as running while this node is connected to it at its previous address, even if the log or
   * another node has already announced the new address.
   */
  onPeerIdentity(nodeIdentity: NodeIdentity): void {
    if (nodeIdentity.raftId === 0) return;
    const before = this.peerIdentities.get(nodeIdentity.raftId);
    const hasMoved = before !== undefined && before.controlAddress !== nodeIdentity.controlAddress;
    const isUp = (): boolean => this.deps.connected().get(nodeIdentity.raftId) === before?.controlAddress;
    if (hasMoved && before.incarnation !== nodeIdentity.incarnation && isUp()) {
      throw new DcacheError(
        'NODE_ID_IN_USE',
        `${nodeIdentity.nodeId} is running at ${before.controlAddress}: stop it there before starting it at ` +
          `${nodeIdentity.controlAddress} with the same data directory`,
      );
    }
    // Handshake identities are unauthenticated, so their number is bounded.
    const isKnown =
      this.peerIdentities.has(nodeIdentity.raftId) || this.deps.members.byRaftId(nodeIdentity.raftId) !== undefined;
    if (isKnown || this.peerIdentities.size < LIMITS.maxNodes)
      this.peerIdentities.set(nodeIdentity.raftId, nodeIdentity);
  }

  /**
   * Proposes the first leader's bootstrap entry. A later leader finds it in its log or proposes another; only the first
   * counts.
   */
  proposeFounding(clusterId: ClusterId, founders: readonly Founder[]): void {
    this.proposeCommand(planFounding(clusterId, founders, (raftId) => this.peerIdentities.get(raftId)));
  }

  /**
   * Returns whether the message would give a founder a founding entry whose version its release does not support. The
   * entry's author had not heard from that founder, and handshakes refuse it only once the entry is applied.
   */
  isTooNewForReceiver(message: PeerMessage): boolean {
    if (message.type !== 'append' || this.deps.members.clusterId !== undefined) return false;
    const newestVersion = this.peerIdentities.get(message.to)?.newestVersion ?? Infinity;
    return message.entries
      .map(memberCommandIn)
      .some((command) => command?.type === 'found' && (command.version ?? 0) > newestVersion);
  }

  onTick(): void {
    this.countSilentTicks();
    if (++this.ticks % TICKS_BETWEEN_CHECKS !== 0) return;
    const members = this.deps.members.snapshot();
    const change = planVotes(members, this.observe(), this.deps.raft.status().id, this.deps.replaceAfterMs);
    if (change !== undefined) this.proposeChange(change);
    for (const member of this.staleMembers()) this.proposeCommand({ type: 'update', member });
    this.maybeRaiseVersion();
  }

  private countSilentTicks(): void {
    const { raft, replaceAfterMs } = this.deps;
    if (replaceAfterMs === 0) return;
    const { id: self, peers } = raft.status();
    for (const { id, recentlyActive } of peers) {
      if (recentlyActive || id === self) this.silentTicks.delete(id);
      // The current tick may be almost over, so it does not count as silence.
      else this.silentTicks.set(id, (this.silentTicks.get(id) ?? -1) + 1);
    }
  }

  /** The version that the cluster could be raised to, based on what this node has heard from the others. */
  get versionPlan(): VersionPlan {
    return planClusterVersion(this.deps.members.snapshot(), (raftId) => this.peerIdentities.get(raftId)?.newestVersion);
  }

  get versionUpgradeState(): VersionUpgradeState {
    return upgradeStateOf(this.deps.members.snapshot(), (raftId) => this.peerIdentities.get(raftId)?.newestVersion);
  }

  /** Returns whether the member was last seen with an earlier release. */
  hasEarlierRelease(raftId: number): boolean {
    return (this.peerIdentities.get(raftId)?.newestVersion ?? Infinity) < NEWEST_CLUSTER_VERSION;
  }

  get workerLocations(): WorkerLocations {
    const locations = new Map<NodeId, NodeIdentity>();
    for (const { raftId, nodeId } of this.deps.members.list) {
      const identity = this.peerIdentities.get(raftId);
      if (identity !== undefined && identity.machine !== '') locations.set(nodeId, identity);
    }
    return locations;
  }

  get redisClusterAddresses(): readonly NodeAddress[] {
    return this.deps.members.list.flatMap(({ raftId, nodeId }) => {
      const address = this.peerIdentities.get(raftId)?.redisClusterAddress ?? '';
      return address === '' ? [] : [{ nodeId, address }];
    });
  }

  /**
   * Raises the version only if the member list is complete, because a node that is missing from it might run a release
   * that does not support the version.
   */
  private maybeRaiseVersion(): void {
    // An entry after an uncommitted founding would make others adopt that cluster id (cluster-identity.ts).
    if (this.deps.members.clusterId === undefined) return;
    const { version } = this.versionPlan;
    if (version <= this.deps.members.loggedVersion || this.admissions > 0 || !this.deps.hasAppliedOwnTerm()) return;
    if (this.proposeCommand({ type: 'raise-version', version })) this.proposedVersion = version;
  }

  /** Called after entries have been applied. */
  onApplied(): void {
    this.waiters.onApplied();
    // I173: the rise precedes what this leader plans in the formats of the minimum version.
    if (this.deps.members.loggedVersion < MIN_CLUSTER_VERSION) this.maybeRaiseVersion();
  }

  onLeadershipLost(): void {
    this.proposedVersion = 0;
    this.silentTicks.clear();
    this.waiters.onLeadershipLost();
  }

  stop(): void {
    this.onLeadershipLost();
  }

  /**
   * Admits a node. A process that retries gets the enrollment that this or an earlier leader gave it, since the log
   * records the incarnation.
   * @param replaces See PeerHandler.onJoinRequest.
   */
  async admit(nodeIdentity: NodeIdentity, replaces: boolean): Promise<JoinAnswer> {
    if (nodeIdentity.newestVersion < this.proposedVersion) {
      throw new DcacheError('OVERLOADED', 'the cluster version is being raised; try again');
    }
    this.admissions++;
    try {
      return await this.assignPosition(nodeIdentity, replaces);
    } finally {
      this.admissions--;
    }
  }

  private async assignPosition(nodeIdentity: NodeIdentity, replaces: boolean): Promise<JoinAnswer> {
    const { members } = this.deps;
    const { nodeId, controlAddress, incarnation } = nodeIdentity;
    const { clusterId } = members;
    if (clusterId === undefined) throw new DcacheError('NO_LEADER', 'the cluster is bootstrapping; try again');
    const sameNameMembers = members.list.filter((member) => member.nodeId === nodeId);
    const own = sameNameMembers.find(({ admittedIncarnation }) => admittedIncarnation === incarnation);
    if (own !== undefined) return { type: 'admitted', raftId: own.raftId, clusterId, founders: members.founders };
    if (isAdditionalWorker(nodeId, nodeIdentity)) this.checkWorker(nodeIdentity, sameNameMembers);
    else if (sameNameMembers.length === 0 && !members.expected.includes(nodeId)) {
      throw new DcacheError(
        'NOT_A_MEMBER',
        `the cluster does not expect a node named ${nodeId}; run \`dcache cluster add ${nodeId}\` first`,
      );
    }
    const alive = sameNameMembers.find((member) => this.deps.connected().has(member.raftId));
    if (alive !== undefined || sameNameMembers.some((member) => member.raftId === this.deps.raft.status().id)) {
      throw new DcacheError(
        'NODE_ID_IN_USE',
        `a node named ${nodeId} is up; stop it first, or start this one with another --id`,
      );
    }
    this.checkWorkerCount(nodeIdentity);
    const before = sameNameMembers.at(-1);
    // A founder that has never announced a client address never ran, and has no data to lose.
    const hasJoinedBefore = before !== undefined && before.clientAddress !== '';
    if (hasJoinedBefore && before.controlAddress !== controlAddress && !replaces) {
      throw hasMoved(before, controlAddress);
    }
    // The limit may be exceeded by one while a node that lost its disk is replaced.
    if (sameNameMembers.length === 0 && members.list.length >= LIMITS.maxNodes) throw tooManyNodes();
    const raftId = members.nextRaftId as RaftId;
    const reported = reportedBy(nodeIdentity, members.foundingVersion);
    const machine = isAdditionalWorker(nodeId, nodeIdentity) && { workerOf: nodeIdentity.machine };
    const member: Member = { raftId, nodeId, ...reported, ...machine, admittedIncarnation: incarnation };
    this.proposeChangeOrThrow(planAdmission(members.snapshot(), this.deps.confState().learners, member));
    await this.waiters.until(() => members.byRaftId(raftId)?.nodeId === nodeId);
    return { type: 'admitted', raftId, clusterId, founders: members.founders };
  }

  /** An additional worker needs no announcement: it is admitted on behalf of its machine (I49 b). */
  private checkWorker({ nodeId, machine }: NodeIdentity, sameNameMembers: readonly Member[]): void {
    if (this.deps.members.byNodeId(machine) === undefined)
      throw new DcacheError('NOT_A_MEMBER', `${nodeId} joins once ${machine} is a member`);
    if (sameNameMembers.some(({ raftId }) => this.deps.confState().voters.includes(raftId))) {
      const message = `the cluster has a node named ${nodeId} that is not a worker: give ${machine} another --id`;
      throw new DcacheError('NODE_ID_IN_USE', message);
    }
  }

  /** A machine that returned with fewer workers would leave members that never come back (I49 e). */
  private checkWorkerCount({ nodeId, machine, workers }: NodeIdentity): void {
    const id = machine || nodeId;
    const before = workerCountOf(this.deps.members.list, id);
    if (Math.max(workers, 1) >= before) return;
    throw new DcacheError(
      'CONFIG_INVALID',
      `${id} is a member with ${before} workers: start it with --workers ${before} and an empty data directory, or ` +
        `run \`dcache cluster remove ${id}\` and \`dcache cluster add ${id}\` to change the number`,
    );
  }

  /** Removes a node with its additional workers. None of them is removed until all are drained (I49 e). */
  async remove(nodeId: string): Promise<void> {
    const { members } = this.deps;
    const member = members.byNodeId(nodeId);
    if (member === undefined) {
      if (!isNodeId(nodeId) || !members.expected.includes(nodeId)) {
        throw new DcacheError('NOT_A_MEMBER', `the cluster has no node named ${nodeId}; see \`dcache cluster status\``);
      }
      this.proposeCommandOrThrow({ type: 'unexpect', nodeId });
      return this.waiters.until(() => !members.expected.includes(nodeId));
    }
    if (members.byRaftId(this.deps.raft.status().id)?.nodeId === nodeId) this.handOverBeforeRemoval(nodeId);
    this.removalOf(nodeId);
    const workers = (): NodeId[] => workersOf(members.list, nodeId).map((worker) => worker.nodeId);
    // The first worker goes last, so that an interrupted removal can be repeated.
    return this.deps.whenDrained(member.nodeId, () => this.removeInOrder([...workers(), nodeId]), workers());
  }

  /** Each node gets its own change, because a joint configuration could need the vote of a node that it removes. */
  private async removeInOrder(nodeIds: readonly string[]): Promise<void> {
    for (const nodeId of nodeIds) {
      if (nodeId === nodeIds[0]) this.proposeChangeOrThrow(this.removalOf(nodeId));
      else await this.proposeNextRemoval(nodeId);
      await this.waiters.until(() => this.deps.members.byNodeId(nodeId) === undefined);
    }
  }

  /** Raft refuses a change until the previous one counts as applied, which is later than the member list shows it. */
  private async proposeNextRemoval(nodeId: string): Promise<void> {
    const { raft, members, scheduler, tickMs } = this.deps;
    for (let ticks = 0; ticks < TICKS_PER_REMOVAL && raft.status().softState.role === 'leader'; ticks++) {
      if (members.byNodeId(nodeId) === undefined || this.proposeChange(this.removalOf(nodeId))) return;
      await new Promise<void>((resolve) => void scheduler.after(tickMs, resolve));
    }
    throw notProposed();
  }

  private removalOf(nodeId: string): MembershipChange {
    const removal = planRemoval(this.deps.members.snapshot(), this.deps.confState().voters, nodeId);
    if (removal === undefined) {
      throw new DcacheError(
        'INVALID_ARGUMENT',
        `${nodeId} is the only voter; a cluster needs one, so stop the node instead`,
      );
    }
    return removal;
  }

  /**
   * A leader does not remove itself, because in a small group the others might miss the commit of its removal and still
   * need its vote. Always throws, unless the leader is the only voter, in which case planRemoval decides.
   */
  private handOverBeforeRemoval(nodeId: string): void {
    if (this.deps.confState().voters.length === 1) return;
    if (!this.deps.handOverLeadership()) {
      throw new DcacheError(
        'NOT_ENOUGH_NODES',
        `${nodeId} is the leader, and no other voter is up to replace it; start one first`,
      );
    }
    throw new DcacheError('NO_LEADER', `${nodeId} is the leader and transfers leadership first; try again in a moment`);
  }

  async expect(nodeId: string): Promise<void> {
    const { members } = this.deps;
    const refusal = refuseNewMember(nodeId, members.list);
    if (refusal !== undefined) throw refusal;
    assert(isNodeId(nodeId), 'an invalid id has been refused');
    if (members.expected.includes(nodeId)) return;
    if (members.list.length + members.expected.length >= LIMITS.maxNodes) throw tooManyNodes();
    this.proposeCommandOrThrow({ type: 'expect', nodeId });
    return this.waiters.until(() => members.expected.includes(nodeId));
  }

  /** Sets which keyspace events are published. Resolves when this node has applied the change. */
  async setKeyEvents(letters: string): Promise<void> {
    const { members } = this.deps;
    const before = members.snapshot();
    this.proposeCommandOrThrow({ type: 'key-events', letters });
    return this.waiters.until(() => members.snapshot() !== before && members.keyEvents === letters);
  }

  /** Sets the persistence mode. Resolves when this node has applied the change. */
  async setPersist(persist: Persist): Promise<void> {
    const { members } = this.deps;
    const before = members.snapshot();
    this.proposeCommandOrThrow({ type: 'persist', persist });
    return this.waiters.until(() => members.snapshot() !== before && members.persist === persist);
  }

  /** Resolves with whether the change has been applied, or another one to the same revision. */
  async changeRegistry(change: RegistryChange): Promise<boolean> {
    const current = (): Registry => this.deps.members.registry ?? EMPTY_REGISTRY;
    if (change.revision < current().revision) return false;
    if (change.revision > current().revision)
      throw new DcacheError('NO_LEADER', 'the leader is still catching up; try again in a moment');
    const bytes = registryBytes(withoutContainment(applyRegistryChange(current(), change)));
    // A change that leaves the libraries alone, such as a pause, must fit even then.
    const isSmall = registryBytes(withoutContainment(change)) < SMALL_CHANGE_BYTES;
    if (bytes > LIMITS.maxRegistryBytes + (isSmall ? 16 * SMALL_CHANGE_BYTES : 0)) {
      const message = `the function libraries would have ${bytes} bytes, at most ${LIMITS.maxRegistryBytes} are allowed`;
      throw new DcacheError('VALUE_TOO_LARGE', `${message}; nothing was changed`);
    }
    this.proposeCommandOrThrow({ type: 'registry', change });
    let next = current();
    await this.waiters.until(() => (next = current()).revision > change.revision);
    if (next.revision === change.revision + 1) return next.changeId === change.changeId;
    throw new DcacheError('OUTCOME_UNKNOWN', 'the leader changed, and the change may or may not have been applied');
  }

  private observe(): MembershipObservation {
    const { raft, tickMs } = this.deps;
    const { voters, votersOutgoing, learners } = this.deps.confState();
    const status = raft.status();
    const progress = status.peers.map(({ id, match, recentlyActive }) => {
      return { raftId: id, match, recentlyActive, silentMs: (this.silentTicks.get(id) ?? 0) * tickMs };
    });
    const locationOf = (raftId: number): NodeIdentity | undefined => this.peerIdentities.get(raftId);
    return {
      voters,
      learners,
      joint: votersOutgoing.length > 0,
      commit: status.hardState.commit,
      progress,
      locationOf,
      toleratedFailures: this.deps.toleratedFailures?.(),
      groups: this.deps.groups?.().map((group) => ({ k: kOf(group), holders: group.holders })),
    };
  }

  /** Returns the members whose own reports differ from the member list, with what they have reported. */
  private staleMembers(): readonly Member[] {
    const stale: Member[] = [];
    for (const member of this.deps.members.list) {
      const nodeIdentity = this.peerIdentities.get(member.raftId);
      if (nodeIdentity === undefined || nodeIdentity.nodeId !== member.nodeId) continue;
      const { isPersistOff: _recorded, ...kept } = member;
      const current: Member = { ...kept, ...reportedBy(nodeIdentity, this.deps.members.foundingVersion) };
      if (!sameMember(member, current)) stale.push(current);
    }
    return stale;
  }

  private proposeCommand(command: MemberCommand): boolean {
    return this.deps.raft.propose(encodeMemberCommand(command)).type === 'appended';
  }

  private proposeChange({ changes, added }: MembershipChange): boolean {
    const context = added.length === 0 ? new Uint8Array(0) : encodeAddedMembers(added);
    return this.deps.raft.proposeMembership({ transition: 'auto', changes, context }).type === 'appended';
  }

  private proposeCommandOrThrow(command: MemberCommand): void {
    if (!this.proposeCommand(command)) throw notProposed();
  }

  private proposeChangeOrThrow(change: MembershipChange): void {
    if (this.observe().joint)
      throw new DcacheError('OVERLOADED', 'another membership change is in progress; try again in a moment');
    if (!this.proposeChange(change)) throw notProposed();
  }
}

function notProposed(): DcacheError {
  return new DcacheError('NO_LEADER', 'leadership or membership is changing; try again');
}

/**
 * Builds the error for a known node name that joins from another address. Without this refusal, two machines with the
 * same name, one only temporarily down, would keep replacing each other.
 */
function hasMoved({ nodeId, controlAddress }: Member, from: string): DcacheError {
  return new DcacheError(
    'NODE_ID_IN_USE',
    `${nodeId} is registered at ${controlAddress}, but this node connects from ${from} with an empty data ` +
      `directory: start it with --replace to replace ${nodeId}, with the data directory of ${nodeId} if the ` +
      'node has only moved, or with another --id',
  );
}

function tooManyNodes(): DcacheError {
  return new DcacheError('INVALID_ARGUMENT', `a cluster has at most ${LIMITS.maxNodes} nodes; remove one first`);
}
