/** Tracks a partition's other members on its primary: the progress of each, and what to send to them. */
import { LIMITS } from '../../base/limits.js';
import type { GroupMember, PartitionName } from '../cluster/map/cluster-map.js';
import { HeldGrant } from './memory/grants.js';
import type { Pressure } from './memory/pressure.js';
import type { DiskRoom, GroupPort, LogEntry } from './messages.js';
import type { PartitionState } from './partition-state.js';
import type { TransferStream } from './resync/transfer-stream.js';

/** How long an awaited commit index waits for the next entry, before an empty Append announces it. */
const AWAITED_COMMIT_MS = 10;
/** The delay after which an unanswered Append is followed by a probe, which reveals what was lost. */
const PROBE_MS = 200;

/** The part of Learners that this module uses. */
interface Streams {
  streamOf(progress: PeerProgress): TransferStream | undefined;
}

/**
 * Sends a primary's log to its peers: the entries that each lacks, as far as its window allows, and empty Appends and
 * commit notices when they are due.
 */
export class AppendSender {
  /** Peers are asked to flush at once until this index is durable. */
  flushWantedIndex = 0;
  private readonly name: PartitionName;
  private readonly state: PartitionState;
  private readonly learners: Streams;
  private readonly port: GroupPort;

  constructor(name: PartitionName, state: PartitionState, learners: Streams, port: GroupPort) {
    this.name = name;
    this.state = state;
    this.learners = learners;
    this.port = port;
  }

  /** @param awaitedIndex Commits up to it are announced by an Append, and later ones by a notice (I155). */
  sendTo(peer: PeerProgress, epoch: number, nowMs: number, awaitedIndex = Infinity): void {
    if (nowMs < peer.pausedUntilMs) return;
    if (peer.joinIndex > 0) this.sendToLearner(peer, epoch, nowMs);
    else this.sendLog(peer, epoch, this.state.appliedIndex, nowMs, awaitedIndex);
  }

  private sendToLearner(peer: PeerProgress, epoch: number, nowMs: number): void {
    const stream = this.learners.streamOf(peer);
    if (stream === undefined) return;
    const { appliedIndex } = this.state;
    if (!stream.hasStarted) {
      // Accepting this append is the learner's promise, after which the stream begins.
      if (peer.needsAppend || this.isProbeDue(peer, nowMs)) this.send(peer, epoch, 0, [], 0, nowMs);
      return;
    }
    const commitIndex = Math.min(appliedIndex, stream.commitLimit);
    // In a new epoch nothing is sent before the promise, because a refused message would be missing from the stream.
    if (stream.isStartSent && !peer.isFollowing) return this.sendLog(peer, epoch, commitIndex, nowMs);
    this.sendFrames(peer, nowMs);
    if (!stream.isStartSent) return;
    // The learner paces its replies to the backlog, but answers an empty Append at once.
    if (peer.next <= stream.unpacedIndex) peer.needsAppend = true;
    this.sendBacklog(peer, epoch, stream.releasedIndex, nowMs);
    // A learner that is still in the backlog has no use for news of later commits.
    this.sendLog(peer, epoch, Math.min(appliedIndex, stream.commitLimit, stream.releasedIndex), nowMs);
    this.sendFrames(peer, nowMs);
  }

  /** Sends the entries up to `lastIndex` that the log has dropped. All of them are committed. */
  private sendBacklog(peer: PeerProgress, epoch: number, lastIndex: number, nowMs: number): void {
    while (peer.isFollowing) {
      const entries = this.state.log.backlog.slice(peer.next, lastIndex);
      if (entries.length === 0) return;
      this.send(peer, epoch, peer.next - 1, entries, peer.next - 1 + entries.length, nowMs);
    }
  }

  private sendFrames(peer: PeerProgress, nowMs: number): void {
    const frames = this.learners.streamOf(peer)?.takeReady(this.state.appliedIndex, peer.next, nowMs) ?? [];
    for (const message of frames) this.port.send(peer.member.nodeId, message);
  }

  private sendLog(
    peer: PeerProgress,
    epoch: number,
    commitIndex: number,
    nowMs: number,
    awaitedIndex = Infinity,
  ): void {
    const { log } = this.state;
    while (
      peer.isFollowing &&
      peer.next >= log.firstIndex &&
      peer.next <= log.lastIndex &&
      log.bytesBetween(peer.held, peer.next - 1) < LIMITS.maxPartitionInflightBytes
    ) {
      const entries = log.slice(peer.next, log.lastIndex, LIMITS.maxPartitionAppendBytes);
      this.send(peer, epoch, peer.next - 1, entries, commitIndex, nowMs);
    }
    const isAwaited = this.owesAppend(peer, commitIndex, awaitedIndex);
    const isCommitDue = isAwaited && nowMs - peer.lastSentMs >= AWAITED_COMMIT_MS;
    if (peer.needsAppend || isCommitDue || this.isProbeDue(peer, nowMs)) {
      this.send(peer, epoch, peer.next - 1, [], commitIndex, nowMs);
    } else if (!isAwaited && awaitedIndex < Infinity && this.owesNotice(peer) && peer.isFollowing) {
      // An awaited commit gets no notice, which would let one parity holder change its shard long before the others.
      this.sendNotice(peer, epoch);
    }
  }

  /** Returns whether nothing needs to be sent to a replica, however much time passes. */
  isSettled(peer: PeerProgress, awaitedIndex: number): boolean {
    const hasAllEntries = peer.isFollowing && peer.next > this.state.log.lastIndex;
    const isInformed = !this.owesAppend(peer, this.state.appliedIndex, awaitedIndex) && !this.owesNotice(peer);
    return hasAllEntries && !peer.needsAppend && !peer.hasWaiters && isInformed;
  }

  /** Returns whether an awaited entry is committed or durable, and no Append has said so. A notice gets no reply. */
  private owesAppend(peer: PeerProgress, commitIndex: number, awaitedIndex: number): boolean {
    if (peer.reportedCommit < Math.min(commitIndex, awaitedIndex)) return true;
    return peer.hasJournal && peer.reportedDurable < Math.min(this.state.log.durableIndex, awaitedIndex);
  }

  private owesNotice(peer: PeerProgress): boolean {
    const { appliedIndex, log } = this.state;
    if (Math.max(peer.reportedCommit, peer.noticedCommit) < appliedIndex) return true;
    return peer.hasJournal && Math.max(peer.reportedDurable, peer.noticedDurable) < log.durableIndex;
  }

  private sendNotice(peer: PeerProgress, epoch: number): void {
    const { group, position } = this.name;
    const commitIndex = (peer.noticedCommit = this.state.appliedIndex);
    const durableIndex = (peer.noticedDurable = peer.hasJournal ? this.state.log.durableIndex : 0);
    this.port.send(peer.member.nodeId, { type: 'commit-notice', group, position, epoch, commitIndex, durableIndex });
  }

  private isProbeDue(peer: PeerProgress, nowMs: number): boolean {
    return nowMs - peer.lastSentMs >= PROBE_MS && peer.hasWaiters;
  }

  private send(
    peer: PeerProgress,
    epoch: number,
    prevIndex: number,
    entries: readonly LogEntry[],
    commitIndex: number,
    nowMs: number,
  ): void {
    const { joinIndex, askedBytes } = peer;
    const { log } = this.state;
    const prevEpoch = prevIndex === 0 ? 0 : (log.epochAt(prevIndex) ?? log.backlog.epochAt(prevIndex) ?? 0);
    if (peer.hasJournal) peer.reportedDurable = this.state.log.durableIndex;
    this.port.send(peer.member.nodeId, {
      type: 'append',
      group: this.name.group,
      position: this.name.position,
      epoch,
      joinIndex,
      prevIndex,
      prevEpoch,
      commitIndex,
      entries,
      askedBytes,
      durableIndex: peer.hasJournal ? peer.reportedDurable : undefined,
      grantReturn: peer.grant.pendingReturn(this.state.log, prevIndex + entries.length),
      wantsFlush: log.durableIndex < this.flushWantedIndex || undefined,
    });
    peer.onSent(prevIndex + entries.length, commitIndex, nowMs);
  }
}

/**
 * A peer's replication state:
 * - `asked`: it has not yet accepted an Append of this epoch, which would be its promise to refuse all earlier epochs.
 * - `comparing`: it has promised. It is sent empty Appends until one matches, since anything after a refused Append
 *   would be refused too.
 * - `following`: its log matches ours from `held` on, and it accepts what is sent.
 */
type PeerState = 'asked' | 'comparing' | 'following';

/**
 * What a primary knows about one replica or learner in the current epoch: how far it has acknowledged, and what is in
 * flight to it. This is reset with every epoch, since acknowledgements count only in the epoch in which they were given
 * (docs/internals/replication.md, I5).
 */
export class PeerProgress {
  readonly member: GroupMember;
  /** The join index of a learner's stream, or 0 for a replica. */
  readonly joinIndex: number;
  state: PeerState = 'asked';
  /** The index acknowledged in this epoch. Invariant: matched < next. */
  matched = 0;
  /**
   * The index known to be in its log, including by acknowledgements from this primary's earlier epochs. Invariant:
   * matched <= held.
   */
  held = 0;
  /** The index that it has applied, in any epoch. It never decreases. */
  applied = 0;
  /** Whether it has reported a journal in this epoch. */
  hasJournal = false;
  /**
   * The flushed index that it has reported in this epoch. Without a journal this equals `matched`, since its disk
   * guarantees nothing.
   */
  flushed = 0;
  reportedDurable = 0;
  /** The next index to send. Earlier entries have been sent on the current connection. */
  next: number;
  /**
   * Whether an Append must be sent even if empty: to open the epoch, to announce the commit index, or to get a reply.
   */
  needsAppend = true;
  /** The last commit index sent to it in an Append. */
  reportedCommit = 0;
  /** The indexes of the last notice. If that is lost with its connection, `rewind` causes an Append. */
  noticedCommit = 0;
  noticedDurable = 0;
  lastSentMs = -Infinity;
  /** When the oldest unacknowledged Append was sent, or undefined if all are acknowledged. */
  unacknowledgedSinceMs: number | undefined;
  readonly grant = new HeldGrant();
  /** Its last reported memory pressure, received at `heardAtMs`. */
  pressure: Pressure = 'none';
  hasHeadroom = true;
  hasRoomForDead = false;
  hasDeferredBytes = false;
  lendsSlack = false;
  diskRoom: DiskRoom = 'ample';
  heardAtMs = -Infinity;
  /** The memory to request from it with the next Append, and the time of the last request. */
  askedBytes = 0;
  askedAtMs = -Infinity;
  /** Nothing is sent before this time, because the peer's map is older than this epoch. */
  pausedUntilMs = -Infinity;

  /** @param heldIndex The index that it certainly has. All later entries are sent to it. */
  constructor(member: GroupMember, joinIndex: number, heldIndex: number) {
    this.member = member;
    this.joinIndex = joinIndex;
    this.held = heldIndex;
    this.next = heldIndex + 1;
  }

  get hasPromised(): boolean {
    return this.state !== 'asked';
  }

  get isFollowing(): boolean {
    return this.state === 'following';
  }

  /** Whether the primary is waiting for its acknowledgement, its flush or room on its disk. */
  get hasWaiters(): boolean {
    return this.unacknowledgedSinceMs !== undefined || this.flushed < this.matched || this.diskRoom !== 'ample';
  }

  /** Drops its grant, and asks for a new one. */
  revokeGrant(): void {
    this.grant.revoke();
    this.needsAppend = true;
  }

  /** Starts a learner's progress from the state at `index`, where its stream begins. */
  beginAt(index: number): void {
    this.matched = this.held = this.flushed = index;
    this.next = index + 1;
    // The reply says whether the listed segments fit at the learner (resync-space.ts).
    this.needsAppend = true;
  }

  /** Reopens the epoch, because the opening Append or its reply may have been lost. */
  reopen(): void {
    this.state = 'asked';
    this.needsAppend = true;
  }

  /** An Append ending at `lastIndex` has been sent. */
  onSent(lastIndex: number, commitIndex: number, nowMs: number): void {
    this.next = lastIndex + 1;
    this.reportedCommit = Math.max(this.reportedCommit, commitIndex);
    this.needsAppend = false;
    this.askedBytes = 0;
    this.lastSentMs = nowMs;
    this.unacknowledgedSinceMs ??= nowMs;
  }

  onMatched(index: number, nowMs: number, flushedIndex?: number): void {
    this.hasJournal = flushedIndex !== undefined;
    this.flushed = Math.max(this.flushed, flushedIndex ?? index);
    // The peer repeats its index after each flush, which does not prove that appends reach it.
    if (this.hasJournal && this.isFollowing && index <= this.matched && this.matched < this.next - 1) return;
    this.state = 'following';
    if (index > this.matched) this.matched = index;
    if (index > this.held) this.held = index;
    if (this.next <= index) {
      this.next = index + 1;
      // I155 c: the reply precedes a rewind. The peer's last Append has matched less, and limits what a notice commits.
      this.needsAppend = true;
    }
    this.unacknowledgedSinceMs = this.matched >= this.next - 1 ? undefined : nowMs;
  }

  /** Appends reach the peer, so its link works. Only the peer itself judges its disk (I172). */
  onPending(nowMs: number): void {
    if (this.unacknowledgedSinceMs !== undefined) this.unacknowledgedSinceMs = nowMs;
  }

  /** Resends everything after the index that the peer certainly has. */
  rewind(): void {
    if (this.state === 'following') this.state = 'comparing';
    this.next = this.held + 1;
    this.needsAppend = true;
  }
}
