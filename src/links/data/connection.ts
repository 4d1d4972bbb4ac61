/**
 * One TCP connection with frames in both directions, the same at the end that made it and at the end that took it. Notices when
 * the other end is gone without a word, which a kernel takes minutes to tell.
 *
 * The end that made it reads large payloads straight to where they stay. So nodes make the data links over which they hear.
 *
 * Frames wait here and not in the socket, which gets some at a time: a ping overtakes those that wait, and that the socket
 * keeps taking them is a sign of life while the other end has no reason to speak.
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

/** What the socket has of our frames at a time, about. */
const SOCKET_SHARE_BYTES = 1024 * 1024;
/**
 * What is read in a turn of the event loop, about. While more is there, libuv reads from a socket up to 32 times, which is a hundred
 * milliseconds where segments of a refill come in: timers and requests would wait for all of them.
 */
const TURN_BYTES = 256 * 1024;
/** A connection that is to end after its last frame ends without it after this. */
const FAREWELL_MS = 1_000;
/** Pulses without a sign of life after which the other end counts as gone. */
const MAX_SILENT_PULSES = 3;

const PING = emptyFrame('ping');
const PONG = emptyFrame('pong');

export interface ConnectionListener {
  /**
   * All frames that arrived together, but pings and pongs. May throw LinkFault, and `close`. True: nobody looks at their payloads any
   * more.
   */
  onFrames(frames: readonly Frame[]): boolean;
  /** A last frame for an end whose bytes are not understood, if there is one that it might understand. */
  farewell?(fault: LinkFault): Uint8Array | undefined;
  /** Once, whatever ended it, and never from within a method of the connection. `cause` is for people. */
  onClosed(fault: LinkFault | undefined, cause: string): void;
}

export interface ConnectionTimings {
  /** One end pings the other, and both look for signs of life, in this interval. */
  readonly keepaliveMs: number;
  /** From the beginning of a connection to its greeting. */
  readonly greetingMs: number;
}

/** Makes the connection, with these options for reading. */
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
  /** Frames that the socket has not been given. waiting[0..sent) have been. */
  private waiting: WaitingFrame[] = [];
  private waitingBytes = 0;
  private open = true;
  private fault: LinkFault | undefined;
  private cause = 'the peer closed it';
  /** Read since the socket was last found empty, or had to wait for its next turn. */
  private readBytes = 0;
  /** Since the last pulse. */
  private lifeSigns = 0;
  private silentPulses = 0;
  private cancelTimer: () => void;

  /** @param socket one that was accepted, or how to make one: the end that makes it pings, and the other answers */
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

  /** Whether frames still come and go. */
  get isOpen(): boolean {
    return this.open;
  }

  /** Bytes of frames that the operating system has not taken yet. */
  get backlogBytes(): number {
    return this.waitingBytes + this.socket.writableLength;
  }

  /** Larger payloads are refused: than a greeting, unless somebody says so. */
  set maxPayloadBytes(bytes: number) {
    this.reader.maxPayloadBytes = bytes;
  }

  /** What comes from now on is for `listener`, which is told of the end as well. */
  handTo(listener: ConnectionListener): void {
    this.listener = listener;
  }

  /** The greeting is over: signs of life are looked for. */
  establish(): void {
    this.cancelTimer();
    this.scheduleKeepalive();
  }

  /**
   * Hands a frame over. Nothing happens once the connection has ended.
   * @param onLeft its bytes are not needed any more. Not called for frames that the end of the connection finds waiting.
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

  /** Sends `frame` and nothing else, then ends. */
  closeWith(frame: Uint8Array, fault?: LinkFault): void {
    if (!this.open) return;
    this.end(fault);
    this.socket.end(frame);
    this.cancelTimer = this.scheduler.after(FAREWELL_MS, () => this.socket.destroy());
  }

  /** Ends at once; what waits is dropped. */
  close(): void {
    if (!this.open) return;
    this.end(undefined);
    this.socket.destroy();
  }

  /** Ends at once in a way that the other end notices at once. */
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

  /** @param read the bytes, up to `count`; or how many have come to the reader's own memory */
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

  /** Pulses are counted, not time: when this thread was held up, what the other end sent meanwhile is read before the next one. */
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

/** What is read at a time where no large payload is under way. */
const INBOX_BYTES = 64 * 1024;
/** So much of a payload is read to its place: for less, a copy costs less than another read. */
const LEAST_DIRECT_BYTES = 16 * 1024;
/** Payloads up to a quarter of it share a slab. */
const SLAB_BYTES = 64 * 1024;
const LARGEST_REUSED_BYTES = 1024 * 1024;
/** What may be used again is so much longer at the most: payloads with segments of one length differ a little. */
const REUSED_UNIT_BYTES = 8 * 1024;
/** Memory that is given away may be larger than what it holds by this part. */
const MAX_WASTE = 1 / 4;
const NOTHING = new Uint8Array(0);

/**
 * Puts frames together from what a socket reads, cut anywhere. Large payloads are read to where they stay, but for their beginnings; the
 * others are copied out of the memory that all reads share, many into one slab. What nobody looks at any more is used again: V8 collects
 * everything whenever buffers outside of its heap have grown by some megabytes (base/buffer-pool.ts).
 */
export class FrameReader {
  /** Larger payloads are refused. May be changed between two pieces. */
  maxPayloadBytes: number;
  private readonly headerBytes = new Uint8Array(FRAME_HEADER_BYTES);
  /** Of headerBytes while `header` is undefined, of payload afterwards. */
  private used = 0;
  /** Of the frame that has begun. */
  private header: FrameHeader | undefined;
  private payload: Uint8Array | undefined;
  /** What `payload` is the beginning of, if that may be used again. */
  private memory: Uint8Array | undefined;
  /** The memory of a frame that was handed on with the last piece. */
  private lent: Uint8Array | undefined;
  private spare: Uint8Array | undefined;
  /** slab[0..slabUsed) are payloads; those below slabKept may be looked at for good. */
  private slab = NOTHING;
  private slabUsed = 0;
  private slabKept = 0;
  private inbox = NOTHING;
  /** Where the socket reads to: the inbox, or the rest of `payload`. */
  private target: Uint8Array = NOTHING;

  constructor(maxPayloadBytes: number) {
    this.maxPayloadBytes = maxPayloadBytes;
  }

  /** Memory for what is read next; `onRead` says how much it was. */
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
   * The frames that are complete now that `count` bytes have been read to where `room` has said.
   * @throws LinkFault as `take`
   */
  onRead(count: number): Frame[] {
    if (this.target === this.inbox) return this.take(this.inbox, count);
    this.used += count;
    return this.take(NOTHING);
  }

  /**
   * The frames that `piece[0..end)` completes; it is only read.
   * @throws LinkFault, after which the reader is of no use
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

  /** Nobody looks at the payloads of the frames that came out of the last piece any more. */
  reuse(): void {
    this.spare = this.lent ?? this.spare;
    this.lent = undefined;
    // Behind them may lie the beginning of the next.
    if (this.begunInSlab === 0) this.slabUsed = this.slabKept;
  }

  /** Bytes of the slab that the frame which has begun has taken: the last ones. */
  private get begunInSlab(): number {
    return this.payload !== undefined && this.payload.length <= SLAB_BYTES / 4 ? this.payload.length : 0;
  }

  /** @returns memory of exactly that size, at a multiple of 8; the receiver's until it is given back. */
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

  /** Moves on in `target` by what `piece` has from `at` on; returns how far that is. */
  private fill(target: Uint8Array, piece: Uint8Array, at: number, end: number): number {
    const { used } = this;
    const count = Math.min(target.length - used, end - at);
    copyInto(target, used, piece, at, count);
    this.used += count;
    return count;
  }
}
