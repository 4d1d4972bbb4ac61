/**
 * Defines command replies and encodes them in both versions of the Redis protocol (RESP2, RESP3). RESP3-only types are
 * downgraded as Redis does: a map becomes a flat array, and a null becomes a null bulk string.
 */
import type { Socket } from 'node:net';
import { assertNever } from '../../base/assert.js';
import type { Paced } from '../../base/paced.js';
import type { PackedStrings, Span } from '../../base/packed-strings.js';
import { UndecodableValue } from '../../core/compression/undecodable-value.js';
import { bytesOf, type PinnedValue } from '../../core/store/requests.js';
import { doubleText } from './doubles.js';

export type Protocol = 2 | 3;

/** A reply. A Uint8Array or a string is a bulk string, a number or a bigint is an integer, and an array is an array. */
export type Reply =
  | null
  | number
  | bigint
  | string
  | Uint8Array
  | readonly Reply[]
  | { readonly type: 'status'; readonly text: string }
  /** Sent as text in RESP2. `text` replaces the usual notation. */
  | { readonly type: 'double'; readonly value: number; readonly text?: string }
  /** `text` begins with an upper-case error code that clients match on. */
  | { readonly type: 'error'; readonly text: string }
  /** Sent in RESP2 as a flat array or, if nested, as an array of pairs. */
  | { readonly type: 'map'; readonly entries: readonly (readonly [Reply, Reply])[]; readonly isNested?: true }
  /** An array of two-element arrays, flattened in RESP2. */
  | { readonly type: 'pairs'; readonly entries: readonly (readonly [Reply, Reply])[] }
  | { readonly type: 'set'; readonly items: readonly Reply[] }
  /** An array of bulk strings. */
  | { readonly type: 'packed'; readonly strings: PackedStrings }
  /** An out-of-band message, or the confirmation that such messages will follow. Sent as an array in RESP2. */
  | { readonly type: 'push'; readonly items: readonly Reply[] }
  /** Several consecutive replies, as if each had its own request. */
  | { readonly type: 'several'; readonly replies: readonly Reply[] }
  /** Human-readable text, sent with its format in RESP3. */
  | { readonly type: 'text'; readonly text: string }
  /** A null array, as EXEC returns when the transaction was aborted. */
  | { readonly type: 'no-array' }
  /** A reply already encoded in the protocol version that the client used for the request. */
  | { readonly type: 'written'; readonly bytes: Uint8Array }
  /** A long reply that is already encoded, in parts. */
  | { readonly type: 'parts'; readonly parts: readonly Part[] }
  | { readonly type: 'pinned'; readonly value: PinnedValue }
  /**
   * Consecutive bulk strings that are already encoded. They stay in parts because joining them would itself be slow.
   */
  | {
      readonly type: 'bulks';
      readonly of: 'map' | 'set' | 'array';
      readonly count: number;
      readonly parts: readonly Uint8Array[];
    }
  /**
   * A reply that is slow to build. When sent on its own, it is built one piece per event-loop iteration, so that other
   * clients are served in between.
   */
  | {
      readonly type: 'large';
      readonly whole: () => Reply;
      readonly inPieces: () => Pieces;
      /** Releases what the reply holds, if it is never built. */
      readonly release?: () => void;
      /** Set for an aggregate of strings, which `strings` decodes on demand. */
      readonly listing?: { readonly of: 'map' | 'set' | 'array'; strings(): Paced<Iterable<Uint8Array>> };
    };

/** A generator that works for a few milliseconds per step and finally returns the reply. */
export type Pieces = Generator<undefined, Reply, undefined>;

export const OK: Reply = { type: 'status', text: 'OK' };

export function errorReply(text: string): Reply {
  return { type: 'error', text };
}

/** The byte `-`, which begins an error. */
const ERROR_TAG = 0x2d;

export function isError(reply: Reply): boolean {
  if (typeof reply !== 'object' || reply === null || !('type' in reply)) return false;
  return reply.type === 'error' || (reply.type === 'written' && reply.bytes[0] === ERROR_TAG);
}

/** Returns the upper-case word with which an error begins. */
export function errorPrefix(reply: Reply): string {
  if (typeof reply !== 'object' || reply === null || !('type' in reply)) return '';
  const text = reply.type === 'error' ? reply.text : reply.type === 'written' ? errorTextStart(reply.bytes) : '';
  return /^[A-Z][\w-]*/.exec(text)?.[0] ?? 'ERR';
}

const MAX_PREFIX_BYTES = 64;

/** Returns the start of an encoded error, after its type byte. */
function errorTextStart(bytes: Uint8Array): string {
  return Buffer.from(bytes.subarray(1, 1 + MAX_PREFIX_BYTES)).toString('latin1');
}

export type PinnedReply = Extract<Reply, { readonly type: 'pinned' }>;

export function isPinned(reply: Reply): reply is PinnedReply {
  return typeof reply === 'object' && reply !== null && 'type' in reply && reply.type === 'pinned';
}

export function isLarge(reply: Reply): reply is Extract<Reply, { readonly type: 'large' }> {
  return typeof reply === 'object' && reply !== null && 'type' in reply && reply.type === 'large';
}

/** Receives the bytes of replies. */
export interface ReplySink {
  /** Writes Latin-1 text. */
  text(text: string): void;
  /** Writes bytes and keeps a reference to them, so they must not change afterwards. */
  bytes(bytes: Uint8Array): void;
  /** Writes a bulk string, and keeps a reference to its bytes as `bytes` does. */
  bulk(bytes: Uint8Array, from?: number, to?: number): void;
  pinned(value: PinnedValue): void;
}

export function writeReply(sink: ReplySink, reply: Reply, protocol: Protocol): void {
  if (reply === null) return sink.text(protocol === 3 ? '_\r\n' : '$-1\r\n');
  if (typeof reply === 'number' || typeof reply === 'bigint') return sink.text(`:${reply}\r\n`);
  if (typeof reply === 'string') return sink.bulk(Buffer.from(reply));
  if (reply instanceof Uint8Array) return sink.bulk(reply);
  if (isList(reply)) return writeItems(sink, '*', reply, protocol);
  switch (reply.type) {
    case 'status':
      return sink.text(`+${reply.text}\r\n`);
    case 'double': {
      const text = reply.text ?? doubleText(reply.value);
      return sink.text(protocol === 3 ? `,${text}\r\n` : `$${text.length}\r\n${text}\r\n`);
    }
    case 'error':
      // An error must be one line, whatever its message quotes.
      return writeLine(sink, '-', reply.text.replace(/[\r\n]+/g, ' '));
    case 'map':
      if (reply.isNested && protocol === 2) return writeItems(sink, '*', reply.entries, protocol);
      sink.text(protocol === 3 ? `%${reply.entries.length}\r\n` : `*${2 * reply.entries.length}\r\n`);
      for (const [name, value] of reply.entries) {
        writeReply(sink, name, protocol);
        writeReply(sink, value, protocol);
      }
      return;
    case 'pairs':
      return writeItems(sink, '*', protocol === 3 ? reply.entries : reply.entries.flat(), protocol);
    case 'set':
      return writeItems(sink, protocol === 3 ? '~' : '*', reply.items, protocol);
    case 'packed':
      sink.text(`*${reply.strings.count}\r\n`);
      return reply.strings.writeTo(sink);
    case 'push':
      return writeItems(sink, protocol === 3 ? '>' : '*', reply.items, protocol);
    case 'several':
      return reply.replies.forEach((each) => writeReply(sink, each, protocol));
    case 'text': {
      if (protocol === 2) return sink.bulk(Buffer.from(reply.text));
      const bytes = Buffer.from(`txt:${reply.text}`);
      return writeLine(sink, `=${bytes.length}\r\n`, bytes);
    }
    case 'written':
      return sink.bytes(reply.bytes);
    case 'parts':
      return reply.parts.forEach((part) => (part instanceof Uint8Array ? sink.bytes(part) : sink.pinned(part)));
    case 'no-array':
      return sink.text(protocol === 3 ? '_\r\n' : '*-1\r\n');
    case 'pinned':
      sink.text(`$${reply.value.bytes}\r\n`);
      sink.pinned(reply.value);
      return sink.text('\r\n');
    case 'bulks': {
      const { of, count, parts } = reply;
      const head = protocol === 2 || of === 'array' ? `*${count}` : of === 'map' ? `%${count / 2}` : `~${count}`;
      sink.text(`${head}\r\n`);
      return parts.forEach((part) => sink.bytes(part));
    }
    case 'large':
      return writeReply(sink, wholeOrError(reply), protocol);
    default:
      return assertNever(reply, 'reply');
  }
}

/** Replies are short-lived, so consecutive ones share a block. */
const SHARED_BLOCK_BYTES = 32 * 1024;

/** A page is copied here, so that it can be read four bytes at a time without a new DataView. */
const PAGE = new Uint8Array(2048);
const PAGE_WORDS = new DataView(PAGE.buffer);
/** An empty string takes one byte in a page, and this many in a reply. */
const EMPTY_BULK_BYTES = 6;
const CRLF = 0x0d0a;

/** Encodes one reply after another. */
class BlockSink implements ReplySink {
  private block = new Uint8Array(0);
  private words = new DataView(this.block.buffer);
  /** The start and the end of the current reply. */
  private from = 0;
  private at = 0;

  text(text: string): void {
    this.reserve(text.length);
    const { block } = this;
    let { at } = this;
    for (let i = 0; i < text.length; i++) block[at++] = text.charCodeAt(i);
    this.at = at;
  }

  bytes(bytes: Uint8Array): void {
    this.reserve(bytes.length);
    this.block.set(bytes, this.at);
    this.at += bytes.length;
  }

  bulk(bytes: Uint8Array, from = 0, to = bytes.length): void {
    this.reserve(to - from + MAX_FRAMING_BYTES);
    this.at = writeBulkAt(this.block, this.at, bytes, from, to);
  }

  /** Writes strings of less than 100 bytes. The last word of a copy may overshoot, and is then overwritten. */
  shortStrings({ block, start, end }: Span, skippedBytes: number): number {
    if (block.length + 4 > PAGE.length) return start;
    PAGE.set(block);
    this.reserve(EMPTY_BULK_BYTES * (end - start) + 4);
    const { words } = this;
    let { at } = this;
    let next = start;
    while (next < end) {
      const stored = PAGE_WORDS.getUint8(next);
      const length = stored - skippedBytes;
      const from = next + 1 + skippedBytes;
      if (stored >= 100 || length < 0 || from + length > end) break;
      words.setUint8(at++, DOLLAR);
      if (length >= 10) words.setUint8(at++, ZERO + ((length / 10) | 0));
      words.setUint8(at, ZERO + (length % 10));
      words.setUint16(at + 1, CRLF);
      at += 3;
      for (let i = 0; i < length; i += 4) words.setInt32(at + i, PAGE_WORDS.getInt32(from + i, true), true);
      words.setUint16(at + length, CRLF);
      at += length + 2;
      next = from + length;
    }
    this.at = at;
    return next;
  }

  pinned({ parts }: PinnedValue): void {
    for (const part of parts) this.bytes(bytesOf(part));
  }

  /** Discards what a failed encoding has left. */
  begin(): void {
    this.at = this.from;
  }

  take(): Uint8Array {
    const reply = this.block.subarray(this.from, this.at);
    this.from = this.at;
    if (this.block.length > SHARED_BLOCK_BYTES) this.moveTo(0);
    return reply;
  }

  private reserve(bytes: number): void {
    if (this.at + bytes <= this.block.length) return;
    this.moveTo(Math.max(SHARED_BLOCK_BYTES, 2 * (this.at - this.from) + bytes + MAX_FRAMING_BYTES));
  }

  private moveTo(blockBytes: number): void {
    const partial = this.block.subarray(this.from, this.at);
    this.block = new Uint8Array(blockBytes);
    this.words = new DataView(this.block.buffer);
    this.block.set(partial);
    [this.from, this.at] = [0, partial.length];
  }
}

const SINK = new BlockSink();

/** Returns the encoded reply. It copies pinned values, and does not release them. */
export function toEncodedReply(reply: Reply, protocol: Protocol): Uint8Array {
  // A large reply is built first, because that may encode other replies.
  const whole = isLarge(reply) ? wholeOrError(reply) : reply;
  SINK.begin();
  writeReply(SINK, whole, protocol);
  return SINK.take();
}

/** An element of a list is built while the list is being written, when only that element can still become an error. */
function wholeOrError(reply: Extract<Reply, { readonly type: 'large' }>): Reply {
  try {
    return reply.whole();
  } catch (error) {
    if (error instanceof UndecodableValue) return errorReply(`ERR ${error.message}`);
    throw error;
  }
}

export function isEncoded(reply: Reply): reply is Extract<Reply, { readonly type: 'written' }> {
  return typeof reply === 'object' && reply !== null && 'type' in reply && reply.type === 'written';
}

/** The maximum framing overhead of a bulk string. */
export const MAX_FRAMING_BYTES = 16;
const [DOLLAR, ZERO, CR, LF] = [0x24, 0x30, 0x0d, 0x0a];
/** Up to this length, copying byte by byte is faster than a call to `set`. */
const BYTEWISE_BYTES = 12;
/** The same for a part of an array, for which `set` also needs a view. */
const BYTEWISE_PART_BYTES = 48;

/** Writes a bulk string, for which `target` must have space, and returns the offset after it. */
export function writeBulkAt(target: Uint8Array, start: number, bytes: Uint8Array, from = 0, to = bytes.length): number {
  const length = to - from;
  let at = start + 2;
  for (let rest = length; rest >= 10; rest = (rest / 10) | 0) at++;
  target[start] = DOLLAR;
  for (let digit = at - 1, rest = length; digit > start; digit--, rest = (rest / 10) | 0)
    target[digit] = ZERO + (rest % 10);
  target[at++] = CR;
  target[at++] = LF;
  if (length > BYTEWISE_BYTES && length === bytes.length) target.set(bytes, at);
  else if (length > BYTEWISE_PART_BYTES) target.set(bytes.subarray(from, to), at);
  else for (let i = 0; i < length; i++) target[at + i] = bytes[from + i] ?? 0;
  at += length;
  target[at++] = CR;
  target[at++] = LF;
  return at;
}

export function isList(reply: Reply): reply is readonly Reply[] {
  return Array.isArray(reply);
}

function writeLine(sink: ReplySink, head: string, body: string | Uint8Array): void {
  sink.text(head);
  sink.bytes(typeof body === 'string' ? Buffer.from(body) : body);
  sink.text('\r\n');
}

function writeItems(sink: ReplySink, kind: string, items: readonly Reply[], protocol: Protocol): void {
  sink.text(`${kind}${items.length}\r\n`);
  for (const item of items) {
    if (item instanceof Uint8Array) sink.bulk(item);
    else writeReply(sink, item, protocol);
  }
}

const DOUBLE_BYTES = 8;

/** Estimates the memory that a reply holds until it is sent. */
export function replyBytes(reply: Reply | undefined): number {
  if (typeof reply === 'string' || reply instanceof Uint8Array) return reply.length;
  if (typeof reply !== 'object' || reply === null) return 0;
  if (isList(reply)) {
    let bytes = 0;
    for (const item of reply) bytes += replyBytes(item);
    return bytes;
  }
  if (reply.type === 'map' || reply.type === 'pairs')
    return reply.entries.reduce((sum, pair) => sum + replyBytes(pair), 0);
  if (reply.type === 'double') return DOUBLE_BYTES;
  if (reply.type === 'written') return reply.bytes.length;
  if (reply.type === 'packed') return reply.strings.bytes;
  if (reply.type === 'set') return replyBytes(reply.items);
  if (reply.type === 'several') return replyBytes(reply.replies);
  if (reply.type === 'bulks' || reply.type === 'parts') {
    return reply.parts.reduce((sum: number, part) => sum + (part instanceof Uint8Array ? part.length : part.bytes), 0);
  }
  return reply.type === 'pinned' ? reply.value.bytes : 0;
}

/** Releases what a reply holds if it will not be sent. */
export function releaseRedisReply(reply: Reply): void {
  if (typeof reply !== 'object' || reply === null || reply instanceof Uint8Array) return;
  if (isList(reply)) reply.forEach(releaseRedisReply);
  else if (reply.type === 'pinned') reply.value.release();
  else if (reply.type === 'large') reply.release?.();
  else if (reply.type === 'parts') for (const part of reply.parts) if (!(part instanceof Uint8Array)) part.release();
}

const BLOCK_BYTES = 64 * 1024;
/** Below this size, copying costs less than adding another part to the write. */
const COPIED_BYTES = 8 * 1024;

type Part = Uint8Array | PinnedValue;

/**
 * Assembles many small replies for writing to sockets. All connections of a node share it: a socket usually accepts the
 * bytes immediately, which frees the memory for the next connection.
 */
export class ReplyBuffer implements ReplySink {
  private block = Buffer.allocUnsafeSlow(BLOCK_BYTES);
  private from = 0;
  private at = 0;
  private parts: Part[] = [];
  private totalBytes = 0;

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

  /** Hands over all buffered bytes. Nothing may be written here afterwards. */
  take(): readonly Part[] {
    return [...this.parts, this.cut()];
  }

  /** Writes everything to `socket`, and returns the number of bytes. */
  flushTo(socket: Socket): number {
    const { totalBytes } = this;
    this.totalBytes = 0;
    if (this.parts.length === 0) socket.write(this.cut());
    else {
      const parts = [...this.parts, this.cut()];
      this.parts = [];
      socket.cork();
      for (const part of parts) {
        if (part instanceof Uint8Array) {
          if (part.length > 0) socket.write(part);
        } else writePinned(socket, part);
      }
      socket.uncork();
    }
    if (socket.writableLength === 0) this.from = this.at = 0;
    else this.renew();
    return totalBytes;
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
    this.from = this.at = 0;
  }
}

function writePinned(socket: Socket, value: PinnedValue): void {
  const { parts } = value;
  parts.forEach((part, i) => socket.write(bytesOf(part), i === parts.length - 1 ? () => value.release() : undefined));
  if (parts.length === 0) value.release();
}
