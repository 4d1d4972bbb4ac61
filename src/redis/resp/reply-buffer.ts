/** Writes replies to sockets, without copying large values. */
import { tryWrite } from '../../net/link/socket-writes.js';
import type { Socket } from 'node:net';
import { type BufferPool, withoutRecycling } from '../../base/buffer-pool.js';
import { LIMITS } from '../../base/limits.js';
import { copyParts } from '../../protocol/pinned-values.js';
import { bytesOf, type PinnedValue } from '../../protocol/replies.js';
import { type ReplySink, MAX_FRAMING_BYTES, writeBulkAt, writeLine } from './encode-reply.js';
import type { Part } from './replies.js';

const BLOCK_BYTES = 64 * 1024;
/** Below this size, copying costs less than adding another part to the write. */
const COPIED_BYTES = 8 * 1024;

/**
 * Assembles many small replies for writing to sockets. All connections of a node share it: a socket usually accepts the
 * bytes immediately, which frees the memory for the next connection.
 */
export class ReplyBuffer implements ReplySink {
  private block = Buffer.allocUnsafeSlow(BLOCK_BYTES);
  private from = 0;
  private at = 0;
  /** The block up to here belongs to writes that may still send from it. */
  private keptBytes = 0;
  private readonly buffers: BufferPool;
  private parts: Part[] = [];
  /** The bytes since the last flush. Callers only read it. */
  totalBytes = 0;
  /** How much of the last flush `tryWrite` has sent. Callers only read it. */
  directBytes = 0;

  constructor(buffers = withoutRecycling()) {
    this.buffers = buffers;
  }

  text(text: string): void {
    const { length } = text;
    this.totalBytes += length;
    if (length > COPIED_BYTES) return void this.parts.push(this.cut(), Buffer.from(text, 'latin1'));
    this.reserve(length);
    const { block } = this;
    let { at } = this;
    for (let i = 0; i < length; i++) block[at++] = text.charCodeAt(i);
    this.at = at;
  }

  bytes(bytes: Uint8Array): void {
    this.totalBytes += bytes.length;
    if (bytes.length > COPIED_BYTES) return void this.parts.push(this.cut(), bytes);
    this.reserve(bytes.length);
    this.block.set(bytes, this.at);
    this.at += bytes.length;
  }

  bulk(bytes: Uint8Array, from = 0, to = bytes.length): void {
    if (to - from > COPIED_BYTES) return writeLine(this, `$${to - from}\r\n`, bytes.subarray(from, to));
    this.reserve(to - from + MAX_FRAMING_BYTES);
    const end = writeBulkAt(this.block, this.at, bytes, from, to);
    this.totalBytes += end - this.at;
    this.at = end;
  }

  pinned(value: PinnedValue): void {
    this.totalBytes += value.bytes;
    this.parts.push(this.cut(), value);
  }

  /** Drops what has been written since `totalBytes` had that value, and releases nothing. */
  truncate(totalBytes: number): void {
    const parts = [...this.parts, this.cut()];
    this.parts = [];
    this.totalBytes = 0;
    for (const part of parts) {
      const leftBytes = totalBytes - this.totalBytes;
      if (leftBytes === 0) break;
      this.parts.push(part instanceof Uint8Array ? part.subarray(0, leftBytes) : part);
      this.totalBytes += part instanceof Uint8Array ? Math.min(part.length, leftBytes) : part.bytes;
    }
  }

  /** Hands over all buffered bytes. Nothing may be written here afterwards. */
  take(): readonly Part[] {
    return [...this.parts, this.cut()];
  }

  /** Writes everything to `socket`, and returns the number of bytes. */
  flushTo(socket: Socket): number {
    const { totalBytes } = this;
    this.totalBytes = this.directBytes = 0;
    if (this.parts.length === 0) {
      this.directBytes = tryWrite(socket, this.block, this.from, this.at);
      this.from += this.directBytes;
      if (this.from < this.at) socket.write(this.cut());
    } else {
      const parts = [...this.parts, this.cut()];
      this.parts = [];
      // A direct write goes on for as long as the client keeps up, so its size is bounded.
      if (totalBytes <= LIMITS.largeValueBytes) this.directBytes = tryWrite(socket, viewsOf(parts));
      this.queue(socket, parts, this.directBytes);
    }
    if (socket.writableLength > 0) this.keptBytes = this.at;
    this.from = this.at = this.keptBytes;
    return totalBytes;
  }

  /** Passes all but the first `sentBytes` to the stream. Each pinned value is released once it is no longer read. */
  private queue(socket: Socket, parts: readonly Part[], sentBytes: number): void {
    let skipped = sentBytes;
    socket.cork();
    for (const part of parts) {
      const bytes = part instanceof Uint8Array ? part.length : part.bytes;
      if (part instanceof Uint8Array) {
        if (skipped < bytes) socket.write(part.subarray(skipped));
      } else if (bytes > LIMITS.largeValueBytes) writePinned(socket, part);
      else {
        if (skipped < bytes) this.queueCopy(socket, part, skipped);
        part.release();
      }
      skipped = Math.max(0, skipped - bytes);
    }
    socket.uncork();
  }

  /** A slow client must not pin segments that are many times as large as its replies (I120 d). */
  private queueCopy(socket: Socket, { parts, bytes }: PinnedValue, from: number): void {
    const copy = this.buffers.take(bytes);
    copyParts(copy, 0, parts);
    socket.write(copy.subarray(from), () => this.buffers.release(copy));
  }

  /** Returns the bytes written since the last cut. */
  private cut(): Uint8Array {
    const part = this.block.subarray(this.from, this.at);
    this.from = this.at;
    return part;
  }

  private reserve(bytes: number): void {
    if (this.at + bytes <= BLOCK_BYTES) return;
    this.parts.push(this.cut());
    this.renew();
  }

  /** Starts a new block. The old one belongs to the writes that still send from it. */
  private renew(): void {
    this.block = Buffer.allocUnsafeSlow(BLOCK_BYTES);
    this.from = this.at = this.keptBytes = 0;
  }
}

function viewsOf(parts: readonly Part[]): Uint8Array[] {
  const views: Uint8Array[] = [];
  for (const part of parts) {
    if (!(part instanceof Uint8Array)) for (const each of part.parts) views.push(bytesOf(each));
    else if (part.length > 0) views.push(part);
  }
  return views;
}

function writePinned(socket: Socket, value: PinnedValue): void {
  const { parts } = value;
  parts.forEach((part, i) => socket.write(bytesOf(part), i === parts.length - 1 ? () => value.release() : undefined));
}
