/**
 * Implements the server end of a Session stream: it reads batches of requests and writes batches of replies, in any
 * order. Replies that become ready in the same event-loop iteration are sent together. While the client is not reading
 * replies, no requests are started. The topology is sent first, and again whenever it changes. Large values travel in
 * pieces (pieces/uploads.ts, session-replies.ts), so small ones do not wait for them.
 *
 * A stopping node announces that in its last message, after the replies to everything that it accepted. The client
 * therefore knows the outcome of every request, including those still in transit, which are never processed.
 */
import type { ServerDuplexStream } from '@grpc/grpc-js';
import type { DataPeer } from '../../../core/cluster/view.js';
import { requestTimeout, type RpcServer } from '../../../actors/rpc-server.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { errorFields, type Logger } from '../../../base/log.js';
import { eventLoopScheduler } from '../../../base/scheduling/scheduler.js';
import { detach } from '../../../base/scheduling/detach.js';
import { releaseReply } from '../../../protocol/replies.js';
import { type KvRequest, withPin } from '../../../protocol/requests.js';
import { isStaged, isStagedRead, mayHaveEffect } from '../../../protocol/programs.js';
import { type AuthContext, NODE_AUTH_CONTEXT } from '../../../service/access.js';
import type { KvAnswer } from '../../../service/ask.js';
import { evenPrimaries } from '../../../service/topology.js';
import { ReadAhead } from '../../link/read-ahead.js';
import { expiredError, RequestIntake } from '../../link/request-intake.js';
import { hasCountedValue, Uploads, type UploadsDeps } from '../../protocols/pieces/uploads.js';
import {
  type NewerRequest,
  type KvRequest as WireKvRequest,
  SessionRequest,
  type SessionResponse,
} from '../generated/dcache/v1/kv.js';
import { decodeRequest } from '../service-definition.js';
import { toGrpcStatus } from '../status.js';
import { writeError } from './kv-replies.js';
import { readEnvelope } from './kv-requests.js';
import { EMPTY_RESPONSE, SessionReplies } from './session-replies.js';

type Call = ServerDuplexStream<Buffer, SessionResponse>;

const UNREAD_REPLIES = 'the session was closed, because it sent too many requests without reading their replies';

export interface SessionServerDeps {
  readonly call: Call;
  readonly service: RpcServer;
  readonly queued: UploadsDeps['queued'];
  /** Where this node accepts forwarding links, if it does. */
  readonly linkPeer: DataPeer | undefined;
  readonly authContext: AuthContext;
  readonly logger: Logger;
}

/** A request with its metadata. */
interface Work {
  readonly id: number;
  readonly request: KvRequest;
  readonly forwarded: boolean;
  readonly timeoutMs: number;
  readonly startedAtMs: number;
  /** Releases the memory of the request's value. */
  readonly release?: () => void;
}

export class SessionServer {
  private readonly deps: SessionServerDeps;
  private readonly replies: SessionReplies;
  private readonly uploads: Uploads;
  private readonly input: ReadAhead;
  private readonly intake = new RequestIntake({
    scheduler: eventLoopScheduler,
    inFlight: { ofNode: () => this.deps.service.plane.requestsInFlight ?? 0, ofClient: () => this.open },
  });
  private receivedBytes = 0;
  private isTakeDue = false;
  private topologyDue = true;
  private readonly unsubscribeTopology: () => void;
  /** Whether the client accepts large values in pieces. */
  private acceptsPieces = false;
  /** The cluster that the client named in its first message; empty for any cluster. */
  private clusterId = '';
  private open = 0;
  /** The scans with values that are in progress, and those queued behind them. */
  private scans = 0;
  private readonly waitingScans: Work[] = [];
  /** The staged reads in progress, by id. */
  private readonly stagedReads = new Map<number, AbortController>();
  private inputEnded = false;
  private shuttingDown = false;
  private closed = false;
  private isSelfSession = false;

  /** Serves the call until either end closes it. */
  constructor(deps: SessionServerDeps) {
    this.deps = deps;
    const { call, authContext, service, queued, linkPeer, logger } = deps;
    this.replies = new SessionReplies(
      call,
      service.memory,
      () => this.takeTopology(),
      () => this.onFlushed(),
      this.fail,
      linkPeer && { nodeId: linkPeer.nodeId, address: linkPeer.dataAddress },
    );
    this.uploads = new Uploads({
      memory: service.memory,
      queued,
      address: authContext.address,
      check: (request, valueBytes) => service.check(authContext, request, valueBytes),
      onGrant: (id) => this.replies.addGrant(id),
      onComplete: ({ id, request, forwarded, timeLeftMs, release }) => {
        const work = { id, request, forwarded, timeoutMs: timeLeftMs, release };
        detach(this.serve({ ...work, startedAtMs: performance.now() }), this.fail);
      },
      onRefused: (id, type, error) => this.refuseUncounted(id, type, error, performance.now()),
    });
    this.input = new ReadAhead({
      source: call,
      isByteStream: false,
      memory: service.memory,
      client: {
        address: authContext.address,
        transferredBytes: () => this.receivedBytes,
        onStalled: () => this.fail(new DcacheError('OUTCOME_UNKNOWN', UNREAD_REPLIES)),
      },
      authContext,
      logger,
      isOutputBlocked: () => this.replies.isBlocked,
    });
    this.unsubscribeTopology = service.topology.listen(() => {
      this.topologyDue = true;
      this.replies.flushLater();
    });
    this.replies.flushLater();
    call.on('data', (bytes: Buffer) => {
      this.receivedBytes += bytes.length;
      if (this.input.isPaused) this.input.add(bytes);
      else this.onBatch(bytes);
    });
    call.on('end', () => {
      this.inputEnded = true;
      this.maybeEnd();
    });
    call.on('cancelled', () => this.close());
    call.on('error', (error) => {
      logger.debug(errorFields(error), 'a session broke');
      this.close();
    });
  }

  get authContext(): AuthContext {
    return this.deps.authContext;
  }

  /** Whether a client opened this session. Other nodes only forward requests and make none of their own. */
  get isClientSession(): boolean {
    return this.isSelfSession && !this.deps.authContext.isNode;
  }

  /** Replies to the requests already accepted, accepts no more, and closes the session. */
  shutDown(): void {
    this.shuttingDown = true;
    this.intake.clear();
    // Incomplete uploads are definitely not executed, as the final message states.
    this.uploads.dropAll();
    this.maybeEnd();
  }

  /** A malformed batch closes the session, because the requests in it cannot be identified. */
  private onBatch(bytes: Buffer): void {
    try {
      if (this.closed) return;
      const batch = decodeRequest(SessionRequest, bytes);
      if (batch.clusterId !== '') this.clusterId = batch.clusterId;
      this.deps.service.checkCluster(this.clusterId);
      this.acceptsPieces ||= batch.takesPieces;
      for (const id of batch.grants) this.replies.onGranted(id);
      for (const { id, givenUp } of batch.pieces) if (givenUp) this.cancel(id);
      // Credentials are sent only when a session opens, so close the session when they lapse.
      if (this.deps.authContext.mustReconnect) this.shutDown();
      if (this.shuttingDown) return;
      for (const request of batch.requests) {
        if (request.forwarded || this.intake.mayStart()) this.onRequest(request);
        else this.intake.add(Math.ceil(bytes.length / batch.requests.length), this.onRequest.bind(this, request));
      }
      if (batch.pieces.length > 0) this.intake.startAll();
      for (const { id, data, givenUp } of batch.pieces) if (!givenUp) this.uploads.onPiece(id, data);
      if (this.open + this.intake.length > LIMITS.maxRequestsInFlight / 2) this.input.pause();
    } catch (error) {
      this.fail(error);
    }
  }

  /** The boundary of the session. Its client resolves the writes in flight. */
  private readonly fail = (error: unknown): void => {
    this.close();
    this.deps.call.emit('error', toGrpcStatus(this.deps.service.errors.failureOf(error, true)));
  };

  private onRequest(envelope: WireKvRequest, waitedMs = 0): void {
    const { id, request: wire, timeoutMs: askedMs, forwarded, valueBytes } = envelope;
    const startedAtMs = performance.now();
    const timeoutMs = requestTimeout(askedMs) - waitedMs;
    this.isSelfSession ||= !forwarded;
    try {
      if (timeoutMs < 1) throw expiredError(timeoutMs + waitedMs);
      this.deps.service.checkFounded(this.clusterId);
      if (forwarded && !this.deps.authContext.mayForward)
        throw new DcacheError('NOT_ALLOWED', 'only nodes of this cluster may forward requests');
      this.deps.authContext.checkConnection(forwarded);
      this.deps.authContext.isForwarder ||= forwarded;
      const request = readEnvelope(envelope);
      if (valueBytes > 0) this.uploads.announce(id, request, valueBytes, timeoutMs, forwarded);
      else if (hasCountedValue(request)) this.uploads.addInline(id, request, timeoutMs, forwarded);
      else {
        // A client that takes pieces is sent a large value straight from the store.
        const effective = this.acceptsPieces && request.type === 'get' ? withPin(request) : request;
        this.maybeServe({
          id,
          request: effective,
          forwarded,
          timeoutMs: forwarded ? requestTimeout(askedMs, true) : timeoutMs,
          startedAtMs,
        });
      }
    } catch (error) {
      this.refuseUncounted(id, typeOf(wire), this.deps.service.errors.failureOf(error, false), startedAtMs);
    }
  }

  /** Limits concurrent scans with values, because each page may carry a copy of a large value. */
  private maybeServe(work: Work): void {
    if (work.request.type !== 'scan' || !work.request.withValues) detach(this.serve(work), this.fail);
    else if (this.scans < LIMITS.maxScansPerSession) detach(this.serveScan(work), this.fail);
    else this.waitingScans.push(work);
  }

  private async serveScan(work: Work): Promise<void> {
    this.scans++;
    await this.serve(work);
    this.scans--;
    const next = this.waitingScans.shift();
    if (next !== undefined && !this.closed) detach(this.serveScan(next), this.fail);
  }

  /** Never rejects; any failure becomes the reply. */
  private serve(work: Work): Promise<void> {
    const { id, forwarded, timeoutMs } = work;
    const request = this.cancellable(work);
    const release = (): void => {
      this.stagedReads.delete(id);
      work.release?.();
    };
    this.open++;
    return this.deps.service
      .execute(forwarded ? NODE_AUTH_CONTEXT : this.deps.authContext, request, timeoutMs, forwarded)
      .then(
        (reply) => {
          this.open--;
          release();
          try {
            this.answer(work, reply);
          } catch (error) {
            this.replies.drop(id);
            this.refuse(id, this.deps.service.errors.failureOf(error, mayHaveEffect(request)));
          }
        },
        (error: unknown) => {
          this.open--;
          release();
          this.refuse(id, this.deps.service.errors.failureOf(error, mayHaveEffect(request)));
        },
      );
  }

  /** Lets `cancel` stop a staged read (I68 j). */
  private cancellable({ id, request }: Work): KvRequest {
    if (!isStagedRead(request)) return request;
    const controller = new AbortController();
    this.stagedReads.set(id, controller);
    return { ...request, script: { ...request.script, signal: controller.signal } };
  }

  private answer({ id, request, startedAtMs, timeoutMs }: Work, reply: KvAnswer): void {
    // Among the results of programs, only that of a staged batch is sent in pieces.
    const inPieces = this.acceptsPieces && (reply.type !== 'transaction' || isStaged(request));
    if (this.closed) releaseReply(reply);
    else this.replies.add(id, reply, inPieces, Math.max(0, startedAtMs + timeoutMs - performance.now()));
  }

  /** Counts and rejects a request that never reached the service. */
  private refuseUncounted(id: number, rpc: string, error: DcacheError, startedAtMs: number): void {
    this.deps.service.counts.onAnswered(rpc, error.code, startedAtMs);
    this.refuse(id, error);
  }

  private refuse(id: number, error: DcacheError): void {
    if (!this.closed) this.replies.addError(id, writeError(error));
  }

  private cancel(id: number): void {
    this.intake.startAll();
    this.uploads.drop(id);
    this.replies.drop(id);
    this.stagedReads.get(id)?.abort();
  }

  private get mayStartRequests(): boolean {
    return !this.replies.isBlocked && this.open + this.intake.length <= LIMITS.maxRequestsInFlight / 4;
  }

  private onFlushed(): void {
    if (this.closed) return;
    if (this.replies.isBlocked) this.input.pause();
    else if (this.mayStartRequests) {
      this.input.resume();
      this.takeBufferedLater();
    }
    this.input.onOutput();
    this.maybeEnd();
  }

  /** Starts one batch that was read ahead per event-loop iteration. */
  private takeBufferedLater(): void {
    if (this.isTakeDue || this.input.bytes === 0) return;
    this.isTakeDue = true;
    eventLoopScheduler.work.nextIteration('client batches', () => {
      this.isTakeDue = false;
      try {
        const bytes = this.mayStartRequests ? this.input.take() : undefined;
        if (bytes !== undefined) this.onBatch(bytes);
        this.onFlushed();
      } catch (error) {
        this.fail(error);
      }
    });
  }

  private takeTopology(): SessionResponse['topology'] {
    if (!this.topologyDue) return undefined;
    this.topologyDue = false;
    const topology = this.deps.service.topology.current;
    return {
      ...topology,
      nodes: [...topology.nodes],
      excluded: [...(topology.excluded ?? [])],
      ...evenPrimaries(topology),
      lossGenerations: [...topology.lossGenerations],
    };
  }

  private maybeEnd(): void {
    const isClosing = (this.inputEnded && this.input.bytes + this.intake.length === 0) || this.shuttingDown;
    if (this.closed || !isClosing || this.open + this.waitingScans.length > 0 || !this.replies.isEmpty) return;
    this.close();
    const { call } = this.deps;
    if (this.shuttingDown) call.write({ ...EMPTY_RESPONSE, closing: true });
    call.end();
  }

  private close(): void {
    this.closed = true;
    this.intake.clear();
    this.input.dropAll();
    this.uploads.dropAll();
    this.replies.close();
    for (const controller of this.stagedReads.values()) controller.abort();
    this.unsubscribeTopology();
  }
}

/** Returns the type under which the request would have been counted, without decoding it. */
function typeOf(wire: WireKvRequest['request'] | NewerRequest['request']): KvRequest['type'] | 'unknown' {
  if (wire === undefined) return 'unknown';
  if (wire.$case === 'newer' || wire.$case === 'document') return typeOf(wire.value.request);
  return wire.$case === 'changeHash' ? 'change-hash' : wire.$case;
}
