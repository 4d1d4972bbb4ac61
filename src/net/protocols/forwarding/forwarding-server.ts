/**
 * This module serves the requests that other nodes and clients send over links, and tracks all those links so that they
 * can be closed together.
 */
import { PendingRequest } from '../../../actors/data/pending-request.js';
import { type RpcServer, requestTimeout } from '../../../actors/rpc-server.js';
import type { BufferPool } from '../../../base/buffer-pool.js';
import { copyBuffers, copyBytes } from '../../../base/bytes.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { errorFields, type Logger } from '../../../base/log.js';
import { eventLoopScheduler, type Scheduler } from '../../../base/scheduling/scheduler.js';
import type { Answer } from '../../../protocol/codecs/answer-codec.js';
import type { PinnedValue } from '../../../protocol/replies.js';
import { requestBytes } from '../../../protocol/request-sizes.js';
import { isBulkSet, type KvRequest, withDescribe, withPin, withStream } from '../../../protocol/requests.js';
import type { AuthContext } from '../../../service/access.js';
import type { KvAnswer } from '../../../service/ask.js';
import { emptyFrame, type Frame, unexpectedFrame } from '../../link/frame.js';
import type { Link, LinkProtocol, LinkEnd } from '../../link/link.js';
import { expiredError, RequestIntake } from '../../link/request-intake.js';
import { splitReply } from '../pieces/large-replies.js';
import type { CompleteUpload } from '../pieces/uploads.js';
import { type FramedRequest, FrameWriter, isSmall, KV_LINK_LIMITS, LONE_VALUE_BYTES, requestsIn } from './kv-frames.js';
import { ResponderTransfers } from './responder-transfers.js';

/** The requester on a link. */
export interface Requester {
  /** A human-readable name. */
  readonly name: string;
  readonly authContext: AuthContext;
  /** Whether it forwards requests for clients that were already authorized at the node where they arrived. */
  readonly forwards: boolean;
}

export class ForwardingServer {
  private readonly service: RpcServer;
  private readonly logger: Logger;
  private readonly scheduler: Scheduler;
  private readonly links = new Set<ResponderLink>();
  private onEmpty: (() => void) | undefined;
  private stopping = false;

  constructor(service: RpcServer, logger: Logger, scheduler = eventLoopScheduler) {
    this.service = service;
    this.logger = logger;
    this.scheduler = scheduler;
  }

  /** Takes over a connection. Returns the protocol for its further frames, or undefined if no link is accepted now. */
  accept(link: Link, requester: Requester): LinkProtocol | undefined {
    if (this.stopping) return undefined;
    const responder = new ResponderLink(link, this.service, requester, ({ fault }) => {
      this.links.delete(responder);
      if (fault !== undefined) this.logger.warn({ peer: requester.name, ...errorFields(fault) }, 'a link was dropped');
      if (this.links.size === 0) this.onEmpty?.();
    });
    this.links.add(responder);
    return responder;
  }

  /**
   * Stops accepting links, and answers the accepted requests for at most `graceMs`. Resolves when all links have
   * closed.
   */
  async close(graceMs: number): Promise<void> {
    this.stopping = true;
    for (const link of this.links) link.shutDown();
    if (this.links.size === 0) return;
    const closed = new Promise<void>((resolve) => {
      this.onEmpty = resolve;
    });
    const cancel = this.scheduler.after(graceMs, () => {
      for (const link of this.links) link.close();
    });
    await closed;
    cancel();
  }
}

const CLOSING = emptyFrame('closing');
const BY_SESSION: Answer = { type: 'by-session' };

/**
 * The responding end of a link. Requests start in the order in which they were written. Replies that become ready in
 * the same event-loop iteration leave in one frame, in any order.
 *
 * A stopping node announces this in a final frame, after the replies to everything that it has accepted. Any request
 * without a reply by then is definitely not done, including those still in flight.
 */
class ResponderLink implements LinkProtocol {
  readonly limits = KV_LINK_LIMITS;
  readonly buffers: BufferPool;
  readonly onClosed: (end: LinkEnd) => void;
  private readonly link: Link;
  private readonly service: RpcServer;
  private readonly requester: Requester;
  private readonly answers: FrameWriter;
  /** Set once the requester has shown that it knows transfers. */
  private transfers: ResponderTransfers | undefined;
  /** The number of requests accepted and not yet answered. */
  private open = 0;
  private readonly intake = new RequestIntake({
    scheduler: eventLoopScheduler,
    inFlight: { ofNode: () => this.service.plane.requestsInFlight ?? 0, ofClient: () => this.open },
  });
  private stopping = false;
  /** The number of frames that the operating system has not accepted yet. */
  private leaving = 0;
  private readonly onSent = (): void => {
    this.leaving--;
    if (this.stopping) this.link.guard(() => this.maybeEnd());
  };

  constructor(link: Link, service: RpcServer, requester: Requester, onClosed: (end: LinkEnd) => void) {
    this.link = link;
    this.service = service;
    this.requester = requester;
    this.buffers = service.memory.buffers;
    this.answers = new FrameWriter('answers', this.buffers);
    this.onClosed = (end) => {
      this.transfers?.onClosed();
      onClosed(end);
    };
  }

  /** Stops accepting requests, answers those already accepted, and closes the link. */
  shutDown(): void {
    this.stopping = true;
    this.intake.clear();
    this.transfers?.stopUploads();
    this.maybeEnd();
  }

  /** Closes the link immediately. */
  close(): void {
    this.link.close();
  }

  onFrames(frames: readonly Frame[]): boolean {
    // Credentials are sent only in the handshake, so the link is closed when they lapse.
    const { authContext, forwards } = this.requester;
    if (authContext.mustReconnect || (forwards && !authContext.mayForward)) this.shutDown();
    let isKept = false;
    for (const { type, payload } of frames) {
      if (type === 'transfer') {
        if (!this.stopping) this.transfers ??= this.openTransfers();
        this.transfers?.stream.onFrame(payload);
        continue;
      }
      if (type !== 'requests') throw unexpectedFrame(type);
      if (this.stopping) continue;
      const requests = requestsIn(payload);
      const ownPayload = requests.length === 1 ? payload : undefined;
      for (const framed of requests) if (!this.take(framed, ownPayload)) isKept = true;
    }
    // The other keys and values are views of these buffers.
    return !isKept;
  }

  /**
   * Starts a request. Returns whether it no longer refers to its frame.
   * @param ownPayload The frame's payload, if it holds no other request.
   */
  private take({ id, timeoutMs, request }: FramedRequest, ownPayload: Uint8Array | undefined): boolean {
    let pooled: Uint8Array | undefined;
    try {
      if (request.type === 'set' && request.value.length > LIMITS.borrowedValueBytes && request.as === undefined) {
        pooled = ownPayload && this.link.tryTakeOver(ownPayload) ? request.value : this.buffers.copy(request.value);
        // A key may outlive its request, as in the slow log.
        request = { ...request, key: copyBytes(request.key), value: pooled };
      } else if (isBulkSet(request) && ownPayload && this.link.tryTakeOver(ownPayload)) {
        pooled = ownPayload;
        request = withOwnKeys(request);
      }
    } catch (error) {
      this.add(id, { type: 'failed', error: this.service.errors.failureOf(error, false) });
      return true;
    }
    // Another node has many clients, which take their turns at each partition.
    if (this.requester.forwards || this.intake.mayStart()) this.serve(id, timeoutMs, request, pooled);
    else this.serveLater(id, timeoutMs, request, pooled);
    return pooled !== undefined;
  }

  flush(): void {
    if (this.answers.bytes === 0) return;
    this.leaving++;
    this.link.sendBatch(this.answers, this.onSent);
  }

  private openTransfers(): ResponderTransfers {
    return new ResponderTransfers({
      ...this.requester,
      link: this.link,
      service: this.service,
      onUploaded: (upload) => this.serveUpload(upload),
      onFailed: (id, error) => this.add(id, { type: 'failed', error }),
      onDrained: () => this.maybeEnd(),
    });
  }

  private serveUpload({ id, request, forwarded, timeLeftMs, release }: CompleteUpload): void {
    // It must not overtake the requests that were written before it.
    this.intake.startAll();
    this.open++;
    const pooled = request.type === 'set' && request.as === undefined ? request.value : undefined;
    const pending = new LinkRequest(this.link, id, timeLeftMs, pooled, (settled, outcome) => {
      this.onOutcome(settled, outcome);
      release();
    });
    pending.release = release;
    this.service.ask(this.requester.authContext, request, timeLeftMs, forwarded, pending);
  }

  private serveLater(id: number, timeoutMs: number, request: KvRequest, pooled: Uint8Array | undefined): void {
    this.intake.add(requestBytes(request), (waitedMs) => {
      const leftMs = requestTimeout(timeoutMs) - waitedMs;
      if (leftMs < 1) this.add(id, { type: 'failed', error: expiredError(timeoutMs) });
      else this.serve(id, leftMs, request, pooled);
    });
  }

  /** @param pooled The request's value or values, if their buffer holds nothing else that is in use. */
  private serve(id: number, timeoutMs: number, request: KvRequest, pooled: Uint8Array | undefined): void {
    if ((request.type !== 'get' || request.hash !== undefined) && !isSmall(request)) return this.add(id, BY_SESSION);
    const { authContext, forwards } = this.requester;
    let framed = request;
    // A large value that cannot be transferred is described instead of copied.
    if (request.type === 'get')
      framed = this.transfers && request.hash === undefined ? withStream(request) : withDescribe(withPin(request));
    const known = framed.type === 'get' ? this.service.tryFastRead(authContext, framed, forwards) : undefined;
    if (known !== undefined) return this.answer(id, known);
    this.open++;
    this.service.ask(
      authContext,
      framed,
      timeoutMs,
      forwards,
      new LinkRequest(this.link, id, timeoutMs, pooled, this.onOutcome),
    );
  }

  private readonly onOutcome = (pending: LinkRequest, outcome: KvAnswer | DcacheError): void => {
    const { id, pooled, request } = pending;
    this.open--;
    if (outcome instanceof DcacheError) return this.add(id, { type: 'failed', error: outcome });
    if (outcome.type === 'inspect' && request.type === 'get') return this.add(id, BY_SESSION);
    if (request.type === 'get' && request.hash === undefined && this.tryTransfer(pending, outcome)) return;
    this.answer(id, outcome);
    if (pooled !== undefined && pending.wasSoleAttempt) this.buffers.release(pooled);
  };

  private tryTransfer({ id, requestedMs }: LinkRequest, answer: KvAnswer): boolean {
    if (this.transfers === undefined || !this.link.isOpen) return false;
    if (answer.type !== 'get' && (answer.type !== 'pinned' || answer.value.bytes <= LIMITS.largeValueBytes))
      return false;
    const { value } = splitReply(answer);
    if (value !== undefined) this.transfers.announce(id, value, answer.version, requestedMs);
    return value !== undefined;
  }

  private answer(id: number, reply: KvAnswer): void {
    if (reply.type !== 'pinned')
      return this.add(
        id,
        reply.type !== 'get' || reply.value === null || this.fits(reply.value.length) ? reply : BY_SESSION,
      );
    if (this.link.isOpen && this.fits(reply.value.bytes)) return this.addPinned(id, reply.value, reply.version);
    reply.value.release();
    this.add(id, BY_SESSION);
  }

  private fits(valueBytes: number): boolean {
    const max = this.requester.forwards ? LIMITS.maxForwardUnsentBytes : LIMITS.maxClientUnsentBytes;
    return valueBytes <= LIMITS.largeValueBytes && this.answers.bytes + this.link.unsentBytes + valueBytes <= max;
  }

  private addPinned(id: number, value: PinnedValue, version: number): void {
    // A stopping link would close after the first flush.
    const isLone = value.bytes >= LONE_VALUE_BYTES && !this.stopping;
    if (isLone) this.flush();
    const { bytes } = this.answers;
    try {
      this.answers.addPinned(id, value, version);
    } catch (error) {
      this.replace(id, bytes, error, false);
    }
    if (isLone) this.flush();
    else this.link.onBatched(this.answers.bytes);
  }

  private add(id: number, answer: Answer): void {
    if (!this.link.isOpen) return;
    const { bytes } = this.answers;
    try {
      this.answers.addAnswer(id, answer);
    } catch (error) {
      this.replace(id, bytes, error, answer.type !== 'get' && answer.type !== 'scan');
    }
    this.link.onBatched(this.answers.bytes);
  }

  /** Replaces a reply that could not be encoded, and began at that offset, by an error. */
  private replace(id: number, offset: number, thrown: unknown, mayHaveApplied: boolean): void {
    this.answers.truncate(offset);
    this.answers.addAnswer(id, { type: 'failed', error: this.service.errors.failureOf(thrown, mayHaveApplied) });
  }

  private maybeEnd(): void {
    if (!this.stopping || this.open + this.answers.bytes + this.leaving > 0 || this.transfers?.isSending === true)
      return;
    this.link.closeWith(CLOSING);
  }
}

/** Copies the keys of a bulk set out of its frame (I120 b). */
function withOwnKeys(bulk: Extract<KvRequest, { readonly type: 'transaction' }>): KvRequest {
  const keys = copyBuffers(bulk.requests.map(({ key }) => key));
  return { ...bulk, key: copyBytes(bulk.key), requests: bulk.requests.map((set, i) => ({ ...set, key: keys[i]! })) };
}

/** A request that arrived over a link, where it is identified by its id. */
class LinkRequest extends PendingRequest {
  readonly id: number;
  /** The timeout that the requester has sent. */
  readonly requestedMs: number;
  readonly pooled: Uint8Array | undefined;
  /** Releases the working memory of an upload. */
  release: (() => void) | undefined = undefined;
  private readonly onOutcome: (pending: LinkRequest, outcome: KvAnswer | DcacheError) => void;
  private readonly link: Link;

  constructor(
    link: Link,
    id: number,
    requestedMs: number,
    pooled: Uint8Array | undefined,
    onOutcome: LinkRequest['onOutcome'],
  ) {
    super();
    this.link = link;
    this.id = id;
    this.requestedMs = requestedMs;
    this.pooled = pooled;
    this.onOutcome = onOutcome;
  }

  protected answered(answer: KvAnswer): void {
    this.onOutcome(this, answer);
  }

  protected refused(error: DcacheError): void {
    this.onOutcome(this, error);
  }

  /** The requester then resolves its writes, as after any broken link. */
  onReplyLost(): void {
    this.link.close();
    this.release?.();
  }
}
