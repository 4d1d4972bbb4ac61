/**
 * Dispatches each message, first by its term and then by its type. A newer term makes this node step down, and a
 * message with an older term is ignored (Raft paper, 5.1).
 */
import { assertNever } from '../../base/assert.js';
import type { RaftCore } from './core.js';
import { isPromotable, maybeCampaign, onVoteRequest, onVoteResponse, rejectStalePreVote } from './election.js';
import { onLeaderMessage } from './follower.js';
import {
  onAppendResponse,
  onHeartbeatResponse,
  proposeAsLeader,
  readAsLeader,
  tickLeader,
  transferTo,
} from './leader.js';
import type { PeerMessage, Proposal, ProposalResult, Refusal } from './messages.js';
import type { PendingRead } from './read-index.js';

export function step(core: RaftCore, message: PeerMessage): Refusal | undefined {
  if (message.term !== 0) {
    const refusal = message.term < core.term ? onOlderTerm(core, message) : onNewerTerm(core, message);
    if (refusal) return refusal;
  }
  switch (message.type) {
    case 'append':
    case 'heartbeat':
    case 'snapshot':
      return onLeaderMessage(core, message);
    case 'append-response':
    case 'heartbeat-response':
      return onFollowerResponse(core, message);
    case 'vote':
    case 'pre-vote':
      onVoteRequest(core, message);
      return undefined;
    case 'vote-response':
    case 'pre-vote-response':
      return onVoteResponse(core, message);
    case 'propose':
      return onForwardedProposal(core, message.proposals);
    case 'read-index':
      // A read is forwarded only once. The sender retries when it learns the leader.
      return core.role === 'leader' ? readAsLeader(core, message) : 'no-leader';
    case 'read-index-response':
      if (core.role !== 'follower') return 'wrong-role';
      if (core.leader !== 0 && message.from !== core.leader) return 'not-from-leader';
      core.readStates.push({ index: message.index, context: message.context });
      return undefined;
    case 'transfer-leader':
      return core.role === 'leader' ? transferTo(core, message.transferee) : 'wrong-role';
    case 'timeout-now':
      return onTimeoutNow(core, message.from);
    default:
      return assertNever(message, 'peer message');
  }
}

function onNewerTerm(core: RaftCore, message: PeerMessage): Refusal | undefined {
  if (message.term === core.term) return undefined;
  switch (message.type) {
    case 'vote':
    case 'pre-vote':
      if (core.inLeaderLease && !message.transfer) return 'leader-lease';
      if (message.type === 'vote') core.becomeFollower(message.term, 0);
      return undefined;
    case 'pre-vote-response':
      // A grant carries the term of the planned campaign, and a rejection carries the voter's higher term.
      if (message.rejected) core.becomeFollower(message.term, 0);
      return undefined;
    case 'append':
    case 'heartbeat':
    case 'snapshot':
      core.becomeFollower(message.term, message.from);
      return undefined;
    default:
      core.becomeFollower(message.term, 0);
      return undefined;
  }
}

function onOlderTerm(core: RaftCore, message: PeerMessage): Refusal {
  const isFromLeader = message.type === 'append' || message.type === 'heartbeat';
  if (isFromLeader && (core.config.checkQuorum || core.config.preVote)) {
    // This node's higher term makes it ignore the leader, whose lease makes it ignore this node's vote requests.
    // Sending the term resolves that with one election.
    core.sendAccepted(message.from, 0);
  } else if (message.type === 'pre-vote') {
    // Two nodes, one with the newer term and one with the longer log, could otherwise reject each other indefinitely.
    rejectStalePreVote(core, message);
  }
  return 'stale-term';
}

function onFollowerResponse(
  core: RaftCore,
  message: Extract<PeerMessage, { type: 'append-response' | 'heartbeat-response' }>,
): Refusal | undefined {
  if (core.role !== 'leader') return 'wrong-role';
  const progress = core.tracker.of(message.from);
  if (!progress) return 'unknown-peer';
  progress.isUnreachable = false;
  return message.type === 'append-response'
    ? onAppendResponse(core, progress, message)
    : onHeartbeatResponse(core, progress, message);
}

function onForwardedProposal(core: RaftCore, proposals: readonly Proposal[]): Refusal | undefined {
  if (core.role !== 'leader') return 'no-leader';
  const result = proposeAsLeader(core, proposals);
  return result.type === 'dropped' ? result.reason : undefined;
}

function onTimeoutNow(core: RaftCore, from: number): Refusal | undefined {
  if (core.role !== 'follower') return 'wrong-role';
  if (core.leader !== 0 && core.leader !== from) return 'not-from-leader';
  // No pre-vote is needed, because the leader knows that the election can be won.
  return maybeCampaign(core, 'transfer') && 'cannot-campaign';
}

/** Handles a local proposal. */
export function propose(core: RaftCore, proposals: readonly Proposal[]): ProposalResult {
  if (core.role === 'leader') return proposeAsLeader(core, proposals);
  if (core.leader === 0) return { type: 'dropped', reason: 'no-leader' };
  if (core.config.disableProposalForwarding) return { type: 'dropped', reason: 'forwarding-disabled' };
  core.send({ type: 'propose', to: core.leader, from: core.id, term: 0, proposals });
  return { type: 'forwarded', leader: core.leader };
}

/** Handles a local read request. */
export function readIndex(core: RaftCore, read: PendingRead): Refusal | undefined {
  if (core.role === 'leader') return readAsLeader(core, read);
  if (core.leader === 0) return 'no-leader';
  core.send({ type: 'read-index', to: core.leader, from: core.id, term: 0, context: read.context });
  return undefined;
}

export function transferLeader(core: RaftCore, transferee: number): Refusal | undefined {
  if (core.role === 'leader') return transferTo(core, transferee);
  if (core.leader === 0) return 'no-leader';
  core.send({ type: 'transfer-leader', to: core.leader, from: core.id, term: core.term, transferee });
  return undefined;
}

/** Makes a follower forget its leader, so that it can vote without first waiting for missed heartbeats. */
export function forgetLeader(core: RaftCore): void {
  // A leader that serves reads by its lease relies on its followers to keep to it.
  if (core.role === 'follower' && core.config.readOnlyMode === 'safe') core.leader = 0;
}

/** Returns the number of the first upcoming tick, counted from 1, that does more than advance counters. */
export function ticksUntilDue(core: RaftCore): number {
  const { role, config, electionElapsed, heartbeatElapsed, timeoutFactorNow, randomizedElectionTicks } = core;
  if (role !== 'leader') {
    return isPromotable(core)
      ? Math.max(1, Math.ceil(randomizedElectionTicks * timeoutFactorNow) - electionElapsed)
      : Infinity;
  }
  const untilQuorum = Math.ceil(config.electionTicks * timeoutFactorNow) - electionElapsed;
  return Math.max(1, Math.min(config.heartbeatTicks - heartbeatElapsed, untilQuorum));
}

export function tick(core: RaftCore): void {
  if (core.role === 'leader') {
    tickLeader(core);
    return;
  }
  core.onTick();
  if (core.electionElapsed < core.randomizedElectionTicks * core.timeoutFactorNow || !isPromotable(core)) return;
  core.electionElapsed = 0;
  maybeCampaign(core, core.config.preVote ? 'pre-election' : 'election');
}
