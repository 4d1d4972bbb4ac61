/**
 * This module is the requesting end of a forwarding or client link. The handshake determines who opened the link and whom
 * the requests are for.
 */
import type { WorkingMemory } from '../../../service/working-memory.js';
import type { BufferPool } from '../../../base/buffer-pool.js';
import { DcacheError, internalFailure } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { appended, NO_ITEMS } from '../../../base/short-lists.js';
import { type Answer, hasBytes } from '../../../protocol/codecs/answer-codec.js';
import { pooledValue } from '../../../protocol/pinned-values.js';
import { mayHaveEffect } from '../../../protocol/programs.js';
import { type Caller, releaseReply } from '../../../protocol/replies.js';
import { largeValueOf, requestBytes } from '../../../protocol/request-sizes.js';
import { borrowsValue, type KvRequest } from '../../../protocol/requests.js';
import { type Frame, LinkFault, unexpectedFrame } from '../../link/frame.js';
import { Link, type LinkProtocol, type LinkEnd, type DialOptions, SOCKET_SHARE_BYTES } from '../../link/link.js';
import { brokenError, timeoutError } from '../../link/request-outcomes.js';
import { RpcChannel, type RpcCall, GRACE_MS, leftMs } from '../../link/rpc-channel.js';
import { stripValue } from '../pieces/large-requests.js';
import { decodeAnswers, FrameWriter, isSmall, KV_LINK_LIMITS, LONE_VALUE_BYTES } from './kv-frames.js';
import { LinkDownloads } from './link-downloads.js';
import { PieceStream } from './piece-stream.js';
import type { TransferMessage } from './transfer-frames.js';

/** The interval at which deadlines are checked while requests are in flight. */
const SWEEP_MS = 50;
/** The bytes of numbers, kinds and lengths that each queued request is assumed to add. */
const REQUEST_OVERHEAD_BYTES = 32;

export interface RpcClientDeps extends DialOptions {
  /** The memory of a forwarding node. The client library has none, since its caller keeps the values. */
  readonly memory?: WorkingMemory | undefined;
  /** Sends a request that the other end has redirected to the session. */
  readonly askBySession: (request: KvRequest, timeoutMs: number, caller: Caller) => void;
  readonly onInternalError: (error: unknown) => void;
  /** Called once when the link closes. */
  readonly onOver: (end: LinkEnd) => void;
}

interface Call extends RpcCall {
  readonly request: KvRequest;
  readonly bytes: number;
  readonly timeoutMs: number;
  /** The value that is sent in pieces, which `bytes` excludes. */
  readonly upload: Uint8Array | undefined;
  /** Whether either end has announced a large value for it. */
  isAnnounced: boolean;
  /** Whether the whole request was written to the socket, so that the node may execute it. */
  mayHaveApplied: boolean;
  readonly caller: Caller;
}

/**
 * One connection, from its handshake until it closes. The requests of one event-loop iteration leave in one frame.
 *
 * A request is definitely not done (UNREACHABLE) until it is written to the socket. From then on, a broken link leaves
 * the outcome of a write unknown, unless the node has announced in a final frame that it will do nothing more
 * (SHUTTING_DOWN).
 */
export class RpcClient implements LinkProtocol {
  readonly limits = KV_LINK_LIMITS;
  readonly buffers: BufferPool | undefined;
  private readonly deps: RpcClientDeps;
  private readonly link: Link;
  private readonly calls: RpcChannel<Call>;
  /** The requests waiting to be written, in order. It may include some that have timed out. */
  private queue: readonly Call[] = NO_ITEMS;
  private queueBytes = 0;
  /** The number of written requests without a reply, including abandoned ones; at most maxForwardsInFlight. */
  private written = 0;
  private readonly frames: FrameWriter;
  private usedMs: number;
  private readonly stream: PieceStream;
  private readonly downloads: LinkDownloads;
  /** The total size of the uploads of pending calls. */
  private uploadBytes = 0;

  constructor(deps: RpcClientDeps) {
    const { scheduler } = deps;
    this.deps = deps;
    this.buffers = deps.memory?.buffers;
    this.frames = new FrameWriter('requests', this.buffers);
    this.usedMs = scheduler.nowMs();
    this.calls = new RpcChannel({ scheduler, sweepMs: SWEEP_MS, reusesIds: true, onTimeout: this.onTimeout });
    this.link = Link.dial(deps, this);
    this.stream = new PieceStream({
      link: this.link,
      scheduler,
      buffers: this.buffers,
      onMessage: (message) => this.onTransfer(message),
      onLastPiece: (id) => (this.calls.get(id)!.mayHaveApplied = true),
    });
    this.downloads = new LinkDownloads({
      memory: deps.memory,
      scheduler,
      onGrant: (id) => this.stream.send({ type: 'grant', id }),
      onDescribed: (id, description) => {
        const call = this.calls.get(id)!;
        this.abandon(call);
        call.caller.onReply(description);
      },
    });
  }

  private get name(): string {
    return this.deps.introduction.name;
  }

  /** The number of requests that are neither answered nor abandoned. */
  get inProgress(): number {
    return this.calls.pending;
  }

  /** Whether requests can be sent. */
  get isReady(): boolean {
    return this.link.isReady;
  }

  get isResponsive(): boolean {
    return this.link.isResponsive;
  }

  /** The time of the last request on the scheduler's clock, or Infinity while one is unanswered. */
  get lastUsedMs(): number {
    return this.calls.pending > 0 ? Infinity : this.usedMs;
  }

  /** Returns whether the link would now carry the large value of this request or its reply. Later requests overtake it. */
  canTransfer(request: KvRequest): boolean {
    if (request.type === 'get') return request.hash === undefined && request.claim === undefined;
    const value = largeValueOf(request);
    return (
      value !== undefined && this.uploadBytes + value.length <= LIMITS.maxAnnouncedBytes && isSmall(stripValue(request))
    );
  }

  /**
   * Sends a request. Call it only while the link is ready.
   * @param request A valid request that is small (kv-frames.ts) or can be transferred. Its ownership passes to the link.
   */
  ask(request: KvRequest, timeoutMs: number, caller: Caller): void {
    const wholeBytes = requestBytes(request) + REQUEST_OVERHEAD_BYTES;
    const upload = wholeBytes > LIMITS.largeValueBytes ? largeValueOf(request) : undefined;
    const bytes = wholeBytes - (upload?.length ?? 0);
    const waitingBytes = this.queueBytes + this.link.unsentBytes;
    if (this.calls.pending >= LIMITS.maxRequestsInFlight || waitingBytes + bytes > LIMITS.maxForwardUnsentBytes) {
      const message = `${this.calls.pending} requests to ${this.name} are in flight and ${waitingBytes} bytes are queued`;
      const limits = `the limits are ${LIMITS.maxRequestsInFlight} and ${LIMITS.maxForwardUnsentBytes}`;
      return caller.onFailure(new DcacheError('OVERLOADED', `${message}, ${limits}; retry shortly`));
    }
    this.usedMs = this.deps.scheduler.nowMs();
    const deadlineMs = this.usedMs + timeoutMs + GRACE_MS;
    const call = {
      id: 0,
      sequence: 0,
      request,
      bytes,
      timeoutMs,
      deadlineMs,
      upload,
      isAnnounced: false,
      mayHaveApplied: false,
      caller,
    };
    this.uploadBytes += wholeBytes - bytes;
    this.calls.add(call);
    this.queue = appended(this.queue, call);
    this.queueBytes += bytes;
    this.link.onBatched();
  }

  /** Fails the in-flight requests and closes the link immediately. */
  close(): void {
    this.failAll((call) => brokenError(call, `the link to ${this.name} was closed`));
  }

  onEstablished(): void {
    this.stream.send({ type: 'enable', id: 0 });
  }

  onFrames(frames: readonly Frame[]): boolean {
    let isKept = false;
    this.calls.onRead();
    for (const { type, payload } of frames) {
      if (type === 'answers') {
        const answers = decodeAnswers(payload);
        for (const { id, answer } of answers)
          if (this.link.isOpen && this.onAnswer(id, answer, answers.length === 1 ? payload : undefined)) isKept = true;
      } else if (type === 'closing') {
        // The node has answered every request that it executed.
        this.failAll(() => new DcacheError('SHUTTING_DOWN', `${this.name} is stopping; try another node`));
      } else if (type === 'transfer') {
        if (this.link.isOpen) this.stream.onFrame(payload);
      } else throw unexpectedFrame(type);
    }
    this.maybeFlush();
    return !isKept;
  }

  onClosed(end: LinkEnd): void {
    this.failAll((call) => brokenError(call, `the link to ${this.name} broke (${end.cause})`));
    this.deps.onOver(end);
  }

  /** Writes as much as the socket takes at a time. The other requests stay unsent, and so are definitely not done. */
  flush(): void {
    const { link, frames, queue } = this;
    const nowMs = this.deps.scheduler.nowMs();
    let taken = 0;
    // A frame that is sent at once must not schedule a flush for its own requests.
    this.queue = NO_ITEMS;
    while (taken < queue.length && this.mayWrite && link.isOpen && link.unsentBytes < SOCKET_SHARE_BYTES) {
      for (let isLone = false; taken < queue.length && this.mayWrite && !frames.isFull && !isLone; taken++) {
        const next = queue[taken]!;
        isLone = next.bytes >= LONE_VALUE_BYTES || next.upload !== undefined;
        if (isLone && frames.bytes > 0) break;
        this.write(next, nowMs);
      }
      link.sendBatch(frames, this.maybeFlush);
    }
    if (taken < queue.length) this.queue = queue.slice(taken);
  }

  private readonly maybeFlush = (): void => {
    if (this.queue.length > 0) this.link.onBatched();
  };

  private get mayWrite(): boolean {
    return this.written < LIMITS.maxForwardsInFlight;
  }

  private write(call: Call, nowMs: number): void {
    this.queueBytes -= call.bytes;
    if (!this.calls.isPending(call)) return;
    this.written++;
    if (call.upload !== undefined) return this.announce(call, call.upload, leftMs(call, nowMs));
    const { bytes } = this.frames;
    try {
      this.frames.addRequest({ id: call.id, timeoutMs: leftMs(call, nowMs), request: call.request });
      call.mayHaveApplied = true;
    } catch (error) {
      this.frames.truncate(bytes);
      this.written--;
      this.calls.finish(call);
      // The caller may ask again at once, which must wait for the end of this flush.
      this.deps.scheduler.soon(() => this.failInternally(call, error));
    }
  }

  /** For an error while a request was encoded, or its reply was delivered. */
  private failInternally({ caller, request, mayHaveApplied }: Call, error: unknown): void {
    this.deps.onInternalError(error);
    caller.onFailure(internalFailure(mayHaveApplied && mayHaveEffect(request)));
  }

  private announce(call: Call, value: Uint8Array, timeoutMs: number): void {
    const { id, request } = call;
    call.isAnnounced = true;
    this.stream.outgoing.announce(id, { parts: [value], bytes: value.length, release: () => undefined });
    this.stream.send({ type: 'upload', id, valueBytes: value.length, timeoutMs, request: stripValue(request) });
  }

  private onTransfer(message: TransferMessage): void {
    const { type, id } = message;
    const call = this.calls.get(id);
    if (type === 'piece') return this.onPiece(call, message);
    if (type === 'download' && call === undefined) return this.stream.send({ type: 'cancel', id });
    if (type !== 'download' || call?.request.type !== 'get' || !call.mayHaveApplied || call.isAnnounced)
      throw new LinkFault('malformed', `an unexpected ${type} for the request ${id}`);
    call.isAnnounced = true;
    this.downloads.announce(id, call.request, message.valueBytes, message.version);
  }

  private onPiece(call: Call | undefined, { id, data, isLast }: Extract<TransferMessage, { type: 'piece' }>): void {
    const reply = this.downloads.onPiece(id, data);
    if (reply === undefined && !isLast) return;
    this.written--;
    if (call === undefined || reply === undefined) {
      if (this.calls.onLateReply(id)) return;
      throw new LinkFault('malformed', `an unexpected last piece for the request ${id}`);
    }
    this.calls.finish(call);
    try {
      call.caller.onReply(reply);
    } catch (error) {
      this.failInternally(call, error);
      releaseReply(reply);
    }
    this.downloads.drop(id);
  }

  /** Call it once for each call that may have a large value, when it is no longer pending. */
  private endTransfer({ id, upload }: Call): void {
    this.uploadBytes -= upload?.length ?? 0;
    this.stream.outgoing.drop(id);
    this.downloads.drop(id);
  }

  /** Stops waiting for a call. If the node knows of it, its id stays reserved until the node has ended it. */
  private abandon(call: Call): void {
    if (call.mayHaveApplied || call.isAnnounced) this.calls.abandon(call);
    else this.calls.finish(call);
    this.endTransfer(call);
    if (call.isAnnounced) this.stream.send({ type: 'cancel', id: call.id });
  }

  /**
   * Returns whether the reader must not reuse the frame.
   * @param ownPayload The frame's payload, if it holds no other reply.
   */
  private onAnswer(id: number, answer: Answer, ownPayload: Uint8Array | undefined): boolean {
    const call = this.calls.get(id);
    this.written--;
    if (call === undefined || !(call.mayHaveApplied || call.isAnnounced)) {
      if (this.calls.onLateReply(id)) return false;
      throw new LinkFault('malformed', `a reply to the unknown request ${id}`);
    }
    this.calls.finish(call);
    try {
      return this.deliver(call, answer, ownPayload);
    } catch (error) {
      // The link has forgotten the call, so nothing else would end it (I201).
      this.failInternally(call, error);
      return true;
    }
  }

  private deliver(call: Call, answer: Answer, ownPayload: Uint8Array | undefined): boolean {
    if (call.isAnnounced) this.endTransfer(call);
    if (answer.type === 'get' && answer.value !== null && answer.value.length > LIMITS.borrowedValueBytes) {
      const { buffers } = this;
      if (buffers !== undefined && call.request.type === 'get' && borrowsValue(call.request)) {
        const isOwn = ownPayload !== undefined && this.link.tryTakeOver(ownPayload);
        const bytes = isOwn ? answer.value : buffers.copy(answer.value);
        call.caller.onReply({ type: 'pinned', value: pooledValue(buffers, bytes), version: answer.version });
        return false;
      }
    }
    if (answer.type === 'failed') call.caller.onFailure(answer.error);
    else if (answer.type !== 'by-session') call.caller.onReply(answer);
    else this.deps.askBySession(call.request, leftMs(call, this.deps.scheduler.nowMs()), call.caller);
    return hasBytes(answer);
  }

  private readonly onTimeout = (call: Call): void => {
    this.abandon(call);
    call.caller.onFailure(timeoutError(call, this.name, call.timeoutMs));
    if (this.calls.abandoned < LIMITS.maxForwardsInFlight) return;
    // A working node replies in time, if only with an error.
    this.link.fail(new LinkFault('silent', `${this.name} does not respond`));
  };

  private failAll(errorFor: (call: Call) => DcacheError): void {
    this.link.close();
    for (const call of this.calls.close()) {
      this.endTransfer(call);
      call.caller.onFailure(errorFor(call));
    }
    this.downloads.dropAll();
  }
}
