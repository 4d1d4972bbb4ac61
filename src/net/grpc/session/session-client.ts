/**
 * Implements the client end of a Session stream to one node, used by the client library and for forwarding between
 * nodes. Requests of one event-loop iteration are sent together, or slightly later with others (batch-pacer.ts). The
 * stream is opened by the first request and reopened after it breaks.
 *
 * Outcomes: until all of a request has been written to a connected stream, it definitely has no effect (UNREACHABLE).
 * After that, a broken stream leaves a write's outcome unknown, unless the node announced beforehand that it would
 * process nothing more.
 *
 * Large values are sent and received in pieces (value-pieces.ts), one piece at a time between batches, so that they
 * block nothing. A request with a large value waits until the node's first message confirms that it accepts pieces.
 *
 * A node accepts a limited number of requests per session at a time (maxRequestsPerSession, maxAnnouncedBytes). Further
 * requests wait here in order until they time out.
 */
import type { Client, ClientDuplexStream, ClientUnaryCall } from '@grpc/grpc-js';
import type { WorkingMemory } from '../../../service/working-memory.js';
import type { DataPeer } from '../../../core/cluster/view.js';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import { asDcacheError, DcacheError, internalFailure, type ErrorCode } from '../../../base/errors.js';
import { isNodeId } from '../../../base/ids.js';
import { LIMITS } from '../../../base/limits.js';
import type { WriteId } from '../../../protocol/write-ids.js';
import type { KvReply } from '../../../protocol/replies.js';
import { requestBytes } from '../../../protocol/request-sizes.js';
import type { KvRequest } from '../../../protocol/requests.js';
import { isStaged } from '../../../protocol/programs.js';
import { onAbort } from '../../../platform/system/abort-listeners.js';
import { nowMs, realScheduler, setImmediate } from '../../../platform/system/real-timers.js';
import type { Topology } from '../../../service/topology.js';
import { deferredFlush } from '../../link/deferred-flush.js';
import { abortError, brokenError, timeoutError } from '../../link/request-outcomes.js';
import { GRACE_MS, type RpcCall, RpcChannel, leftMs } from '../../link/rpc-channel.js';
import { CLIENT_LINK_VERSION } from '../../protocols/forwarding/kv-frames.js';
import { Downloads } from '../../protocols/pieces/downloads.js';
import { stripValue, streamedValueOf } from '../../protocols/pieces/large-requests.js';
import { OutgoingValues } from '../../protocols/pieces/value-pieces.js';
import { type Dialer, PLAIN } from '../../security/dialer.js';
import { awaitsHandshake, openChannel, UnresponsiveAddress, waitUntilReady } from '../channel.js';
import { type ClusterPin, FirstClusterPin, ForeignAddress } from '../cluster-pin.js';
import {
  KvDefinition,
  type KvReply as WireKvReply,
  type KvRequest as WireKvRequest,
  type SessionRequest,
  type SessionResponse,
} from '../generated/dcache/v1/kv.js';
import { serviceDefinition } from '../service-definition.js';
import { fromGrpcError, wasStreamRefused } from '../status.js';
import { BatchPacer } from './batch-pacer.js';
import { IdleProbe, sendProbe, type Health } from './idle-probe.js';
import { readReply } from './kv-replies.js';
import { writeRequest, encodedWriteId } from './kv-requests.js';
import { warnOfInternalError } from '../../link/client-warning.js';
import { encodeEach } from '../../link/encode-each.js';

const METHODS = serviceDefinition(KvDefinition);
/** The time after which the requests that wait for a handshake try another node. */
export const CONNECT_TIMEOUT_MS = 1_000;

/** The errors with which a node refuses a session: the password is wrong, or cannot be checked right now. */
const HANDSHAKE_REFUSALS: ReadonlySet<ErrorCode> = new Set(['NOT_AUTHENTICATED', 'OVERLOADED', 'NO_LEADER']);

type Stream = ClientDuplexStream<SessionRequest, SessionResponse>;

interface PendingCall extends RpcCall {
  readonly request: KvRequest;
  readonly timeoutMs: number;
  /** The start time on the clock of real-timers.ts, which all times in this file use. */
  readonly startedAtMs: number;
  readonly forwarded: boolean;
  /** Whether the entire request has been written to a connected stream, so that the node may execute it. */
  mayHaveApplied: boolean;
  /** The pacer batch in which the request was sent in full, or 0 if none. */
  batch: number;
  /** Whether the request has been announced on the stream and its large value is still to be sent. */
  announced: boolean;
  /** The size of the request's large value, counted from when it leaves `largeQueue` until `releaseLarge`. */
  largeBytes: number;
  readonly resolve: (reply: KvReply) => void;
  readonly reject: (error: DcacheError) => void;
  readonly removeAbortListener: (() => void) | undefined;
}

export class SessionClient {
  readonly address: string;
  /** If set, requests with IDs wait for the node's first message, and this decides whether each ID is sent. */
  negotiateId: ((request: KvRequest, id: WriteId) => boolean) | undefined;
  /** Called when the node first responds on a stream, and when that stream ends. */
  onConnectionChange: ((isConnected: boolean) => void) | undefined;
  /** Decides whether a handshake outlasts another connect timeout, given whether TCP has connected. */
  keepsHandshake: ((timeouts: number, isAccepted: boolean) => boolean) | undefined;
  /** Called each time that it does. */
  onSlowHandshake: (() => void) | undefined;
  /** The shortest time in which the node has answered anything on this connection. Callers only read it. */
  roundTripMs = 0;
  private readonly calls = new RpcChannel<PendingCall>({
    scheduler: realScheduler,
    sweepMs: 20,
    reusesIds: false,
    onTimeout: (open) => this.fail(open, this.timeoutOf(open)),
  });
  private queue: PendingCall[] = [];
  /**
   * Requests with large values. They wait until the node has said whether it accepts pieces, and then until they fit
   * the budget.
   */
  private largeQueue: PendingCall[] = [];
  /** The number of requests in `calls` that the node may know of; at most maxRequestsPerSession. */
  private sentRequests = 0;
  /** The sum of `largeBytes` over all requests; at most maxAnnouncedBytes, unless it is a single value. */
  private largeBytes = 0;
  /** The time of the last message from the node. */
  private receivedAtMs = -Infinity;
  private readonly outgoing = new OutgoingValues();
  private readonly downloads: Downloads;
  /** The ids of values that the node may send, and of requests that it should discard. */
  private grants: number[] = [];
  private givenUp: number[] = [];
  /** The piece size that the node accepts, or 0 if it accepts no pieces. Undefined until the node has reported it. */
  private pieceBytes: number | undefined;
  private sendingPiece = false;
  private peer: DataPeer | undefined;
  private linkVersion = 0;
  private client: Client | undefined;
  private stream: Stream | undefined;
  /** The idle-connection check of the current stream. */
  private idleProbe: IdleProbe | undefined;
  private probeCall: ClientUnaryCall | undefined;
  private connecting: Promise<void> | undefined;
  private blocked = false;
  private readonly flushLater = deferredFlush(setImmediate, () => this.flush());
  private readonly pacer = new BatchPacer(() => {
    if (this.stream !== undefined) this.writeQueue(this.stream);
  });
  private closed = false;
  private readonly onTopology: (topology: Topology) => void;
  private readonly pin: ClusterPin;
  private readonly dialer: Dialer;
  /** The cluster id to send, which only the first message of a stream carries. */
  private clusterIdToSend = '';

  /** A node replaces it. */
  onInternalError = warnOfInternalError;

  /**
   * @param address The host:port of a client port. The constructor does not connect.
   * @param onTopology Called when the node reports where requests can be sent.
   * @param memory Bounds the memory for large values in replies. Without it they are all accepted as they arrive.
   * @param pin Identifies the intended cluster, whichever node responds at the address.
   */
  constructor(
    address: string,
    onTopology: (topology: Topology) => void = () => undefined,
    memory?: WorkingMemory,
    pin: ClusterPin = new FirstClusterPin(),
    dialer: Dialer = PLAIN,
  ) {
    this.dialer = dialer;
    this.address = address;
    this.onTopology = onTopology;
    this.pin = pin;
    this.downloads = new Downloads(memory, (id) => {
      this.grants.push(id);
      this.flushLater();
    });
  }

  /** The number of requests awaiting a reply. */
  get pending(): number {
    return this.calls.pending;
  }

  /**
   * Sends a request. Rejects with a DcacheError whose `outcome` says whether the request may have had an effect.
   * @param request A valid request, which is handed over.
   * @param forwarded Tells the node to handle the request itself or refuse it.
   */
  execute(request: KvRequest, timeoutMs: number, forwarded: boolean, signal?: AbortSignal): Promise<KvReply> {
    return new Promise((resolve, reject) => this.send(request, timeoutMs, forwarded, signal, resolve, reject));
  }

  /**
   * Works like `execute`, for callers that create their own promise. Calls exactly one of the two callbacks once,
   * possibly before returning.
   */
  send(
    request: KvRequest,
    timeoutMs: number,
    forwarded: boolean,
    signal: AbortSignal | undefined,
    resolve: (reply: KvReply) => void,
    reject: (error: DcacheError) => void,
  ): void {
    if (this.closed) return reject(new DcacheError('SHUTTING_DOWN', 'the client is closed'));
    if (signal?.aborted === true) return reject(abortError({ request, mayHaveApplied: false }));
    const startedAtMs = nowMs();
    const open: PendingCall = {
      id: 0,
      sequence: 0,
      request,
      timeoutMs,
      startedAtMs,
      deadlineMs: startedAtMs + timeoutMs + GRACE_MS,
      forwarded,
      mayHaveApplied: false,
      batch: 0,
      announced: false,
      largeBytes: 0,
      resolve,
      reject,
      removeAbortListener: signal && onAbort(signal, () => this.fail(open, abortError(open))),
    };
    this.calls.add(open);
    if (streamedValueOf(request) === undefined) this.queue.push(open);
    else this.largeQueue.push(open);
    this.flushLater();
  }

  /** Whether a request would be sent immediately. */
  get isConnected(): boolean {
    return this.stream !== undefined;
  }

  get isHandshaking(): boolean {
    return this.connecting !== undefined && this.client !== undefined && this.stream === undefined;
  }

  /** Whether the node has sent its first message on this stream. */
  get hasResponded(): boolean {
    return this.stream !== undefined && this.pieceBytes !== undefined;
  }

  /** Checks whether the node responds. Returns false if there is no connection to check. */
  probe(onEnded: (health: Health) => void): boolean {
    if (this.client === undefined || this.stream === undefined) return false;
    this.probeCall = sendProbe(this.client, (health) => {
      this.probeCall = undefined;
      onEnded(health);
    });
    return true;
  }

  /** The peer node, if it has announced on this stream that it accepts forwarding links. */
  get linkPeer(): DataPeer | undefined {
    return this.stream === undefined ? undefined : this.peer;
  }

  /** Whether the node has announced on this stream that it accepts client links of this version. */
  get acceptsLinks(): boolean {
    return this.stream !== undefined && this.linkVersion === CLIENT_LINK_VERSION;
  }

  /** Connects ahead of the first request. Never rejects; `isConnected` shows whether it succeeded. */
  async prepare(): Promise<void> {
    if (this.stream === undefined && !this.closed) await (this.connecting ??= this.connect());
  }

  /** Fails the requests in flight and closes the connection. */
  close(): void {
    this.closed = true;
    const { client, stream, hasResponded } = this;
    if (hasResponded) this.onConnectionChange?.(false);
    this.client = undefined;
    this.stream = undefined;
    this.queue = [];
    this.largeQueue = [];
    for (const open of this.calls.select()) this.fail(open, brokenError(open, 'the client was closed'));
    // A silent node would never end its calls, which keep the process alive.
    if (this.probeCall === undefined && hasResponded) stream?.end();
    else stream?.cancel();
    this.probeCall?.cancel();
    client?.close();
  }

  private flush(): void {
    if (this.stream === undefined) {
      if (this.queue.length + this.largeQueue.length > 0) this.connecting ??= this.connect();
      return;
    }
    if (this.sentRequests === 0 && this.idleProbe?.isSuspect() === true) return;
    if (this.pieceBytes !== undefined && this.largeQueue.length > 0) this.admitLarge();
    if (this.queue.length > 0 && this.pacer.maySend(Math.min(this.queue.length, this.freeSlots)))
      this.writeQueue(this.stream);
    if (this.grants.length + this.givenUp.length > 0) this.write(this.stream, []);
    this.writePieces(this.stream);
  }

  /** The number of further requests that may be sent to the node. */
  private get freeSlots(): number {
    return LIMITS.maxRequestsPerSession - this.sentRequests;
  }

  /** Moves as many requests with large values to the main queue as the budget allows. */
  private admitLarge(): void {
    let taken = 0;
    for (const next of this.largeQueue) {
      const bytes = streamedValueOf(next.request)?.length ?? 0;
      if (this.largeBytes > 0 && this.largeBytes + bytes > LIMITS.maxAnnouncedBytes) break;
      taken++;
      if (!this.calls.isPending(next)) continue;
      next.largeBytes = bytes;
      this.largeBytes += bytes;
      this.queue.push(next);
    }
    this.largeQueue.splice(0, taken);
  }

  private get isNegotiating(): boolean {
    if (this.pieceBytes !== undefined || this.negotiateId === undefined) return false;
    return this.queue.some(({ request }) => request.writeId !== undefined);
  }

  private idOf(request: KvRequest): Uint8Array | undefined {
    return request.writeId && this.negotiateId?.(request, request.writeId) !== false
      ? encodedWriteId(request)
      : undefined;
  }

  private writeQueue(stream: Stream): void {
    if (this.isNegotiating) return;
    while (this.queue.length > 0 && !this.blocked && this.freeSlots > 0) this.writeBatch(stream);
  }

  private writeBatch(stream: Stream): void {
    const batch: WireKvRequest[] = [];
    let bytes = 0;
    let taken = 0;
    this.pacer.beginBatch();
    for (const next of this.queue) {
      const size = requestBytes(next.request);
      if (this.freeSlots === 0 || (batch.length > 0 && bytes + size > LIMITS.maxSessionBatchBytes)) break;
      taken++;
      if (!this.calls.isPending(next)) continue;
      const value = streamedValueOf(next.request);
      bytes += size - (value?.length ?? 0);
      this.sentRequests++;
      batch.push(value === undefined ? this.expose(next) : this.announce(next, value));
    }
    if (taken === this.queue.length) this.queue = [];
    else this.queue.splice(0, taken);
    if (batch.length === 0 || this.write(stream, batch)) return;
    this.blocked = true;
    stream.once('drain', () => {
      this.blocked = false;
      this.flush();
    });
  }

  private expose(open: PendingCall): WireKvRequest {
    open.mayHaveApplied = true;
    open.batch = this.pacer.add();
    const { id, forwarded, request } = open;
    return {
      id,
      timeoutMs: leftMs(open, nowMs()),
      forwarded,
      request: writeRequest(request),
      valueBytes: 0,
      writeId: this.idOf(request),
    };
  }

  private announce(open: PendingCall, value: Uint8Array): WireKvRequest {
    open.announced = true;
    const { id, timeoutMs, forwarded, request } = open;
    this.outgoing.announce(id, { parts: [value], bytes: value.length, release: () => undefined });
    return {
      id,
      timeoutMs,
      forwarded,
      request: writeRequest(stripValue(request)),
      valueBytes: value.length,
      writeId: this.idOf(request),
    };
  }

  /** Writes the requests together with pending grants and cancellations. Returns false on backpressure. */
  private write(stream: Stream, requests: WireKvRequest[]): boolean {
    const pieces = this.givenUp.splice(0).map((id) => ({ id, data: EMPTY_BYTES, givenUp: true }));
    const clusterId = this.clusterIdToSend;
    this.clusterIdToSend = '';
    return stream.write({ requests, pieces, grants: this.grants.splice(0), takesPieces: true, clusterId });
  }

  /**
   * Writes one piece at a time. The next piece follows once the stream has accepted this one, after anything written
   * meanwhile.
   */
  private writePieces(stream: Stream): void {
    if (this.sendingPiece || this.stream !== stream) return;
    const piece = this.outgoing.next();
    if (piece === undefined) return;
    const open = this.calls.get(piece.id);
    if (piece.isLast && open !== undefined) {
      open.mayHaveApplied = true;
      // A staged batch may run for minutes, and other large values must pass meanwhile.
      if (isStaged(open.request)) this.releaseLarge(open);
    }
    const { id, data } = piece;
    this.sendingPiece = true;
    const pieces = [{ id, data, givenUp: false }];
    stream.write({ requests: [], pieces, grants: [], takesPieces: true, clusterId: '' }, () => {
      if (this.stream !== stream) return;
      this.sendingPiece = false;
      this.writePieces(stream);
    });
  }

  /** Connects and opens the stream. Never rejects. */
  private async connect(): Promise<void> {
    const client = (this.client ??= openChannel(this.address, LIMITS.maxClientMessageBytes, this.dialer));
    try {
      const startedAtMs = nowMs();
      await this.untilReady(client);
      this.roundTripMs = nowMs() - startedAtMs;
      if (this.client === client) this.openStream(client);
    } catch (error) {
      const failure = asDcacheError(error);
      if (this.client === client) this.client = undefined;
      client.close();
      this.failWaiting(failure);
    } finally {
      this.connecting = undefined;
    }
    this.flush();
  }

  /** Each timeout fails the waiting requests, so that they can go elsewhere. */
  private async untilReady(client: Client): Promise<void> {
    for (let timeouts = 0; ; timeouts++) {
      try {
        return await waitUntilReady(client, this.address, CONNECT_TIMEOUT_MS);
      } catch (error) {
        if (!(error instanceof UnresponsiveAddress) || !this.keepsHandshake?.(timeouts, awaitsHandshake(client)))
          throw error;
        this.failWaiting(error);
        this.onSlowHandshake?.();
      }
    }
  }

  /** Leaves out a request that cannot be encoded, because grpc-js would end the stream. */
  private readonly serialize = (batch: SessionRequest): Buffer =>
    encodeEach(
      batch.requests,
      (requests) => METHODS.session.requestSerialize({ ...batch, requests: [...requests] }),
      ({ id }, error) => {
        this.onInternalError(error);
        const open = this.calls.get(id);
        if (open !== undefined) this.fail(open, internalFailure(false));
        return [];
      },
    );

  private openStream(client: Client): void {
    const { path, responseDeserialize } = METHODS.session;
    const stream = client.makeBidiStreamRequest(path, this.serialize, responseDeserialize);
    this.stream = stream;
    this.clusterIdToSend = this.pin.id;
    this.blocked = false;
    this.sendingPiece = false;
    this.pieceBytes = undefined;
    this.peer = undefined;
    this.linkVersion = 0;
    const idleProbe = new IdleProbe(client, (stands) => {
      if (stands) this.flush();
      else this.leave(stream, new DcacheError('UNREACHABLE', `${this.address} stopped responding`));
    });
    this.idleProbe = idleProbe;
    let hasResponse = false;
    const openedAtMs = nowMs();
    stream.on('data', (batch: SessionResponse) => {
      idleProbe.onReceived();
      this.calls.onRead();
      this.receivedAtMs = nowMs();
      this.roundTripMs = Math.min(this.roundTripMs, this.receivedAtMs - openedAtMs);
      if (this.stream === stream && !this.pin.accepts(batch.topology?.clusterId ?? ''))
        return this.onForeignCluster(stream);
      if (this.stream === stream && !hasResponse) this.onFirstResponse(batch);
      hasResponse = true;
      if (batch.topology !== undefined) this.onTopology(batch.topology);
      for (const reply of batch.replies) this.onReply(reply);
      if (this.queue.length > 0) this.flushLater();
      for (const { id, data } of batch.pieces) this.onPiece(id, data);
      for (const id of batch.grants) this.outgoing.grant(id);
      if (batch.grants.length > 0 && this.stream === stream) this.writePieces(stream);
      if (batch.closing) this.onClosing(stream);
    });
    stream.on('error', (error) => {
      const failure = fromGrpcError(error, this.address);
      const { code, message } = failure;
      if (code === 'WRONG_CLUSTER') return this.onForeignCluster(stream);
      if (!hasResponse && HANDSHAKE_REFUSALS.has(code)) return this.onStreamRejected(stream, failure);
      if (!hasResponse && wasStreamRefused(error))
        this.dropStream(stream, () => new DcacheError('UNREACHABLE', message));
      else this.onBroken(stream, message);
    });
    stream.on('end', () => this.onBroken(stream, `${this.address} closed the session`));
  }

  /** Called when the node has rejected the stream without processing any request. */
  private onStreamRejected(stream: Stream, failure: DcacheError): void {
    if (this.stream !== stream) return;
    this.dropStream(stream, () => failure);
    this.failWaiting(failure);
  }

  /**
   * Called when the address belongs to another cluster. Nothing was executed, because the first message named the
   * intended cluster.
   */
  private onForeignCluster(stream: Stream): void {
    if (this.stream !== stream) return;
    const error = new ForeignAddress(this.address, this.pin.id);
    this.leave(stream, error);
    this.failWaiting(error);
  }

  /** Abandons the stream and its connection. The next request to this address opens a new one. */
  private leave(stream: Stream, error: DcacheError): void {
    if (this.stream !== stream) return;
    this.dropStream(stream, () => error);
    stream.cancel();
    this.client?.close();
    this.client = undefined;
  }

  private onFirstResponse({ pieceBytes, forwardingPort, linkVersion }: SessionResponse): void {
    this.pieceBytes = pieceBytes;
    this.linkVersion = linkVersion;
    this.onConnectionChange?.(true);
    const { nodeId = '', address: dataAddress = '' } = forwardingPort ?? {};
    if (isNodeId(nodeId)) this.peer = { nodeId, dataAddress };
    if (this.largeQueue.length > 0) this.flushLater();
  }

  private onReply({ id, reply, valueBytes }: WireKvReply): void {
    const open = this.calls.get(id);
    if (open === undefined) {
      if (valueBytes > 0) this.cancel(id); // The request has already timed out.
      return;
    }
    this.roundTripMs = Math.min(this.roundTripMs, this.receivedAtMs - open.startedAtMs);
    try {
      const answer = readReply(reply);
      if (valueBytes > 0) this.downloads.announce(id, answer, valueBytes, open.request);
      else if (this.settle(open)) open.resolve(answer);
    } catch (error) {
      this.fail(open, asDcacheError(error));
    }
  }

  private onPiece(id: number, data: Uint8Array): void {
    const open = this.calls.get(id);
    if (open === undefined) return;
    try {
      const answer = this.downloads.onPiece(id, data);
      if (answer !== undefined && this.settle(open)) open.resolve(answer);
    } catch (error) {
      this.fail(open, asDcacheError(error));
    }
  }

  private onBroken(stream: Stream, reason: string): void {
    this.dropStream(stream, (open) => brokenError(open, reason));
  }

  /** Called when the node is shutting down and has answered every request that it executed. */
  private onClosing(stream: Stream): void {
    this.leave(stream, new DcacheError('SHUTTING_DOWN', `${this.address} is stopping; try another node`));
  }

  private dropStream(stream: Stream, errorFor: (open: PendingCall) => DcacheError): void {
    if (this.stream !== stream) return;
    if (this.hasResponded) this.onConnectionChange?.(false);
    this.stream = undefined;
    this.grants = [];
    this.givenUp = [];
    for (const open of this.calls.select()) {
      if (open.mayHaveApplied || open.announced) this.fail(open, errorFor(open));
    }
    // They would otherwise reconnect until their timeout to a node that ends every stream.
    if (this.isNegotiating) for (const open of this.queue.splice(0)) this.fail(open, errorFor(open));
    this.flushLater();
  }

  /** Fails the queued requests, none of which has been sent. */
  failWaiting(error: DcacheError): void {
    for (const open of [...this.queue.splice(0), ...this.largeQueue.splice(0)]) this.fail(open, error);
  }

  private fail(open: PendingCall, error: DcacheError): void {
    const isInProgress = this.downloads.has(open.id) || (open.announced && !open.mayHaveApplied);
    if (!this.settle(open)) return;
    if (isInProgress) this.cancel(open.id);
    open.reject(error);
  }

  private settle(open: PendingCall): boolean {
    open.removeAbortListener?.();
    if (open.announced) this.outgoing.drop(open.id);
    this.downloads.drop(open.id);
    if (!this.calls.finish(open)) return false;
    this.pacer.onSettled(open.batch);
    if (open.mayHaveApplied || open.announced) this.sentRequests--;
    this.releaseLarge(open);
    return true;
  }

  private releaseLarge(open: PendingCall): void {
    this.largeBytes -= open.largeBytes;
    if (this.largeQueue.length > 0 && open.largeBytes > 0) this.flushLater();
    open.largeBytes = 0;
  }

  /** Tells the node to discard a request that no caller waits for any more. */
  private cancel(id: number): void {
    if (this.stream === undefined) return;
    this.givenUp.push(id);
    this.flushLater();
  }

  private timeoutOf(open: PendingCall): DcacheError {
    const hasWaited = !open.mayHaveApplied && !open.announced && this.stream !== undefined;
    if (!hasWaited || this.receivedAtMs < open.startedAtMs) return timeoutError(open, this.address, open.timeoutMs);
    const others = `${this.sentRequests} requests to ${this.address} are in flight and ${this.queue.length} are queued`;
    return new DcacheError('OVERLOADED', `not sent within ${open.timeoutMs} ms: ${others}; reduce the concurrency`);
  }
}
