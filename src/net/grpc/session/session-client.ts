/**
 * Implements the client end of a Session stream to one node, used by the client library and for forwarding between
 * nodes. Requests of one event-loop iteration are sent together, or slightly later with others (batch-pacer.ts). The
 * stream is opened by the first request and reopened after it breaks.
 *
 * Outcomes: until all of a request has been written to a connected stream, it definitely has no effect (UNREACHABLE).
 * After that, a broken stream leaves a write's outcome unknown, unless the node announced beforehand that it would
 * process nothing more.
 *
 * Requests wait in session-queue.ts until the node has room for them, and session-writer.ts writes the messages.
 */
import type { Client, ClientUnaryCall } from '@grpc/grpc-js';
import type { WorkingMemory } from '../../../service/working-memory.js';
import type { DataPeer } from '../../../core/cluster/view.js';
import { asDcacheError, DcacheError, internalFailure, type ErrorCode } from '../../../base/errors.js';
import { isNodeId } from '../../../base/ids.js';
import { LIMITS } from '../../../base/limits.js';
import type { WriteId } from '../../../protocol/write-ids.js';
import { isStagedRead } from '../../../protocol/programs.js';
import type { KvReply } from '../../../protocol/replies.js';
import type { KvRequest } from '../../../protocol/requests.js';
import { isStaged, mayHaveEffect } from '../../../protocol/programs.js';
import { onAbort } from '../../../platform/system/abort-listeners.js';
import { nowMs, realScheduler, setImmediate } from '../../../platform/system/real-timers.js';
import type { Topology } from '../../../service/topology.js';
import { deferredFlush } from '../../link/deferred-flush.js';
import { abortError, brokenError, timeoutError } from '../../link/request-outcomes.js';
import { GRACE_MS, RpcChannel, leftMs } from '../../link/rpc-channel.js';
import { CLIENT_LINK_VERSION } from '../../protocols/forwarding/kv-frames.js';
import { Downloads } from '../../protocols/pieces/downloads.js';
import { stripValue, streamedValueOf } from '../../protocols/pieces/large-requests.js';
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
import { type PendingCall, SessionQueue } from './session-queue.js';
import { SessionWriter, type Stream } from './session-writer.js';
import { warnOfInternalError } from '../../link/client-warning.js';
import { encodeEach } from '../../link/encode-each.js';

const METHODS = serviceDefinition(KvDefinition);
/** The time after which the requests that wait for a handshake try another node. */
export const CONNECT_TIMEOUT_MS = 1_000;

/** The errors with which a node refuses a session: the password is wrong, or cannot be checked right now. */
const HANDSHAKE_REFUSALS: ReadonlySet<ErrorCode> = new Set(['NOT_AUTHENTICATED', 'OVERLOADED', 'NO_LEADER']);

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
  private readonly queue = new SessionQueue((open) => this.calls.isPending(open));
  /** The time of the last message from the node. */
  private receivedAtMs = -Infinity;
  private readonly downloads: Downloads;
  /** Whether the node has sent its first message on the latest stream. */
  private hasFirstResponse = false;
  private peer: DataPeer | undefined;
  private linkVersion = 0;
  private client: Client | undefined;
  /** These two are set together. */
  private stream: Stream | undefined;
  private writer: SessionWriter | undefined;
  /** The idle-connection check of the current stream. */
  private idleProbe: IdleProbe | undefined;
  private probeCall: ClientUnaryCall | undefined;
  private connecting: Promise<void> | undefined;
  private readonly flushLater = deferredFlush(setImmediate, () => this.guard(() => this.flush()));
  private readonly pacer = new BatchPacer(() => this.guard(() => this.writeQueue()));
  private closed = false;
  private readonly onTopology: (topology: Topology) => void;
  private readonly pin: ClusterPin;
  private readonly dialer: Dialer;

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
      this.writer?.grant(id);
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
    this.queue.add(open);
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
    return this.stream !== undefined && this.hasFirstResponse;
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
    this.forgetStream();
    this.queue.takeAll();
    for (const open of this.calls.select()) this.fail(open, brokenError(open, 'the client was closed'));
    // A silent node would never end its calls, which keep the process alive.
    if (this.probeCall === undefined && hasResponded) stream?.end();
    else stream?.cancel();
    this.probeCall?.cancel();
    client?.close();
  }

  /** The boundary of the session's own steps. No other path could carry its requests, so an error fails them all. */
  private guard(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.onInternalError(error);
      for (const open of this.calls.select()) this.fail(open, failureOf(open));
      this.queue.takeAll();
      this.downloads.releaseClaims();
      if (this.stream !== undefined) this.leave(this.stream, internalFailure(true));
    }
  }

  private flush(): void {
    const { queue, writer } = this;
    if (writer === undefined) {
      if (queue.length > 0 || queue.hasLarge) this.connecting ??= this.connect();
      return;
    }
    if (queue.sentRequests === 0 && this.idleProbe?.isSuspect() === true) return;
    if (this.hasFirstResponse && queue.hasLarge) queue.admitLarge();
    if (queue.length > 0 && this.pacer.maySend(queue.sendable)) this.writeQueue();
    writer.flush();
  }

  private get isNegotiating(): boolean {
    return !this.hasFirstResponse && this.negotiateId !== undefined && this.queue.hasWriteIds;
  }

  private idOf(request: KvRequest): Uint8Array | undefined {
    return request.writeId && this.negotiateId?.(request, request.writeId) !== false
      ? encodedWriteId(request)
      : undefined;
  }

  private writeQueue(): void {
    const { queue, writer } = this;
    if (writer === undefined || this.isNegotiating) return;
    while (queue.sendable > 0 && !writer.isBlocked) {
      this.pacer.beginBatch();
      writer.writeBatch(queue.takeBatch(this.encode));
    }
  }

  private readonly encode = (open: PendingCall): WireKvRequest => {
    const value = streamedValueOf(open.request);
    return value === undefined ? this.expose(open) : this.announce(open, value);
  };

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
    this.writer?.outgoing.announce(id, { parts: [value], bytes: value.length, release: () => undefined });
    return {
      id,
      timeoutMs,
      forwarded,
      request: writeRequest(stripValue(request)),
      valueBytes: value.length,
      writeId: this.idOf(request),
    };
  }

  private onLastPiece(id: number): void {
    const open = this.calls.get(id);
    if (open === undefined) return;
    open.mayHaveApplied = true;
    // A staged batch may run for minutes, and other large values must pass meanwhile.
    if (isStaged(open.request) && this.queue.releaseLarge(open)) this.flushLater();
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
    this.guard(() => this.flush());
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
    const writer = new SessionWriter({
      stream,
      clusterId: this.pin.id,
      onDrain: () => this.guard(() => this.flush()),
      onLastPiece: (id) => this.onLastPiece(id),
    });
    this.writer = writer;
    this.hasFirstResponse = false;
    this.peer = undefined;
    this.linkVersion = 0;
    const idleProbe = new IdleProbe(client, (stands) => {
      if (stands) this.guard(() => this.flush());
      else this.leave(stream, new DcacheError('UNREACHABLE', `${this.address} stopped responding`));
    });
    this.idleProbe = idleProbe;
    let hasResponse = false;
    const openedAtMs = nowMs();
    const onBatch = (batch: SessionResponse): void => {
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
      for (const id of batch.grants) writer.outgoing.grant(id);
      if (batch.grants.length > 0) writer.writePieces();
      if (batch.closing) this.onClosing(stream);
    };
    stream.on('data', (batch: SessionResponse) => this.guard(() => onBatch(batch)));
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

  private onFirstResponse({ forwardingPort, linkVersion }: SessionResponse): void {
    this.hasFirstResponse = true;
    this.linkVersion = linkVersion;
    this.onConnectionChange?.(true);
    const { nodeId = '', address: dataAddress = '' } = forwardingPort ?? {};
    if (isNodeId(nodeId)) this.peer = { nodeId, dataAddress };
    if (this.queue.hasLarge) this.flushLater();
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
      this.onReplyError(open, error);
    }
  }

  private onPiece(id: number, data: Uint8Array): void {
    const open = this.calls.get(id);
    if (open === undefined) return;
    try {
      const answer = this.downloads.onPiece(id, data);
      if (answer !== undefined && this.settle(open)) open.resolve(answer);
    } catch (error) {
      this.onReplyError(open, error);
    }
  }

  private onReplyError(open: PendingCall, error: unknown): void {
    if (!(error instanceof DcacheError)) this.downloads.releaseClaims();
    if (this.calls.isPending(open)) return this.fail(open, asDcacheError(error));
    // The session has forgotten the call, so nothing else would end it (I201).
    open.reject(failureOf(open));
    throw error;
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
    this.forgetStream();
    for (const open of this.calls.select()) {
      if (open.mayHaveApplied || open.announced) this.fail(open, errorFor(open));
    }
    // They would otherwise reconnect until their timeout to a node that ends every stream.
    if (this.isNegotiating) for (const open of this.queue.takeAdmitted()) this.fail(open, errorFor(open));
    this.flushLater();
  }

  private forgetStream(): void {
    this.writer?.close();
    this.stream = this.writer = undefined;
  }

  /** Fails the queued requests, none of which has been sent. */
  failWaiting(error: DcacheError): void {
    for (const open of this.queue.takeAll()) this.fail(open, error);
  }

  private fail(open: PendingCall, error: DcacheError): void {
    const isInProgress =
      this.downloads.has(open.id) || (open.mayHaveApplied ? isStagedRead(open.request) : open.announced);
    if (!this.settle(open)) return;
    if (isInProgress) this.cancel(open.id);
    open.reject(error);
  }

  private settle(open: PendingCall): boolean {
    open.removeAbortListener?.();
    if (open.announced) this.writer?.outgoing.drop(open.id);
    this.downloads.drop(open.id);
    if (!this.calls.finish(open)) return false;
    this.pacer.onSettled(open.batch);
    this.queue.onSettled(open);
    if (this.queue.releaseLarge(open)) this.flushLater();
    return true;
  }

  /** Tells the node to discard a request that no caller waits for any more. */
  private cancel(id: number): void {
    if (this.writer === undefined) return;
    this.writer.cancel(id);
    this.flushLater();
  }

  private timeoutOf(open: PendingCall): DcacheError {
    return open.mayHaveApplied ? timeoutError(open, this.address, open.timeoutMs) : this.unsentError(open);
  }

  /** Returns the error of a request that was not sent whole in time. A node that has responded meanwhile is reachable. */
  unsentError({
    request,
    timeoutMs,
    startedAtMs,
  }: Pick<PendingCall, 'request' | 'timeoutMs' | 'startedAtMs'>): DcacheError {
    if (this.stream === undefined || this.receivedAtMs < startedAtMs)
      return timeoutError({ request, mayHaveApplied: false }, this.address, timeoutMs);
    const others = `${this.queue.sentRequests} requests to ${this.address} are in flight and ${this.queue.length} are queued`;
    return new DcacheError(
      'OVERLOADED',
      `not sent within ${timeoutMs} ms: ${others}; reduce the concurrency, or raise the timeout`,
    );
  }
}

function failureOf({ mayHaveApplied, request }: PendingCall): DcacheError {
  return internalFailure(mayHaveApplied && mayHaveEffect(request));
}
