/**
 * Validates a message before the protocol processes it. The transport has checked the types; this module checks the
 * Raft-specific rules. The core may rely on these rules, so that no peer, however faulty, can trigger one of its
 * assertions.
 */
import { assertNever } from '../../base/assert.js';
import { decodeConfChange } from './conf-change.js';
import { isValidConfiguration } from './configuration.js';
import type { AppendMessage, PeerMessage, Proposal, Refusal } from './messages.js';
import type { SnapshotMetadata } from './types.js';

/** A bound far above any real term or index, which leaves headroom for further increments. */
const MAX_COUNT = 2 ** 52;

/** Returns the reason why node `self` must not process `message`, or undefined if it may. */
export function refuseMessage(message: PeerMessage, self: number): Refusal | undefined {
  if (message.to !== self) return 'misdirected';
  if (message.from === self) return 'from-self';
  return isWellFormed(message) ? undefined : 'malformed';
}

function isWellFormed(message: PeerMessage): boolean {
  if (!isCount(message.from) || message.from === 0 || !isCount(message.term)) return false;
  const forwarded = message.type === 'propose' || message.type === 'read-index';
  if (forwarded !== (message.term === 0)) return false;
  switch (message.type) {
    case 'append':
      return isWellFormedAppend(message);
    case 'append-response':
      return isCount(message.index) && isCount(message.hintIndex) && isCount(message.hintTerm);
    case 'heartbeat':
      return isCount(message.commit) && isCount(message.readCounter);
    case 'heartbeat-response':
      return isCount(message.readCounter);
    case 'snapshot':
      return isWellFormedSnapshot(message.snapshot.metadata, message.term);
    case 'vote':
    case 'pre-vote':
      return isCount(message.lastIndex) && isCount(message.lastTerm) && message.lastTerm <= message.term;
    case 'propose':
      return message.proposals.length > 0 && message.proposals.every(isWellFormedProposal);
    case 'read-index-response':
      return isCount(message.index);
    case 'transfer-leader':
      return isCount(message.transferee);
    case 'vote-response':
    case 'pre-vote-response':
    case 'read-index':
    case 'timeout-now':
      return true;
    default:
      return assertNever(message, 'peer message');
  }
}

function isCount(value: number): boolean {
  return Number.isInteger(value) && value >= 0 && value <= MAX_COUNT;
}

/**
 * Checks that the entries are contiguous with the previous entry, and that their terms neither decrease nor exceed the
 * leader's.
 */
function isWellFormedAppend(message: AppendMessage): boolean {
  const { prevIndex, prevTerm, entries, commit, term } = message;
  if (!isCount(prevIndex) || !isCount(prevTerm) || !isCount(commit)) return false;
  let previous = { index: prevIndex, term: prevTerm };
  for (const entry of entries) {
    if (entry.index !== previous.index + 1 || !isCount(entry.term) || entry.term < previous.term) return false;
    if (!isWellFormedProposal(entry)) return false;
    previous = entry;
  }
  return previous.term <= term;
}

function isWellFormedSnapshot(metadata: SnapshotMetadata, leaderTerm: number): boolean {
  const { index, term, confState } = metadata;
  if (!isCount(index) || index === 0 || !isCount(term) || term === 0 || term > leaderTerm) return false;
  return confState.voters.length > 0 && isValidConfiguration(confState);
}

/** Checks that a membership change is decodable, since every node must read it when it is applied. */
function isWellFormedProposal(proposal: Proposal): boolean {
  return proposal.type === 'normal' || decodeConfChange(proposal.data) !== undefined;
}
