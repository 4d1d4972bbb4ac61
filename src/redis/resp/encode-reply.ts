/** Encodes replies in RESP2 and RESP3. RESP3-only types are downgraded as Redis does. */
import { assertNever } from '../../base/assert.js';
import type { Span } from '../../base/packed-strings.js';
import { UndecodableValue } from '../../core/compression/undecodable-value.js';
import { bytesOf, type PinnedValue } from '../../protocol/replies.js';
import { doubleText } from './doubles.js';
import { type Protocol, type Reply, errorReply, isLarge, isList } from './replies.js';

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
  if (typeof reply === 'string') return writeText(sink, reply);
  if (reply instanceof Uint8Array) return sink.bulk(reply);
  if (isList(reply)) return writeItems(sink, '*', reply, protocol);
  switch (reply.type) {
    case 'status':
      sink.text('+');
      sink.text(reply.text);
      return sink.text('\r\n');
    case 'double': {
      const text = reply.text ?? doubleText(reply.value);
      return protocol === 3 ? sink.text(`,${text}\r\n`) : writeText(sink, text);
    }
    case 'error':
      // An error must be one line, whatever its message quotes.
      return writeLine(sink, '-', reply.text.replace(/[\r\n]+/g, ' '));
    case 'map':
    case 'pairs':
      if (reply.type === 'pairs' ? protocol === 3 : reply.isNested && protocol === 2)
        return writeItems(sink, '*', reply.entries, protocol);
      sink.text(protocol === 3 ? `%${reply.entries.length}\r\n` : `*${2 * reply.entries.length}\r\n`);
      for (const [name, value] of reply.entries) {
        writeReply(sink, name, protocol);
        writeReply(sink, value, protocol);
      }
      return;
    case 'set':
      return writeItems(sink, protocol === 3 ? '~' : '*', reply.items, protocol);
    case 'packed':
      sink.text(aggregateHeader(reply.of, reply.strings.count, protocol));
      return reply.strings.writeTo(sink);
    case 'push':
      return writeItems(sink, protocol === 3 ? '>' : '*', reply.items, protocol);
    case 'several':
      for (const each of reply.replies) writeReply(sink, each, protocol);
      return;
    case 'text': {
      if (protocol === 2) return sink.bulk(Buffer.from(reply.text));
      const bytes = Buffer.from(`txt:${reply.text}`);
      return writeLine(sink, `=${bytes.length}\r\n`, bytes);
    }
    case 'encoded':
      return sink.bytes(reply.bytes);
    case 'parts':
      for (const part of reply.parts) {
        if (part instanceof Uint8Array) sink.bytes(part);
        else sink.pinned(part);
      }
      return;
    case 'by-protocol':
      return writeReply(sink, reply[protocol], protocol);
    case 'null-array':
      return sink.text(protocol === 3 ? '_\r\n' : '*-1\r\n');
    case 'pinned':
      sink.text(`$${reply.value.bytes}\r\n`);
      sink.pinned(reply.value);
      return sink.text('\r\n');
    case 'bulks':
      sink.text(aggregateHeader(reply.of, reply.count, protocol));
      for (const part of reply.parts) sink.bytes(part);
      return;
    case 'large':
      return writeReply(sink, wholeOrError(reply), protocol);
    default:
      return assertNever(reply, 'reply');
  }
}

/** @param count The number of items, of which each entry of a map has two. */
export function aggregateHeader(of: 'map' | 'set' | 'array' | undefined, count: number, protocol: Protocol): string {
  if (protocol === 3 && of === 'map') return `%${count / 2}\r\n`;
  return `${protocol === 3 && of === 'set' ? '~' : '*'}${count}\r\n`;
}

/** The headers of short bulk strings, such as scores and stream IDs. */
const BULK_HEADERS = Array.from({ length: 48 }, (_, length) => `$${length}\r\n`);

/** Writes a bulk string. Short ASCII text needs neither a buffer nor a concatenation. */
function writeText(sink: ReplySink, text: string): void {
  let header = BULK_HEADERS[text.length];
  for (let i = 0; header !== undefined && i < text.length; i++) if (text.charCodeAt(i) >= 0x80) header = undefined;
  if (header === undefined) return sink.bulk(Buffer.from(text));
  sink.text(header);
  sink.text(text);
  sink.text('\r\n');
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

export function writeLine(sink: ReplySink, head: string, body: string | Uint8Array): void {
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
