/**
 * This module paces the pieces of large values at either end of a link. It sends one per event-loop iteration, and only a
 * few ahead of the peer's acknowledgements, so that a small request never queues behind more than those.
 */
import { BufferPool, LINK_BUFFER_LIMITS } from '../../../base/buffer-pool.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import { deferredFlush } from '../../link/deferred-flush.js';
import { LinkFault, PAYLOAD_UNIT_BYTES } from '../../link/frame.js';
import type { Link } from '../../link/link.js';
import { OutgoingValues } from '../pieces/value-pieces.js';
import {
  decodeTransfer,
  encodeControl,
  encodePiece,
  PIECE_OFFSET,
  type TransferControl,
  type TransferMessage,
} from './transfer-frames.js';

const MAX_UNACKNOWLEDGED = 4;
const PIECE_END = PIECE_OFFSET + LIMITS.valuePieceBytes;

export interface PieceStreamDeps {
  readonly link: Link;
  readonly scheduler: Scheduler;
  readonly buffers: BufferPool | undefined;
  /** Receives all messages but grants and acknowledgements. A piece is borrowed. It throws if the message is invalid. */
  readonly onMessage: (message: TransferMessage) => void;
  /** Called when the last piece of a value is about to be passed to the link. */
  readonly onLastPiece: (id: number) => void;
  /** Called when the operating system has accepted all pieces that may be sent. */
  readonly onDrained?: () => void;
  /** Called for a stored value that cannot be sent. */
  readonly onUndecodable?: (id: number, error: DcacheError) => void;
}

export class PieceStream {
  /** Pieces are copied, so a value may be dropped at any time. */
  readonly outgoing = new OutgoingValues();
  private readonly deps: PieceStreamDeps;
  private readonly buffers: BufferPool;
  private unacknowledged = 0;
  /** Whether the operating system has yet to accept a piece. Callers only read it. */
  isSending = false;
  private readonly sendLater = deferredFlush(
    (task) => this.deps.scheduler.nextIteration(task),
    () => this.deps.link.guard(() => this.sendPiece()),
  );

  constructor(deps: PieceStreamDeps) {
    this.deps = deps;
    this.buffers = deps.buffers ?? new BufferPool(LINK_BUFFER_LIMITS);
  }

  /** Messages are not batched, so none can arrive after a later request that has the same id. */
  send(message: TransferControl): void {
    this.deps.link.send(encodeControl(message));
  }

  /** Borrows the payload. Throws LinkFault on invalid input. */
  onFrame(payload: Uint8Array): void {
    const message = decodeTransfer(payload);
    const { type, id } = message;
    if (type === 'piece') this.send({ type: 'ack', id });
    if (type === 'grant') this.outgoing.grant(id);
    else if (type !== 'ack') return this.deliver(message);
    else if (--this.unacknowledged < 0) throw new LinkFault('malformed', 'an acknowledgement without a piece');
    if (this.maySend) this.sendLater();
  }

  private deliver(message: TransferMessage): void {
    try {
      this.deps.onMessage(message);
    } catch (error) {
      throw error instanceof DcacheError ? new LinkFault('malformed', error.message) : error;
    }
  }

  private get maySend(): boolean {
    return (
      this.outgoing.hasGranted && !this.isSending && this.unacknowledged < MAX_UNACKNOWLEDGED && this.deps.link.isOpen
    );
  }

  private sendPiece(): void {
    const { deps, buffers, outgoing } = this;
    if (!this.maySend) return;
    const memory = buffers.take(PIECE_END + PAYLOAD_UNIT_BYTES);
    const piece = outgoing.next(deps.onUndecodable, memory.subarray(PIECE_OFFSET, PIECE_END));
    if (piece === undefined) return buffers.release(memory);
    this.unacknowledged++;
    this.isSending = true;
    if (piece.isLast) {
      outgoing.drop(piece.id);
      deps.onLastPiece(piece.id);
    }
    const onSent = (): void => {
      buffers.release(memory);
      this.isSending = false;
      if (this.maySend) this.sendLater();
      else deps.onDrained?.();
    };
    deps.link.send(encodePiece(memory, piece), () => deps.link.guard(onSent));
  }
}
