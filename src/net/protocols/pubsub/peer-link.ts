/**
 * This module is the requesting end of a Pub/Sub link from a node or client to a node: one connection to its client
 * port, from the handshake until it closes. The requests of one event-loop iteration leave together and are processed
 * in order. Requests made during the handshake wait for it. Nothing is retried, because after a link breaks it is
 * unknown who received the messages in flight.
 */
import { realScheduler } from '../../../platform/system/real-timers.js';
import type { Position, Ticket, WakeReason, WaitQueueOwner } from '../../../protocol/key-signals.js';
import { type Frame, LinkFault, unexpectedFrame } from '../../link/frame.js';
import { clientDialHandshake, type ClientIdentity, type Refusal } from '../../link/handshake.js';
import { type LinkTimings, Link, type LinkProtocol } from '../../link/link.js';
import { RpcChannel, type RpcCall } from '../../link/rpc-channel.js';
import type { Dialer } from '../../security/dialer.js';
import type { Message } from './channels.js';
import {
  type Answer,
  decodeAnswers,
  Batch,
  decodeMessages,
  GAP,
  type PubSubRequest,
  PUBSUB_LIMITS,
} from './pubsub-requests.js';
import { warnOfInternalError } from '../../link/client-warning.js';
import { detach, rethrow } from '../../../base/scheduling/detach.js';

const TIMINGS: LinkTimings = { keepaliveMs: 1_000, handshakeMs: 1_000 };
/** A node that answers pings but leaves a request unanswered for this long is stuck, so its link is dropped. */
const REPLY_TIMEOUT_MS = 60_000;
const SILENCE_CHECK_MS = 50;
/** A keepalive can be overdue after a stall of a quarter second, so a node also gets this many checks to answer. */
const SILENT_CHECKS = 20;
/** No publisher waits for an excluded node, so its link is dropped once it is this many requests behind. */
const MAX_UNAWAITED = 32_768;
/** A blocked client may wait for a key indefinitely, and deliveries for as long as their backlog takes. */
const UNTIMED: ReadonlySet<PubSubRequest['type']> = new Set(['turn', 'publish', 'changed']);

interface Call extends RpcCall {
  readonly leavesGap: boolean;
  readonly resolve: (answer: Answer | undefined) => void;
}

export interface PeerLinkDeps {
  /** The handshake. An empty cluster id accepts any cluster. */
  readonly greeting: ClientIdentity;
  readonly dialer: Dialer;
  /** A node sets it. */
  readonly onInternalError?: (error: unknown) => void;
  /** Replaces the handshake timeout that applies between nodes. */
  readonly handshakeMs?: number;
  readonly onEstablished?: () => void;
  /** Receives a message for the subscription request with that number. Its bytes may be reused afterwards. */
  readonly onMessage?: (number: number, message: Message) => void;
  /** Returns whether the other node is excluded as slow. */
  readonly isExcluded?: () => boolean;
  /** Called once when the link closes. */
  readonly onOver: () => void;
}

export class PeerLink implements LinkProtocol, WaitQueueOwner {
  readonly limits = PUBSUB_LIMITS;
  private readonly deps: PeerLinkDeps;
  private readonly link: Link;
  private readonly calls = new RpcChannel<Call>({
    scheduler: realScheduler,
    sweepMs: TIMINGS.keepaliveMs,
    // The id of a subscription request goes on identifying its messages.
    reusesIds: false,
    onTimeout: () => this.link.fail(new LinkFault('silent', `no reply within ${REPLY_TIMEOUT_MS} ms`)),
  });
  private readonly batch = new Batch('requests');
  /** The callers of `unlessSilent` that are waiting. */
  private readonly waiting = new Set<Call['resolve']>();
  private isCheckScheduled = false;
  private unawaited = 0;
  /** The number of checks since the last answer. Unlike time, it does not grow during a stall of this thread. */
  private silentChecks = 0;
  private isGapReported = false;
  /** Whether the link closed before a message, or the report of a gap, was acknowledged. */
  hasLeftGap = false;
  /** The reason why the link was refused, if it was. */
  refusal: Refusal | undefined;
  /** The number of the latest request. */
  lastNumber = 0;

  constructor(address: string, deps: PeerLinkDeps) {
    const introduction = clientDialHandshake('pubsub', address, deps.greeting);
    this.deps = deps;
    const timings = { ...TIMINGS, handshakeMs: deps.handshakeMs ?? TIMINGS.handshakeMs };
    const onRefused = (refusal: Refusal): void => void (this.refusal = refusal);
    const { dialer, onInternalError = warnOfInternalError } = deps;
    this.link = Link.dial(
      { introduction, dialer, timings, onRefused, onInternalError, scheduler: realScheduler },
      this,
    );
  }

  /** Whether the handshake has completed. */
  get wasEstablished(): boolean {
    return this.link.wasEstablished;
  }

  get isReady(): boolean {
    return this.link.isReady;
  }

  get isExcluded(): boolean {
    return this.deps.isExcluded?.() === true;
  }

  /** Sends a request. Resolves with undefined if the link breaks before the reply arrives. */
  ask(request: PubSubRequest): Promise<Answer | undefined> {
    if (!this.link.isOpen) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      const deadlineMs = UNTIMED.has(request.type) ? Infinity : realScheduler.nowMs() + REPLY_TIMEOUT_MS;
      const call = {
        id: 0,
        sequence: 0,
        deadlineMs,
        resolve,
        leavesGap: request.type === 'publish' || request === GAP,
      };
      this.calls.add(call);
      this.lastNumber = call.id;
      this.batch.addRequest(call.id, request);
      this.link.onBatched(this.batch.bytes);
    });
  }

  reportGap(): void {
    if (!this.isGapReported) detach(this.ask(GAP), rethrow);
    this.isGapReported = true;
  }

  /** Resolves with whether the node answers a request that has no effect. */
  async probe(): Promise<boolean> {
    return (await this.ask({ type: 'count', subject: 'channel', names: [] })) !== undefined;
  }

  /** Stops waiting for the result of `ask` if the node is silent or excluded. It still gets the request. */
  unlessSilent(answer: Promise<Answer | undefined>): Promise<Answer | undefined> {
    if (this.isExcluded) {
      detach(answer, rethrow, () => this.unawaited--);
      if (++this.unawaited > MAX_UNAWAITED)
        this.link.fail(new LinkFault('silent', 'the excluded node is too far behind'));
    }
    if (this.isSilent) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      this.waiting.add(resolve);
      detach(answer, rethrow, (found) => this.waiting.delete(resolve) && resolve(found));
      this.scheduleSilenceCheck();
    });
  }

  private get isSilent(): boolean {
    return this.isExcluded || (this.silentChecks >= SILENT_CHECKS && this.link.isReady && !this.link.isResponsive);
  }

  private scheduleSilenceCheck(): void {
    if (this.isCheckScheduled || this.waiting.size === 0) return;
    this.isCheckScheduled = true;
    realScheduler.after(SILENCE_CHECK_MS, () => {
      this.isCheckScheduled = false;
      this.silentChecks++;
      if (!this.isSilent) return this.scheduleSilenceCheck();
      for (const resolve of this.waiting) resolve(undefined);
      this.waiting.clear();
    });
  }

  async untilWoken(ticket: Ticket): Promise<WakeReason> {
    const [isWoken, isPresent] = (await this.ask({ type: 'turn', ticket }))?.numbers ?? [];
    return isWoken !== 1 ? 'left' : isPresent === 1 ? 'present' : 'unknown';
  }

  reposition(positions: readonly Position[]): void {
    detach(this.ask({ type: 'reposition', positions }), rethrow);
  }

  leave(number: number): void {
    detach(this.ask({ type: 'leave', number }), rethrow);
  }

  close(): void {
    this.link.close();
  }

  onEstablished(): void {
    this.deps.onEstablished?.();
  }

  onFrames(frames: readonly Frame[]): boolean {
    let isKept = false;
    this.silentChecks = 0;
    this.calls.onRead();
    for (const { type, payload } of frames) {
      if (type === 'answers') {
        for (const [number, answer] of decodeAnswers(payload)) {
          isKept ||= answer.names.length > 0;
          const call = this.calls.get(number);
          if (call !== undefined && this.calls.finish(call)) call.resolve(answer);
        }
      } else if (type === 'messages') {
        for (const [number, message] of decodeMessages(payload)) this.deps.onMessage?.(number, message);
      } else if (type === 'closing') this.link.close();
      else throw unexpectedFrame(type);
    }
    return !isKept;
  }

  flush(): void {
    this.link.sendBatch(this.batch);
  }

  onClosed(): void {
    for (const { resolve, leavesGap } of this.calls.close()) {
      this.hasLeftGap ||= leavesGap;
      resolve(undefined);
    }
    this.deps.onOver();
  }
}
