/**
 * This module is the requesting end of a link for small requests. The handshake determines who opened the link and whom
 * the requests are for.
 */
import type { Scheduler } from '../../actors/runtime/scheduler.js';
import type { Address } from '../../base/address.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { type Caller, type KvRequest, requestBytes } from '../../store/requests.js';
import { Connection, type ConnectionListener, type ConnectionTimings } from '../../net/connection.js';
import { type Frame, type FrameType, LinkFault } from '../../net/frame.js';
import { readRefusal, refusalFrame, type Refusal } from '../../net/handshake.js';
import { brokenError, timeoutError } from '../../net/request-outcomes.js';
import { lookupHost } from '../../net/host-names.js';
import type { Dialer } from '../../security/dialer.js';
import { type Answer, hasBytes } from './answer-codec.js';
import { answersIn, FrameWriter, MAX_PAYLOAD_BYTES } from './kv-frames.js';

/**
 * The approximate number of frame bytes handed to the socket at a time. The remaining requests wait unsent, so they are
 * definitely not done.
 */
const SOCKET_SHARE_BYTES = 1024 * 1024;
/** The allowance for the round trip. The node itself replies within the request's timeout. */
const GRACE_MS = 100;
/** The interval at which deadlines are checked while requests are in flight. */
const SWEEP_MS = 50;
/** The bytes of numbers, kinds and lengths that each queued request is assumed to add. */
const REQUEST_OVERHEAD_BYTES = 32;

/** The handshake of a link in both directions. */
export interface Introduction {
  /** A human-readable name of the other end. */
  readonly name: string;
  /** The handshake frame that identifies this end. */
  readonly greeting: Uint8Array;
  /** The frame type of the expected response. */
  readonly type: FrameType;
  /**
   * Returns why the peer that sent this response must not be used, or undefined if it may. Throws LinkFault on invalid
   * input.
   */
  refuse(answer: Uint8Array): Refusal | undefined;
}

export interface RpcClientDeps {
  readonly introduction: Introduction;
  readonly scheduler: Scheduler;
  readonly timings: ConnectionTimings;
  readonly dialer: Dialer;
  /** Sends a request that the other end has redirected to the session. */
  readonly askBySession: (request: KvRequest, timeoutMs: number, caller: Caller) => void;
  /** Called once when the link closes. */
  readonly onOver: (end: LinkEnd) => void;
}

/** Describes how a link closed, or why it could not be established. The texts are human-readable. */
export interface LinkEnd {
  /**
   * The kind of end. `refused` means that one of the two nodes refused the link, and `fault` that it was dropped after
   * a fault.
   */
  readonly type: 'refused' | 'not-made' | 'fault' | 'ended';
  readonly cause: string;
}

interface Open {
  readonly request: KvRequest;
  /** A sequence number in submission order. */
  readonly number: number;
  readonly bytes: number;
  readonly timeoutMs: number;
  /** The time at which this end gives up, on the scheduler's clock. */
  readonly deadlineMs: number;
  /** Whether the request was written to the socket, so that the node may execute it. */
  mayHaveApplied: boolean;
  settled: boolean;
  readonly caller: Caller;
}

/**
 * One connection, from its handshake until it closes. The requests of one event-loop iteration leave in one frame.
 *
 * A request is definitely not done (UNREACHABLE) until it is written to the socket. From then on, a broken link leaves
 * the outcome of a write unknown, unless the node has announced in a final frame that it will do nothing more
 * (SHUTTING_DOWN).
 */
export class RpcClient implements ConnectionListener {
  private readonly deps: RpcClientDeps;
  private readonly connection: Connection;
  /** The number of requests that are neither answered nor abandoned. */
  private pending = 0;
  /** The requests waiting to be written, in order. It may include abandoned ones. */
  private queue: Open[] = [];
  private queueBytes = 0;
  /** The written requests, indexed by id from 1. It is not a Map, for the reason given in base/indexed-set.ts. */
  private readonly written: (Open | 'given-up' | undefined)[] = [undefined];
  /**
   * The reusable ids. An abandoned request's id is not free until its reply arrives, or a later request would receive
   * that reply.
   */
  private readonly freeIds: number[] = [];
  private readonly frames = new FrameWriter('requests');
  private greeted = false;
  private refusal: string | undefined;
  private flushScheduled = false;
  private sweeping = false;
  private usedMs: number;
  private nextNumber = 0;

  constructor(address: Address, deps: RpcClientDeps) {
    const { introduction, scheduler, timings } = deps;
    this.deps = deps;
    this.usedMs = scheduler.nowMs();
    this.connection = new Connection(
      (onread) => deps.dialer.connect({ ...address, onread, lookup: lookupHost }),
      timings,
      scheduler,
      this,
    );
    this.connection.send(introduction.greeting);
  }

  private get name(): string {
    return this.deps.introduction.name;
  }

  /** The number of requests that are neither answered nor abandoned. */
  get inProgress(): number {
    return this.pending;
  }

  /** Whether requests can be sent. */
  get isReady(): boolean {
    return this.greeted && this.connection.isOpen;
  }

  /** The time of the last request on the scheduler's clock, or Infinity while one is unanswered. */
  get lastUsedMs(): number {
    return this.pending > 0 ? Infinity : this.usedMs;
  }

  /**
   * Sends a request. Call it only while the link is ready.
   * @param request A valid, small request (kv-frames.ts), whose ownership passes to the link.
   */
  ask(request: KvRequest, timeoutMs: number, caller: Caller): void {
    const bytes = requestBytes(request) + REQUEST_OVERHEAD_BYTES;
    const waitingBytes = this.queueBytes + this.connection.backlogBytes;
    if (this.pending >= LIMITS.maxRequestsInFlight || waitingBytes + bytes > LIMITS.maxForwardBacklogBytes) {
      const told = `${this.pending} requests to ${this.name} are in flight and ${waitingBytes} bytes are queued`;
      const limits = `the limits are ${LIMITS.maxRequestsInFlight} and ${LIMITS.maxForwardBacklogBytes}`;
      return caller.onFailure(new DcacheError('OVERLOADED', `${told}, ${limits}; retry shortly`));
    }
    this.usedMs = this.deps.scheduler.nowMs();
    const deadlineMs = this.usedMs + timeoutMs + GRACE_MS;
    this.queue.push({
      request,
      number: this.nextNumber++,
      bytes,
      timeoutMs,
      deadlineMs,
      mayHaveApplied: false,
      settled: false,
      caller,
    });
    this.pending++;
    this.queueBytes += bytes;
    this.flushLater();
    this.sweepLater();
  }

  /** Fails the in-flight requests and closes the link immediately. */
  close(): void {
    this.connection.close();
    this.failAll((open) => brokenError(open, `the link to ${this.name} was closed`));
  }

  onFrames(frames: readonly Frame[]): boolean {
    let isKept = false;
    for (const { type, payload } of frames) {
      if (!this.connection.isOpen) break;
      if (type === 'refusal' && !this.greeted) {
        this.refusal = readRefusal(payload).message;
        this.connection.close();
      } else if (type === this.deps.introduction.type && !this.greeted) this.onGreeting(payload);
      else if (type === 'answers' && this.greeted) {
        for (const { id, answer } of answersIn(payload)) {
          this.onAnswer(id, answer);
          isKept ||= hasBytes(answer);
        }
      } else if (type === 'closing' && this.greeted) this.onClosing();
      else throw new LinkFault('malformed', `an unexpected frame of type ${type}`);
    }
    return !isKept;
  }

  onClosed(fault: LinkFault | undefined, cause: string): void {
    this.failAll((open) => brokenError(open, `the link to ${this.name} broke (${cause})`));
    if (this.refusal !== undefined) this.deps.onOver({ type: 'refused', cause: this.refusal });
    else if (!this.greeted) this.deps.onOver({ type: 'not-made', cause });
    else this.deps.onOver({ type: fault === undefined ? 'ended' : 'fault', cause });
  }

  private onGreeting(payload: Uint8Array): void {
    const { deps, connection } = this;
    const refusal = deps.introduction.refuse(payload);
    if (refusal !== undefined) {
      this.refusal = refusal.message;
      connection.closeWith(refusalFrame(refusal));
      return;
    }
    this.greeted = true;
    connection.maxPayloadBytes = MAX_PAYLOAD_BYTES;
    connection.establish();
  }

  private onAnswer(id: number, answer: Answer): void {
    const open = this.written[id];
    if (open === undefined) throw new LinkFault('malformed', `a reply to the unknown request ${id}`);
    this.written[id] = undefined;
    this.freeIds.push(id);
    if (this.queue.length > 0) this.flushLater();
    if (open === 'given-up') return;
    this.settle(open);
    if (answer.type === 'failed') open.caller.onFailure(answer.error);
    else if (answer.type !== 'by-session') open.caller.onReply(answer);
    else {
      const leftMs = Math.floor(open.deadlineMs - GRACE_MS - this.deps.scheduler.nowMs());
      this.deps.askBySession(open.request, Math.max(1, leftMs), open.caller);
    }
  }

  /** Called when the node is shutting down and has answered every request that it executed. */
  private onClosing(): void {
    this.connection.close();
    this.failAll(() => new DcacheError('SHUTTING_DOWN', `${this.name} is stopping; try another node`));
  }

  private flushLater(): void {
    if (this.flushScheduled) return;
    this.flushScheduled = true;
    this.deps.scheduler.whenGathered(this.flush);
  }

  private readonly flush = (): void => {
    this.flushScheduled = false;
    const { connection, frames, queue } = this;
    const nowMs = this.deps.scheduler.nowMs();
    let taken = 0;
    while (taken < queue.length && this.mayWrite) {
      for (; taken < queue.length && this.hasFreeId && !frames.isFull; taken++) {
        const next = queue[taken];
        if (next !== undefined) this.write(next, nowMs);
      }
      if (frames.bytes > 0) connection.send(frames.take(), this.onLeft);
    }
    this.queue = taken === queue.length ? [] : queue.slice(taken);
  };

  private get mayWrite(): boolean {
    const { connection, hasFreeId } = this;
    return connection.isOpen && connection.backlogBytes < SOCKET_SHARE_BYTES && hasFreeId;
  }

  private get hasFreeId(): boolean {
    return this.freeIds.length > 0 || this.written.length <= LIMITS.maxForwardsUnderWay;
  }

  private write(open: Open, nowMs: number): void {
    this.queueBytes -= open.bytes;
    if (open.settled) return;
    open.mayHaveApplied = true;
    const id = this.freeIds.pop() ?? this.written.length;
    this.written[id] = open;
    const timeoutMs = Math.max(1, Math.floor(open.deadlineMs - GRACE_MS - nowMs));
    this.frames.addRequest({ id, timeoutMs, request: open.request });
  }

  private readonly onLeft = (): void => {
    if (this.queue.length > 0) this.flushLater();
  };

  private settle(open: Open): void {
    open.settled = true;
    this.pending--;
  }

  private failAll(errorFor: (open: Open) => DcacheError): void {
    this.giveUp(() => true, errorFor);
  }

  /** Uses one timer for all requests (request-router.ts). */
  private sweepLater(): void {
    if (this.sweeping) return;
    this.sweeping = true;
    this.deps.scheduler.after(SWEEP_MS, () => {
      this.sweeping = false;
      const nowMs = this.deps.scheduler.nowMs();
      this.giveUp(
        ({ deadlineMs }) => deadlineMs <= nowMs,
        (open) => timeoutError(open, this.name, open.timeoutMs),
      );
      if (this.pending > 0) this.sweepLater();
      // Whoever lives answers in time, if only to refuse.
      const isDeaf = !this.hasFreeId && this.written.every((open) => open === undefined || open === 'given-up');
      if (isDeaf) this.connection.fail(new LinkFault('silent', `${this.name} does not respond`));
    });
  }

  /** Returns the unanswered requests that match, in submission order. */
  private opens(isMeant: (open: Open) => boolean): Open[] {
    const written = this.written.filter((open): open is Open => typeof open === 'object' && isMeant(open));
    const waiting = this.queue.filter((open) => !open.settled && isMeant(open));
    return [...written.sort((a, b) => a.number - b.number), ...waiting];
  }

  private giveUp(isMeant: (open: Open) => boolean, errorFor: (open: Open) => DcacheError): void {
    const given = this.opens(isMeant);
    if (given.length === 0) return;
    for (const open of given) this.settle(open);
    this.written.forEach((open, id) => {
      if (typeof open === 'object' && open.settled) this.written[id] = 'given-up';
    });
    for (const open of given) open.caller.onFailure(errorFor(open));
  }
}
