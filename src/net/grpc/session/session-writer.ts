/**
 * Writes the messages of one Session stream: batches of requests, grants, cancellations, and the pieces of large values
 * (value-pieces.ts). It sends one piece at a time between batches, so that large values block nothing.
 */
import type { ClientDuplexStream } from '@grpc/grpc-js';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { OutgoingValues } from '../../protocols/pieces/value-pieces.js';
import type { KvRequest as WireKvRequest, SessionRequest, SessionResponse } from '../generated/dcache/v1/kv.js';

export type Stream = ClientDuplexStream<SessionRequest, SessionResponse>;

export interface SessionWriterDeps {
  readonly stream: Stream;
  /** The intended cluster, which only the first message names. */
  readonly clusterId: string;
  /** Called when the stream accepts batches again. */
  onDrain(): void;
  /** Called before the last piece of that request's value is written. */
  onLastPiece(id: number): void;
}

export class SessionWriter {
  readonly outgoing = new OutgoingValues();
  /** Whether further batches must wait for `onDrain`. Callers only read it. */
  isBlocked = false;
  private readonly deps: SessionWriterDeps;
  /** The ids of values that the node may send, and of requests that it should discard. */
  private readonly grants: number[] = [];
  private readonly givenUp: number[] = [];
  private clusterIdToSend: string;
  private isSendingPiece = false;
  private isClosed = false;

  constructor(deps: SessionWriterDeps) {
    this.deps = deps;
    this.clusterIdToSend = deps.clusterId;
  }

  /** Lets the node send the large value of a reply, with the next message. */
  grant(id: number): void {
    this.grants.push(id);
  }

  /** Tells the node to discard a request, with the next message. */
  cancel(id: number): void {
    this.givenUp.push(id);
  }

  writeBatch(requests: WireKvRequest[]): void {
    if (requests.length === 0 || this.write(requests)) return;
    this.isBlocked = true;
    this.deps.stream.once('drain', () => {
      this.isBlocked = false;
      this.deps.onDrain();
    });
  }

  /** Writes the grants and cancellations that no batch has carried, and the next piece. */
  flush(): void {
    if (!this.isClosed && this.grants.length + this.givenUp.length > 0) this.write([]);
    this.writePieces();
  }

  /** The next piece follows once the stream has accepted this one, after anything written meanwhile. */
  writePieces(): void {
    if (this.isSendingPiece || this.isClosed) return;
    const piece = this.outgoing.next();
    if (piece === undefined) return;
    const { id, data } = piece;
    if (piece.isLast) this.deps.onLastPiece(id);
    this.isSendingPiece = true;
    const pieces = [{ id, data, givenUp: false }];
    this.deps.stream.write({ requests: [], pieces, grants: [], takesPieces: true, clusterId: '' }, () => {
      this.isSendingPiece = false;
      this.writePieces();
    });
  }

  /** Stops writing. The owner ends the stream. */
  close(): void {
    this.isClosed = true;
  }

  /** Writes the requests together with pending grants and cancellations. Returns false on backpressure. */
  private write(requests: WireKvRequest[]): boolean {
    const pieces = this.givenUp.splice(0).map((id) => ({ id, data: EMPTY_BYTES, givenUp: true }));
    const clusterId = this.clusterIdToSend;
    this.clusterIdToSend = '';
    return this.deps.stream.write({ requests, pieces, grants: this.grants.splice(0), takesPieces: true, clusterId });
  }
}
