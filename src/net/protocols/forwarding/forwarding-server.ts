/**
 * This module serves the requests that other nodes and clients send over links, and tracks all those links so that they
 * can be closed together.
 */
import { PendingRequest } from '../../../actors/data/pending-request.js';
import { type RpcServer, requestTimeout } from '../../../actors/rpc-server.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { errorFields, type Logger } from '../../../base/log.js';
import { eventLoopScheduler, type Scheduler } from '../../../base/scheduling/scheduler.js';
import type { Answer } from '../../../core/store/codecs/answer-codec.js';
import { releaseReply } from '../../../core/store/replies.js';
import { requestBytes } from '../../../core/store/request-sizes.js';
import { withDescribe, withPin } from '../../../core/store/requests.js';
import type { AuthContext } from '../../../service/access.js';
import type { KvAnswer } from '../../../service/ask.js';
import { emptyFrame, type Frame, unexpectedFrame } from '../../link/frame.js';
import type { Link, LinkProtocol, LinkEnd } from '../../link/link.js';
import { expiredError, RequestIntake } from '../../link/request-intake.js';
import { type FramedRequest, FrameWriter, isSmall, KV_LINK_LIMITS, requestsIn } from './kv-frames.js';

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
  readonly onClosed: (end: LinkEnd) => void;
  private readonly link: Link;
  private readonly service: RpcServer;
  private readonly requester: Requester;
  private readonly answers = new FrameWriter('answers');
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
    this.maybeEnd();
  };

  constructor(link: Link, service: RpcServer, requester: Requester, onClosed: (end: LinkEnd) => void) {
    this.link = link;
    this.service = service;
    this.requester = requester;
    this.onClosed = onClosed;
  }

  /** Stops accepting requests, answers those already accepted, and closes the link. */
  shutDown(): void {
    this.stopping = true;
    this.intake.clear();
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
    for (const { type, payload } of frames) {
      if (type !== 'requests') throw unexpectedFrame(type);
      if (this.stopping) continue;
      for (const framed of requestsIn(payload)) {
        // Another node has many clients, which take their turns at each partition.
        if (forwards || this.intake.mayStart()) this.serve(framed);
        else this.serveLater(framed);
      }
    }
    // Keys and values are views of these buffers.
    return this.stopping;
  }

  flush(): void {
    if (this.answers.bytes > 0) this.leaving++;
    this.link.sendBatch(this.answers, this.onSent);
  }

  private serveLater({ id, timeoutMs, request }: FramedRequest): void {
    this.intake.add(requestBytes(request), (waitedMs) => {
      const leftMs = requestTimeout(timeoutMs) - waitedMs;
      if (leftMs < 1) this.add(id, { type: 'failed', error: expiredError(timeoutMs) });
      else this.serve({ id, timeoutMs: leftMs, request });
    });
  }

  private serve({ id, timeoutMs, request }: FramedRequest): void {
    if (!isSmall(request)) return this.add(id, BY_SESSION);
    const { authContext, forwards } = this.requester;
    const known = request.type === 'get' ? this.service.tryFastGet(authContext, request, forwards) : undefined;
    if (known !== undefined) return this.add(id, this.answerOf(known));
    this.open++;
    // A large value is described instead of copied.
    const framed = request.type === 'get' ? withDescribe(withPin(request)) : request;
    this.service.ask(authContext, framed, timeoutMs, forwards, new LinkRequest(id, this.onOutcome));
  }

  private readonly onOutcome = (id: number, outcome: KvAnswer | DcacheError | undefined): void => {
    this.open--;
    if (outcome === undefined) return this.add(id, BY_SESSION);
    this.add(id, outcome instanceof DcacheError ? { type: 'failed', error: outcome } : this.answerOf(outcome));
  };

  private answerOf(reply: KvAnswer): Answer {
    if (reply.type === 'pinned') {
      releaseReply(reply);
      return BY_SESSION;
    }
    if (reply.type !== 'get' || reply.value === null) return reply;
    const { length } = reply.value;
    const max = this.requester.forwards ? LIMITS.maxForwardBacklogBytes : LIMITS.maxClientBacklogBytes;
    const isTooLarge = length > LIMITS.largeValueBytes || this.backlogBytes + length > max;
    return isTooLarge ? BY_SESSION : reply;
  }

  private get backlogBytes(): number {
    return this.answers.bytes + this.link.backlogBytes;
  }

  private add(id: number, answer: Answer): void {
    if (!this.link.isOpen) return;
    this.answers.addAnswer(id, answer);
    this.link.onBatched(this.answers.bytes);
  }

  private maybeEnd(): void {
    if (!this.stopping || this.open + this.answers.bytes + this.leaving > 0) return;
    this.link.closeWith(CLOSING);
  }
}

/** A request that arrived over a link, where it is identified by its id. */
class LinkRequest extends PendingRequest {
  private readonly id: number;
  /** The outcome is undefined for a value that is too large for the link. */
  private readonly onOutcome: (id: number, outcome: KvAnswer | DcacheError | undefined) => void;

  constructor(id: number, onOutcome: LinkRequest['onOutcome']) {
    super();
    this.id = id;
    this.onOutcome = onOutcome;
  }

  protected answered(answer: KvAnswer): void {
    this.onOutcome(this.id, answer.type === 'inspect' && this.request.type === 'get' ? undefined : answer);
  }

  protected refused(error: DcacheError): void {
    this.onOutcome(this.id, error);
  }
}
