/**
 * What a command answers, and how that is written in both versions of the Redis protocol (RESP2, RESP3). Types that only the newer one has
 * become what Redis makes of them in the older: a map a flat array, a null a missing bulk string.
 */
import type { Socket } from 'node:net';
import { assertNever } from '../../base/assert.js';
import type { PinnedValue } from '../../store/requests.js';
import { doubleText } from './doubles.js';

export type Protocol = 2 | 3;

/** A Uint8Array and a string are bulk strings, a number and a bigint integers, an array an array. */
export type Reply =
  | null
  | number
  | bigint
  | string
  | Uint8Array
  | readonly Reply[]
  | { readonly type: 'status'; readonly text: string }
  /** In RESP2 its text. */
  | { readonly type: 'double'; readonly value: number }
  /** `text` begins with a word in capitals that programs look at. */
  | { readonly type: 'error'; readonly text: string }
  /** In RESP2 a flat array, or, if it is nested, one of pairs. */
  | { readonly type: 'map'; readonly entries: readonly (readonly [Reply, Reply])[]; readonly isNested?: true }
  /** An array of arrays of two; in RESP2 all behind one another. */
  | { readonly type: 'pairs'; readonly entries: readonly (readonly [Reply, Reply])[] }
  | { readonly type: 'set'; readonly items: readonly Reply[] }
  /** Tells what was not asked for, or that it will come; in RESP2 an array. */
  | { readonly type: 'push'; readonly items: readonly Reply[] }
  /** One behind the other, as if each were asked for. */
  | { readonly type: 'several'; readonly replies: readonly Reply[] }
  /** Text for people; with its format in RESP3. */
  | { readonly type: 'text'; readonly text: string }
  /** A missing array, as EXEC answers when nothing was done. */
  | { readonly type: 'no-array' }
  /** As it is sent, in the version that the client had when it asked. */
  | { readonly type: 'written'; readonly bytes: Uint8Array }
  /** The same of a long one. */
  | { readonly type: 'parts'; readonly parts: readonly Part[] }
  | { readonly type: 'pinned'; readonly value: PinnedValue }
  /** Bulk strings as they are sent, one behind the other. To join the parts would take long by itself. */
  | {
      readonly type: 'bulks';
      readonly of: 'map' | 'set' | 'array';
      readonly count: number;
      readonly parts: readonly Uint8Array[];
    }
  /** What takes long to put together. By itself it is made a piece a turn, so that others are served in between. */
  | { readonly type: 'large'; readonly whole: () => Reply; readonly inPieces: () => Pieces };

/** Works on for a few milliseconds each time, and returns the reply at the end. */
export type Pieces = Generator<undefined, Reply, undefined>;

export const OK: Reply = { type: 'status', text: 'OK' };

export function errorReply(text: string): Reply {
  return { type: 'error', text };
}

/** `-` */
const ERROR_SIGN = 0x2d;

export function isError(reply: Reply): boolean {
  if (typeof reply !== 'object' || reply === null || !('type' in reply)) return false;
  return reply.type === 'error' || (reply.type === 'written' && reply.bytes[0] === ERROR_SIGN);
}

/** The word in capitals with which an error begins. */
export function errorWord(reply: Reply): string {
  if (typeof reply !== 'object' || reply === null || !('type' in reply)) return '';
  const text = reply.type === 'error' ? reply.text : reply.type === 'written' ? beginningOf(reply.bytes) : '';
  return /^[A-Z][\w-]*/.exec(text)?.[0] ?? 'ERR';
}

const LONGEST_WORD = 64;

/** Behind the sign. */
function beginningOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.subarray(1, 1 + LONGEST_WORD)).toString('latin1');
}

export function isLarge(reply: Reply): reply is Extract<Reply, { readonly type: 'large' }> {
  return typeof reply === 'object' && reply !== null && 'type' in reply && reply.type === 'large';
}

/** Where the bytes of replies go. */
export interface ReplySink {
  /** Latin-1. */
  text(text: string): void;
  /** Keeps the bytes: they do not change any more. */
  bytes(bytes: Uint8Array): void;
  pinned(value: PinnedValue): void;
}

export function writeReply(sink: ReplySink, reply: Reply, protocol: Protocol): void {
  if (reply === null) return sink.text(protocol === 3 ? '_\r\n' : '$-1\r\n');
  if (typeof reply === 'number' || typeof reply === 'bigint') return sink.text(`:${reply}\r\n`);
  if (typeof reply === 'string') return writeBulk(sink, Buffer.from(reply));
  if (reply instanceof Uint8Array) return writeBulk(sink, reply);
  if (isList(reply)) return writeItems(sink, '*', reply, protocol);
  switch (reply.type) {
    case 'status':
      return sink.text(`+${reply.text}\r\n`);
    case 'double': {
      const text = doubleText(reply.value);
      return sink.text(protocol === 3 ? `,${text}\r\n` : `$${text.length}\r\n${text}\r\n`);
    }
    case 'error':
      // One line, whatever a message quotes.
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
    case 'push':
      return writeItems(sink, protocol === 3 ? '>' : '*', reply.items, protocol);
    case 'several':
      return reply.replies.forEach((each) => writeReply(sink, each, protocol));
    case 'text': {
      if (protocol === 2) return writeBulk(sink, Buffer.from(reply.text));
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
      return writeReply(sink, reply.whole(), protocol);
    default:
      return assertNever(reply, 'reply');
  }
}

/** The bytes of what is sent to many. It has nothing pinned in it. */
export function writtenReply(reply: Reply, protocol: Protocol): Uint8Array {
  const parts: Uint8Array[] = [];
  const text = (latin1: string): void => void parts.push(Buffer.from(latin1, 'latin1'));
  const bytes = (part: Uint8Array): void => void parts.push(part);
  writeReply({ text, bytes, pinned: ({ parts: pinned }) => pinned.forEach(bytes) }, reply, protocol);
  return Buffer.concat(parts);
}

export function isList(reply: Reply): reply is readonly Reply[] {
  return Array.isArray(reply);
}

function writeBulk(sink: ReplySink, bytes: Uint8Array): void {
  writeLine(sink, `$${bytes.length}\r\n`, bytes);
}

function writeLine(sink: ReplySink, head: string, body: string | Uint8Array): void {
  sink.text(head);
  sink.bytes(typeof body === 'string' ? Buffer.from(body) : body);
  sink.text('\r\n');
}

function writeItems(sink: ReplySink, kind: string, items: readonly Reply[], protocol: Protocol): void {
  sink.text(`${kind}${items.length}\r\n`);
  for (const item of items) writeReply(sink, item, protocol);
}

const DOUBLE_BYTES = 8;

/** About what a reply takes until it is sent. */
export function replyBytes(reply: Reply | undefined): number {
  if (typeof reply === 'string' || reply instanceof Uint8Array) return reply.length;
  if (typeof reply !== 'object' || reply === null) return 0;
  if (isList(reply)) return reply.reduce((sum: number, item) => sum + replyBytes(item), 0);
  if (reply.type === 'map' || reply.type === 'pairs')
    return reply.entries.reduce((sum, pair) => sum + replyBytes(pair), 0);
  if (reply.type === 'double') return DOUBLE_BYTES;
  if (reply.type === 'written') return reply.bytes.length;
  if (reply.type === 'set') return replyBytes(reply.items);
  if (reply.type === 'several') return replyBytes(reply.replies);
  if (reply.type === 'bulks' || reply.type === 'parts') {
    return reply.parts.reduce((sum: number, part) => sum + (part instanceof Uint8Array ? part.length : part.bytes), 0);
  }
  return reply.type === 'pinned' ? reply.value.bytes : 0;
}

/** Lets go of what a reply holds that nobody will send. */
export function releaseRedisReply(reply: Reply): void {
  if (typeof reply !== 'object' || reply === null || reply instanceof Uint8Array) return;
  if (isList(reply)) reply.forEach(releaseRedisReply);
  else if (reply.type === 'pinned') reply.value.release();
  else if (reply.type === 'parts') for (const part of reply.parts) if (!(part instanceof Uint8Array)) part.release();
}

const BLOCK_BYTES = 64 * 1024;
/** Below this, copying costs less than another part of a write. */
const COPIED_BYTES = 8 * 1024;

type Part = Uint8Array | PinnedValue;

/**
 * Bytes on their way to sockets, put together from many small replies. Shared by all connections of a node: what a socket takes at
 * once, as it mostly does, leaves the memory free for the next one.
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

  pinned(value: PinnedValue): void {
    this.totalBytes += value.bytes;
    this.parts.push(this.cut(), value);
  }

  /** Everything, handed over. Nothing is written here afterwards. */
  take(): readonly Part[] {
    return [...this.parts, this.cut()];
  }

  /** Writes everything to `socket`, and tells how many bytes that are. */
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

  /** What has been written since the last cut. */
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

  /** The old block belongs to whoever still sends from it. */
  private renew(): void {
    this.block = Buffer.allocUnsafeSlow(BLOCK_BYTES);
    this.from = this.at = 0;
  }
}

function writePinned(socket: Socket, value: PinnedValue): void {
  const { parts } = value;
  parts.forEach((part, i) => socket.write(part, i === parts.length - 1 ? () => value.release() : undefined));
  if (parts.length === 0) value.release();
}
