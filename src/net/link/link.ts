/**
 * This module implements a link: one TCP connection that carries frames in both directions, for both the dialing and
 * the accepting end. It performs the handshake, schedules batches, bounds what is unsent, and detects a peer that has
 * silently disappeared, which takes the kernel minutes to report. A LinkProtocol gives the frames their meaning.
 *
 * The dialing end reads large payloads directly into their final memory. Nodes therefore dial the data links on which
 * they receive.
 *
 * Frames are queued here rather than in the socket, which gets a few at a time. A ping can thus overtake queued frames,
 * and the socket's continuing to accept them is a sign of life while the peer has nothing to send.
 */
import { appended, NO_ITEMS } from '../../base/short-lists.js';
import { tryWrite } from './socket-writes.js';
import type { OnReadOpts, Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { parseAddress } from '../../base/address.js';
import { type BufferPool, DEFAULT_BUFFER_LIMITS } from '../../base/buffer-pool.js';
import { concatBytes } from '../../base/bytes.js';
import { flushPolicy } from '../../base/scheduling/flush-policy.js';
import { type Scheduler, untilNext } from '../../base/scheduling/scheduler.js';
import type { Dialer } from '../security/dialer.js';
import { deferredFlush } from './deferred-flush.js';
import { emptyFrame, type Frame, internalFault, LinkFault, unexpectedFrame } from './frame.js';
import type { FrameCollector } from './frame-collector.js';
import { FrameReader } from './frame-reader.js';
import { type DialHandshake, type Refusal, readRefusal, refusalFrame } from './handshake.js';
import { lookupHost } from './host-names.js';
import { readSocket } from './socket-reads.js';

/** The handshake timeout is counted in this many ticks. */
const HANDSHAKE_TICKS = 8;
/** The approximate number of frame bytes handed to the socket at a time. */
export const SOCKET_SHARE_BYTES = 1024 * 1024;
/**
 * The approximate number of bytes read per event-loop iteration. While more data is available, libuv reads a socket up
 * to 32 times, which takes a hundred milliseconds when resync segments arrive. Timers and requests would have to wait
 * for all of them.
 */
const ITERATION_BYTES = 256 * 1024;
/** The time after which a connection that is closing with a final frame is closed without it. */
const CLOSE_TIMEOUT_MS = 1_000;
/** The number of keepalive intervals without a sign of life after which the peer counts as gone. */
const MAX_MISSED_KEEPALIVES = 3;
/** The keepalive intervals without input after which a ping or its reply is overdue. */
const OVERDUE_KEEPALIVES = 1.25;
/** A frame up to this size is copied behind a ping, so that both are one write. */
const MAX_JOINED_BYTES = 4096;

const PING = emptyFrame('ping');
const PONG = emptyFrame('pong');

export interface LinkLimits {
  /** The size above which a received payload is a fault. */
  readonly maxPayloadBytes: number;
  /** The size at which a batch is sent without waiting for more. */
  readonly batchBytes: number;
  /** The unsent bytes above which the peer counts as too slow, and the link is dropped. */
  readonly maxUnsentBytes: number;
  /** Whether batches wait for the end of the event-loop iteration even on an idle thread (flush-policy.ts). */
  readonly awaitsIteration?: boolean;
}

/** One end of one kind of link. */
export interface LinkProtocol {
  readonly limits: LinkLimits;
  /** Lends the memory of large incoming payloads. */
  readonly buffers?: BufferPool | undefined;
  /** Called at the dialing end with the peer's accepted handshake. */
  onEstablished?(response: Uint8Array): void;
  /**
   * Receives the frames that arrived together after the handshake. It may throw LinkFault and may close the link.
   * Returns true if their payloads are no longer referenced.
   */
  onFrames(frames: readonly Frame[]): boolean;
  /** Sends what has been batched, if anything. It may also be called after the link has closed. */
  flush?(): void;
  /**
   * Called before an internal error ends the link.
   * @param checksum That of the frame that could not be assembled, if this was the cause.
   */
  onUnreadable?(checksum: number | undefined): void;
  /** Called once when the link closes for any reason, and never from within one of its methods. */
  onClosed(end: LinkEnd): void;
}

/** Describes how a link closed, or why it could not be established. */
export interface LinkEnd {
  /** `refused` means that either end refused the link, and `fault` that an established link was dropped. */
  readonly type: 'refused' | 'not-made' | 'fault' | 'ended';
  /** A human-readable reason. */
  readonly cause: string;
  readonly fault: LinkFault | undefined;
}

export interface LinkTimings {
  /** The interval at which one end pings the other and both check for signs of life. */
  readonly keepaliveMs: number;
  /** The timeout from the start of a connection to its handshake. Long stalls of this thread extend it. */
  readonly handshakeMs: number;
  /** Lets the dialing end skip pings while it sends nothing. The accepting end must tolerate that silence. */
  readonly rest?: LinkRest | undefined;
}

export interface LinkRest {
  /** The keepalive intervals from the last sign of life to the next ping. */
  readonly intervals: number;
  /** The intervals for which the peer may leave that ping unanswered. */
  readonly replyIntervals: number;
}

interface LinkOptions {
  readonly timings: LinkTimings;
  readonly scheduler: Scheduler;
  /** Called as soon as either end refuses the link. */
  onRefused?(refusal: Refusal): void;
  /** Receives the errors of reading and flushing, which then end only the link. Without it, they are thrown on. */
  readonly onInternalError?: ((error: unknown) => void) | undefined;
}

export interface DialOptions extends LinkOptions {
  readonly introduction: DialHandshake;
  readonly dialer: Pick<Dialer, 'connect'>;
}

export interface AcceptOptions extends LinkOptions {
  readonly socket: Socket;
  readonly maxHandshakeBytes: number;
  /** The response to a peer that uses another version of the frame format. */
  readonly versionRefusal?: Refusal;
  /** Receives the first frame, and must admit, refuse or close the link, now or later. It may throw LinkFault. */
  onHandshake(frame: Frame): void;
  /** Called if the link closes before it has been admitted. */
  onClosed?(end: LinkEnd): void;
}

interface WaitingFrame {
  readonly bytes: Uint8Array;
  readonly onSent: (() => void) | undefined;
}

export class Link {
  private readonly socket: Socket;
  private readonly dialed: DialOptions | undefined;
  private readonly accepted: AcceptOptions | undefined;
  private readonly timings: LinkTimings;
  private readonly scheduler: Scheduler;
  private readonly reader = new FrameReader(0);
  /** Undefined at the accepting end until the link is admitted. */
  private protocol: LinkProtocol | undefined;
  private phase: 'handshake' | 'admitting' | 'established' = 'handshake';
  private batchBytes = Infinity;
  private maxUnsentBytes = Infinity;
  private flushLater: () => void = () => undefined;
  private refusal: Refusal | undefined;
  /** The frames queued for the socket. */
  private waiting: WaitingFrame[] = [];
  private waitingBytes = 0;
  private open = true;
  private isPaused = false;
  private fault: LinkFault | undefined;
  private cause = 'the peer closed it';
  /** The bytes read since the socket was last drained or had to yield to the next event-loop iteration. */
  private readBytes = 0;
  /** The signs of life since the last keepalive. */
  private activityCount = 0;
  private missedKeepalives = 0;
  /** Whether the next frame takes a ping along. Only a link that may rest sets it, once per keepalive interval. */
  private isPingDue = false;
  /** The keepalives that may still pass without a sign of life. It is Infinity while no ping is unanswered. */
  private keepalivesLeft = Infinity;
  private lastReadMs = -Infinity;
  private cancelTimer: () => void;

  /** Connects and sends the handshake. The dialing end pings, and the other end responds. */
  static dial(options: DialOptions, protocol: LinkProtocol): Link {
    const link = new Link(options);
    // Frames may follow the peer's handshake in the same read, so the protocol's limit applies from the start.
    link.use(protocol);
    link.send(options.introduction.greeting);
    return link;
  }

  /** Takes over an accepted socket and waits for its handshake. */
  static accept(options: AcceptOptions): Link {
    return new Link(options);
  }

  private constructor(options: DialOptions | AcceptOptions) {
    const { timings, scheduler } = options;
    this.timings = timings;
    this.scheduler = scheduler;
    this.cancelTimer = this.scheduleHandshakeTick(timings.handshakeMs);
    if ('socket' in options) {
      this.accepted = options;
      this.socket = options.socket;
      this.reader.maxPayloadBytes = options.maxHandshakeBytes;
      readSocket(this.socket, { onBytes: this.onRead, onInbox: this.onRead });
    } else {
      this.dialed = options;
      // An invalid address fails like an unreachable one.
      const address = parseAddress(options.introduction.address) ?? { host: '', port: 0 };
      this.socket = options.dialer.connect({ ...address, onread: this.reading(), lookup: lookupHost });
    }
    this.socket.setNoDelay(true);
    this.socket.on('drain', () => {
      this.activityCount++;
      this.writeQueued();
    });
    // Every error is followed by 'close', which reports it.
    this.socket.on('error', (error) => {
      if (this.open) this.cause = error.message;
    });
    this.socket.on('close', () => this.onSocketClosed());
  }

  /** Whether frames can still be sent and received. */
  get isOpen(): boolean {
    return this.open;
  }

  /** The frame bytes that the operating system has not accepted yet. */
  get unsentBytes(): number {
    return this.waitingBytes + this.socket.writableLength;
  }

  /** Whether the handshake has completed, even if the link has closed since. */
  get wasEstablished(): boolean {
    return this.phase === 'established';
  }

  get isReady(): boolean {
    return this.open && this.phase === 'established';
  }

  /** Completes the handshake at the accepting end, and directs all further events to `protocol`. */
  admit(response: Uint8Array, protocol: LinkProtocol): void {
    this.use(protocol);
    this.send(response);
    this.establish();
  }

  /** Tells the peer why its handshake is refused, then closes. */
  refuse(refusal: Refusal): void {
    this.recordRefusal(refusal);
    this.closeWith(refusalFrame(refusal));
  }

  /**
   * Has the protocol's `flush` called: immediately if its batch of `bytes` is full, and otherwise once for everything
   * that this event-loop iteration adds. During the handshake, batches wait for it.
   */
  onBatched(bytes = 0): void {
    if (this.phase !== 'established') return;
    if (bytes >= this.batchBytes) this.flush();
    else this.flushLater();
  }

  /** Sends the contents of a batch as one frame, unless it is empty. */
  sendBatch(batch: FrameCollector, onSent?: () => void): void {
    if (batch.bytes === 0) return;
    const frame = batch.take();
    if (frame.length >= DEFAULT_BUFFER_LIMITS.minBytes) this.sendPooled(frame, batch.buffers, onSent);
    else this.send(frame, onSent);
  }

  /** Works like `send`, and then returns the frame to its pool. */
  sendPooled(frame: Uint8Array, buffers: BufferPool, onSent?: () => void): void {
    this.send(frame, () => {
      buffers.release(frame);
      onSent?.();
    });
  }

  /** See `FrameReader`. Call it within `onFrames`. */
  tryTakeOver(payload: Uint8Array): boolean {
    return this.reader.tryTakeOver(payload);
  }

  /**
   * Sends a frame and takes ownership of it. It does nothing once the connection is closed.
   * @param onSent Called when the bytes are no longer needed, possibly at once. It is not called for frames that are
   *   still queued when the connection closes.
   */
  send(bytes: Uint8Array, onSent?: () => void): void {
    if (!this.open) return;
    if (this.isPingDue) return this.sendWithPing(bytes, onSent);
    if (this.waiting.length === 0 && this.socket.writableLength < SOCKET_SHARE_BYTES) {
      const sent = tryWrite(this.socket, bytes, 0, bytes.length);
      if (sent < bytes.length) return void this.socket.write(sent === 0 ? bytes : bytes.subarray(sent), onSent);
      // The stream would have reported a large write with 'drain'.
      if (sent >= this.socket.writableHighWaterMark) this.activityCount++;
      return onSent?.();
    }
    this.waiting.push({ bytes, onSent });
    this.waitingBytes += bytes.length;
    this.writeQueued();
    const { unsentBytes } = this;
    if (unsentBytes > this.maxUnsentBytes)
      this.fail(new LinkFault('backlog', `the backlog reached ${unsentBytes} bytes`));
  }

  /** A ping of its own would cost a packet, and wake the peer once more. */
  private sendWithPing(bytes: Uint8Array, onSent: (() => void) | undefined): void {
    this.isPingDue = false;
    this.keepalivesLeft = Math.min(this.keepalivesLeft, MAX_MISSED_KEEPALIVES + 1);
    if (bytes.length <= MAX_JOINED_BYTES) return this.send(concatBytes([PING, bytes]), onSent);
    this.send(PING);
    this.send(bytes, onSent);
  }

  /** Stops or resumes reading at the accepting end, for backpressure. */
  setPaused(isPaused: boolean): void {
    if (isPaused === this.isPaused) return;
    this.isPaused = isPaused;
    if (isPaused) this.socket.pause();
    else this.socket.resume();
  }

  /** Sends `frame` and nothing else, then closes. */
  closeWith(frame: Uint8Array, fault?: LinkFault): void {
    if (!this.open) return;
    this.end(fault);
    this.socket.end(frame);
    this.cancelTimer = this.scheduler.after(CLOSE_TIMEOUT_MS, () => this.socket.destroy());
  }

  /** Closes immediately and drops queued frames. */
  close(): void {
    if (!this.open) return;
    this.end(undefined);
    this.socket.destroy();
  }

  /** Closes immediately, in a way that the peer notices immediately. */
  fail(fault: LinkFault): void {
    if (!this.open) return;
    this.end(fault);
    // A reset would wait indefinitely for a pending connection, and TLS sockets have none.
    if (this.socket.connecting || this.socket instanceof TLSSocket) this.socket.destroy();
    else this.socket.resetAndDestroy();
  }

  private use(protocol: LinkProtocol): void {
    const { maxPayloadBytes, batchBytes, maxUnsentBytes, awaitsIteration = false } = protocol.limits;
    this.protocol = protocol;
    this.reader.maxPayloadBytes = maxPayloadBytes;
    if (protocol.buffers !== undefined) this.reader.buffers = protocol.buffers;
    this.batchBytes = batchBytes;
    this.maxUnsentBytes = maxUnsentBytes;
    this.flushLater = deferredFlush(
      (task) => (awaitsIteration ? this.scheduler.nextIteration(task) : this.scheduler.whenBatched(task)),
      () => this.flush(),
    );
  }

  private flush(): void {
    try {
      this.protocol?.flush?.();
    } catch (error) {
      this.contain(error);
    }
  }

  /** Runs a step of the protocol that neither reading nor flushing has started. */
  guard(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.contain(error);
    }
  }

  /** Reports an internal error, and ends the link. */
  contain(error: unknown, checksum?: number): void {
    const onInternalError = (this.dialed ?? this.accepted)?.onInternalError;
    if (onInternalError === undefined) throw error;
    onInternalError(error);
    this.protocol?.onUnreadable?.(checksum);
    this.fail(internalFault());
  }

  private recordRefusal(refusal: Refusal): void {
    this.refusal = refusal;
    (this.dialed ?? this.accepted)?.onRefused?.(refusal);
  }

  /** A late tick counts as at most two, so that a stall of this thread is not blamed on the peer. */
  private scheduleHandshakeTick(leftMs: number): () => void {
    const { handshakeMs } = this.timings;
    const tickMs = handshakeMs / HANDSHAKE_TICKS;
    const startMs = this.scheduler.nowMs();
    return this.scheduler.after(Math.min(tickMs, leftMs), () => {
      const usedMs = Math.min(this.scheduler.nowMs() - startMs, 2 * tickMs);
      if (usedMs < leftMs) this.cancelTimer = this.scheduleHandshakeTick(leftMs - usedMs);
      else this.fail(new LinkFault('silent', `no handshake within ${handshakeMs} ms`));
    });
  }

  private establish(): void {
    this.phase = 'established';
    this.cancelTimer();
    this.scheduleKeepalive();
    this.protocol?.flush?.();
  }

  private end(fault: LinkFault | undefined): void {
    this.open = false;
    this.fault = fault;
    this.waiting = [];
    this.waitingBytes = 0;
    this.cancelTimer();
  }

  private writeQueued(): void {
    const { socket, waiting } = this;
    let writtenFrames = 0;
    for (; writtenFrames < waiting.length && socket.writableLength < SOCKET_SHARE_BYTES; writtenFrames++) {
      const frame = waiting[writtenFrames];
      if (frame === undefined) break;
      this.waitingBytes -= frame.bytes.length;
      socket.write(frame.bytes, frame.onSent);
    }
    if (writtenFrames > 0) waiting.splice(0, writtenFrames);
  }

  private reading(): OnReadOpts {
    const { reader } = this;
    let freeSpace = 0;
    return {
      buffer: () => {
        const memory = reader.freeSpace();
        freeSpace = memory.length;
        return memory;
      },
      callback: (count) => {
        const isEmpty = count < freeSpace;
        flushPolicy.read(this.onRead, count);
        this.readBytes = isEmpty ? 0 : this.readBytes + count;
        if (this.readBytes < ITERATION_BYTES) return true;
        this.readBytes = 0;
        this.scheduler.nextIteration(() => this.socket.resume());
        return false;
      },
    };
  }

  /** @param read The bytes, valid up to `count`, or the number of bytes that were read into the reader's own memory. */
  private readonly onRead = (read: Uint8Array | number, count?: number): void => {
    if (!this.open) return;
    this.activityCount++;
    this.keepalivesLeft = Infinity;
    this.lastReadMs = this.scheduler.nowMs();
    let all: readonly Frame[] | undefined;
    try {
      all = typeof read === 'number' ? this.reader.onRead(read) : this.reader.take(read, count);
      let frames: readonly Frame[] = NO_ITEMS;
      for (const frame of all) if (!this.tryHandle(frame)) frames = appended(frames, frame);
      if (frames.length > 0 && this.open && this.protocol?.onFrames(frames) === true) this.reader.reuse();
    } catch (error) {
      if (!(error instanceof LinkFault)) return this.contain(error, all ? undefined : this.reader.pendingChecksum);
      const refusal = error.reason === 'version' ? this.accepted?.versionRefusal : undefined;
      if (refusal === undefined) this.fail(error);
      else this.closeWith(refusalFrame(refusal), error);
    }
  };

  /** Handles keepalives, refusals and handshakes. Returns false for a frame that belongs to the protocol. */
  private tryHandle(frame: Frame): boolean {
    const { type } = frame;
    if (type === 'pong' || !this.open) return true;
    if (type === 'ping') {
      // If the socket has unsent bytes, that is a sign of life as soon as the peer reads it.
      if (this.socket.writableLength === 0) this.socket.write(PONG);
    } else if (type === 'refusal') {
      this.recordRefusal(readRefusal(frame.payload));
      this.close();
    } else if (this.phase === 'established') return false;
    else this.onHandshake(frame);
    return true;
  }

  private onHandshake(frame: Frame): void {
    if (this.accepted !== undefined && this.phase === 'handshake') {
      this.phase = 'admitting';
      return this.accepted.onHandshake(frame);
    }
    const introduction = this.dialed?.introduction;
    if (frame.type !== introduction?.type) throw unexpectedFrame(frame.type);
    const refusal = introduction.refuse?.(frame.payload);
    if (refusal !== undefined) return this.refuse(refusal);
    this.establish();
    this.protocol?.onEstablished?.(frame.payload);
  }

  /** Whether the link is established and no keepalive is overdue. It turns false long before a silent link is closed. */
  get isResponsive(): boolean {
    return this.isReady && this.scheduler.nowMs() - this.lastReadMs <= OVERDUE_KEEPALIVES * this.timings.keepaliveMs;
  }

  private scheduleKeepalive(): void {
    const delayMs = untilNext(this.timings.keepaliveMs, this.scheduler.nowMs());
    this.cancelTimer = this.scheduler.after(delayMs, () => this.onKeepalive());
  }

  /**
   * Counts keepalives rather than time, so that after a stall of this thread, data that arrived meanwhile is read
   * before the next keepalive.
   */
  private onKeepalive(): void {
    this.missedKeepalives = this.activityCount > 0 || this.isPaused ? 0 : this.missedKeepalives + 1;
    this.activityCount = 0;
    const { rest } = this.timings;
    const isGivenUp = rest === undefined || --this.keepalivesLeft < 0;
    if (isGivenUp && this.missedKeepalives > MAX_MISSED_KEEPALIVES) {
      this.fail(
        new LinkFault('silent', `nothing was received for ${this.missedKeepalives * this.timings.keepaliveMs} ms`),
      );
      return;
    }
    if (rest !== undefined) this.maybePing(rest);
    else if (this.dialed !== undefined) this.socket.write(PING);
    // The peer's pings are behind its unread frames.
    else if (this.isPaused) this.socket.write(PONG);
    this.scheduleKeepalive();
  }

  /** I168: a link with work pings in every interval, and one without only when its rest is over. */
  private maybePing({ intervals, replyIntervals }: LinkRest): void {
    this.isPingDue = true;
    if (this.missedKeepalives + 1 !== intervals) return;
    this.keepalivesLeft = Math.min(this.keepalivesLeft, replyIntervals - 1);
    this.socket.write(PING);
  }

  private onSocketClosed(): void {
    if (this.open) this.end(undefined);
    this.cancelTimer();
    const { fault, refusal } = this;
    const cause = refusal?.message ?? fault?.message ?? this.cause;
    let type: LinkEnd['type'] = fault === undefined ? 'ended' : 'fault';
    if (refusal !== undefined) type = 'refused';
    else if (!this.wasEstablished) type = 'not-made';
    (this.protocol ?? this.accepted)?.onClosed?.({ type, cause, fault });
  }
}
