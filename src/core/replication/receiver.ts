/**
 * A replica or learner of a partition (docs/internals/replication.md). It receives the primary's log, acknowledges it,
 * and applies the entries reported as committed. A learner has no state until its stream begins
 * (resync/incoming-stream.ts).
 *
 * State: a PartitionState whose store is the state at appliedIndex. Later entries wait in the log, where the primary of
 * a later epoch may replace them.
 *
 * I5: an acknowledgement names the index up to which that particular Append was matched. Accepting an Append promises
 * its epoch: as soon as the local map has an epoch, Appends of earlier epochs are refused.
 */
import { assert } from '../../base/assert.js';
import { sameMember, type GroupMember } from '../cluster/map/cluster-map.js';
import { MemoryGrant } from './memory/grants.js';
import type { Pressure } from './memory/pressure.js';
import type { Append, AppendReply, CommitNotice, DiskRoom } from './messages.js';
import type { PartitionLog } from './partition-log.js';
import { type PartitionState, unappliedCost } from './partition-state.js';
import { IncomingStream, type IncomingStreamDeps, type StreamMessage } from './resync/incoming-stream.js';

export interface ReceiverConfiguration {
  readonly epoch: number;
  readonly primary: GroupMember | undefined;
  /** The join index of the learner's stream, or 0 for a replica. */
  readonly joinIndex: number;
}

export class Receiver {
  private readonly deps: IncomingStreamDeps;
  private configuration: ReceiverConfiguration;
  private readonly stream: IncomingStream;
  /** The pressure in the last reply. */
  private reportedPressure: Pressure = 'none';
  private reportedLackOfHeadroom = false;
  private reportedSurplusBytes = 0;
  private reportedRoom: DiskRoom = 'ample';
  private readonly grant: MemoryGrant;
  /** The index up to which the primary's last Append in this configuration matched, or -1 if none has. */
  private matched = -1;
  /** The index flushed to the journal when that Append was last fully acknowledged, or -1 if it has not been. */
  private reportedFlushed = -1;
  /** The memory that the primary has requested and not yet had a reply for. */
  private requestedBytes = 0;

  /** @param state The state of a replica. A learner starts without one, unless the partition is orphaned (I62). */
  constructor(deps: IncomingStreamDeps, configuration: ReceiverConfiguration, state: PartitionState | undefined) {
    assert(
      (state === undefined) === configuration.joinIndex > 0 || configuration.primary === undefined,
      'a learner starts empty, and a replica with its state',
    );
    this.deps = deps;
    this.configuration = configuration;
    this.stream = new IncomingStream(deps, this, state);
    this.grant = new MemoryGrant(deps.memory);
  }

  /**
   * The memory that may still be needed for entries that the primary may send without asking, and to apply those
   * already received.
   */
  get reservedBytes(): number {
    const { state } = this.stream;
    if (state === undefined || !this.deps.memory.isLimited) return 0;
    return this.grant.outstanding(state.log) + unappliedCost(state) + state.notes.costBytes;
  }

  get state(): PartitionState | undefined {
    return this.stream.state;
  }

  /** See `IncomingStream`, as for the next three. */
  get isComplete(): boolean {
    return this.stream.isComplete;
  }

  get isSettled(): boolean {
    return this.stream.isSettled;
  }

  get isBroken(): boolean {
    return this.stream.isBroken;
  }

  get missingCount(): number {
    return this.stream.missingCount;
  }

  /** Whether it is broken because the remaining data does not fit in memory. */
  get lacksMemory(): boolean {
    return this.stream.phase === 'short';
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
      assert(this.stream.isComplete, 'only a complete learner is promoted');
      this.stream.onPromoted();
    } else if (this.joinIndex > 0 && !isSamePrimary && primary !== undefined) {
      this.stream.abort();
    }
    if (configuration.epoch !== this.configuration.epoch) this.grant.onNewEpoch();
    if (configuration.epoch !== this.configuration.epoch || isPromoted) this.matched = -1;
    this.configuration = configuration;
  }

  /** Called when the connection from `peer` is replaced. Anything sent on the previous one may be lost. */
  onIncoming(peer: GroupMember): void {
    const { primary } = this.configuration;
    const isFromPrimary = primary !== undefined && sameMember(primary, peer);
    if (this.joinIndex > 0 && this.stream.phase !== 'waiting' && isFromPrimary) this.stream.abort();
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
    if (primary === undefined || !sameMember(from, primary) || this.stream.isBroken) return;
    const { state } = this.stream;
    if (state === undefined) return this.onOpening(from, append);
    if (!isMatched(state, append)) {
      if (this.joinIndex > 0) this.stream.abort();
      else if (Math.min(append.prevIndex, append.commitIndex) > state.log.lastIndex)
        this.deps.port.onCommittedMissing();
      this.reply(from, append, 'gap', state.appliedIndex);
      return;
    }
    const { stream, grant } = this;
    if (stream.phase === 'replaying' && !stream.admitReplayed(state.log, append, grant.outstanding(state.log))) return;
    appendEntries(state.log, append, state.appliedIndex);
    const matched = append.prevIndex + append.entries.length;
    if (append.grantReturn !== undefined) this.grant.onReturn(state.log, matched, append.grantReturn);
    stream.onCommitted(state, Math.min(append.commitIndex, matched));
    const { log } = state;
    const durableIndex = append.durableIndex ?? 0;
    log.durableIndex = Math.max(log.durableIndex, Math.min(durableIndex, matched));
    this.matched = matched;
    this.reportedFlushed = -1;
    this.requestedBytes = Math.max(this.requestedBytes, append.askedBytes);
    if (append.wantsFlush === true) log.journal?.tryRequestFlush();
    if (log.ackableIndex >= matched) this.acknowledge(from, matched);
    else if (log.journal?.isLagging === true) this.reply(from, append, 'pending', matched);
  }

  /** I155 c: a notice counts only in its epoch, and only for entries that an Append of that epoch has matched. */
  onCommitNotice(from: GroupMember, notice: CommitNotice): void {
    const { state, matched } = this;
    const { epoch, primary } = this.configuration;
    if (notice.epoch !== epoch || primary === undefined || !sameMember(from, primary)) return;
    if (state === undefined || this.joinIndex > 0 || matched < 0) return;
    this.stream.onCommitted(state, Math.min(notice.commitIndex, matched));
    state.log.durableIndex = Math.max(state.log.durableIndex, Math.min(notice.durableIndex, matched));
  }

  /** Only the opening Append comes before the beginning of the stream. */
  private onOpening(from: GroupMember, append: Append): void {
    const { name, offered, port } = this.deps;
    const { epoch, joinIndex, prevIndex } = append;
    this.stream.onPromised();
    if (offered === undefined || prevIndex > 0) return this.reply(from, append, prevIndex === 0 ? 'matched' : 'gap', 0);
    port.send(from.nodeId, { type: 'transfer-offer', ...name, epoch, joinIndex, appliedIndex: offered.appliedIndex });
  }

  /** Called when the journal has written or flushed more of the log or the group, or its room has changed. */
  onFlushed(): void {
    const { state, matched } = this;
    const { primary } = this.configuration;
    if (state === undefined || primary === undefined || this.stream.isBroken) return;
    const isSignificant = this.reportedFlushed !== state.log.journal?.flushedIndex || this.reportedRoom !== this.room;
    if (matched >= 0 && isSignificant) this.acknowledge(primary, Math.min(matched, state.log.ackableIndex));
    this.stream.onFlushed();
  }

  /** Reports a changed pressure or surplus. Without writes there are no acknowledgements that would carry it. */
  maybeReportPressure(): void {
    const { state, matched } = this;
    const { primary } = this.configuration;
    if (state === undefined || primary === undefined || matched < 0 || this.stream.isBroken) return;
    if (
      this.pressure !== this.reportedPressure ||
      this.deps.memory.reportsNoHeadroom !== this.reportedLackOfHeadroom ||
      this.grant.surplusBytes(state.log) !== this.reportedSurplusBytes
    )
      this.acknowledge(primary, Math.min(matched, state.log.ackableIndex));
  }

  onStreamMessage(from: GroupMember, message: StreamMessage): void {
    const { primary } = this.configuration;
    if (this.joinIndex === 0 || message.joinIndex !== this.joinIndex || this.stream.isBroken) return;
    if (primary !== undefined && sameMember(primary, from)) this.stream.onMessage(from, message);
  }

  // ------------------------------------------------------------------ inside

  private acknowledge(primary: GroupMember, index: number): void {
    if (index === this.matched) this.reportedFlushed = this.stream.state?.log.journal?.flushedIndex ?? -1;
    this.reply(primary, this.configuration, 'matched', index);
  }

  private reply(
    { nodeId: to }: GroupMember,
    { epoch, joinIndex }: Pick<Append, 'epoch' | 'joinIndex'>,
    status: AppendReply['status'],
    index: number,
  ): void {
    const { state } = this.stream;
    const { name, port } = this.deps;
    const appliedIndex = state?.appliedIndex ?? 0;
    const isGranted = status === 'matched' && state !== undefined;
    const freeBytes = isGranted ? this.grant.renew(state.log, index, this.requestedBytes) : 0;
    if (isGranted) this.requestedBytes = 0;
    const surplusBytes = isGranted ? this.grant.surplusBytes(state.log) : 0;
    const journal = state?.log.journal;
    const { group, position } = name;
    const { pressure, room } = this;
    const lacksHeadroom = this.deps.memory.reportsNoHeadroom;
    if (status !== 'pending') {
      this.reportedSurplusBytes = surplusBytes;
      this.reportedLackOfHeadroom = lacksHeadroom;
      this.reportedPressure = pressure;
      this.reportedRoom = room;
    }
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
      hasRoomForDead: (this.deps.memory.isLimited && this.deps.memory.hasRoomForDead) || undefined,
      hasDeferredBytes: (pressure !== 'none' && this.deps.memory.deferredBytes > 0) || undefined,
      lendsSlack: (pressure !== 'none' && this.stream.isComplete && this.deps.memory.lendsSlack) || undefined,
      flushedIndex: isGranted && journal !== undefined ? Math.min(index, journal.flushedIndex) : undefined,
      returnSerial: this.grant.returnSerial || undefined,
      surplusBytes: surplusBytes || undefined,
      diskRoom: room === 'ample' ? undefined : room,
    });
  }

  private get room(): DiskRoom {
    return this.deps.journal?.room ?? 'ample';
  }

  /** This node's memory pressure, as reported to the primary. */
  private get pressure(): Pressure {
    const { folds, memory } = this.deps;
    if (!this.stream.isComplete) return memory.resync.pressureOf(this);
    if (!memory.isShort) return 'none';
    const coldestAt = this.stream.state?.store.table.coldest?.rank ?? Infinity;
    return folds === undefined
      ? memory.pressure
      : memory.help.pressureFor(folds.totalBytes, folds.isInHighest, coldestAt);
  }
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
