/**
 * Writes on the node that leads: the writes of one turn become one log entry (a few when they are many), and each is
 * answered when its entry has been applied here. A large value is several entries (upload-queue.ts).
 *
 * A proposal is named by a ticket until the control side says at which index of which term it stands. Then exactly one of
 * these happens: the entry applied at that index has that term (done, with the reply of the store), or another term
 * (definitely not done), or nothing is applied there before the deadline (unknown).
 */
import { assertNever } from '../../base/assert.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { DropReason } from '../../raft/messages.js';
import { encodeWriteBatch, WRITE_OVERHEAD_BYTES, type WriteBatch } from '../../store/log/write-batch.js';
import { NotedMisses } from '../../store/kv-decisions.js';
import { requestBytes, type KeyWrite, type WriteReply, type WriteRequest } from '../../store/requests.js';
import type { LoggedWrite } from '../../store/log/logged-writes.js';
import type { PendingRequest } from '../data/pending-request.js';
import { UploadQueue, type UploadStep } from './upload-queue.js';
import { PIECE_SIZES, type PieceSizes } from '../data/piece-sizes.js';

export type PendingWrite = PendingRequest<WriteRequest>;

export interface Proposal {
  readonly ticket: number;
  readonly data: Uint8Array<ArrayBuffer>;
}

/** What the leader puts into a batch beside the writes. */
export type BatchHeader = Omit<WriteBatch, 'writes'>;

/** What a proposal is about: writes to answer, or a step of a large value, or both. */
interface Proposed {
  readonly writes: readonly PendingWrite[];
  readonly step?: UploadStep;
}

interface AwaitedEntry extends Proposed {
  readonly term: number;
}

export class WritePath {
  private queue: PendingWrite[] = [];
  private readonly uploads: UploadQueue;
  private readonly pack: (write: KeyWrite) => KeyWrite;
  /** Hears of each write that is applied, also if nobody waits for it any more. */
  private readonly onDone: ((request: WriteRequest, reply: WriteReply) => void) | undefined;
  private readonly proposed = new Map<number, Proposed>();
  /**
   * By index. Several terms can be awaited at one index: an entry of a leadership that was lost may yet be committed by
   * another leader that has it, until something else is applied there.
   */
  private readonly awaited = new Map<number, AwaitedEntry[]>();
  private nextTicket = 1;
  /** What was proposed last has `lastDeletes`. */
  private isLastLong = false;
  /** Of this node's leadership. */
  private noted = new NotedMisses(0);

  /** @param pack makes values smaller; they stay as they are if left out */
  constructor(
    sizes: PieceSizes = PIECE_SIZES,
    pack = (write: KeyWrite): KeyWrite => write,
    onDone?: WritePath['onDone'],
  ) {
    this.onDone = onDone;
    this.pack = pack;
    this.uploads = new UploadQueue(sizes);
  }

  get misses(): NotedMisses {
    return this.noted;
  }

  /** What was noted in an earlier term may have been written to by another leader. */
  onTerm(term: number): void {
    if (term !== this.noted.era) this.noted = new NotedMisses(term);
  }

  /** Whether large values wait for their turn, or are under way. */
  get hasUploads(): boolean {
    return !this.uploads.isEmpty;
  }

  /** Whether writes wait to be proposed. */
  get hasQueue(): boolean {
    return this.queue.length > 0;
  }

  add(write: PendingWrite): void {
    if (!this.uploads.maybeAdd(write)) this.queue.push(write);
  }

  /** Ahead of those that wait. */
  addFirst(write: PendingWrite): void {
    this.queue.unshift(write);
  }

  /** Whether something is proposed in this term that is not applied yet. */
  get isInProgress(): boolean {
    if (this.proposed.size > 0) return true;
    return [...this.awaited.values()].some((entries) => entries.some(({ term }) => term === this.noted.era));
  }

  /** Nothing is proposed behind the deletes of a long script until they are applied: reads would have to wait for it, and so for them. */
  get isHeldUp(): boolean {
    return (this.isLastLong &&= this.isInProgress);
  }

  /** Takes back everything that has not been handed out as a proposal. */
  takeQueue(): PendingWrite[] {
    const { queue } = this;
    this.queue = [];
    return [...queue, ...this.uploads.takeAll()];
  }

  /** The proposals of this turn. `header` gives what the leader has to say with each; it is asked only if there is one. */
  takeProposals(header: () => BatchHeader): Proposal[] {
    const proposals: Proposal[] = [];
    let batch: PendingWrite[] = [];
    let batchBytes = 0;
    const cut = (): void => {
      if (batch.length === 0) return;
      const ticket = this.nextTicket++;
      for (const write of batch) write.mayHaveApplied = true;
      this.proposed.set(ticket, { writes: batch });
      const writes = batch.map(({ request }) => this.asLogged(this.noted.settle(request)));
      proposals.push({ ticket, data: encodeWriteBatch({ writes, ...header() }) });
      batch = [];
      batchBytes = 0;
    };
    const queue = this.queue.splice(0);
    for (const [place, write] of queue.entries()) {
      if (write.settled) continue;
      const { request } = write;
      const bytes = requestBytes(request) + WRITE_OVERHEAD_BYTES;
      this.isLastLong = request.type === 'transaction' && request.lastDeletes !== undefined;
      if (this.isLastLong || batchBytes + bytes > LIMITS.maxAppendBytes) cut();
      batch.push(write);
      batchBytes += bytes;
      if (!this.isLastLong) continue;
      cut();
      this.queue = queue.slice(place + 1);
      return proposals;
    }
    cut();
    for (let step = this.uploads.next(); step !== undefined; step = this.uploads.next()) {
      const ticket = this.nextTicket++;
      this.proposed.set(ticket, proposedBy(step));
      proposals.push({ ticket, data: encodeWriteBatch({ ...header(), writes: [this.settled(step.write)] }) });
    }
    return proposals;
  }

  private asLogged(write: WriteRequest): WriteRequest {
    return write.type === 'flush' ? write : this.pack(write);
  }

  private settled(write: LoggedWrite): LoggedWrite {
    return write.type === 'finish' ? { ...write, write: this.noted.settle(write.write) } : write;
  }

  /** A proposal of which nobody waits to hear: it moves the log's time on, and says what the leader has to say. */
  proposeUpkeep(header: BatchHeader, writes: readonly LoggedWrite[] = []): Proposal {
    const ticket = this.nextTicket++;
    this.proposed.set(ticket, { writes: [] });
    return { ticket, data: encodeWriteBatch({ ...header, writes }) };
  }

  onProposed(ticket: number, index: number, term: number): void {
    const proposed = this.proposed.get(ticket);
    this.proposed.delete(ticket);
    if (proposed === undefined || (proposed.writes.length === 0 && proposed.step?.type !== 'piece')) return;
    const others = this.awaited.get(index);
    if (others === undefined) this.awaited.set(index, [{ term, ...proposed }]);
    else others.push({ term, ...proposed });
  }

  /** The writes of a proposal that was not made, for another try. Each is definitely not done. */
  onNotProposed(ticket: number, reason: DropReason): readonly PendingWrite[] {
    const { writes: batch = [], step } = this.proposed.get(ticket) ?? {};
    this.proposed.delete(ticket);
    for (const write of batch) write.mayHaveApplied = false;
    if (step !== undefined) {
      if (reason !== 'uncommitted-limit') return this.uploads.onRefused(step);
      this.uploads.onHeldUp(step);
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
      entry.writes.forEach((write, position) => {
        const reply = replies[position];
        if (entry.term !== term || reply === undefined) return write.failed(lostLeadership());
        this.onDone?.(write.request, reply);
        write.done(reply);
      });
    }
    this.awaited.delete(index);
  }

  /** State up to `index` came as a snapshot: what became of the entries in it cannot be told. */
  onRestored(index: number): void {
    for (const [at, entries] of this.awaited) {
      if (at > index) continue;
      this.awaited.delete(at);
      for (const { step } of entries) if (step?.type === 'piece') this.onPieceApplied(step, false, undefined);
      for (const write of entries.flatMap(({ writes }) => writes)) {
        write.failed(new DcacheError('OUTCOME_UNKNOWN', 'this node fell behind while the write was in flight'));
      }
    }
  }

  /** @param isOurs it is the piece that was applied there. @param reply why it was refused, if it was. */
  private onPieceApplied(
    { upload, bytes }: Extract<UploadStep, { type: 'piece' }>,
    isOurs: boolean,
    reply: WriteReply | undefined,
  ): void {
    if (isOurs && reply === undefined) this.uploads.onApplied(upload, bytes);
    else if (this.uploads.giveUp(upload)) {
      if (reply !== undefined && isOurs) upload.pending.done(reply);
      else upload.pending.failed(lostLeadership());
    }
  }
}

function proposedBy(step: UploadStep): Proposed {
  switch (step.type) {
    case 'piece':
      return { writes: [], step };
    case 'finish':
      step.upload.pending.mayHaveApplied = true;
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
