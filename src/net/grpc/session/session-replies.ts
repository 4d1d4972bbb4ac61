/**
 * Collects a node's output on one Session during an event-loop iteration and writes it in batches of bounded size.
 * Large reply values are sent in between, one piece at a time, once the client has granted them.
 *
 * A client that does not read applies backpressure: nothing more is written, and this object's owner stops reading
 * requests.
 */
import type { WorkingMemory } from '../../../service/working-memory.js';
import { LIMITS } from '../../../base/limits.js';
import { eventLoopScheduler } from '../../../base/scheduling/scheduler.js';
import type { KvReply } from '../../../protocol/replies.js';
import { deferredFlush } from '../../link/deferred-flush.js';
import { CLIENT_LINK_VERSION } from '../../protocols/forwarding/kv-frames.js';
import { splitReply } from '../../protocols/pieces/large-replies.js';
import { StalledValues } from '../../protocols/pieces/stalled-values.js';
import { DOWNLOAD_GRACE_MS, OutgoingValues, type TakenPiece } from '../../protocols/pieces/value-pieces.js';
import type { KvReply as WireKvReply, SessionResponse } from '../generated/dcache/v1/kv.js';
import { writeReply, type WireReply, writeError } from './kv-replies.js';
import { encodeEach } from '../../link/encode-each.js';
import type { InternalErrors } from '../../../service/containment/internal-errors.js';

/** The size of a reply's numbers, flags and lengths. */
const REPLY_OVERHEAD_BYTES = 32;

export const EMPTY_RESPONSE: SessionResponse = {
  replies: [],
  topology: undefined,
  closing: false,
  pieces: [],
  grants: [],
  pieceBytes: 0,
  largeValueBytes: 0,
  forwardingPort: undefined,
  linkVersion: 0,
};

/** The writable side of the stream. */
export interface SessionSink {
  write(message: SessionResponse, onHandled?: () => void): boolean;
  once(event: 'drain', listener: () => void): unknown;
}

/** Returns a serializer that replaces a reply that cannot be encoded by an error, because grpc-js would end the stream. */
export function withEncodableReplies(
  serialize: (batch: SessionResponse) => Buffer,
  errors: InternalErrors,
): (batch: SessionResponse) => Buffer {
  return (batch) =>
    encodeEach(
      batch.replies,
      (replies) => serialize({ ...batch, replies: [...replies] }),
      ({ id, reply }, error) => [
        { id, reply: writeError(errors.failureOf(error, reply?.$case !== 'get')), valueBytes: 0 },
      ],
    );
}

export class SessionReplies {
  private readonly sink: SessionSink;
  private readonly takeTopology: () => SessionResponse['topology'];
  private readonly onFlushed: () => void;
  private readonly onInternalError: (error: unknown) => void;
  private readonly forwardingPort: SessionResponse['forwardingPort'];
  private replies: WireKvReply[] = [];
  private grants: number[] = [];
  private readonly values = new OutgoingValues();
  private readonly stalled: StalledValues;
  private readonly timers = new Map<number, NodeJS.Timeout>();
  private isFirst = true;
  private blocked = false;
  /** The piece that the stream has not accepted yet. */
  private sending: TakenPiece | undefined;
  private isDropping = false;
  private closed = false;

  /**
   * @param takeTopology Returns the topology to send with the next batch, or undefined if it has not changed.
   * @param onFlushed Called after each flush.
   * @param forwardingPort Announced in the first message.
   */
  constructor(
    sink: SessionSink,
    memory: WorkingMemory,
    takeTopology: () => SessionResponse['topology'],
    onFlushed: () => void,
    onInternalError: (error: unknown) => void,
    forwardingPort: SessionResponse['forwardingPort'],
  ) {
    this.sink = sink;
    this.stalled = new StalledValues({
      values: this.values,
      memory,
      scheduler: eventLoopScheduler,
      onRefused: (id, error) => {
        // The request has already ended, and only its last piece keeps the value.
        if (this.isDropping && this.sending?.id === id) return;
        this.drop(id);
        this.addError(id, writeError(error));
      },
    });
    this.takeTopology = takeTopology;
    this.onFlushed = onFlushed;
    this.onInternalError = onInternalError;
    this.forwardingPort = forwardingPort;
  }

  get isBlocked(): boolean {
    return this.blocked;
  }

  /** Whether everything has been written. */
  get isEmpty(): boolean {
    return this.replies.length === 0 && this.values.count === 0;
  }

  addError(id: number, reply: WireReply): void {
    this.push({ id, reply, valueBytes: 0 });
  }

  /**
   * Queues a reply and takes ownership of it and its value.
   * @param inPieces Whether the client accepts large values in pieces. A pinned value is always sent in pieces.
   * @param timeLeftMs The time that the client has left to receive it.
   */
  add(id: number, reply: KvReply, inPieces: boolean, timeLeftMs: number): void {
    const isWhole = !inPieces && reply.type !== 'pinned';
    const { reply: rest, value } = isWhole ? { reply, value: undefined } : splitReply(reply);
    if (value !== undefined) {
      this.values.announce(id, value);
      this.stalled.watch();
      const letGo = (): void => this.drop(id);
      this.timers.set(id, setTimeout(letGo, timeLeftMs + DOWNLOAD_GRACE_MS));
    }
    this.push({ id, reply: writeReply(rest), valueBytes: value?.bytes ?? 0 });
  }

  /** Tells the client that it may send the value that this request announced. */
  addGrant(id: number): void {
    this.grants.push(id);
    this.flushLater();
  }

  /** Handles the client's grant for the value of that reply. */
  onGranted(id: number): void {
    this.values.grant(id);
    this.writePieces();
  }

  /** Drops the value of a reply that the client no longer wants. */
  drop(id: number): void {
    this.cancelTimer(id);
    if (this.sending?.id === id && this.sending.isBorrowed) this.isDropping = true;
    else this.values.drop(id);
    this.flushLater();
  }

  /** Releases everything. */
  close(): void {
    this.closed = true;
    this.replies = [];
    this.values.dropAll();
    this.stalled.stop();
    for (const timer of this.timers.values()) clearTimeout(timer);
    this.timers.clear();
  }

  readonly flushLater = deferredFlush(setImmediate, () => this.flush());

  private push(reply: WireKvReply): void {
    this.replies.push(reply);
    this.flushLater();
  }

  private flush(): void {
    try {
      let topology = this.closed || this.blocked ? undefined : this.takeTopology();
      while (
        !this.closed &&
        !this.blocked &&
        (this.replies.length + this.grants.length > 0 || topology !== undefined)
      ) {
        this.writeBatch(topology);
        topology = undefined;
      }
      this.writePieces();
      this.onFlushed();
    } catch (error) {
      this.onInternalError(error);
    }
  }

  private writeBatch(topology: SessionResponse['topology']): void {
    const { isFirst, forwardingPort } = this;
    this.isFirst = false;
    const { valuePieceBytes: pieceBytes, largeValueBytes } = LIMITS;
    const isAccepted = this.sink.write({
      ...EMPTY_RESPONSE,
      ...(isFirst
        ? { pieceBytes, largeValueBytes, forwardingPort, linkVersion: CLIENT_LINK_VERSION, linkTransfers: true }
        : {}),
      replies: this.takeBatch(),
      topology,
      grants: this.grants.splice(0),
    });
    if (isAccepted) return;
    this.blocked = true;
    this.sink.once('drain', () => {
      this.blocked = false;
      this.flush();
    });
  }

  private takeBatch(): WireKvReply[] {
    let bytes = 0;
    const end = this.replies.findIndex(({ reply }, index) => {
      bytes += bytesOf(reply);
      return index > 0 && bytes > LIMITS.maxSessionBatchBytes;
    });
    return this.replies.splice(0, end < 0 ? this.replies.length : end);
  }

  /**
   * Writes one piece at a time. The next piece follows once the stream has accepted this one, after anything written
   * meanwhile.
   */
  private writePieces(): void {
    if (this.sending !== undefined || this.closed) return;
    const piece = this.values.next((id, error) => {
      this.cancelTimer(id);
      this.addError(id, writeError(error));
    });
    if (piece === undefined) return;
    const { id, data, isLast } = piece;
    this.sending = piece;
    if (isLast && !piece.isBorrowed) this.values.drop(id);
    this.isDropping = false;
    this.sink.write({ ...EMPTY_RESPONSE, pieces: [{ id, data, givenUp: false }] }, () => {
      this.sending = undefined;
      if (isLast || this.isDropping) this.drop(id);
      this.writePieces();
    });
  }

  private cancelTimer(id: number): void {
    clearTimeout(this.timers.get(id));
    this.timers.delete(id);
  }
}

/** Estimates the encoded size of a reply. */
function bytesOf(reply: WireReply | undefined): number {
  return REPLY_OVERHEAD_BYTES + (reply === undefined ? 0 : payloadBytes(reply));
}

function payloadBytes(reply: WireReply): number {
  switch (reply.$case) {
    case 'get':
      return reply.value.value.length;
    case 'set':
      return reply.value.oldValue.length;
    case 'scan':
      return reply.value.entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    case 'transaction':
      return reply.value.told?.length ?? 0;
    default:
      return 0;
  }
}
