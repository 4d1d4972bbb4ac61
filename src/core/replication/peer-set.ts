/** Holds the replicas and learners of one primary (primary.ts), and answers what concerns all of them. */
import { type GroupMember, sameMember } from '../cluster/map/cluster-map.js';
import type { Declaration } from '../cluster/map/map-commands.js';
import type { PrimaryMemory } from './memory/primary-memory.js';
import type { AppendReply, DiskRoom } from './messages.js';
import { AppendSender, PeerProgress } from './peers.js';
import type { PrimaryDeps } from './primary-deps.js';
import { Learners } from './resync/learners.js';

/** I66 e: the first Append of a new group may have to wait for a link between processes that have just started. */
const FIRST_CONNECTION_MS = 3_000;

/** The retry delay for a peer whose map is behind. */
const NOT_YET_PAUSE_MS = 10;
const NO_PEERS: readonly PeerProgress[] = [];

export class PeerSet {
  /** The other members in the current epoch. Read-only for other classes. */
  replicas: readonly PeerProgress[] = NO_PEERS;
  readonly learners: Learners;
  readonly sender: AppendSender;
  private readonly deps: PrimaryDeps;

  constructor(deps: PrimaryDeps) {
    this.deps = deps;
    this.learners = new Learners(deps);
    this.sender = new AppendSender(deps.name, deps.state, this.learners, deps.port);
  }

  /** Forgets all acknowledgements, which count only in their epoch (I5). */
  openEpoch(members: readonly GroupMember[]): void {
    const before = this.replicas;
    this.replicas = members.map((member) => {
      // Every member has all that is committed.
      const peer = new PeerProgress(member, 0, this.deps.state.appliedIndex);
      const known = before.find((other) => sameMember(other.member, member));
      if (known !== undefined) peer.applied = known.applied;
      return peer;
    });
  }

  get allPromised(): boolean {
    for (const peer of this.replicas) if (!peer.hasPromised) return false;
    return true;
  }

  /** Returns the peers whose acknowledgements a commit needs. */
  counted(): readonly PeerProgress[] {
    return this.learners.isEmpty ? this.replicas : [...this.replicas, ...this.learners.counted()];
  }

  paused(): readonly PeerProgress[] {
    return this.learners.isEmpty ? NO_PEERS : [...this.learners.paused()];
  }

  /** A replica may know of more committed entries than a primary does just after a failover. */
  knownCommitted(): number {
    return Math.max(this.deps.state.appliedIndex, ...this.replicas.map(({ applied }) => applied));
  }

  /** Returns the index up to which every member, including this one, has applied. */
  minAppliedIndex(): number {
    let index = this.deps.state.appliedIndex;
    for (const peer of this.replicas) index = Math.min(index, peer.applied);
    return index;
  }

  hasDiskThatIs(room: DiskRoom): boolean {
    // Every write asks, and an iterator would allocate.
    for (let i = 0; i < this.replicas.length; i++) if (this.replicas[i]?.diskRoom === room) return true;
    return this.deps.journal?.room === room;
  }

  /** Has all members flush the log up to `index`, which must be logged, without waiting for their intervals. */
  requestFlush(index: number): void {
    const { sender } = this;
    if (index <= Math.max(sender.flushWantedIndex, this.deps.state.log.durableIndex)) return;
    if (this.deps.state.log.journal?.tryRequestFlush() !== true) return;
    sender.flushWantedIndex = index;
    for (const peer of this.counted()) peer.needsAppend = true;
  }

  /** Sends the commit index with the next flush, instead of waiting for an entry to carry it. */
  announceCommit(): void {
    for (const peer of this.replicas) if (peer.reportedCommit < this.deps.state.appliedIndex) peer.needsAppend = true;
  }

  /** Sends the replicas their entries again, and ends the learners' streams. */
  resendAll(): void {
    for (const peer of this.replicas) peer.rewind();
    for (const peer of [...this.learners.open()]) this.learners.break(peer);
  }

  onConnected(peer: GroupMember): void {
    this.replicaOf(peer)?.rewind();
    this.learners.onConnected(peer);
  }

  /** Ends the attempt of a learner to which a message cannot be sent. The next one must not replay the same entries. */
  onUnsendable(learner: GroupMember, joinIndex: number): void {
    const progress = this.learners.progressOf(learner, joinIndex);
    if (progress === undefined) return;
    this.learners.break(progress);
    this.deps.state.log.backlog.clear();
  }

  /** Handles a reply of the current epoch. Returns whether more may be committed now. */
  onAppendReply(
    from: GroupMember,
    reply: AppendReply,
    nowMs: number,
    memory: Pick<PrimaryMemory, 'mayGrantsShrink'>,
  ): boolean {
    const peer = reply.joinIndex === 0 ? this.replicaOf(from) : this.learners.progressOf(from, reply.joinIndex);
    if (peer === undefined) return false;
    switch (reply.status) {
      case 'matched':
        if (reply.appliedIndex > this.deps.state.log.lastIndex) {
          this.deps.port.onCommittedMissing();
          return false;
        }
        // The reply belongs to a log that this one has replaced.
        if (reply.index > this.deps.state.log.lastIndex) return false;
        peer.applied = Math.max(peer.applied, reply.appliedIndex);
        peer.onMatched(reply.index, nowMs, reply.flushedIndex);
        if (reply.joinIndex > 0) this.learners.streamOf(peer)?.onMatched(reply.index, nowMs);
        peer.grant.onReply(this.deps.state.log, reply, memory.mayGrantsShrink);
        peer.pressure = reply.pressure;
        peer.hasHeadroom = reply.lacksHeadroom !== true;
        peer.hasRoomForDead = reply.hasRoomForDead === true;
        peer.hasDeferredBytes = reply.hasDeferredBytes === true;
        peer.lendsSlack = reply.lendsSlack === true;
        peer.diskRoom = reply.diskRoom ?? 'ample';
        peer.heardAtMs = nowMs;
        return true;
      case 'gap':
        if (reply.joinIndex > 0) this.learners.break(peer);
        else if (peer.isFollowing) peer.rewind();
        return false;
      case 'not-yet':
        peer.pausedUntilMs = nowMs + NOT_YET_PAUSE_MS;
        peer.rewind();
        return false;
      case 'pending':
        peer.onPending(nowMs);
        return false;
      case 'stale':
        return false; // The map that deposes this primary will arrive.
    }
  }

  /** Yields, for each peer, the time since which its oldest Append has been unacknowledged, or the end of its grace. */
  *unacknowledged(epoch: number): IterableIterator<{ readonly peer: GroupMember; readonly sinceMs: number }> {
    for (const progress of [...this.replicas, ...this.learners.open()]) {
      const { member: peer, unacknowledgedSinceMs: sinceMs } = progress;
      if (sinceMs === undefined) continue;
      const isConnecting = epoch === 1 && progress.joinIndex === 0 && !progress.hasPromised;
      const graceUntilMs = isConnecting ? sinceMs + FIRST_CONNECTION_MS : this.learners.graceUntilMs(progress);
      yield { peer, sinceMs: Math.max(sinceMs, graceUntilMs) };
    }
  }

  declarations(epoch: number): readonly Declaration[] {
    const { name } = this.deps;
    return this.learners.declared().map(({ member, joinIndex }) => ({ ...name, epoch, learner: member, joinIndex }));
  }

  private replicaOf(peer: GroupMember): PeerProgress | undefined {
    for (const replica of this.replicas) if (sameMember(replica.member, peer)) return replica;
    return undefined;
  }
}
