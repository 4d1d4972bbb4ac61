/**
 * This module implements one TCP connection that carries frames in both directions, for both the dialing and the
 * accepting end. It detects a peer that has silently disappeared, which takes the kernel minutes to report.
 *
 * The dialing end reads large payloads directly into their final memory. Nodes therefore dial the data links on which
 * they receive.
 *
 * Frames are queued here rather than in the socket, which gets a few at a time. A ping can thus overtake queued frames,
 * and the socket's continuing to accept them is a sign of life while the peer has nothing to send.
 */
import type { OnReadOpts, Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { gathering } from '../actors/runtime/flush-policy.js';
import { type Scheduler, untilNext } from '../actors/runtime/scheduler.js';
import { FrameReader } from './frame-reader.js';
import { readSocket } from './socket-reads.js';
import { emptyFrame, type Frame, LinkFault } from './frame.js';
import { MAX_HANDSHAKE_BYTES } from './handshake.js';

/** The approximate number of frame bytes handed to the socket at a time. */
const SOCKET_SHARE_BYTES = 1024 * 1024;
/**
 * The approximate number of bytes read per event-loop iteration. While more data is available, libuv reads a socket up
 * to 32 times, which takes a hundred milliseconds when resync segments arrive. Timers and requests would have to wait
 * for all of them.
 */
const TURN_BYTES = 256 * 1024;
/** The time after which a connection that is closing with a final frame is closed without it. */
const FAREWELL_MS = 1_000;
/** The number of keepalive intervals without a sign of life after which the peer counts as gone. */
const MAX_SILENT_PULSES = 3;

const PING = emptyFrame('ping');
const PONG = emptyFrame('pong');

export interface ConnectionListener {
  /**
   * Receives all frames that arrived together, except pings and pongs. It may throw LinkFault and may call `close`.
   * Returns true if their payloads are no longer referenced.
   */
  onFrames(frames: readonly Frame[]): boolean;
  /**
   * Returns a final frame for a peer whose bytes are not understood, if there is one that the peer might understand.
   */
  farewell?(fault: LinkFault): Uint8Array | undefined;
  /**
   * Called once when the connection closes for any reason, and never from within one of its methods. `cause` is
   * human-readable.
   */
  onClosed(fault: LinkFault | undefined, cause: string): void;
}

export interface ConnectionTimings {
  /** The interval at which one end pings the other and both check for signs of life. */
  readonly keepaliveMs: number;
  /** The timeout from the start of a connection to its handshake. */
  readonly greetingMs: number;
}

/** Opens the connection with the given read options. */
export type Dial = (onread: OnReadOpts) => Socket;

interface WaitingFrame {
  readonly bytes: Uint8Array;
  readonly onLeft: (() => void) | undefined;
}

export class Connection {
  private readonly socket: Socket;
  private readonly pings: boolean;
  private readonly timings: ConnectionTimings;
  private readonly scheduler: Scheduler;
  private listener: ConnectionListener;
  private readonly reader = new FrameReader(MAX_HANDSHAKE_BYTES);
  /** The frames queued for the socket. Those in waiting[0..sent) have already been written to it. */
  private waiting: WaitingFrame[] = [];
  private waitingBytes = 0;
  private open = true;
  private fault: LinkFault | undefined;
  private cause = 'the peer closed it';
  /** The bytes read since the socket was last drained or had to yield to the next event-loop iteration. */
  private readBytes = 0;
  /** The signs of life since the last keepalive. */
  private lifeSigns = 0;
  private silentPulses = 0;
  private cancelTimer: () => void;

  /**
   * @param socket An accepted socket, or a function that dials one. The dialing end pings, and the other end responds.
   */
  constructor(socket: Socket | Dial, timings: ConnectionTimings, scheduler: Scheduler, listener: ConnectionListener) {
    this.pings = typeof socket === 'function';
    this.timings = timings;
    this.scheduler = scheduler;
    this.listener = listener;
    this.cancelTimer = scheduler.after(timings.greetingMs, () => {
      this.fail(new LinkFault('silent', `no handshake within ${timings.greetingMs} ms`));
    });
    if (typeof socket === 'function') this.socket = socket(this.reading());
    else {
      this.socket = socket;
      readSocket(socket, { onBytes: this.onRead, onInbox: this.onRead });
    }
    this.socket.setNoDelay(true);
    this.socket.on('drain', () => {
      this.lifeSigns++;
      this.feed();
    });
    // What follows an error is 'close', which is told to the listener.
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
  get backlogBytes(): number {
    return this.waitingBytes + this.socket.writableLength;
  }

  /** Sets the size above which payloads are refused. The default is the maximum size of a handshake. */
  set maxPayloadBytes(bytes: number) {
    this.reader.maxPayloadBytes = bytes;
  }

  /** Directs all further frames, and the close notification, to `listener`. */
  handTo(listener: ConnectionListener): void {
    this.listener = listener;
  }

  /** Ends the handshake phase and starts the keepalive checks. */
  establish(): void {
    this.cancelTimer();
    this.scheduleKeepalive();
  }

  /**
   * Sends a frame and takes ownership of it. It does nothing once the connection is closed.
   * @param onLeft Called when the bytes are no longer needed. It is not called for frames that are still queued when
   *   the connection closes.
   */
  send(bytes: Uint8Array, onLeft?: () => void): void {
    if (!this.open) return;
    if (this.waiting.length === 0 && this.socket.writableLength < SOCKET_SHARE_BYTES) {
      return void this.socket.write(bytes, onLeft);
    }
    this.waiting.push({ bytes, onLeft });
    this.waitingBytes += bytes.length;
    this.feed();
  }

  /** Sends `frame` and nothing else, then closes. */
  closeWith(frame: Uint8Array, fault?: LinkFault): void {
    if (!this.open) return;
    this.end(fault);
    this.socket.end(frame);
    this.cancelTimer = this.scheduler.after(FAREWELL_MS, () => this.socket.destroy());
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
    // A reset waits for a connection that is still being made, however long that takes.
    // In TLS there is none.
    if (this.socket.connecting || this.socket instanceof TLSSocket) this.socket.destroy();
    else this.socket.resetAndDestroy();
  }

  private end(fault: LinkFault | undefined): void {
    this.open = false;
    this.fault = fault;
    this.waiting = [];
    this.waitingBytes = 0;
    this.cancelTimer();
  }

  private feed(): void {
    const { socket, waiting } = this;
    let given = 0;
    for (; given < waiting.length && socket.writableLength < SOCKET_SHARE_BYTES; given++) {
      const frame = waiting[given];
      if (frame === undefined) break;
      this.waitingBytes -= frame.bytes.length;
      socket.write(frame.bytes, frame.onLeft);
    }
    if (given > 0) waiting.splice(0, given);
  }

  private reading(): OnReadOpts {
    const { reader } = this;
    let room = 0;
    return {
      buffer: () => {
        const memory = reader.room();
        room = memory.length;
        return memory;
      },
      callback: (count) => {
        const isEmpty = count < room;
        gathering.read(this.onRead, count);
        this.readBytes = isEmpty ? 0 : this.readBytes + count;
        if (this.readBytes < TURN_BYTES) return true;
        this.readBytes = 0;
        this.scheduler.nextIteration(() => this.socket.resume());
        return false;
      },
    };
  }

  /** @param read The bytes, valid up to `count`, or the number of bytes that were read into the reader's own memory. */
  private readonly onRead = (read: Uint8Array | number, count?: number): void => {
    if (!this.open) return;
    this.lifeSigns++;
    try {
      const all = typeof read === 'number' ? this.reader.onRead(read) : this.reader.take(read, count);
      const frames = all.filter(({ type }) => !this.answered(type));
      if (frames.length > 0 && this.listener.onFrames(frames)) this.reader.reuse();
    } catch (error) {
      if (!(error instanceof LinkFault)) throw error;
      const farewell = this.listener.farewell?.(error);
      if (farewell === undefined) this.fail(error);
      else this.closeWith(farewell, error);
    }
  };

  private answered(type: Frame['type']): boolean {
    // A socket that takes no pong is one whose other end does not read; it will be given up there.
    if (type === 'ping' && this.socket.writableLength === 0) this.socket.write(PONG);
    return type === 'ping' || type === 'pong';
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
    this.silentPulses = this.lifeSigns > 0 ? 0 : this.silentPulses + 1;
    this.lifeSigns = 0;
    if (this.silentPulses > MAX_SILENT_PULSES) {
      this.fail(new LinkFault('silent', `nothing was received for ${this.silentPulses * this.timings.keepaliveMs} ms`));
      return;
    }
    if (this.pings) this.socket.write(PING);
    this.scheduleKeepalive();
  }

  private onSocketClosed(): void {
    if (this.open) this.end(undefined);
    this.cancelTimer();
    this.listener.onClosed(this.fault, this.fault?.message ?? this.cause);
  }
}
