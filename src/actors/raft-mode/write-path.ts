/**
 * Handles writes on the leader. The writes of one event-loop iteration become one log entry, or a few if there are
 * many, and each is answered when this node has applied its entry. A large value takes several entries
 * (upload-queue.ts).
 *
 * A proposal is identified by a ticket until the control side reports its index and term. Exactly one of three outcomes
 * follows: the entry applied at that index has that term (done, with the store's reply), it has another term
 * (definitely not done), or nothing is applied there before the deadline (unknown).
 */
import { assertNever } from '../../base/assert.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { DropReason } from '../../core/raft/messages.js';
import { type Completion, completionBytes, isRecordRequest } from '../../protocol/completions.js';
import type { LoggedWrite } from '../../core/store/log/logged-writes.js';
import { encodeWriteBatch, WRITE_OVERHEAD_BYTES, type WriteBatch } from '../../core/store/log/write-batch.js';
import { ALL_DATABASES } from '../../protocol/databases.js';
import { NotedMisses } from '../../core/store/noted-misses.js';
import type { Piece } from '../../core/store/staged/pieces.js';
import { isWatchOfMiss, WatchedMisses } from '../../core/store/watch/watched-misses.js';
import type { ReadReply, WriteReply } from '../../protocol/replies.js';
import { requestBytes } from '../../protocol/request-sizes.js';
import type { KeyWrite, ReadRequest, WriteRequest } from '../../protocol/requests.js';
import type { PendingRequest } from '../data/pending-request.js';
import { PIECE_SIZES, type PieceSizes } from '../data/piece-sizes.js';
import { deletesInTransaction, hasNoAbsence, namesAnyOf, withFailingCondition } from './absence-checks.js';
import type { RequestErrors } from './request-errors.js';
import { type PackPiece, UploadQueue, type UploadStep } from './upload-queue.js';
import { isContained, NOT_APPLIED, VOID_ENTRY } from './verdicts.js';

export type PendingWrite = PendingRequest<WriteRequest>;

export interface Proposal {
  readonly ticket: number;
  readonly data: Uint8Array<ArrayBuffer>;
}

/** The fields that the leader adds to a batch besides the writes. */
export type BatchHeader = Omit<WriteBatch, 'writes'>;

/** The reply to the first write of an applied entry, or why there is none. */
export type EntryOutcome = WriteReply | undefined | 'not-done' | 'unknown';

/** The content of a proposal: writes to answer, a step of a large value, or both. */
interface Proposed {
  readonly writes: readonly PendingWrite[];
  readonly step?: UploadStep;
  /** Set for an entry of `addEntry`. */
  readonly onOutcome?: (outcome: EntryOutcome) => void;
}

interface AwaitedEntry extends Proposed {
  readonly term: number;
}

export class WritePath {
  private queue: PendingWrite[] = [];
  private readonly entries: {
    readonly writes: readonly LoggedWrite[];
    readonly completions: readonly Completion[] | undefined;
    readonly onOutcome: (outcome: EntryOutcome) => void;
  }[] = [];
  private readonly errors: RequestErrors;
  /** The writes that `takeProposals` has left out. They fail at its end, because their callers may add others. */
  private readonly refused: (readonly [PendingWrite, DcacheError])[] = [];
  private readonly uploads: UploadQueue;
  private readonly compress: (write: KeyWrite) => KeyWrite;
  /** Called for each applied write, even if no caller is waiting for it any more. */
  private readonly onDone: ((request: WriteRequest, reply: WriteReply) => void) | undefined;
  private readonly proposed = new Map<number, Proposed>();
  /**
   * The awaited entries by index. Several terms can be awaited at one index: until something else is applied there, an
   * entry from a lost leadership may still be committed by another leader that has it.
   */
  private readonly awaited = new Map<number, AwaitedEntry[]>();
  private nextTicket = 1;
  /** The misses noted during this node's leadership. */
  private noted = new NotedMisses(0);
  private lastMissEra: number | undefined;
  private readonly watched: WatchedMisses;

  /** @param compress Compresses values. By default they are left unchanged. */
  constructor(
    errors: RequestErrors,
    allowsLargeElements: () => boolean,
    sizes: PieceSizes = PIECE_SIZES,
    compress = (write: KeyWrite): KeyWrite => write,
    onDone?: WritePath['onDone'],
    packPiece?: PackPiece,
    watched = new WatchedMisses(),
  ) {
    this.watched = watched;
    this.errors = errors;
    this.onDone = onDone;
    this.compress = compress;
    this.uploads = new UploadQueue(sizes, allowsLargeElements, packPiece);
  }

  /** Whether any miss was noted in this term. Its computed value may still come, or be in flight. */
  get hasNotedMisses(): boolean {
    return this.lastMissEra === this.noted.generation;
  }

  /** Returns `reply`, adding the miss if `request` asked for one to be noted. */
  noteMiss(request: ReadRequest, reply: ReadReply): ReadReply {
    if (isWatchOfMiss(request)) {
      const { key } = request;
      // A script that has run before this watch has left out that it created the key (I180 b).
      const isInDoubt = this.hasUnapplied((write) => deletesInTransaction(write, key), this.queue);
      return isInDoubt ? reply : this.watched.answer(key, reply, String(this.noted.generation));
    }
    const answer = this.noted.answer(request, reply);
    if (answer.type === 'get' && answer.miss !== undefined) this.lastMissEra = this.noted.generation;
    return answer;
  }

  /**
   * Invalidates the misses with a prefix (I14 c). Results that were accepted before may still be on their way through
   * the log, so it queues an empty entry behind them.
   * @param onEnd Is told whether that entry was applied.
   */
  invalidatePrefix(prefix: Uint8Array, onEnd: (isApplied: boolean) => void): void {
    this.noted.invalidatePrefix(prefix);
    this.addEntry([], (outcome) => onEnd(outcome === undefined));
  }

  /** Call it once the piece is staged. Reads of its keys wait from then on, so no further miss of them is noted. */
  invalidateFor({ keys, clears }: Piece): void {
    for (const key of keys) this.noted.invalidate(key);
    if (clears !== undefined) this.noted.invalidateDatabase(clears);
  }

  /** Discards the misses noted in an earlier term, because another leader may have written those keys since. */
  onTerm(term: number, versionOrigin = 0): void {
    if (term === this.noted.generation && versionOrigin === this.noted.origin) return;
    this.noted = new NotedMisses(term, versionOrigin);
    this.watched.clear();
  }

  /** Whether large values are queued or being uploaded. */
  get hasUploads(): boolean {
    return !this.uploads.isEmpty;
  }

  /** Whether writes wait to be proposed. */
  get hasQueue(): boolean {
    return this.queue.length + this.entries.length > 0;
  }

  add(write: PendingWrite): void {
    if (!this.uploads.maybeAdd(write)) this.queue.push(write);
  }

  /** Queues an entry of a staged batch, behind the writes of this event-loop iteration. */
  addEntry(
    writes: readonly LoggedWrite[],
    onOutcome: (outcome: EntryOutcome) => void,
    completions?: readonly Completion[],
  ): void {
    this.entries.push({ writes, completions, onOutcome });
  }

  /** Queues a write ahead of the others. */
  addFirst(write: PendingWrite): void {
    if (!this.uploads.maybeAdd(write, true)) this.queue.unshift(write);
  }

  /**
   * Queues a write ahead of the others if they all share one entry, and otherwise behind them, so that it never becomes
   * visible before any of them (I40).
   */
  addFirstInEntry(write: PendingWrite): void {
    if (this.uploads.maybeAdd(write)) return;
    let bytes = loggedBytes(write);
    for (const queued of this.queue) bytes += loggedBytes(queued);
    if (bytes <= LIMITS.maxAppendBytes) this.queue.unshift(write);
    else this.queue.push(write);
  }

  removeQueued(isRemoved: (write: PendingWrite) => boolean): void {
    this.queue = this.queue.filter((write) => !isRemoved(write));
  }

  /** Whether a proposal of this term has not been applied yet. */
  get isInProgress(): boolean {
    if (this.proposed.size > 0) return true;
    return [...this.awaited.values()].some((entries) => entries.some(({ term }) => term === this.noted.generation));
  }

  /** Takes back all writes that have not been handed out as a proposal. */
  takeQueue(): PendingWrite[] {
    const { queue } = this;
    this.queue = [];
    for (const { onOutcome } of this.entries.splice(0)) onOutcome('not-done');
    return [...queue, ...this.uploads.takeAll()];
  }

  /**
   * Returns the proposals of this event-loop iteration. `header` supplies the leader's fields for each, and is called
   * only if there is a proposal.
   */
  takeProposals(header: () => BatchHeader): Proposal[] {
    const proposals: Proposal[] = [];
    this.proposeQueue(proposals, header);
    this.proposeEntries(proposals, header);
    this.proposeUploads(proposals, header);
    if (this.refused.length > 0) for (const [write, error] of this.refused.splice(0)) write.failed(error);
    return proposals;
  }

  private proposeQueue(proposals: Proposal[], header: () => BatchHeader): void {
    let batch: PendingWrite[] = [];
    let batchBytes = 0;
    const cut = (): void => {
      if (batch.length === 0) return;
      const writes = batch.map((write) => this.tryPrepare(write, batch));
      this.proposeBatch(proposals, batch, writes, header());
      batch = [];
      batchBytes = 0;
    };
    const queue = this.uploads.hasExclusive ? [] : this.queue.splice(0);
    for (const write of queue) {
      if (write.settled) continue;
      const bytes = loggedBytes(write);
      if (batchBytes + bytes > LIMITS.maxAppendBytes) cut();
      batch.push(write);
      batchBytes += bytes;
    }
    cut();
  }

  /** Returns the write as it is logged, or undefined if it is refused. Its key may have been quarantined while it waited. */
  private tryPrepare(write: PendingWrite, batch: readonly PendingWrite[]): WriteRequest | undefined {
    let refusal = this.errors.refusalOf(write.request);
    try {
      if (refusal === undefined) return this.asLogged(this.noted.settle(this.withAbsencesSettled(write, batch)));
    } catch (error) {
      refusal = this.errors.failureOf(error);
    }
    this.refused.push([write, refusal]);
    return undefined;
  }

  /**
   * Replicas know no absences, so the leader makes a program's transaction fail if a write that precedes it in the log
   * may end one (I180 c). The program then runs again.
   */
  private withAbsencesSettled(write: PendingWrite, batch: readonly PendingWrite[]): WriteRequest {
    const { request } = write;
    if (request.type !== 'transaction' || request.unchanged.every(hasNoAbsence)) return request;
    const absent = request.unchanged.filter((seen) => !hasNoAbsence(seen));
    const holds =
      absent.every(({ key, absence }) => this.watched.absenceOf(key) === absence) &&
      !this.hasUnapplied(namesAnyOf(absent), batch.slice(0, batch.indexOf(write)));
    return holds ? request : withFailingCondition(request);
  }

  /** Returns whether a write matches that is proposed and not applied, or is among the `others`. */
  private hasUnapplied(matches: (request: WriteRequest) => boolean, others: readonly PendingWrite[]): boolean {
    const hasMatch = ({ writes }: Proposed): boolean => writes.some(({ request }) => matches(request));
    return [{ writes: others }, ...this.proposed.values(), ...[...this.awaited.values()].flat()].some(hasMatch);
  }

  /**
   * Proposes the writes as one entry. If that cannot be encoded, each gets an entry of its own, so that only the cause
   * fails (I163).
   * @param prepared The results of `tryPrepare` for the batch.
   */
  private proposeBatch(
    proposals: Proposal[],
    batch: readonly PendingWrite[],
    prepared: readonly (WriteRequest | undefined)[],
    header: BatchHeader,
  ): void {
    const writes = prepared.filter((write) => write !== undefined);
    if (writes.length < batch.length) batch = batch.filter((_, position) => prepared[position] !== undefined);
    let data: Proposal['data'];
    try {
      data = encodeWriteBatch({ writes, completions: batch.map(completionsIn), ...header });
    } catch (error) {
      return this.onNotEncoded(proposals, batch, writes, header, this.errors.failureOf(error));
    }
    for (const write of batch) write.enter('applying');
    proposals.push(this.proposalOf({ writes: batch }, data));
  }

  private onNotEncoded(
    proposals: Proposal[],
    batch: readonly PendingWrite[],
    writes: readonly WriteRequest[],
    header: BatchHeader,
    failure: DcacheError,
  ): void {
    for (const [position, write] of batch.entries()) {
      if (batch.length === 1) this.refused.push([write, failure]);
      else
        this.proposeBatch(
          proposals,
          [write],
          [writes[position]],
          position === 0 ? header : { ...header, readMarks: [] },
        );
    }
  }

  private proposalOf(proposed: Proposed, data: Proposal['data']): Proposal {
    this.proposed.set(this.nextTicket, proposed);
    return { ticket: this.nextTicket++, data };
  }

  private proposeEntries(proposals: Proposal[], header: () => BatchHeader): void {
    for (let entry = this.entries.shift(); entry !== undefined; entry = this.entries.shift()) {
      try {
        const data = encodeWriteBatch({
          ...header(),
          writes: entry.writes.map((write) => this.settled(write)),
          completions: [entry.completions],
        });
        proposals.push(this.proposalOf({ writes: [], onOutcome: entry.onOutcome }, data));
      } catch (error) {
        this.errors.record(error);
        entry.onOutcome(NOT_APPLIED);
      }
    }
  }

  private proposeUploads(proposals: Proposal[], header: () => BatchHeader): void {
    let step: UploadStep | undefined;
    try {
      for (; (step = this.uploads.next()) !== undefined; step = undefined) {
        const refusal = step.type === 'drop' ? undefined : this.errors.refusalOf(step.upload.pending.request);
        if (refusal !== undefined) throw refusal;
        const completions = step.type === 'finish' ? [completionsIn(step.upload.pending)] : undefined;
        const data = encodeWriteBatch({ ...header(), writes: [this.settled(step.write)], completions });
        proposals.push(this.proposalOf(proposedBy(step), data));
        // Compressing a piece takes milliseconds, so the next one waits for a later event-loop iteration.
        if (step.write.type === 'piece' && step.write.isCompressed === true) break;
      }
    } catch (error) {
      const failure = this.errors.failureOf(error);
      const { first } = this.uploads;
      if (step !== undefined) for (const write of this.uploads.onRefused(step)) this.refused.push([write, failure]);
      else if (first !== undefined && this.uploads.abandon(first)) this.refused.push([first.pending, failure]);
    }
  }

  private asLogged(write: WriteRequest): WriteRequest {
    return write.type === 'flush' ? write : this.compress(write);
  }

  private settled(write: LoggedWrite): LoggedWrite {
    // The keys of an uploaded write are not known here.
    if (write.type === 'execute') this.noted.invalidateDatabase(ALL_DATABASES);
    return write.type === 'finish' ? { ...write, write: this.noted.settle(write.write) } : write;
  }

  /** Builds a proposal that no client waits for. It advances the log time and carries the leader's header fields. */
  proposeMaintenance(header: BatchHeader, writes: readonly LoggedWrite[] = []): Proposal {
    return this.proposalOf({ writes: [] }, encodeWriteBatch({ ...header, writes }));
  }

  onProposed(ticket: number, index: number, term: number): void {
    const proposed = this.proposed.get(ticket);
    this.proposed.delete(ticket);
    if (
      proposed === undefined ||
      (proposed.writes.length === 0 && proposed.step?.type !== 'piece' && proposed.onOutcome === undefined)
    )
      return;
    const others = this.awaited.get(index);
    if (others === undefined) this.awaited.set(index, [{ term, ...proposed }]);
    else others.push({ term, ...proposed });
  }

  /** Returns the writes of a dropped proposal, for a retry. They are definitely not done. */
  onNotProposed(ticket: number, reason: DropReason): readonly PendingWrite[] {
    const { writes: batch = [], step, onOutcome } = this.proposed.get(ticket) ?? {};
    this.proposed.delete(ticket);
    onOutcome?.('not-done');
    for (const write of batch) write.enter('accepted');
    if (step !== undefined) {
      if (reason !== 'uncommitted-limit') return this.uploads.onRefused(step);
      this.uploads.onBlocked(step);
      return [];
    }
    if (reason !== 'uncommitted-limit') return batch;
    for (const write of batch) {
      write.failed(
        new DcacheError(
          'OVERLOADED',
          `more than ${LIMITS.maxUncommittedBytes} bytes of writes are waiting for replication; retry shortly`,
        ),
      );
    }
    return [];
  }

  /** The entry at `index` has been applied; `replies` are those of its writes, in order. */
  onApplied(index: number, term: number, replies: readonly (WriteReply | undefined)[]): void {
    for (const entry of this.awaited.get(index) ?? []) {
      if (entry.step?.type === 'piece') this.onPieceApplied(entry.step, entry.term === term, replies[0]);
      // A void write leaves its upload in the store.
      if (entry.step?.type === 'finish' && entry.term === term && isContained(replies[0]))
        this.uploads.onRefused(entry.step);
      entry.onOutcome?.(entry.term === term ? replies[0] : 'not-done');
      entry.writes.forEach((write, position) => {
        const reply = replies[replies === VOID_ENTRY ? 0 : position];
        if (entry.term !== term || reply === undefined) return write.failed(lostLeadership());
        if (!isRecordRequest(write.request)) this.reportDone(write.request, reply);
        write.done(reply);
      });
    }
    this.awaited.delete(index);
  }

  /** The write has been applied, so it gets its reply even if its events are lost. */
  private reportDone(request: WriteRequest, reply: WriteReply): void {
    try {
      this.onDone?.(request, reply);
    } catch (error) {
      this.errors.record(error);
    }
  }

  /** Handles a snapshot that covers the log up to `index`. The outcome of the proposals in that range is unknown. */
  onRestored(index: number): void {
    for (const [at, entries] of this.awaited) {
      if (at > index) continue;
      this.awaited.delete(at);
      for (const { onOutcome } of entries) onOutcome?.('unknown');
      for (const { step } of entries) if (step?.type === 'piece') this.onPieceApplied(step, false, undefined);
      for (const write of entries.flatMap(({ writes }) => writes)) {
        write.failed(new DcacheError('OUTCOME_UNKNOWN', 'this node fell behind while the write was in flight'));
      }
    }
  }

  /**
   * @param isOurs Whether the entry applied at that index is this piece.
   * @param reply The reason for the rejection, if the piece was rejected.
   */
  private onPieceApplied(
    { upload, bytes }: Extract<UploadStep, { type: 'piece' }>,
    isOurs: boolean,
    reply: WriteReply | undefined,
  ): void {
    if (isOurs && reply === undefined) this.uploads.onApplied(upload, bytes);
    else if (this.uploads.abandon(upload)) {
      if (reply !== undefined && isOurs) upload.pending.done(reply);
      else upload.pending.failed(lostLeadership());
    }
  }
}

function completionsIn({ completions, writeId }: PendingWrite): readonly Completion[] | undefined {
  return completions ?? (writeId && [{ id: writeId, reply: undefined }]);
}

function loggedBytes({ request, completions }: PendingWrite): number {
  return requestBytes(request) + completionBytes(completions) + WRITE_OVERHEAD_BYTES;
}

function proposedBy(step: UploadStep): Proposed {
  switch (step.type) {
    case 'piece':
      return { writes: [], step };
    case 'finish':
      step.upload.pending.enter('applying');
      return { writes: [step.upload.pending], step };
    case 'drop':
      return { writes: [], step };
    default:
      return assertNever(step, 'upload step');
  }
}

function lostLeadership(): DcacheError {
  return new DcacheError('NO_LEADER', 'the leader changed before the write was replicated; it was not applied');
}
