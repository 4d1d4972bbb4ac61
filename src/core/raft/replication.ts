/**
 * Implements the leader's side of replication (Raft paper, 5.3): what is sent to each follower and when, and when
 * entries are committed.
 */
import { assert } from '../../base/assert.js';
import type { RaftCore } from './core.js';
import { payloadBytes } from './entry-size.js';
import type { Proposal } from './messages.js';
import type { Progress } from './progress.js';
import type { PendingRead } from './read-index.js';

/**
 * Appends to this leader's log, unless that would exceed the limit on uncommitted payload. A leader with nothing
 * uncommitted accepts a proposal of any size. Proposals without payload are always accepted, because starting a term
 * and leaving a joint configuration need them.
 */
export function appendToOwnLog(core: RaftCore, proposals: readonly Proposal[]): boolean {
  const bytes = payloadBytes(proposals);
  const held = core.uncommittedBytes;
  if (held > 0 && bytes > 0 && held + bytes > core.config.maxUncommittedBytes) return false;
  core.uncommittedBytes += bytes;
  const next = core.log.lastIndex() + 1;
  core.log.append(proposals.map(({ type, data }, i) => ({ term: core.term, index: next + i, type, data })));
  // The leader's own acknowledgement counts when its own disk has the entries, not before.
  core.sendAccepted(core.id, core.log.lastIndex());
  return true;
}

/** Records that `bytes` of payload have been applied, and hence committed. */
export function releaseUncommitted(core: RaftCore, bytes: number): void {
  core.uncommittedBytes = Math.max(0, core.uncommittedBytes - bytes);
}

/** Sends the peer what it needs next or, failing that, an empty `append` that carries the commit index. */
export function sendAppend(core: RaftCore, to: number, progress: Progress): void {
  maybeSendAppend(core, to, progress, true);
}

/**
 * Returns false if nothing was sent, because the peer is throttled or because there is nothing to send and
 * `evenIfEmpty` is false.
 */
export function maybeSendAppend(core: RaftCore, to: number, progress: Progress, evenIfEmpty: boolean): boolean {
  if (progress.paused) return false;
  const prevIndex = progress.next - 1;
  const prevTerm = core.log.term(prevIndex);
  if (typeof prevTerm !== 'number') return maybeSendSnapshot(core, to, progress);
  // With a full window only empty appends are sent. If all messages in flight were lost, a response to one reopens the
  // window.
  const throttled = progress.state === 'replicate' && progress.inflights.full;
  const entries = throttled ? [] : core.log.entriesFrom(progress.next, core.config.maxAppendBytes);
  if (typeof entries === 'string') return maybeSendSnapshot(core, to, progress);
  if (entries.length === 0 && !evenIfEmpty) return false;
  const { id: from, term } = core;
  const commit = core.log.committed;
  core.send({ type: 'append', to, from, term, prevIndex, prevTerm, entries, commit });
  progress.sentEntries(entries.length, payloadBytes(entries));
  progress.sentCommit = commit;
  return true;
}

function maybeSendSnapshot(core: RaftCore, to: number, progress: Progress): boolean {
  // A snapshot is large, so it is not sent to a peer that may be down.
  if (!progress.recentActive) return false;
  const snapshot = core.log.snapshot();
  if (snapshot === 'unavailable') return false;
  assert(snapshot.metadata.index > 0, 'a log is compacted only when there is a snapshot');
  progress.becomeSnapshot(snapshot.metadata.index);
  core.send({ type: 'snapshot', to, from: core.id, term: core.term, snapshot });
  return true;
}

export function broadcastAppend(core: RaftCore): void {
  for (const [id, progress] of core.tracker.members()) {
    if (id !== core.id) sendAppend(core, id, progress);
  }
}

/**
 * Sends heartbeats to all peers. Those triggered by a read are as good as periodic ones, so the heartbeat timer
 * restarts.
 */
export function broadcastHeartbeat(core: RaftCore): void {
  core.heartbeatElapsed = 0;
  const readCounter = core.reads.newestCounter;
  for (const [to, progress] of core.tracker.members()) {
    if (to === core.id) continue;
    // The peer's log may differ beyond its match index.
    const commit = Math.min(progress.match, core.log.committed);
    core.send({ type: 'heartbeat', to, from: core.id, term: core.term, commit, readCounter });
    progress.sentCommit = commit;
  }
}

/**
 * Commits the index that a quorum has reached if that entry is of this term (Raft paper, 5.4.2, figure 8), which also
 * commits all earlier entries. Returns true if the commit index advanced, in which case the caller notifies the peers.
 */
export function maybeCommit(core: RaftCore): boolean {
  const index = core.tracker.committed();
  if (index <= core.log.committed || core.log.term(index) !== core.term) return false;
  core.log.commitTo(index);
  for (const read of core.reads.takePostponed()) serveRead(core, read);
  return true;
}

/**
 * Returns whether an entry of this leader's term is committed. Until then its commit index may lag behind acknowledged
 * writes.
 */
export function hasCommittedInTerm(core: RaftCore): boolean {
  return core.log.term(core.log.committed) === core.term;
}

/** Answers a read, after confirming with a quorum if necessary. The leader must have committed an entry of its term. */
export function serveRead(core: RaftCore, read: PendingRead): void {
  const { committed } = core.log;
  if (core.config.readOnlyMode === 'lease-based' || core.tracker.isSingleton(core.id)) {
    answerRead(core, read, committed);
    return;
  }
  core.reads.add(read, committed);
  broadcastHeartbeat(core);
  answerConfirmedReads(core);
}

/**
 * Answers the confirmed reads. Call it whenever a quorum may have confirmed more: after a response, and when the quorum
 * itself has changed.
 */
export function answerConfirmedReads(core: RaftCore): void {
  for (const read of core.reads.takeConfirmed(core.tracker.conf, core.id)) answerRead(core, read, read.index);
}

function answerRead(core: RaftCore, read: PendingRead, index: number): void {
  const { from, context } = read;
  if (from === core.id) core.readStates.push({ index, context });
  else core.send({ type: 'read-index-response', to: from, from: core.id, term: core.term, index, context });
}
