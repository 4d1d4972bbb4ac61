/**
 * Tracks a partition's learners on its primary: each one's stream, whether commits wait for it (it is "counted"), and
 * whether it has been declared complete (docs/internals/replication.md, I6).
 *
 * A learner is counted once it holds everything that was cut for it and lags only slightly. It is declared while
 * counted, once it has acknowledged the commit index in this epoch, and must be declared again in each epoch. Once it
 * is declared in an epoch, commits wait for it until the map drops it or a later epoch begins, whatever happens to its
 * stream, because it may already have been promoted.
 */
import { LIMITS } from '../../../base/limits.js';
import { type GroupMember, type JoiningMember, type PartitionName, sameMember } from '../../cluster/map/cluster-map.js';
import type { EntryHeader } from '../codecs/entry-codec.js';
import type { GroupPort, TransferOffer, TransferRetained, TransferAck } from '../messages.js';
import type { PartitionState } from '../partition-state.js';
import { PeerProgress } from '../peers.js';
import { planResume } from './replay.js';
import type { SegmentPasses } from './segment-passes.js';
import type { TransferPace } from './transfer-pace.js';
import { type LearnerProgress, TransferStream } from './transfer-stream.js';

interface Learner {
  progress: PeerProgress;
  readonly stream: TransferStream;
  counted: boolean;
  /** The epoch in which the learner was last declared complete, or 0 if never. */
  declaredEpoch: number;
  /** The applied index of the state that the learner has offered to continue from, if any. */
  offeredIndex?: number;
}

/** The part of the partition's configuration that concerns learners. */
interface Joining {
  readonly learners: readonly JoiningMember[];
  readonly epoch: number;
}

export interface LearnersDeps {
  readonly name: PartitionName;
  readonly state: PartitionState;
  readonly pace: TransferPace;
  readonly passes: SegmentPasses;
  readonly port: GroupPort;
}

export class Learners {
  /** Whether there are no learners. Read-only for other classes. */
  isEmpty = true;
  private readonly deps: LearnersDeps;
  private readonly learners = new Map<string, Learner>();
  private epoch = 0;

  constructor(deps: LearnersDeps) {
    this.deps = deps;
  }

  /** Sets the current learners and epoch. */
  onJoining({ learners: joining, epoch }: Joining): void {
    const isNewEpoch = epoch !== this.epoch;
    this.epoch = epoch;
    for (const [nodeId, { progress, stream }] of this.learners) {
      if (joining.some((member) => isSame(member, progress))) continue;
      stream.break();
      this.learners.delete(nodeId);
    }
    for (const member of joining) {
      const known = this.learners.get(member.nodeId);
      if (known === undefined) {
        this.learners.set(member.nodeId, {
          progress: new PeerProgress(member, member.joinIndex, 0),
          stream: new TransferStream(this.deps.name, member.joinIndex, this.deps.pace.flowTo(member.nodeId)),
          counted: false,
          declaredEpoch: 0,
        });
      } else if (isNewEpoch) {
        known.progress = new PeerProgress(member, member.joinIndex, known.progress.held);
        if (known.stream.isBroken) known.counted = false;
      }
    }
    this.isEmpty = this.learners.size === 0;
  }

  /** Aborts all streams when this node ceases to be primary. */
  close(): void {
    for (const { stream } of this.learners.values()) stream.break();
    this.learners.clear();
    this.isEmpty = true;
  }

  /** Yields the learners whose streams are not broken. */
  *open(): IterableIterator<PeerProgress> {
    for (const { progress, stream } of this.learners.values()) if (!stream.isBroken) yield progress;
  }

  /** Yields the learners that have paused their streams for lack of memory. */
  *paused(): IterableIterator<PeerProgress> {
    for (const { progress, stream, counted } of this.learners.values()) {
      if (!counted && stream.hasStarted && progress.pressure !== 'none') yield progress;
    }
  }

  /** Yields the learners that commits wait for. */
  *counted(): IterableIterator<PeerProgress> {
    for (const { progress, counted } of this.learners.values()) if (counted) yield progress;
  }

  /** The bytes of segments that have been cut for learners and not yet sent. */
  get heldBytes(): number {
    let bytes = 0;
    for (const { stream } of this.learners.values()) bytes += stream.heldBytes;
    return bytes;
  }

  get isAnyWaiting(): boolean {
    return [...this.learners.values()].some(
      ({ stream, offeredIndex }) => !stream.hasStarted && !stream.isBroken && offeredIndex === undefined,
    );
  }

  get hasUnsentSegments(): boolean {
    for (const { stream } of this.learners.values()) if (stream.hasUnsentSegments) return true;
    return false;
  }

  /** Whether a learner may be promoted without a further verification. */
  get isAnyFinishing(): boolean {
    return [...this.learners.values()].some(({ stream, counted }) => counted || stream.isFinishing);
  }

  progressOf(peer: GroupMember, joinIndex: number): PeerProgress | undefined {
    const learner = this.find(peer, joinIndex);
    return learner === undefined || learner.stream.isBroken ? undefined : learner.progress;
  }

  streamOf(progress: PeerProgress): TransferStream | undefined {
    return this.find(progress.member, progress.joinIndex)?.stream;
  }

  /** Returns the time before which a peer's Appends are not late. Only a learner that delays no commit gets such a grace. */
  graceUntilMs({ member, joinIndex }: PeerProgress): number {
    const learner = this.find(member, joinIndex);
    return learner === undefined || learner.counted ? -Infinity : learner.stream.linkDueAtMs;
  }

  break(progress: PeerProgress): void {
    const learner = this.find(progress.member, progress.joinIndex);
    if (learner === undefined) return;
    learner.stream.break();
    if (learner.declaredEpoch !== this.epoch) learner.counted = false;
  }

  /** A node that shared no group with this one gets its link only after the opening Append, which is then lost. */
  onConnected(peer: GroupMember): void {
    const learner = this.learners.get(peer.nodeId);
    if (learner !== undefined && sameMember(learner.progress.member, peer) && !learner.stream.hasStarted)
      learner.progress.reopen();
  }

  onDisconnected(peer: GroupMember): void {
    const learner = this.learners.get(peer.nodeId);
    if (learner === undefined || !sameMember(learner.progress.member, peer)) return;
    if (learner.stream.hasStarted) this.break(learner.progress);
    else learner.progress.reopen();
  }

  onOffer(from: GroupMember, { joinIndex, epoch, appliedIndex }: TransferOffer, nowMs: number): void {
    const learner = this.find(from, joinIndex);
    if (learner === undefined || epoch !== this.epoch || learner.stream.hasStarted) return;
    learner.offeredIndex = appliedIndex;
    learner.progress.onMatched(0, nowMs);
  }

  onRetained(from: GroupMember, retained: TransferRetained, nowMs: number): void {
    this.find(from, retained.joinIndex)?.stream.onRetained(retained, nowMs);
  }

  onAcknowledged(from: GroupMember, ack: TransferAck, nowMs: number): void {
    const stream = this.find(from, ack.joinIndex)?.stream;
    if (stream === undefined || stream.isComplete) return;
    stream.onAcknowledged(ack, nowMs);
    if (!stream.isReplay || !stream.isComplete) return;
    const { doneBytes, keptBytes } = stream.progress;
    this.deps.port.onReplayed(doneBytes - keptBytes, keptBytes);
  }

  /**
   * Starts the streams that have been accepted, and cuts the next segments.
   * @param header Undefined while no stream of segments may start.
   * @param rebuildsAhead See TransferStream.cut.
   */
  cut(header: (() => EntryHeader) | undefined, rebuildsAhead: boolean, nowMs: number): void {
    const { store, log } = this.deps.state;
    for (const learner of this.learners.values()) {
      const { progress, stream } = learner;
      if (stream.isBroken) continue;
      if (!stream.hasStarted && progress.hasPromised) this.maybeStart(learner, header);
      // The learner waits for evictions, without which the remaining segments would not fit (resync-space.ts).
      stream.isPaused = progress.pressure !== 'none';
      // I212 b: its disk has yet to take the parity that it has been sent.
      if (progress.diskRoom === 'behind' && stream.hasMoreData) continue;
      for (const number of stream.cut(store, log.lastIndex, rebuildsAhead, nowMs)) {
        this.deps.port.onSegmentNeeded(this.deps.name.position, number);
      }
    }
  }

  private maybeStart({ progress, stream, offeredIndex }: Learner, header: (() => EntryHeader) | undefined): void {
    const { state, passes } = this.deps;
    const { store, log } = state;
    if (offeredIndex !== undefined) {
      const point = planResume(state, offeredIndex);
      stream.resume(store, log, point);
      progress.beginAt(point.index);
    } else if (header !== undefined) {
      passes.add(stream.begin(store, log, this.epoch, header()));
      progress.beginAt(log.lastIndex);
    }
  }

  /** Yields the progress of the learners whose streams have started. */
  *progress(): IterableIterator<LearnerProgress> {
    for (const { progress, stream } of this.learners.values()) {
      const { nodeId, incarnation } = progress.member;
      if (stream.hasStarted) yield { ...this.deps.name, nodeId, incarnation, ...stream.progress };
    }
  }

  /** Returns the index that every counted learner has acknowledged in this epoch, which bounds the commit index. */
  countedIndex(): number {
    let index = Infinity;
    for (const { counted, progress } of this.learners.values()) {
      if (counted) index = Math.min(index, progress.matched);
    }
    return index;
  }

  /** Returns the index that all counted learners have flushed to disk. */
  flushedIndex(): number {
    let index = Infinity;
    for (const { flushed } of this.counted()) index = Math.min(index, flushed);
    return index;
  }

  maybeCount(commitIndex: number): void {
    for (const learner of this.learners.values()) {
      const { progress, stream } = learner;
      if (!stream.isComplete || !progress.hasPromised || stream.lastCutIndex > commitIndex) continue;
      // Under load the learner would never catch up, so commits wait for it once its lag is small.
      const lagBytes = this.deps.state.log.bytesBetween(progress.matched, commitIndex);
      if (lagBytes <= LIMITS.maxPartitionAppendBytes) learner.counted = true;
      const isCaughtUp = progress.matched >= commitIndex && progress.flushed >= this.deps.state.log.durableIndex;
      if (learner.counted && isCaughtUp) learner.declaredEpoch = this.epoch;
    }
  }

  /** Returns the learners that are declared complete in this epoch. */
  declared(): readonly PeerProgress[] {
    return [...this.learners.values()]
      .filter(({ declaredEpoch }) => declaredEpoch === this.epoch)
      .map(({ progress }) => progress);
  }

  /** Returns the join attempts that can no longer succeed, whether or not the learner knows. */
  brokenJoins(): readonly number[] {
    return [...this.learners.values()].filter(({ stream }) => stream.isBroken).map(({ stream }) => stream.joinIndex);
  }

  /**
   * Returns the first entry that any stream still needs of the log. It aborts streams that retain more than `maxBytes`
   * of it, and those whose next entry the backlog has given up.
   */
  neededFrom(maxBytes: number): number {
    const { log } = this.deps.state;
    let needed = Infinity;
    for (const { progress, stream } of this.learners.values()) {
      if (!stream.hasStarted) continue;
      const isLost = progress.held + 1 < log.firstIndex && log.backlog.chunkAfter(progress.held) === undefined;
      if (isLost || log.bytesBetween(progress.held, log.lastIndex) > maxBytes) this.break(progress);
      else if (stream.releasedIndex === Infinity) needed = Math.min(needed, progress.held + 1);
    }
    return needed;
  }

  private find(peer: GroupMember, joinIndex: number): Learner | undefined {
    const learner = this.learners.get(peer.nodeId);
    if (learner?.progress.joinIndex !== joinIndex) return undefined;
    return sameMember(learner.progress.member, peer) ? learner : undefined;
  }
}

function isSame(joining: JoiningMember, progress: PeerProgress): boolean {
  return sameMember(joining, progress.member) && joining.joinIndex === progress.joinIndex;
}
