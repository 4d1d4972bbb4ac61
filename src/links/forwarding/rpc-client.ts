/**
 * The end of a link for small requests that asks. Who made it, and for whom the requests are, is settled by how the two ends introduce themselves.
 */
import type { Scheduler } from '../../actors/runtime/scheduler.js';
import type { Address } from '../../base/address.js';
import { DcacheError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { type Caller, type KvRequest, requestBytes } from '../../store/requests.js';
import { Connection, type ConnectionListener, type ConnectionTimings } from '../data/connection.js';
import { type Frame, type FrameType, LinkFault } from '../data/frame.js';
import { readRefusal, refusalFrame, type Refusal } from '../data/handshake.js';
import { brokenError, timeoutError } from '../request-outcomes.js';
import { lookupHost } from '../host-names.js';
import type { Dialer } from '../../security/dialer.js';
import { type Answer, hasBytes } from './answer-codec.js';
import { answersIn, FrameWriter, MAX_PAYLOAD_BYTES } from './kv-frames.js';

/** What the socket has of our frames at a time, about: the rest waits where it is definitely not done. */
const SOCKET_SHARE_BYTES = 1024 * 1024;
/** A node answers within the request's own time; this is for the way there and back. */
const GRACE_MS = 100;
/** How often deadlines are looked at, while there are requests under way. */
const SWEEP_MS = 50;
/** Of numbers, kinds and lengths, in what is counted as waiting. */
const REQUEST_OVERHEAD_BYTES = 32;

/** The first frames either way. */
export interface Introduction {
  /** The other end, for people. */
  readonly name: string;
  /** Says who this end is. */
  readonly greeting: Uint8Array;
  /** Of the frame that answers it. */
  readonly type: FrameType;
  /** Why whoever has answered so is not to be asked; undefined: he is. Throws LinkFault. */
  refuse(answer: Uint8Array): Refusal | undefined;
}

export interface RpcClientDeps {
  readonly introduction: Introduction;
  readonly scheduler: Scheduler;
  readonly timings: ConnectionTimings;
  readonly dialer: Dialer;
  /** Asks what the other end has referred to the session. */
  readonly askBySession: (request: KvRequest, timeoutMs: number, caller: Caller) => void;
  /** Once. */
  readonly onOver: (end: LinkEnd) => void;
}

/** How a link has ended, or why it has not come about. Texts are for people. */
export interface LinkEnd {
  /** `refused` by one of the two nodes; `fault`: given up. */
  readonly type: 'refused' | 'not-made' | 'fault' | 'ended';
  readonly cause: string;
}

interface Open {
  readonly request: KvRequest;
  /** In the order in which they were asked. */
  readonly number: number;
  readonly bytes: number;
  readonly timeoutMs: number;
  /** When this end gives up, on the scheduler's clock. */
  readonly deadlineMs: number;
  /** Whether it was written to the socket, so that the node may do it. */
  mayHaveApplied: boolean;
  settled: boolean;
  readonly caller: Caller;
}

/**
 * One connection, from its greeting to its end. Requests of one turn of the event loop leave in one frame.
 *
 * Outcomes: a request is definitely not done (UNREACHABLE) until it is written to the socket; from then on a broken link leaves a write's
 * outcome unknown, unless the node has said in a last frame that it would do nothing more (SHUTTING_DOWN).
 */
export class RpcClient implements ConnectionListener {
  private readonly deps: RpcClientDeps;
  private readonly connection: Connection;
  /** Neither answered nor given up. */
  private pending = 0;
  /** Those that are to be written, in order, and some that have been given up. */
  private queue: Open[] = [];
  private queueBytes = 0;
  /** Those that have been written, each at its id, from 1 on. No Map, for the reason that base/indexed-set.ts has. */
  private readonly written: (Open | 'given-up' | undefined)[] = [undefined];
  /** That of a request which was given up is not free until its answer has come, or a later one would be given it. */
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

  /** Requests that are neither answered nor given up. */
  get inProgress(): number {
    return this.pending;
  }

  /** Whether requests can be asked. */
  get isReady(): boolean {
    return this.greeted && this.connection.isOpen;
  }

  /** When a request was asked last, on the scheduler's clock; Infinity while one has no answer. */
  get lastUsedMs(): number {
    return this.pending > 0 ? Infinity : this.usedMs;
  }

  /**
   * @param request valid and small (kv-frames.ts); handed over. Only while the link is ready.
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

  /** Fails what is under way, and ends the link at once. */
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

  /** Everything that the node has done is answered. */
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

  /** One timer for all (request-router.ts). */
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

  /** Those among the requests without an answer, in their order. */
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
