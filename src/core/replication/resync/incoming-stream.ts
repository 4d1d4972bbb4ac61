/**
 * A learner's end of a resync (docs/internals/recovery.md); transfer-stream.ts is the primary's end. It builds the state
 * that its Receiver appends to, and decides which entries may be applied to that state.
 *
 * A stream that compares segments (I12) starts with the primary's segment list. The learner answers with the segments
 * that it already has (TransferRetained) once that is decided; until then it acknowledges entries but applies none. The
 * other segments follow, interleaved with the entries.
 *
 * A learner that can offer a retained state continues from it instead, and receives only entries (I140). The log of that
 * state may end with entries that the primary never had, so only those up to `confirmedIndex` are applied.
 */
import { bytesEqual } from '../../../base/bytes.js';
import type { NodeId } from '../../../base/ids.js';
import { LIMITS } from '../../../base/limits.js';
import type { Paced } from '../../../base/paced.js';
import type { GroupMember, PartitionName } from '../../cluster/map/cluster-map.js';
import type { PartitionStore } from '../../store/segments/partition-store.js';
import { beginTransfer, restoreSegment } from '../../store/segments/restore-segments.js';
import { segmentCharge } from '../../store/segments/segment.js';
import { decodeHeader } from '../codecs/entry-codec.js';
import type { GroupJournal } from '../group-journal.js';
import type { NodeMemory } from '../memory/node-memory.js';
import type {
  Append,
  GroupPort,
  TransferAck,
  TransferBegin,
  TransferMetadata,
  TransferResume,
  TransferSegment,
  TransferVerify,
} from '../messages.js';
import { Notes } from '../notes.js';
import type { ParityFolds } from '../parity-folds.js';
import type { PartitionLog } from '../partition-log.js';
import { applierTo, applyThrough, type EntryApplier, type PartitionState, runningDigest } from '../partition-state.js';
import type { OfferedState } from '../retained-copy.js';
import { AwaitedSegments } from './awaited-segments.js';
import type { MissingStripes } from './missing-stripes.js';
import { mayResumeAt } from './replay.js';
import type { ReusableSegments } from './reusable-segments.js';
import type { SegmentPasses } from './segment-passes.js';

export interface IncomingStreamDeps {
  readonly name: PartitionName;
  /** Set at a parity position. */
  readonly folds: ParityFolds | undefined;
  /** The segments that a learner has retained from before. */
  readonly retained: ReusableSegments;
  /** Set for a learner that offers to continue from its retained state. */
  readonly offered: OfferedState | undefined;
  readonly missing: MissingStripes;
  readonly passes: SegmentPasses;
  /** Gives up `retained`, unless the group may depend on it (I60). Returns whether it has. */
  readonly tryDropRetained: () => boolean;
  /** Creates an empty store for a new stream. */
  readonly newStore: () => PartitionStore;
  readonly newLog: (index: number, epoch: number) => PartitionLog;
  readonly memory: NodeMemory;
  readonly journal?: Pick<GroupJournal, 'mayComplete' | 'room'> | undefined;
  readonly port: GroupPort;
}

/** The part of Receiver that this module uses. */
interface Owner {
  readonly joinIndex: number;
  maybeReportPressure(): void;
}

export type StreamMessage = TransferBegin | TransferResume | TransferSegment | TransferMetadata | TransferVerify;

/**
 * A replica has no stream left to receive, and is `following` from the start. A learner goes through these phases:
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
type Phase = 'following' | 'waiting' | 'promised' | 'undecided' | 'replaying' | 'taking' | 'broken' | 'short';

export class IncomingStream {
  /** Undefined until the stream has begun. Read-only for other classes, like the next. */
  state: PartitionState | undefined;
  phase: Phase;
  private readonly deps: IncomingStreamDeps;
  private readonly owner: Owner;
  /** Applies entries to the store of `state`. */
  private applier: EntryApplier | undefined;
  /** Empty on a replica. */
  private readonly awaited: AwaitedSegments;
  /** Whether `awaited` is all that the state lacks. A learner does not know that while it is undecided or replaying. */
  private knowsAwaited: boolean;
  /** The index up to which a replaying learner's log is known to be that of its primary. */
  private confirmedIndex = 0;
  /** The reply to the primary's segment list; undefined once the primary is known to have received it. */
  private retainedNumbers: readonly number[] | undefined;
  /** The highest commit index received while applying was suspended. */
  private reportedCommit = 0;
  /** The reply that would make this learner complete, withheld until its data is on disk. */
  private withheld: { readonly to: NodeId; readonly answer: TransferAck } | undefined;

  constructor(deps: IncomingStreamDeps, owner: Owner, state: PartitionState | undefined) {
    this.deps = deps;
    this.owner = owner;
    this.state = state;
    this.awaited = new AwaitedSegments(deps.missing);
    this.knowsAwaited = state !== undefined;
    this.phase = state === undefined ? 'waiting' : 'following';
  }

  /** Whether the state has all data up to the end of its log, as that of a replica or a declared learner does. */
  get isComplete(): boolean {
    return this.knowsAwaited && this.awaited.size === 0;
  }

  /** Whether the state changes only through its log. */
  get isSettled(): boolean {
    return this.isComplete && (this.phase === 'following' || this.phase === 'taking');
  }

  /** Whether the learner has missed something that will not be resent, and so must rejoin. */
  get isBroken(): boolean {
    return this.phase === 'broken' || this.phase === 'short';
  }

  /** The number of segments whose bytes the stream has yet to deliver. */
  get missingCount(): number {
    return this.phase === 'taking' ? this.awaited.missingCount : 0;
  }

  onPromised(): void {
    this.phase = 'promised';
  }

  onPromoted(): void {
    this.phase = 'following';
  }

  abort(phase: 'broken' | 'short' = 'broken'): void {
    if (!this.isBroken) this.phase = phase;
  }

  /**
   * Prepares the log of a replaying learner for an Append, or ends the attempt and returns false.
   *
   * I140 c: a restored Raft log may reuse epochs, so an equal index and epoch say nothing about the learner's own entries
   * above `confirmedIndex`. One of them counts only once the primary has sent the same bytes.
   */
  admitReplayed(log: PartitionLog, { prevIndex, entries }: Append, grantedBytes: number): boolean {
    if (prevIndex > this.confirmedIndex) {
      this.abort();
      return false;
    }
    const { memory } = this.deps;
    const cost = entries.reduce((sum, { bytes }) => sum + (log.costOf?.(bytes) ?? 0), 0);
    memory.maybeExtendLimit(cost);
    // No grant covers a backlog. If it does not fit, a stream of segments can make space (resync-space.ts).
    if (entries.length > 0 && !memory.hasSpace(cost - grantedBytes)) {
      this.rejectReplay();
      return false;
    }
    const conflict = entries.find(
      ({ index, bytes }) => index > this.confirmedIndex && !bytesEqual(log.entryAt(index)?.bytes ?? bytes, bytes),
    );
    if (conflict !== undefined) log.truncateFrom(conflict.index);
    this.confirmedIndex = Math.max(this.confirmedIndex, prevIndex + entries.length);
    return true;
  }

  /** Applies the log up to a committed index, or notes that index while applying is suspended. */
  onCommitted(state: PartitionState, index: number): void {
    if (this.phase !== 'undecided') return this.applyThrough(state, index);
    this.reportedCommit = Math.max(this.reportedCommit, index);
    if (state.log.bytes > LIMITS.maxUndecidedLogBytes && !this.deps.tryDropRetained()) this.abort();
  }

  /** Called when the journal has flushed more of the group, or is no longer waited for. */
  onFlushed(): void {
    const { withheld } = this;
    if (withheld === undefined || this.deps.journal?.mayComplete === false) return;
    this.withheld = undefined;
    this.deps.port.send(withheld.to, withheld.answer);
  }

  /** Handles a message that the primary has sent for this attempt. */
  onMessage(from: GroupMember, message: StreamMessage): void {
    const { folds, retained } = this.deps;
    switch (message.type) {
      case 'transfer-begin':
        return this.onBegin(from, message);
      case 'transfer-resume':
        return this.onResume(message);
      case 'transfer-segment': {
        const { index, image } = message;
        return this.install(from, index, image.number, segmentCharge(image.bytes.length), (store) =>
          folds === undefined ? restoreSegment(store, image) : folds.install(store, image),
        );
      }
      case 'transfer-facts':
        return this.install(from, message.index, message.facts.number, 0, (store) => retained.restore(store, message));
      case 'transfer-verify':
        return this.onVerify(from, message);
    }
  }

  private onBegin(from: GroupMember, begin: TransferBegin): void {
    if (this.state !== undefined) return this.abort();
    const store = this.deps.newStore();
    const log = this.deps.newLog(begin.index, begin.indexEpoch);
    const header = decodeHeader(begin.header);
    this.state = { store, log, appliedIndex: begin.index, header, notes: new Notes(header.notes) };
    this.phase = 'undecided';
    // The store is filled last, so that it is freed with the state if that fails.
    if (!beginTransfer(store, begin)) return this.abort();
    this.deps.passes.add(this.deps.retained.onList(begin.sealed, (numbers) => this.onDecided(from, begin, numbers)));
  }

  private onResume(resume: TransferResume): void {
    if (this.state !== undefined) return this.abort();
    this.state = this.deps.offered?.tryTake((state) => mayResumeAt(state, resume));
    if (this.state === undefined) return this.rejectReplay();
    this.confirmedIndex = resume.index;
    this.phase = 'replaying';
  }

  private onVerify(from: GroupMember, verify: TransferVerify): void {
    const { index } = verify;
    // The primary repeats the request.
    if (this.phase === 'undecided') return;
    const { state } = this;
    if (!isInOrder(state, index)) return this.abort();
    // Appends of an earlier epoch have been refused, and the log's own entries must not stand in for them.
    if (this.phase === 'replaying' && index > this.confirmedIndex) return this.abort();
    this.applyThrough(state, index);
    if (this.isBroken) return;
    const digest = runningDigest(state.store, this.deps.folds?.digest);
    if (this.phase === 'replaying') {
      if (digest !== verify.digest) return this.rejectReplay();
      // I140 d: the rest was never committed.
      state.log.truncateFrom(this.confirmedIndex + 1);
      this.phase = 'taking';
      this.knowsAwaited = true;
    }
    if (this.retainedNumbers !== undefined) this.sendRetained(from, this.retainedNumbers);
    const answer = this.ackFor({ number: 0, index, digest });
    this.withheld =
      this.isComplete && this.deps.journal?.mayComplete === false ? { to: from.nodeId, answer } : undefined;
    if (this.withheld === undefined) this.deps.port.send(from.nodeId, answer);
  }

  /** Makes the next attempt compare segments. */
  private rejectReplay(): void {
    this.deps.offered?.reject();
    this.abort();
  }

  /**
   * Applies the log exactly up to the frame's cut, then installs the frame's segment, which needs `bytes` of free
   * memory.
   */
  private install(
    from: GroupMember,
    index: number,
    number: number,
    bytes: number,
    restore: (store: PartitionStore) => boolean,
  ): void {
    const { state } = this;
    this.retainedNumbers = undefined;
    if (this.phase === 'undecided' || !isInOrder(state, index) || !this.awaited.has(number)) return this.abort();
    // The cut is committed, or it would not have been sent.
    this.applyThrough(state, index);
    if (this.isBroken) return;
    const { memory } = this.deps;
    // Retained copies are dropped to free memory.
    if (!memory.hasSpace(bytes)) this.deps.tryDropRetained();
    memory.maybeExtendLimit(bytes);
    if (!memory.hasSpace(bytes)) return this.abort('short');
    if (!this.awaited.delete(number) || !restore(state.store)) return this.abort();
    this.owner.maybeReportPressure();
    this.deps.port.send(from.nodeId, this.ackFor({ number, index: 0, digest: 0 }));
  }

  private *onDecided(primary: GroupMember, { sealed }: TransferBegin, numbers: readonly number[]): Paced<void> {
    yield* this.awaited.fill(sealed, numbers);
    const { state } = this;
    if (this.phase !== 'undecided' || state === undefined) return;
    this.phase = 'taking';
    this.retainedNumbers = numbers;
    this.knowsAwaited = true;
    this.applyThrough(state, this.reportedCommit);
    this.deps.memory.resync.onNeedChanged();
    this.owner.maybeReportPressure();
    this.sendRetained(primary, numbers);
  }

  private sendRetained({ nodeId: to }: GroupMember, numbers: readonly number[]): void {
    const { name, retained, port } = this.deps;
    const { joinIndex } = this.owner;
    port.send(to, { type: 'transfer-kept', ...name, joinIndex, form: retained.form, numbers });
  }

  private applyThrough(state: PartitionState, index: number): void {
    this.applier ??= applierTo(state.store, this.deps.folds, this.awaited, { onShardReset: () => this.onShardReset() });
    const segments = this.owner.joinIndex > 0 ? this.awaited.size + state.store.table.count : 0;
    applyThrough(state, index, this.applier);
    if (segments > 0 && this.awaited.size + state.store.table.count < segments) this.deps.memory.resync.onNeedChanged();
    state.log.dropThrough(state.appliedIndex);
  }

  /** I147 e: a learner was not asked about the discard, and must not be promoted without the shard. */
  private onShardReset(): void {
    if (this.owner.joinIndex > 0) this.rejectReplay();
  }

  private ackFor(fields: Pick<TransferAck, 'number' | 'index' | 'digest'>): TransferAck {
    return { type: 'transfer-taken', joinIndex: this.owner.joinIndex, ...this.deps.name, ...fields };
  }
}

/**
 * Returns whether a frame cut at `index` can be installed now: all entries up to it have arrived, and none after it is
 * applied.
 */
function isInOrder(state: PartitionState | undefined, index: number): state is PartitionState {
  return state !== undefined && state.appliedIndex <= index && index <= state.log.lastIndex;
}
