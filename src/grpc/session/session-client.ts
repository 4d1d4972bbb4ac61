/**
 * The client's end of a Session stream to one node: what the client library and the forwarding between nodes use. Requests of
 * one turn of the event loop leave together, or a little later with others (batch-pacer.ts). The stream is opened with the first
 * request and again after it broke.
 *
 * Outcomes: until all of a request has been handed to a connected stream it is definitely not done (UNREACHABLE); from then on a
 * broken stream leaves a write's outcome unknown, unless the node said before that it would do nothing more.
 *
 * Large values go and come in pieces (value-pieces.ts), one piece at a time between the batches, so that nothing waits for them. A
 * request with a large value waits until the node has said that it takes pieces, in its first message.
 *
 * A node has so many requests of one session at a time (maxRequestsPerSession, maxAnnouncedBytes). The others wait here in their order, for as
 * long as their time lasts.
 */
import type { Client, ClientDuplexStream } from '@grpc/grpc-js';
import type { DataPeer } from '../../actors/ecc/ports.js';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { asDcacheError, DcacheError, type ErrorCode } from '../../base/errors.js';
import { isNodeId } from '../../base/ids.js';
import { LIMITS } from '../../base/limits.js';
import { largeValueOf, requestBytes, type KvReply, type KvRequest } from '../../store/requests.js';
import type { Topology } from '../../service/topology.js';
import { FirstCluster, type ClusterBond } from '../cluster-bond.js';
import { BatchPacer } from './batch-pacer.js';
import type { ByteBudget } from '../../links/byte-budget.js';
import { onAbort } from '../../system/abort-listeners.js';
import { CLIENT_LINK_VERSION } from '../../links/forwarding/kv-frames.js';
import { nowMs, setImmediate } from '../../system/real-timers.js';
import { PLAIN, type Dialer } from '../../security/dialer.js';
import { openChannel, waitUntilReady } from '../channel.js';
import { DeadlineSweeps } from './deadline-sweeps.js';
import {
  KvDefinition,
  type KvReply as WireKvReply,
  type KvRequest as WireKvRequest,
  type SessionRequest,
  type SessionResponse,
} from '../generated/dcache/v1/kv.js';
import { readReply } from './kv-replies.js';
import { writeRequest } from './kv-requests.js';
import { QuietConnection } from './quiet-connection.js';
import { serviceDefinition } from '../service-definition.js';
import { SessionDownloads } from './session-downloads.js';
import { abortError, brokenError, timeoutError } from '../../links/request-outcomes.js';
import { fromGrpcError, REFUSED } from '../status.js';
import { OutgoingValues } from './value-pieces.js';

const METHODS = serviceDefinition(KvDefinition);
/** A node answers within the request's own time; this is for the way there and back. */
const GRACE_MS = 100;
const CONNECT_TIMEOUT_MS = 1_000;

/** Why a node opens no session: a wrong password, or one that it cannot check now. */
const AT_THE_DOOR: ReadonlySet<ErrorCode> = new Set(['NOT_AUTHENTICATED', 'OVERLOADED', 'NO_LEADER']);

type Stream = ClientDuplexStream<SessionRequest, SessionResponse>;

interface Open {
  readonly id: number;
  readonly request: KvRequest;
  readonly timeoutMs: number;
  /** By the clock of real-timers.ts, as all times here. */
  readonly startedAtMs: number;
  /** When this end gives up. */
  readonly deadlineMs: number;
  readonly forwarded: boolean;
  /** Whether all of it has been handed to a connected stream, so that the node may do it. */
  mayHaveApplied: boolean;
  /** Of the pacer, that it was sent in whole; 0: none. */
  batch: number;
  /** Whether it has been announced on the stream, with a large value that is still to be sent. */
  announced: boolean;
  /** Of its large value, from when it has left the queue of those until it is settled. */
  largeBytes: number;
  readonly resolve: (reply: KvReply) => void;
  readonly reject: (error: DcacheError) => void;
  readonly forgetSignal: (() => void) | undefined;
}

export class SessionClient {
  readonly address: string;
  private readonly open = new Map<number, Open>();
  private queue: Open[] = [];
  /** Requests with large values, until the node has said whether it takes pieces, and then until there is room for them. */
  private largeQueue: Open[] = [];
  /** Of `open`, those that the node may know of: at most maxRequestsPerSession. */
  private sentRequests = 0;
  /** Sum of `largeBytes`: at most maxAnnouncedBytes, or one value. */
  private largeBytes = 0;
  /** When the node said something last. */
  private heardAtMs = -Infinity;
  private readonly outgoing = new OutgoingValues();
  private readonly downloads: SessionDownloads;
  /** Ids of values that the node may send, and of requests that it should forget. */
  private grants: number[] = [];
  private givenUp: number[] = [];
  /** What the node takes in one piece; 0: none. Undefined until it has said so. */
  private pieceBytes: number | undefined;
  private sendingPiece = false;
  private peer: DataPeer | undefined;
  private linkVersion = 0;
  private client: Client | undefined;
  private stream: Stream | undefined;
  /** That of the stream. */
  private quiet: QuietConnection | undefined;
  private connecting = false;
  private blocked = false;
  private flushScheduled = false;
  private readonly pacer = new BatchPacer(() => {
    if (this.stream !== undefined) this.writeQueue(this.stream);
  });
  private readonly sweeps = new DeadlineSweeps({
    heardAtMs: () => this.heardAtMs,
    sweep: (now) => this.giveUpLate(now),
  });
  private nextId = 1;
  private closed = false;
  private readonly onTopology: (topology: Topology) => void;
  private readonly bond: ClusterBond;
  private readonly dialer: Dialer;
  /** What the first message of the stream says, and no other. */
  private clusterToName = '';

  /**
   * @param address host:port of a client port. Nothing is connected yet.
   * @param onTopology told where requests can go, when the node says so.
   * @param budget for large values in replies, which nobody takes twice; without one they are all taken as they come.
   * @param bond to the cluster that is meant, whoever answers at the address
   */
  constructor(
    address: string,
    onTopology: (topology: Topology) => void = () => undefined,
    budget?: ByteBudget,
    bond: ClusterBond = new FirstCluster(),
    dialer: Dialer = PLAIN,
  ) {
    this.dialer = dialer;
    this.address = address;
    this.onTopology = onTopology;
    this.bond = bond;
    this.downloads = new SessionDownloads(budget, (id) => {
      this.grants.push(id);
      this.flushLater();
    });
  }

  /** Requests without an answer. */
  get pending(): number {
    return this.open.size;
  }

  /**
   * @param request valid; handed over. @param forwarded tells the node to answer itself or not at all.
   * Rejects with a DcacheError whose `outcome` says whether the request may have had an effect.
   */
  execute(request: KvRequest, timeoutMs: number, forwarded: boolean, signal?: AbortSignal): Promise<KvReply> {
    return new Promise((resolve, reject) => this.send(request, timeoutMs, forwarded, signal, resolve, reject));
  }

  /** As `execute`, for whoever makes a promise of the answer himself. Calls one of the two, once, perhaps before it returns. */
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
    const id = this.nextId++;
    const startedAtMs = nowMs();
    const open: Open = {
      id,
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
      forgetSignal: signal && onAbort(signal, () => this.fail(open, abortError(open))),
    };
    this.open.set(id, open);
    if (largeValueOf(request) === undefined) this.queue.push(open);
    else this.largeQueue.push(open);
    this.flushLater();
    this.sweeps.begin();
  }

  /** Whether a request would leave at once. */
  get isConnected(): boolean {
    return this.stream !== undefined;
  }

  /** The node, if it has said on this stream that it takes forwarding links. */
  get linkPeer(): DataPeer | undefined {
    return this.stream === undefined ? undefined : this.peer;
  }

  /** Whether the node has said on this stream that it takes links of clients such as this one. */
  get takesLinks(): boolean {
    return this.stream !== undefined && this.linkVersion === CLIENT_LINK_VERSION;
  }

  /** Connects ahead of the first request. Never rejects; whether it has come to a connection is `isConnected`. */
  async prepare(): Promise<void> {
    if (this.stream === undefined && !this.connecting && !this.closed) await this.connect();
  }

  /** Fails what is under way, and closes the connection. */
  close(): void {
    this.closed = true;
    const { client, stream } = this;
    this.client = undefined;
    this.stream = undefined;
    this.queue = [];
    this.largeQueue = [];
    for (const open of this.open.values()) this.fail(open, brokenError(open, 'the client was closed'));
    stream?.end();
    client?.close();
  }

  private flushLater(): void {
    if (this.flushScheduled) return;
    this.flushScheduled = true;
    setImmediate(() => {
      this.flushScheduled = false;
      this.flush();
    });
  }

  private flush(): void {
    if (this.stream === undefined) {
      if (!this.connecting && this.queue.length + this.largeQueue.length > 0) void this.connect();
      return;
    }
    if (this.sentRequests === 0 && this.quiet?.isInDoubt() === true) return;
    if (this.pieceBytes !== undefined && this.largeQueue.length > 0) this.admitLarge();
    if (this.queue.length > 0 && this.pacer.mayLeave(Math.min(this.queue.length, this.room)))
      this.writeQueue(this.stream);
    if (this.grants.length + this.givenUp.length > 0) this.write(this.stream, []);
    this.writePieces(this.stream);
  }

  /** How many more requests the node may be told of. */
  private get room(): number {
    return LIMITS.maxRequestsPerSession - this.sentRequests;
  }

  /** Lets requests with large values join the others, as many as there is room for. */
  private admitLarge(): void {
    let taken = 0;
    for (const next of this.largeQueue) {
      const bytes = largeValueOf(next.request)?.length ?? 0;
      if (this.largeBytes > 0 && this.largeBytes + bytes > LIMITS.maxAnnouncedBytes) break;
      taken++;
      if (!this.open.has(next.id)) continue;
      next.largeBytes = bytes;
      this.largeBytes += bytes;
      this.queue.push(next);
    }
    this.largeQueue.splice(0, taken);
  }

  private writeQueue(stream: Stream): void {
    while (this.queue.length > 0 && !this.blocked && this.room > 0) this.writeBatch(stream);
  }

  private writeBatch(stream: Stream): void {
    const batch: WireKvRequest[] = [];
    let bytes = 0;
    let taken = 0;
    this.pacer.beginBatch();
    for (const next of this.queue) {
      const size = requestBytes(next.request);
      if (this.room === 0 || (batch.length > 0 && bytes + size > LIMITS.maxSessionBatchBytes)) break;
      taken++;
      if (!this.open.has(next.id)) continue;
      const value = this.pieceBytes === 0 ? undefined : largeValueOf(next.request);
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

  private expose(open: Open): WireKvRequest {
    open.mayHaveApplied = true;
    open.batch = this.pacer.add();
    const { id, timeoutMs, forwarded, request } = open;
    return { id, timeoutMs, forwarded, request: writeRequest(request), valueBytes: 0 };
  }

  private announce(open: Open, value: Uint8Array): WireKvRequest {
    open.announced = true;
    const { id, timeoutMs, forwarded, request } = open;
    this.outgoing.announce(id, { parts: [value], bytes: value.length, release: () => undefined });
    const bare = { ...request, value: EMPTY_BYTES };
    return { id, timeoutMs, forwarded, request: writeRequest(bare), valueBytes: value.length };
  }

  /** With what else there is to say. False when the stream takes no more for now. */
  private write(stream: Stream, requests: WireKvRequest[]): boolean {
    const pieces = this.givenUp.splice(0).map((id) => ({ id, data: EMPTY_BYTES, givenUp: true }));
    const clusterId = this.clusterToName;
    this.clusterToName = '';
    return stream.write({ requests, pieces, grants: this.grants.splice(0), takesPieces: true, clusterId });
  }

  /** One piece at a time: the next when the stream has taken this one, behind what has been written meanwhile. */
  private writePieces(stream: Stream): void {
    if (this.sendingPiece || this.stream !== stream) return;
    const piece = this.outgoing.next();
    if (piece === undefined) return;
    const open = this.open.get(piece.id);
    if (piece.isLast && open !== undefined) open.mayHaveApplied = true;
    const { id, data } = piece;
    this.sendingPiece = true;
    const pieces = [{ id, data, givenUp: false }];
    stream.write({ requests: [], pieces, grants: [], takesPieces: true, clusterId: '' }, () => {
      if (this.stream !== stream) return;
      this.sendingPiece = false;
      this.writePieces(stream);
    });
  }

  /** Never rejects. */
  private async connect(): Promise<void> {
    this.connecting = true;
    const client = (this.client ??= openChannel(this.address, LIMITS.maxClientMessageBytes, this.dialer));
    try {
      await waitUntilReady(client, this.address, CONNECT_TIMEOUT_MS);
      if (this.client === client) this.openStream(client);
    } catch (error) {
      const failure = asDcacheError(error);
      if (this.client === client) this.client = undefined;
      client.close();
      this.failWaiting(failure);
    } finally {
      this.connecting = false;
    }
    this.flush();
  }

  private openStream(client: Client): void {
    const { path, requestSerialize, responseDeserialize } = METHODS.session;
    const stream = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);
    this.stream = stream;
    this.clusterToName = this.bond.id;
    this.blocked = false;
    this.sendingPiece = false;
    this.pieceBytes = undefined;
    this.peer = undefined;
    this.linkVersion = 0;
    const quiet = new QuietConnection(client, (stands) => {
      if (stands) this.flush();
      else this.leave(stream, new DcacheError('UNREACHABLE', `${this.address} stopped responding`));
    });
    this.quiet = quiet;
    let heard = false;
    stream.on('data', (batch: SessionResponse) => {
      quiet.heard();
      this.heardAtMs = nowMs();
      if (this.stream === stream && !this.bond.accepts(batch.topology?.clusterId ?? '')) return this.onStranger(stream);
      if (this.stream === stream && !heard) this.onFirst(batch);
      heard = true;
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
      if (code === 'WRONG_CLUSTER') return this.onStranger(stream);
      if (!heard && AT_THE_DOOR.has(code)) return this.onTurnedAway(stream, failure);
      if (!heard && message.includes(REFUSED)) this.letGo(stream, () => new DcacheError('UNREACHABLE', message));
      else this.onBroken(stream, message);
    });
    stream.on('end', () => this.onBroken(stream, `${this.address} closed the session`));
  }

  /** The node has not looked at anything. */
  private onTurnedAway(stream: Stream, failure: DcacheError): void {
    if (this.stream !== stream) return;
    this.letGo(stream, () => failure);
    this.failWaiting(failure);
  }

  /** The address belongs to another cluster. It has done nothing: the first message has named the cluster that was meant. */
  private onStranger(stream: Stream): void {
    if (this.stream !== stream) return;
    const message = `${this.address} does not belong to cluster ${this.bond.id}, to which this client first connected`;
    this.leave(stream, new DcacheError('UNREACHABLE', message));
    this.failWaiting(new DcacheError('UNREACHABLE', message));
  }

  /** Whoever asks this address again makes a connection of his own. */
  private leave(stream: Stream, error: DcacheError): void {
    if (this.stream !== stream) return;
    this.letGo(stream, () => error);
    stream.cancel();
    this.client?.close();
    this.client = undefined;
  }

  private onFirst({ pieceBytes, forwardingPort, linkVersion }: SessionResponse): void {
    this.pieceBytes = pieceBytes;
    this.linkVersion = linkVersion;
    const { nodeId = '', address: dataAddress = '' } = forwardingPort ?? {};
    if (isNodeId(nodeId)) this.peer = { nodeId, dataAddress };
    if (this.largeQueue.length > 0) this.flushLater();
  }

  private onReply({ id, reply, valueBytes }: WireKvReply): void {
    const open = this.open.get(id);
    if (open === undefined) {
      if (valueBytes > 0) this.forget(id); // it has timed out here
      return;
    }
    try {
      const answer = readReply(reply);
      if (valueBytes > 0) this.downloads.announce(id, answer, valueBytes, open.request);
      else if (this.settle(open)) open.resolve(answer);
    } catch (error) {
      this.fail(open, asDcacheError(error));
    }
  }

  private onPiece(id: number, data: Uint8Array): void {
    const open = this.open.get(id);
    if (open === undefined) return;
    try {
      const answer = this.downloads.onPiece(id, data);
      if (answer !== undefined && this.settle(open)) open.resolve(answer);
    } catch (error) {
      this.fail(open, asDcacheError(error));
    }
  }

  private onBroken(stream: Stream, reason: string): void {
    this.letGo(stream, (open) => brokenError(open, reason));
  }

  /** Everything that the node has done is answered. */
  private onClosing(stream: Stream): void {
    this.leave(stream, new DcacheError('SHUTTING_DOWN', `${this.address} is stopping; try another node`));
  }

  private letGo(stream: Stream, errorFor: (open: Open) => DcacheError): void {
    if (this.stream !== stream) return;
    this.stream = undefined;
    this.grants = [];
    this.givenUp = [];
    for (const open of [...this.open.values()]) {
      if (open.mayHaveApplied || open.announced) this.fail(open, errorFor(open));
    }
    this.flushLater();
  }

  /** Of them nothing has been sent. */
  private failWaiting(error: DcacheError): void {
    for (const open of [...this.queue.splice(0), ...this.largeQueue.splice(0)]) this.fail(open, error);
  }

  private fail(open: Open, error: DcacheError): void {
    const isInProgress = this.downloads.has(open.id) || (open.announced && !open.mayHaveApplied);
    if (!this.settle(open)) return;
    if (isInProgress) this.forget(open.id);
    open.reject(error);
  }

  private settle(open: Open): boolean {
    open.forgetSignal?.();
    if (open.announced) this.outgoing.drop(open.id);
    this.downloads.drop(open.id);
    const isFirst = this.open.delete(open.id);
    if (!isFirst) return false;
    this.pacer.onSettled(open.batch);
    if (open.mayHaveApplied || open.announced) this.sentRequests--;
    this.largeBytes -= open.largeBytes;
    if (this.largeQueue.length > 0 && open.largeBytes > 0) this.flushLater();
    return true;
  }

  /** Tells the node to let go of a request that nobody here waits for. */
  private forget(id: number): void {
    if (this.stream === undefined) return;
    this.givenUp.push(id);
    this.flushLater();
  }

  /** Whether there are requests left. */
  private giveUpLate(now: number): boolean {
    for (const open of this.open.values()) {
      if (open.deadlineMs <= now) this.fail(open, this.timeoutOf(open));
    }
    return this.open.size > 0;
  }

  private timeoutOf(open: Open): DcacheError {
    const hasWaited = !open.mayHaveApplied && !open.announced && this.stream !== undefined;
    if (!hasWaited || this.heardAtMs < open.startedAtMs) return timeoutError(open, this.address, open.timeoutMs);
    const others = `${this.sentRequests} requests to ${this.address} are in flight and ${this.queue.length} are queued`;
    return new DcacheError('OVERLOADED', `not sent within ${open.timeoutMs} ms: ${others}; reduce the concurrency`);
  }
}
