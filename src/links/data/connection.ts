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
import { gathering } from '../../actors/runtime/flush-policy.js';
import { type Scheduler, untilNext } from '../../actors/runtime/scheduler.js';
import { copyInto } from '../../base/bytes.js';
import { readSocket } from '../socket-reads.js';
import {
  checkPayload,
  emptyFrame,
  type Frame,
  FRAME_HEADER_BYTES,
  type FrameHeader,
  LinkFault,
  readHeader,
} from './frame.js';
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

/** The size of one read while no large payload is in progress. */
const INBOX_BYTES = 64 * 1024;
/**
 * The minimum remainder of a payload that is read directly into its final memory. For less, a copy is cheaper than
 * another read.
 */
const LEAST_DIRECT_BYTES = 16 * 1024;
/** The slab size. Payloads of up to a quarter of it share a slab. */
const SLAB_BYTES = 64 * 1024;
const LARGEST_REUSED_BYTES = 1024 * 1024;
/**
 * Reusable buffers are at most this much longer than needed, because payloads with segments of the same length differ
 * slightly in size.
 */
const REUSED_UNIT_BYTES = 8 * 1024;
/** The share by which a buffer that is handed out may exceed its contents. */
const MAX_WASTE = 1 / 4;
const NOTHING = new Uint8Array(0);

/**
 * Reassembles frames from socket reads that may be split anywhere. Large payloads are read directly into their final
 * memory, except for their beginnings. Others are copied out of the shared read buffer, many into one slab. Memory that
 * is no longer referenced is reused, because V8 runs a full collection whenever off-heap buffers have grown by a few
 * megabytes (base/buffer-pool.ts).
 */
export class FrameReader {
  /** The size above which payloads are refused. It may be changed between two pieces. */
  maxPayloadBytes: number;
  private readonly headerBytes = new Uint8Array(FRAME_HEADER_BYTES);
  /** The bytes filled in `headerBytes` while `header` is undefined, and in `payload` afterwards. */
  private used = 0;
  /** The header of the incomplete frame. */
  private header: FrameHeader | undefined;
  private payload: Uint8Array | undefined;
  /** The buffer that `payload` is a prefix of, if that buffer is reusable. */
  private memory: Uint8Array | undefined;
  /** The buffer of a frame that was delivered with the last chunk. */
  private lent: Uint8Array | undefined;
  private spare: Uint8Array | undefined;
  /** slab[0..slabUsed) holds payloads. Those below slabKept may be referenced indefinitely. */
  private slab = NOTHING;
  private slabUsed = 0;
  private slabKept = 0;
  private inbox = NOTHING;
  /** The buffer that the socket reads into: the inbox, or the rest of `payload`. */
  private target: Uint8Array = NOTHING;

  constructor(maxPayloadBytes: number) {
    this.maxPayloadBytes = maxPayloadBytes;
  }

  /** Returns the buffer for the next read. `onRead` then reports how many bytes were read. */
  room(): Uint8Array {
    const { payload, used } = this;
    if (payload !== undefined && payload.length - used >= LEAST_DIRECT_BYTES) this.target = payload.subarray(used);
    else {
      if (this.inbox.length === 0) this.inbox = new Uint8Array(INBOX_BYTES);
      this.target = this.inbox;
    }
    return this.target;
  }

  /**
   * Returns the frames that are complete after `count` bytes have been read into the buffer from `room`.
   * @throws LinkFault, as `take` does.
   */
  onRead(count: number): Frame[] {
    if (this.target === this.inbox) return this.take(this.inbox, count);
    this.used += count;
    return this.take(NOTHING);
  }

  /**
   * Returns the frames that `piece[0..end)` completes. The piece is only read.
   * @throws LinkFault, after which the reader is unusable.
   */
  take(piece: Uint8Array, end = piece.length): Frame[] {
    const frames: Frame[] = [];
    this.lent = undefined;
    this.slabKept = this.slabUsed - this.begunInSlab;
    let at = 0;
    for (;;) {
      if (this.header === undefined) {
        if (at === end) return frames;
        at += this.fill(this.headerBytes, piece, at, end);
        if (this.used < FRAME_HEADER_BYTES) return frames;
        this.header = readHeader(this.headerBytes, this.maxPayloadBytes);
        this.used = 0;
      }
      const { header } = this;
      const payload = (this.payload ??= this.memoryFor(header.payloadBytes));
      at += this.fill(payload, piece, at, end);
      if (this.used < payload.length) return frames;
      checkPayload(header, payload);
      frames.push({ type: header.type, payload });
      this.lent = this.memory ?? this.lent;
      this.memory = undefined;
      this.header = undefined;
      this.payload = undefined;
      this.used = 0;
    }
  }

  /** Declares that the payloads of the frames from the last piece are no longer referenced. */
  reuse(): void {
    this.spare = this.lent ?? this.spare;
    this.lent = undefined;
    // Behind them may lie the beginning of the next.
    if (this.begunInSlab === 0) this.slabUsed = this.slabKept;
  }

  /** The number of bytes at the end of the slab's used part that the incomplete frame occupies. */
  private get begunInSlab(): number {
    return this.payload !== undefined && this.payload.length <= SLAB_BYTES / 4 ? this.payload.length : 0;
  }

  /** @returns a buffer of exactly that size, aligned to 8 bytes. The receiver owns it until it is given back. */
  private memoryFor(bytes: number): Uint8Array {
    if (bytes <= SLAB_BYTES / 4) return this.partOfSlab(bytes);
    if (bytes > LARGEST_REUSED_BYTES) return Buffer.allocUnsafeSlow(bytes);
    const { spare } = this;
    const isFit = spare !== undefined && spare.length >= bytes && spare.length * (1 - MAX_WASTE) <= bytes;
    const memory = isFit ? spare : Buffer.allocUnsafeSlow(Math.ceil(bytes / REUSED_UNIT_BYTES) * REUSED_UNIT_BYTES);
    if (isFit) this.spare = undefined;
    this.memory = memory;
    return memory.subarray(0, bytes);
  }

  private partOfSlab(bytes: number): Uint8Array {
    if (this.slabUsed + bytes > this.slab.length) {
      this.slab = new Uint8Array(SLAB_BYTES);
      this.slabUsed = this.slabKept = 0;
    }
    this.slabUsed += bytes;
    return this.slab.subarray(this.slabUsed - bytes, this.slabUsed);
  }

  /**
   * Copies bytes from `piece`, starting at `at`, to the fill position of `target`. Returns the number of bytes copied.
   */
  private fill(target: Uint8Array, piece: Uint8Array, at: number, end: number): number {
    const { used } = this;
    const count = Math.min(target.length - used, end - at);
    copyInto(target, used, piece, at, count);
    this.used += count;
    return count;
  }
}
