/**
 * Keeps the list of nodes while this node leads: admits nodes that ask for a place, makes voters of learners that have
 * caught up, takes votes from who is away, takes nodes out, and writes down addresses that have changed. What is decided comes from
 * cluster/membership/membership-plan.ts; what is decided takes effect only through the Raft log.
 */
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { isNodeId, type NodeId, type RaftId } from '../../../base/ids.js';
import { encodeAddedMembers, encodeMemberCommand } from '../../../cluster/membership/member-codec.js';
import { sameMember, type Member, type MemberCommand, type Persist } from '../../../cluster/membership/members.js';
import {
  planAdmission,
  planDemotion,
  planPromotion,
  planRemoval,
  type MembershipChange,
  type MembershipObservation,
} from '../../../cluster/membership/membership-plan.js';
import { planClusterVersion, type VersionPlan } from '../../../cluster/cluster-version.js';
import type { NodeIdentity } from '../../../cluster/membership/node-identity.js';
import type { NodeAddress } from '../../../cluster/view.js';
import type { ConfState } from '../../../raft/types.js';
import type { Scheduler } from '../../runtime/scheduler.js';
import { AppliedWaiters } from '../raft/applied-waiters.js';
import type { MemberTable } from './member-table.js';
import type { JoinAnswer } from '../ports.js';
import type { RaftStateMachine } from '../../raft-state-machine.js';

/** Ticks between looks for a change of the voters or an address to write down. */
const TICKS_BETWEEN_LOOKS = 5;

export interface MembershipDeps {
  readonly raft: RaftStateMachine;
  readonly members: MemberTable;
  readonly scheduler: Scheduler;
  readonly confState: () => ConfState;
  /** How long a voter is silent until it loses its vote; 0: for ever. */
  readonly replaceAfterMs: number;
  readonly tickMs: number;
  /** Whether everything has been applied here that leaders before this one have committed. */
  readonly hasTakenOver: () => boolean;
  readonly connected: () => ReadonlyMap<number, string>;
  /** False when there is nobody to take over. */
  readonly handOverLeadership: () => boolean;
  /** Calls `remove` when nobody depends on the node any more; at once where nobody does. */
  readonly whenDrained: (nodeId: NodeId, remove: () => Promise<void>) => Promise<void>;
}

export class Membership {
  private readonly deps: MembershipDeps;
  private readonly waiters: AppliedWaiters;
  /** What peers (and this node) last said about themselves, by raft id. */
  private readonly peerIdentities = new Map<number, NodeIdentity>();
  private ticks = 0;
  /** By raft id, in how many ticks in a row this leader has not heard of it. A pause of this node is no tick. */
  private readonly silentTicks = new Map<number, number>();
  /** To which this leader has asked the cluster to rise. */
  private askedVersion = 0;
  /** Nodes that are being given a place. */
  private admissions = 0;

  constructor(deps: MembershipDeps) {
    this.deps = deps;
    this.waiters = new AppliedWaiters(deps.scheduler);
  }

  /**
   * A peer has introduced itself. Kept on every node, since any may lead later. Throws NODE_ID_IN_USE for a copy of a node that is up: two
   * processes with one log would have two votes. It is up while this node is connected with it where it was; the log, or somebody else, may
   * have told already where it has moved to.
   */
  onPeerIdentity(speaker: NodeIdentity): void {
    if (speaker.raftId === 0) return;
    const before = this.peerIdentities.get(speaker.raftId);
    const isElsewhere = before !== undefined && before.controlAddress !== speaker.controlAddress;
    const isUp = (): boolean => this.deps.connected().get(speaker.raftId) === before?.controlAddress;
    if (isElsewhere && before.incarnation !== speaker.incarnation && isUp()) {
      throw new DcacheError(
        'NODE_ID_IN_USE',
        `${speaker.nodeId} is running at ${before.controlAddress}: stop it there before starting it at ` +
          `${speaker.controlAddress} with the same data directory`,
      );
    }
    // Nothing of what a speaker says is proven; a crowd of strangers must not fill the memory.
    const isKnown = this.peerIdentities.has(speaker.raftId) || this.deps.members.byRaftId(speaker.raftId) !== undefined;
    if (isKnown || this.peerIdentities.size < LIMITS.maxNodes) this.peerIdentities.set(speaker.raftId, speaker);
  }

  onTick(): void {
    this.countSilence();
    if (++this.ticks % TICKS_BETWEEN_LOOKS !== 0) return;
    const members = this.deps.members.snapshot();
    const observed = this.observe();
    const change = planPromotion(members, observed) ?? planDemotion(members, observed, this.deps.replaceAfterMs);
    if (change !== undefined) this.proposeChange(change);
    for (const member of this.staleAddresses()) this.proposeCommand({ type: 'update', member });
    this.maybeRaiseVersion();
  }

  private countSilence(): void {
    const { raft, replaceAfterMs } = this.deps;
    if (replaceAfterMs === 0) return;
    const { id: self, peers } = raft.status();
    for (const { id, recentlyActive } of peers) {
      if (recentlyActive || id === self) this.silentTicks.delete(id);
      // The tick in which this node came to lead, or heard of it last, may be over in a moment.
      else this.silentTicks.set(id, (this.silentTicks.get(id) ?? -1) + 1);
    }
  }

  /** What the cluster could rise to, as far as this node has heard of the others. */
  get versionPlan(): VersionPlan {
    return planClusterVersion(this.deps.members.snapshot(), (raftId) => this.peerIdentities.get(raftId)?.newestVersion);
  }

  get redisClusterAddresses(): readonly NodeAddress[] {
    return this.deps.members.list.flatMap(({ raftId, nodeId }) => {
      const address = this.peerIdentities.get(raftId)?.redisClusterAddress ?? '';
      return address === '' ? [] : [{ nodeId, address }];
    });
  }

  /** Only on a list of nodes that is complete: one that is missing from it might run a release that does not know the version. */
  private maybeRaiseVersion(): void {
    // Behind a founding that is not committed it would have others take that for the one that counts (cluster-identity.ts).
    if (this.deps.members.clusterId === undefined) return;
    const { version } = this.versionPlan;
    if (version <= this.deps.members.version || this.admissions > 0 || !this.deps.hasTakenOver()) return;
    if (this.proposeCommand({ type: 'raise-version', version })) this.askedVersion = version;
  }

  /** Something was applied. */
  onApplied(): void {
    this.waiters.onApplied();
  }

  onLeadershipLost(): void {
    this.askedVersion = 0;
    this.silentTicks.clear();
    this.waiters.onLeadershipLost();
  }

  stop(): void {
    this.onLeadershipLost();
  }

  /**
   * A process that asks again gets the place that it has been given, by this leader or an earlier one: the log tells whose it is.
   *
   * @param replaces as PeerHandler.onJoinRequest has it
   */
  async admit(speaker: NodeIdentity, replaces: boolean): Promise<JoinAnswer> {
    if (speaker.newestVersion < this.askedVersion) {
      throw new DcacheError('OVERLOADED', 'the cluster version is being raised; try again');
    }
    this.admissions++;
    try {
      return await this.givePlace(speaker, replaces);
    } finally {
      this.admissions--;
    }
  }

  private async givePlace(speaker: NodeIdentity, replaces: boolean): Promise<JoinAnswer> {
    const { members } = this.deps;
    const { nodeId, controlAddress, clientAddress, httpAddress, dataAddress, incarnation } = speaker;
    const { clusterId } = members;
    if (clusterId === undefined) throw new DcacheError('NO_LEADER', 'the cluster is bootstrapping; try again');
    const namesakes = members.list.filter((member) => member.nodeId === nodeId);
    const own = namesakes.find(({ admittedIncarnation }) => admittedIncarnation === incarnation);
    if (own !== undefined) return { type: 'admitted', raftId: own.raftId, clusterId, founders: members.founders };
    if (namesakes.length === 0 && !members.expected.includes(nodeId)) {
      throw new DcacheError(
        'NOT_A_MEMBER',
        `the cluster does not expect a node named ${nodeId}; run \`dcache cluster add ${nodeId}\` first`,
      );
    }
    const alive = namesakes.find((member) => this.deps.connected().has(member.raftId));
    if (alive !== undefined || namesakes.some((member) => member.raftId === this.deps.raft.status().id)) {
      throw new DcacheError(
        'NODE_ID_IN_USE',
        `a node named ${nodeId} is up; stop it first, or start this one with another --id`,
      );
    }
    const before = namesakes.at(-1);
    // A founder that has never told where clients find it was never there: it has nothing that could be lost.
    const hasBeenHere = before !== undefined && before.clientAddress !== '';
    if (hasBeenHere && before.controlAddress !== controlAddress && !replaces) {
      throw isElsewhere(before, controlAddress);
    }
    // One more than allowed while a node that lost its disk is replaced.
    if (namesakes.length === 0 && members.list.length >= LIMITS.maxNodes) throw tooManyNodes();
    const raftId = members.nextRaftId as RaftId;
    const addresses = { controlAddress, clientAddress, httpAddress, dataAddress };
    const member: Member = { raftId, nodeId, ...addresses, admittedIncarnation: incarnation };
    this.proposeChangeOrThrow(planAdmission(members.snapshot(), this.deps.confState().learners, member));
    await this.waiters.until(() => members.byRaftId(raftId)?.nodeId === nodeId);
    return { type: 'admitted', raftId, clusterId, founders: members.founders };
  }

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
    return this.deps.whenDrained(member.nodeId, async () => {
      this.proposeChangeOrThrow(this.removalOf(nodeId));
      await this.waiters.until(() => members.byNodeId(nodeId) === undefined);
    });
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
   * A leader does not take itself out: in a small group the others might lack the commit of its removal and still need its
   * vote. Always throws, unless it votes alone and planRemoval has the say.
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
    if (!isNodeId(nodeId)) {
      throw new DcacheError(
        'INVALID_ARGUMENT',
        `"${nodeId}" is not a valid node id: use up to 32 lower-case letters, digits and dashes, starting with a letter`,
      );
    }
    if (members.byNodeId(nodeId) !== undefined) {
      throw new DcacheError('INVALID_ARGUMENT', `${nodeId} is already a member; see \`dcache cluster status\``);
    }
    if (members.expected.includes(nodeId)) return;
    if (members.list.length + members.expected.length >= LIMITS.maxNodes) throw tooManyNodes();
    this.proposeCommandOrThrow({ type: 'expect', nodeId });
    return this.waiters.until(() => members.expected.includes(nodeId));
  }

  /** Resolves when it is in force here. */
  async setKeyEvents(letters: string): Promise<void> {
    const { members } = this.deps;
    const before = members.snapshot();
    this.proposeCommandOrThrow({ type: 'key-events', letters });
    return this.waiters.until(() => members.snapshot() !== before && members.keyEvents === letters);
  }

  /** Resolves when it is in force here. */
  async setPersist(persist: Persist): Promise<void> {
    const { members } = this.deps;
    const before = members.snapshot();
    this.proposeCommandOrThrow({ type: 'persist', persist });
    return this.waiters.until(() => members.snapshot() !== before && members.persist === persist);
  }

  private observe(): MembershipObservation {
    const { raft, tickMs } = this.deps;
    const { voters, votersOutgoing, learners } = this.deps.confState();
    const status = raft.status();
    const progress = status.peers.map(({ id, match, recentlyActive }) => {
      return { raftId: id, match, recentlyActive, silentMs: (this.silentTicks.get(id) ?? 0) * tickMs };
    });
    return { voters, learners, joint: votersOutgoing.length > 0, commit: status.hardState.commit, progress };
  }

  /** Members as they describe themselves, where the list has other addresses of them. */
  private staleAddresses(): readonly Member[] {
    const stale: Member[] = [];
    for (const member of this.deps.members.list) {
      const speaker = this.peerIdentities.get(member.raftId);
      if (speaker === undefined || speaker.nodeId !== member.nodeId) continue;
      const { controlAddress, clientAddress, httpAddress, dataAddress } = speaker;
      const current: Member = { ...member, controlAddress, clientAddress, httpAddress, dataAddress };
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
  return new DcacheError('NO_LEADER', 'leadership is changing; try again');
}

/** Two machines with the same name, one of which is only away, would take turns in throwing each other out. */
function isElsewhere({ nodeId, controlAddress }: Member, from: string): DcacheError {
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
