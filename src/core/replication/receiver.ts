/**
 * A replica or learner of a partition (docs/internals/replication.md). It receives the primary's log, acknowledges it,
 * and applies the entries reported as committed. A learner first receives the start of its stream, and then segments
 * interleaved with the entries (I12).
 *
 * State: a PartitionState whose store is the state at appliedIndex. Later entries wait in the log, where the primary of
 * a later epoch may replace them. A learner has no state until its stream begins. It answers the start with the
 * segments that it already has (TransferRetained) once that is decided; until then it acknowledges entries but applies
 * none.
 *
 * A learner that can offer a retained state continues from it instead, and receives only entries (I140).
 *
 * I5: an acknowledgement names the index up to which that particular Append was matched. Accepting an Append promises
 * its epoch: as soon as the local map has an epoch, Appends of earlier epochs are refused.
 */
import { assert } from '../../base/assert.js';
import type { NodeId } from '../../base/ids.js';
import { LIMITS } from '../../base/limits.js';
import type { Paced } from '../../base/paced.js';
import { sameMember, type GroupMember, type PartitionName } from '../cluster/map/cluster-map.js';
import type { PartitionStore } from '../store/segments/partition-store.js';
import { segmentCharge } from '../store/segments/segment.js';
import { decodeHeader } from './codecs/entry-codec.js';
import { digestOfListings } from './codecs/transfer-codec.js';
import type { GroupJournal } from './group-journal.js';
import { MemoryGrant } from './memory/grants.js';
import type { NodeMemory, Pressure } from './memory/node-memory.js';
import type {
  Append,
  AppendReply,
  GroupPort,
  TransferBegin,
  TransferMetadata,
  TransferResume,
  TransferSegment,
  TransferAck,
  TransferVerify,
} from './messages.js';
import { Notes } from './notes.js';
import type { ParityFolds } from './parity-folds.js';
import type { PartitionLog } from './partition-log.js';
import {
  applierTo,
  applyThrough,
  type EntryApplier,
  type PartitionState,
  runningDigest,
  unappliedCost,
} from './partition-state.js';
import { AwaitedSegments } from './resync/awaited-segments.js';
import type { MissingStripes } from './resync/missing-stripes.js';
import { mayResumeAt } from './resync/replay.js';
import type { ReusableSegments } from './resync/reusable-segments.js';
import type { SegmentPasses } from './resync/segment-passes.js';
import type { OfferedState } from './retained-copy.js';

export interface ReceiverDeps {
  readonly name: PartitionName;
  /** Set at a parity position. */
  readonly folds: ParityFolds | undefined;
  /** The segments that a learner has retained from before. */
  readonly retained: ReusableSegments;
  /** Set for a learner that offers to continue from its retained state. */
  readonly offered: OfferedState | undefined;
  readonly missing: MissingStripes;
  readonly passes: SegmentPasses;
  /** Gives up `kept`, unless the group may depend on it (I60). Returns whether it has. */
  readonly tryDiscardRetained: () => boolean;
  /** Creates an empty store for a new stream. */
  readonly newStore: () => PartitionStore;
  readonly newLog: (index: number, epoch: number) => PartitionLog;
  readonly memory: NodeMemory;
  readonly journal?: Pick<GroupJournal, 'mayComplete'> | undefined;
  readonly port: GroupPort;
}

export interface ReceiverConfiguration {
  readonly epoch: number;
  readonly primary: GroupMember | undefined;
  /** The join index of the learner's stream, or 0 for a replica. */
  readonly joinIndex: number;
}

/**
 * A replica is `following` from the start, and applies committed entries. A learner goes through these phases:
 *
 *   waiting     for a primary
 *   promised    its opening Append is accepted, so the stream may begin at any moment
 *   undecided   the stream has begun; nothing is applied until it is known which old segments it keeps
 *   replaying   instead of that, it continues from its retained state, until it has caught up
 *   taking      segments and entries, until it is promoted and follows
 *
 * From any phase it may become `broken`, if it has missed something that will not be resent and must rejoin, or
 * `short`, if it runs out of memory.
 */
type ReceiverPhase = 'following' | 'waiting' | 'promised' | 'undecided' | 'replaying' | 'taking' | 'broken' | 'short';

export class Receiver {
  private readonly deps: ReceiverDeps;
  private configuration: ReceiverConfiguration;
  private phase: ReceiverPhase;
  /** Undefined for a learner whose stream has not begun. */
  private current: PartitionState | undefined;
  /** Applies entries to the store of `current`. */
  private applier: EntryApplier | undefined;
  /** Empty on a replica. */
  private readonly awaited: AwaitedSegments;
  /** Whether `awaited` is all that the state lacks. A learner does not know that while it is undecided or replaying. */
  private knowsAwaited: boolean;
  /** The index up to which a replaying learner's log is known to be that of its primary. */
  private confirmedIndex = 0;
  /** The reply to the primary's segment list; undefined once the primary is known to have received it. */
  private retainedNumbers: readonly number[] | undefined;
  /** The pressure in the last reply. */
  private reportedPressure: Pressure = 'none';
  private reportedLackOfHeadroom = false;
  private reportedSurplusBytes = 0;
  /** The highest commit index received while applying was suspended. */
  private reportedCommit = 0;
  private readonly grant: MemoryGrant;
  /** The index up to which the primary's last Append in this configuration matched, or -1 if none has. */
  private matched = -1;
  /** The index flushed to the journal when that Append was last fully acknowledged, or -1 if it has not been. */
  private reportedFlushed = -1;
  /** The memory that the primary has requested and not yet had a reply for. */
  private requestedBytes = 0;
  /** The reply that would make this learner complete, withheld until its data is on disk. */
  private withheld: { readonly to: NodeId; readonly answer: TransferAck } | undefined;

  /** @param state The state of a replica. A learner starts without one, unless the partition is orphaned (I62). */
  constructor(deps: ReceiverDeps, configuration: ReceiverConfiguration, state: PartitionState | undefined) {
    assert(
      (state === undefined) === configuration.joinIndex > 0 || configuration.primary === undefined,
      'a learner starts empty, and a replica with its state',
    );
    this.deps = deps;
    this.configuration = configuration;
    this.current = state;
    this.awaited = new AwaitedSegments(deps.missing);
    this.knowsAwaited = state !== undefined;
    this.phase = state === undefined ? 'waiting' : 'following';
    this.grant = new MemoryGrant(deps.memory);
  }

  /**
   * The memory that may still be needed for entries that the primary may send without asking, and to apply those
   * already received.
   */
  get reservedBytes(): number {
    const { current } = this;
    if (current === undefined || !this.deps.memory.isLimited) return 0;
    return this.grant.outstanding(current.log) + unappliedCost(current) + current.notes.costBytes;
  }

  get state(): PartitionState | undefined {
    return this.current;
  }

  /** Whether it has all data up to the end of its log, as a replica does, or a learner that may have been declared. */
  get isComplete(): boolean {
    return this.knowsAwaited && this.awaited.size === 0;
  }

  /** Whether its state changes only through its log. */
  get isSettled(): boolean {
    return this.isComplete && (this.phase === 'following' || this.phase === 'taking');
  }

  /** Whether it is a learner that has missed something that will not be resent, and so must rejoin. */
  get isBroken(): boolean {
    return this.phase === 'broken' || this.phase === 'short';
  }

  /** Whether it is broken because the remaining data does not fit in memory. */
  get lacksMemory(): boolean {
    return this.phase === 'short';
  }

  /** The number of segments whose bytes the stream has yet to deliver. */
  get missingCount(): number {
    return this.phase === 'taking' ? this.awaited.missingCount : 0;
  }

  get joinIndex(): number {
    return this.configuration.joinIndex;
  }

  onConfiguration(configuration: ReceiverConfiguration): void {
    const { primary } = this.configuration;
    const isSamePrimary =
      primary !== undefined && configuration.primary !== undefined && sameMember(primary, configuration.primary);
    const isPromoted = this.joinIndex > 0 && configuration.joinIndex === 0;
    if (isPromoted) {
      // Its stream may have broken since it was declared complete, but it has acknowledged everything committed since.
      assert(this.isComplete, 'only a complete learner is promoted');
      this.phase = 'following';
    } else if (this.joinIndex > 0 && !isSamePrimary && primary !== undefined) {
      this.abortTransfer();
    }
    if (configuration.epoch !== this.configuration.epoch) this.grant.onNewEpoch();
    if (configuration.epoch !== this.configuration.epoch || isPromoted) this.matched = -1;
    this.configuration = configuration;
  }

  /** Called when the connection from `peer` is replaced. Anything sent on the previous one may be lost. */
  onIncoming(peer: GroupMember): void {
    const { primary } = this.configuration;
    const isFromPrimary = primary !== undefined && sameMember(primary, peer);
    if (this.joinIndex > 0 && this.phase !== 'waiting' && isFromPrimary) this.abortTransfer();
  }

  // ------------------------------------------------------------------ messages

  onAppend(from: GroupMember, append: Append): void {
    const { epoch, primary } = this.configuration;
    if (append.joinIndex !== this.joinIndex) {
      // The join, or the promotion, has not been applied on one side yet.
      this.reply(from, append, 'not-yet', append.prevIndex);
      return;
    }
    if (append.epoch > epoch) return this.reply(from, append, 'not-yet', append.prevIndex);
    if (append.epoch < epoch) return this.reply(from, append, 'stale', 0);
    if (primary === undefined || !sameMember(from, primary) || this.isBroken) return;
    const { current } = this;
    if (current === undefined) return this.onOpening(from, append);
    if (!isMatched(current, append)) {
      if (this.joinIndex > 0) this.abortTransfer();
      else if (Math.min(append.prevIndex, append.commitIndex) > current.log.lastIndex)
        this.deps.port.onCommittedMissing();
      this.reply(from, append, 'gap', current.appliedIndex);
      return;
    }
    if (this.phase === 'replaying' && !this.admitReplayed(current.log, append)) return this.rejectReplay();
    appendEntries(current.log, append, current.appliedIndex);
    const matched = append.prevIndex + append.entries.length;
    if (append.grantReturn !== undefined) this.grant.onReturn(current.log, matched, append.grantReturn);
    if (this.phase === 'undecided') this.hold(current, Math.min(append.commitIndex, matched));
    else this.applyThrough(current, Math.min(append.commitIndex, matched));
    const { log } = current;
    // In cluster versions without durable indexes, members with a journal flush before they acknowledge.
    const durableIndex = append.durableIndex ?? (log.journal?.reportsFlushes === false ? append.commitIndex : 0);
    log.durableIndex = Math.max(log.durableIndex, Math.min(durableIndex, matched));
    this.matched = matched;
    this.reportedFlushed = -1;
    this.requestedBytes = Math.max(this.requestedBytes, append.askedBytes);
    if (log.ackableIndex >= matched) this.acknowledge(from, matched);
  }

  /** Only the opening Append comes before the beginning of the stream. */
  private onOpening(from: GroupMember, append: Append): void {
    const { name, offered, port } = this.deps;
    const { epoch, joinIndex, prevIndex } = append;
    this.phase = 'promised';
    if (offered === undefined || prevIndex > 0) return this.reply(from, append, prevIndex === 0 ? 'matched' : 'gap', 0);
    port.send(from.nodeId, { type: 'transfer-offer', ...name, epoch, joinIndex, appliedIndex: offered.appliedIndex });
  }

  /** No grant covers a backlog. If it does not fit, a stream of segments can make space (resync-space.ts). */
  private admitReplayed(log: PartitionLog, { prevIndex, entries }: Append): boolean {
    const { memory } = this.deps;
    const cost = entries.reduce((sum, { bytes }) => sum + (log.costOf?.(bytes) ?? 0), 0);
    memory.maybeExtendLimit(cost);
    if (entries.length > 0 && !memory.hasSpace(cost - this.grant.outstanding(log))) return false;
    this.confirmedIndex = Math.max(this.confirmedIndex, prevIndex + entries.length);
    return true;
  }

  /** Called when the journal has flushed more of the log or the group, or is no longer waited for. */
  onFlushed(): void {
    const { current, withheld, matched } = this;
    const { primary } = this.configuration;
    if (current === undefined || primary === undefined || this.isBroken) return;
    const isSignificant = matched >= 0 && this.reportedFlushed !== current.log.journal?.flushedIndex;
    if (isSignificant) this.acknowledge(primary, Math.min(matched, current.log.ackableIndex));
    if (withheld === undefined || this.deps.journal?.mayComplete === false) return;
    this.withheld = undefined;
    this.deps.port.send(withheld.to, withheld.answer);
  }

  /** Reports a changed pressure or surplus. Without writes there are no acknowledgements that would carry it. */
  maybeReportPressure(): void {
    const { current, matched } = this;
    const { primary } = this.configuration;
    if (current === undefined || primary === undefined || matched < 0 || this.isBroken) return;
    if (
      this.pressure !== this.reportedPressure ||
      this.deps.memory.reportsNoHeadroom !== this.reportedLackOfHeadroom ||
      this.grant.surplusBytes(current.log) !== this.reportedSurplusBytes
    )
      this.acknowledge(primary, Math.min(matched, current.log.ackableIndex));
  }

  onTransferBegin(from: GroupMember, begin: TransferBegin): void {
    if (!this.isCurrentStream(from, begin.joinIndex)) return;
    if (this.current !== undefined) return this.abortTransfer();
    const store = this.deps.newStore();
    if (!store.beginTransfer(begin)) return this.abortTransfer();
    const log = this.deps.newLog(begin.index, begin.indexEpoch);
    const header = decodeHeader(begin.header);
    this.current = { store, log, appliedIndex: begin.index, header, notes: new Notes(header.notes) };
    this.phase = 'undecided';
    this.deps.passes.add(this.deps.retained.onList(begin.sealed, (numbers) => this.onDecided(from, begin, numbers)));
  }

  onTransferResume(from: GroupMember, resume: TransferResume): void {
    if (!this.isCurrentStream(from, resume.joinIndex)) return;
    if (this.current !== undefined) return this.abortTransfer();
    this.current = this.deps.offered?.tryTake((state) => mayResumeAt(state, resume));
    if (this.current === undefined) return this.rejectReplay();
    this.confirmedIndex = resume.index;
    this.phase = 'replaying';
  }

  onTransferSegment(from: GroupMember, { joinIndex, index, image }: TransferSegment): void {
    if (!this.isCurrentStream(from, joinIndex)) return;
    const { folds } = this.deps;
    this.install(from, joinIndex, index, image.number, segmentCharge(image.bytes.length), (store) =>
      folds === undefined ? store.restoreSegment(image) : folds.install(store, image),
    );
  }

  onTransferMetadata(from: GroupMember, message: TransferMetadata): void {
    const { joinIndex, index, facts } = message;
    if (!this.isCurrentStream(from, joinIndex)) return;
    this.install(from, joinIndex, index, facts.number, 0, (store) => this.deps.retained.restore(store, message));
  }

  onTransferVerify(from: GroupMember, verify: TransferVerify): void {
    const { joinIndex, index } = verify;
    if (!this.isCurrentStream(from, joinIndex)) return;
    // The primary repeats the request.
    if (this.phase === 'undecided') return;
    const { current } = this;
    if (!isInOrder(current, index)) return this.abortTransfer();
    // Appends of an earlier epoch have been refused, and the log's own entries must not stand in for them.
    if (this.phase === 'replaying' && index > this.confirmedIndex) return this.abortTransfer();
    this.applyThrough(current, index);
    if (this.isBroken) return;
    const digest = this.digest(current.store, verify);
    if (this.phase === 'replaying') {
      if (digest !== verify.digest) return this.rejectReplay();
      // I140 d: the rest was never committed.
      current.log.truncateFrom(this.confirmedIndex + 1);
      this.phase = 'taking';
      this.knowsAwaited = true;
    }
    if (this.retainedNumbers !== undefined) this.sendRetained(from, this.retainedNumbers);
    const answer = this.ackFor({ joinIndex, number: 0, index, digest });
    this.withheld =
      this.isComplete && this.deps.journal?.mayComplete === false ? { to: from.nodeId, answer } : undefined;
    if (this.withheld === undefined) this.deps.port.send(from.nodeId, answer);
  }

  // ------------------------------------------------------------------ inside

  private abortTransfer(phase: 'broken' | 'short' = 'broken'): void {
    if (!this.isBroken) this.phase = phase;
  }

  /** Makes the next attempt compare segments. */
  private rejectReplay(): void {
    this.deps.offered?.reject();
    this.abortTransfer();
  }

  /**
   * Applies the log exactly up to the frame's cut, then installs the frame's segment, which needs `bytes` of free
   * memory.
   */
  private install(
    from: GroupMember,
    joinIndex: number,
    index: number,
    number: number,
    bytes: number,
    restore: (store: PartitionStore) => boolean,
  ): void {
    const { current } = this;
    this.retainedNumbers = undefined;
    if (this.phase === 'undecided' || !isInOrder(current, index) || !this.awaited.has(number))
      return this.abortTransfer();
    // The cut is committed, or it would not have been sent.
    this.applyThrough(current, index);
    if (this.isBroken) return;
    const { memory } = this.deps;
    // Retained copies are dropped to free memory.
    if (!memory.hasSpace(bytes)) this.deps.tryDiscardRetained();
    memory.maybeExtendLimit(bytes);
    if (!memory.hasSpace(bytes)) return this.abortTransfer('short');
    if (!this.awaited.delete(number) || !restore(current.store)) return this.abortTransfer();
    this.maybeReportPressure();
    this.deps.port.send(from.nodeId, this.ackFor({ joinIndex, number, index: 0, digest: 0 }));
  }

  /** Bounds the growth of the log while applying is suspended. */
  private hold({ log }: PartitionState, commitIndex: number): void {
    this.reportedCommit = Math.max(this.reportedCommit, commitIndex);
    if (log.bytes > LIMITS.maxUndecidedLogBytes && !this.deps.tryDiscardRetained()) this.abortTransfer();
  }

  private *onDecided(primary: GroupMember, { sealed }: TransferBegin, numbers: readonly number[]): Paced<void> {
    yield* this.awaited.fill(sealed, numbers);
    const { current } = this;
    if (this.phase !== 'undecided' || current === undefined) return;
    this.phase = 'taking';
    this.retainedNumbers = numbers;
    this.knowsAwaited = true;
    this.applyThrough(current, this.reportedCommit);
    this.deps.memory.resync.onNeedChanged();
    this.maybeReportPressure();
    this.sendRetained(primary, numbers);
  }

  private sendRetained({ nodeId: to }: GroupMember, numbers: readonly number[]): void {
    const { name, retained, port } = this.deps;
    const { joinIndex } = this;
    port.send(to, { type: 'transfer-kept', ...name, joinIndex, form: retained.form, numbers });
  }

  private isCurrentStream(from: GroupMember, joinIndex: number): boolean {
    const { primary } = this.configuration;
    if (this.joinIndex === 0 || joinIndex !== this.joinIndex || this.isBroken) return false;
    return primary !== undefined && sameMember(primary, from);
  }

  private applyThrough(state: PartitionState, index: number): void {
    this.applier ??= applierTo(state.store, this.deps.folds, this.awaited, () => this.onShardReset());
    const segments = this.awaited.size + state.store.table.count;
    applyThrough(state, index, this.applier);
    if (this.joinIndex > 0 && this.awaited.size + state.store.table.count < segments)
      this.deps.memory.resync.onNeedChanged();
    state.log.dropThrough(state.appliedIndex);
  }

  /** I147 e: a learner was not asked about the discard, and must not be promoted without the shard. */
  private onShardReset(): void {
    if (this.joinIndex > 0) this.rejectReplay();
  }

  private ackFor(fields: Pick<TransferAck, 'joinIndex' | 'number' | 'index' | 'digest'>): TransferAck {
    return { type: 'transfer-taken', ...this.deps.name, ...fields };
  }

  /** Returns the digest of the sealed segments, in the form that the request asks for. */
  private digest(store: PartitionStore, verify: TransferVerify): number {
    const { folds } = this.deps;
    if (verify.digest !== undefined) return runningDigest(store, folds?.digest);
    return this.isComplete ? digestOfListings(folds?.listings() ?? store.sealedListings()) : 0;
  }

  private acknowledge(primary: GroupMember, index: number): void {
    if (index === this.matched) this.reportedFlushed = this.current?.log.journal?.flushedIndex ?? -1;
    this.reply(primary, this.configuration, 'matched', index);
  }

  private reply(
    { nodeId: to }: GroupMember,
    { epoch, joinIndex }: Pick<Append, 'epoch' | 'joinIndex'>,
    status: AppendReply['status'],
    index: number,
  ): void {
    const { current } = this;
    const { name, port } = this.deps;
    const appliedIndex = current?.appliedIndex ?? 0;
    const isGranted = status === 'matched' && current !== undefined;
    const freeBytes = isGranted ? this.grant.renew(current.log, index, this.requestedBytes) : 0;
    if (isGranted) this.requestedBytes = 0;
    this.reportedSurplusBytes = isGranted ? this.grant.surplusBytes(current.log) : 0;
    const journal = current?.log.journal;
    const { group, position } = name;
    const { pressure } = this;
    const lacksHeadroom = this.deps.memory.reportsNoHeadroom;
    this.reportedLackOfHeadroom = lacksHeadroom;
    this.reportedPressure = pressure;
    port.send(to, {
      type: 'append-reply',
      group,
      position,
      status,
      epoch,
      joinIndex,
      index,
      appliedIndex,
      freeBytes,
      pressure,
      lacksHeadroom: lacksHeadroom || undefined,
      flushedIndex: isGranted && journal?.reportsFlushes === true ? Math.min(index, journal.flushedIndex) : undefined,
      returnSerial: this.grant.returnSerial || undefined,
      surplusBytes: this.reportedSurplusBytes || undefined,
    });
  }

  /** This node's memory pressure, as reported to the primary. */
  private get pressure(): Pressure {
    const { folds, memory } = this.deps;
    if (!this.isComplete) return memory.resync.pressureOf(this);
    if (!memory.isShort) return 'none';
    const coldestAt = this.current?.store.table.coldest?.rank ?? Infinity;
    return folds === undefined ? memory.pressure : memory.pressureFor(folds.heldBytes, folds.isInHighest, coldestAt);
  }
}

/**
 * Returns whether a frame cut at `index` can be installed now: all entries up to it have arrived, and none after it is
 * applied.
 */
function isInOrder(state: PartitionState | undefined, index: number): state is PartitionState {
  return state !== undefined && state.appliedIndex <= index && index <= state.log.lastIndex;
}

/**
 * Returns whether the log has the entry that precedes those of `append`. Applied entries are identical on all members.
 */
function isMatched({ log, appliedIndex }: PartitionState, { prevIndex, prevEpoch }: Append): boolean {
  if (prevIndex <= appliedIndex) return true;
  return prevIndex <= log.lastIndex && log.epochAt(prevIndex) === prevEpoch;
}

/** Appends the new entries, dropping a conflicting uncommitted suffix. */
function appendEntries(log: PartitionLog, { entries }: Append, appliedIndex: number): void {
  if (entries[0]?.index === log.lastIndex + 1) return log.appendCopies(entries);
  for (const [i, entry] of entries.entries()) {
    if (entry.index <= appliedIndex) continue;
    if (entry.index <= log.lastIndex) {
      if (log.epochAt(entry.index) === entry.epoch) continue;
      log.truncateFrom(entry.index);
    }
    log.appendCopies(entries.slice(i));
    return;
  }
}
