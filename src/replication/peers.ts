/**
 * The other members of a partition as its primary sees them: how far each of them is, and what is sent to them.
 */
import { LIMITS } from '../base/limits.js';
import type { GroupMember, PartitionName } from '../cluster/map/cluster-map.js';
import type { GroupPort, LogEntry } from './messages.js';
import type { Pressure } from './node-memory.js';
import type { PartitionLog } from './partition-log.js';
import type { PartitionState } from './partition-state.js';
import type { TransferStream } from './transfer-stream.js';

/** A peer is told a new commit index after this, when there is nothing else to send. */
const TELL_COMMIT_MS = 10;
/** Where a commit waits for disks, that time is mostly over by then, and the next entry not far. */
const TELL_FLUSHED_COMMIT_MS = 50;
/** An Append without an answer is followed by another, which shows what was lost. */
const PROBE_MS = 200;

/** What is seen here of the learners. */
interface Streams {
  streamOf(progress: PeerProgress): TransferStream | undefined;
}

/** Sends a primary's log to its peers: what each lacks, as far as its window allows, and empty Appends where they are owed. */
export class AppendSender {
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

  /** @param isHurried memory comes free when the peer has applied what is committed */
  sendTo(peer: PeerProgress, epoch: number, nowMs: number, isHurried = true): void {
    if (nowMs < peer.pausedUntilMs) return;
    if (peer.joinIndex > 0) this.sendToLearner(peer, epoch, nowMs);
    else this.sendLog(peer, epoch, this.state.appliedIndex, nowMs, isHurried);
  }

  private sendToLearner(peer: PeerProgress, epoch: number, nowMs: number): void {
    const stream = this.learners.streamOf(peer);
    if (stream === undefined) return;
    const { appliedIndex } = this.state;
    if (!stream.hasBegun) {
      // Accepting this one is the promise; the stream begins when it is there.
      if (peer.owesAppend || this.isProbeDue(peer, nowMs)) this.send(peer, epoch, 0, [], 0, nowMs);
      return;
    }
    const commitIndex = Math.min(appliedIndex, stream.commitLimit);
    // In a new epoch nothing goes out before the promise: what is refused would be missing in the stream.
    if (stream.isBegunAtLearner && !peer.isFollowing) return this.sendLog(peer, epoch, commitIndex, nowMs);
    this.sendFrames(peer, nowMs);
    if (!stream.isBegunAtLearner) return;
    this.sendLog(peer, epoch, Math.min(appliedIndex, stream.commitLimit), nowMs);
    this.sendFrames(peer, nowMs);
  }

  private sendFrames(peer: PeerProgress, nowMs: number): void {
    const frames = this.learners.streamOf(peer)?.takeReady(this.state.appliedIndex, peer.next, nowMs) ?? [];
    for (const message of frames) this.port.send(peer.member.nodeId, message);
  }

  private sendLog(peer: PeerProgress, epoch: number, commitIndex: number, nowMs: number, isHurried = true): void {
    const { log } = this.state;
    while (
      peer.isFollowing &&
      peer.next <= log.lastIndex &&
      log.bytesBetween(peer.held, peer.next - 1) < LIMITS.maxPartitionInflightBytes
    ) {
      const entries = log.slice(peer.next, log.lastIndex, LIMITS.maxPartitionAppendBytes);
      this.send(peer, epoch, peer.next - 1, entries, commitIndex, nowMs);
    }
    const waitMs = !isHurried && log.journal?.isWaitedFor === true ? TELL_FLUSHED_COMMIT_MS : TELL_COMMIT_MS;
    const isTold = this.knowsAll(peer, commitIndex) || nowMs - peer.lastSentMs < waitMs;
    if (peer.owesAppend || !isTold || this.isProbeDue(peer, nowMs)) {
      this.send(peer, epoch, peer.next - 1, [], commitIndex, nowMs);
    }
  }

  /** Whether nothing will have to be sent to a backup, however much time passes. */
  isSettled(peer: PeerProgress): boolean {
    const hasAll = peer.isFollowing && peer.next > this.state.log.lastIndex;
    return hasAll && !peer.owesAppend && !peer.isWaitedFor && this.knowsAll(peer, this.state.appliedIndex);
  }

  private knowsAll(peer: PeerProgress, commitIndex: number): boolean {
    return (
      peer.reportedCommit >= commitIndex && (!peer.hasJournal || peer.reportedDurable >= this.state.log.durableIndex)
    );
  }

  private isProbeDue(peer: PeerProgress, nowMs: number): boolean {
    return nowMs - peer.lastSentMs >= PROBE_MS && peer.isWaitedFor;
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
    const prevEpoch = prevIndex === 0 ? 0 : (this.state.log.epochAt(prevIndex) ?? 0);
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
    });
    peer.onSent(prevIndex + entries.length, commitIndex, nowMs);
  }
}

/**
 * `asked`: has not accepted an Append of this epoch yet, which would be its promise to refuse every earlier one.
 * `comparing`: has promised; it is sent empty Appends until one matches, since what follows one that is refused would be refused as well.
 * `following`: its log is ours from `held` on, and takes what is sent.
 */
type PeerState = 'asked' | 'comparing' | 'following';

/**
 * What a primary knows of one backup or learner in the current epoch: how far it has acknowledged, what is under way to it.
 * Forgotten with every epoch, since acknowledgements count only in the epoch that they were given in (docs/internals/replication.md, I5).
 */
export class PeerProgress {
  readonly member: GroupMember;
  /** Of a learner's stream; 0 for a backup. */
  readonly joinIndex: number;
  state: PeerState = 'asked';
  /** Acknowledged in this epoch up to here: matched < next. */
  matched = 0;
  /** Is known to be in its log up to here, by acknowledgements of earlier epochs of this primary too: matched <= held. */
  held = 0;
  /** Applied there up to here, in whatever epoch; never goes back. */
  applied = 0;
  /** Whether it has told of one in this epoch. */
  hasJournal = false;
  /** In this epoch it has said that its journal has the entries up to here; without one, `matched`: its disk promises nothing. */
  flushed = 0;
  reportedDurable = 0;
  /** Entries below have been sent over the connection that stands. */
  next: number;
  /** Whether an Append has to go out even if it is empty: to open the epoch, to tell the commit index, to be answered. */
  owesAppend = true;
  /** The last commit index that it was told. */
  reportedCommit = 0;
  lastSentMs = -Infinity;
  /** When the oldest Append that is not acknowledged was sent; undefined: all are. */
  unacknowledgedSinceMs: number | undefined;
  /** Entries up to here, on the log's scale of costs, have been granted by it. */
  private grantedThrough = 0;
  /** How it stood with its memory when it was last heard, which was at `heardAtMs`. */
  pressure: Pressure = 'none';
  heardAtMs = -Infinity;
  /** Memory to ask it for with the next Append; when it was asked last. */
  askedBytes = 0;
  askedAtMs = -Infinity;
  /** Nothing is sent before: the peer's map is older than this epoch. */
  pausedUntilMs = -Infinity;

  /** @param heldIndex what it has for certain: everything behind that is sent to it. */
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

  /** For an acknowledgement, or for its disk. */
  get isWaitedFor(): boolean {
    return this.unacknowledgedSinceMs !== undefined || this.flushed < this.matched;
  }

  /** What entries behind the last one of `log` may cost it. */
  grantedBytes(log: PartitionLog): number {
    if (this.grantedThrough >= Number.MAX_SAFE_INTEGER) return Infinity;
    return this.grantedThrough - log.costAt(log.lastIndex);
  }

  /** It has granted `freeBytes` behind `index`. */
  onGranted(log: PartitionLog, index: number, freeBytes: number): void {
    // What comes late, of an index that is dropped here, says less than what was told since.
    if (index < log.firstIndex - 1) return;
    this.grantedThrough = Math.max(this.grantedThrough, log.costAt(index) + freeBytes);
  }

  /** A learner's stream begins with the state at `index`. */
  beginAt(index: number): void {
    this.matched = this.held = this.flushed = index;
    this.next = index + 1;
  }

  /** The opening Append, or the answer to it, may be lost. */
  reopen(): void {
    this.state = 'asked';
    this.owesAppend = true;
  }

  /** An Append ending at `lastIndex` has been sent. */
  onSent(lastIndex: number, commitIndex: number, nowMs: number): void {
    this.next = lastIndex + 1;
    this.reportedCommit = Math.max(this.reportedCommit, commitIndex);
    this.owesAppend = false;
    this.askedBytes = 0;
    this.lastSentMs = nowMs;
    this.unacknowledgedSinceMs ??= nowMs;
  }

  onMatched(index: number, nowMs: number, flushedIndex?: number): void {
    this.hasJournal = flushedIndex !== undefined;
    this.flushed = Math.max(this.flushed, flushedIndex ?? index);
    // It says the same again after each flush: that does not show that anything gets through to it.
    if (this.hasJournal && this.isFollowing && index <= this.matched && this.matched < this.next - 1) return;
    this.state = 'following';
    if (index > this.matched) this.matched = index;
    if (index > this.held) this.held = index;
    if (this.next <= index) this.next = index + 1;
    this.unacknowledgedSinceMs = this.matched >= this.next - 1 ? undefined : nowMs;
  }

  /** Sends again from behind what the peer has for certain. */
  rewind(): void {
    if (this.state === 'following') this.state = 'comparing';
    this.next = this.held + 1;
    this.owesAppend = true;
  }
}
