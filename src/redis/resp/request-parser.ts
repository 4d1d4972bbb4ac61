/**
 * Parses Redis protocol requests (RESP, "Sending commands to a Redis server") from an arbitrarily split stream: arrays
 * of bulk strings, and inline commands as typed into telnet.
 *
 * Arguments that arrived in one piece are views of the input, unless that is borrowed. The value of a SET that has to be
 * copied gets a pooled buffer of its own. An incomplete request takes memory in proportion to what has arrived, whatever
 * length was announced. A request too large for any command is read to its end and discarded, so that its sender gets an
 * error reply instead of a broken connection.
 */
import { type BufferPool, withoutRecycling } from '../../base/buffer-pool.js';
import { copyBuffer } from '../../base/bytes.js';
import { LIMITS } from '../../base/limits.js';

export interface RedisRequest {
  /** The command's name in lower case. */
  readonly name: string;
  /** The command's name followed by its arguments. */
  readonly args: readonly Buffer[];
  /** The request's size if it exceeded the limit, in which case `args` holds at most the name. */
  readonly excessBytes: number;
}

/** The stream cannot be parsed from here on, so the connection must be closed after an error reply. */
export class ProtocolError extends Error {}

const CR = 0x0d;
const LF = 0x0a;
const ARRAY = 0x2a; // *
const ANNOTATION = 0x23; // #
const BULK = 0x24; // $
/** Redis's limits for an inline command, a length field, and a bulk string that is read at all. */
const MAX_LINE_BYTES = 64 * 1024;
const MAX_LENGTH_DIGITS = 32;
const MAX_BULK_BYTES = 512 * 1024 * 1024;
/**
 * This much of a large argument must arrive before memory is reserved for the rest. The reservation is not resident
 * until it is written to.
 */
const PREALLOCATION_BYTES = 1024 * 1024;
/** The memory overhead of an argument, in addition to its bytes. */
const ARGUMENT_BYTES = 100;
/** The longest name that is kept for a discarded request. */
const NAME_BYTES = 128;
/** The first words of HTTP lines, which a web page can make a browser send to any port with commands after them. */
const HTTP_WORDS = new Set(['post', 'host:']);
/** Space for this many arguments is reserved as soon as they are announced. */
const RESERVED_ARGS = 16;
/** The position of the value in the commands that return it to the pool (exec/command-request.ts). */
const VALUE_POSITIONS = new Map(Object.entries({ set: 2, setnx: 2, getset: 2, setex: 3, psetex: 3 }));
const PEEK_BYTES = 40;
const NO_ARGS: Buffer[] = [];
const NO_BYTES: Buffer = Buffer.alloc(0);

export class RequestParser {
  private chunk = NO_BYTES;
  private at = 0;
  /** The arguments of the request being parsed, of which `bufferedArgs` have arrived. */
  private args = NO_ARGS;
  private bufferedArgs = 0;
  private name = '';
  private readonly names = new RecentNames();
  /** The number of arguments still to come; 0 between requests. */
  private missing = 0;
  /** The length of the argument being parsed, or -1 until it is known. */
  private length = -1;
  private bytes = 0;
  /** Whether the request is being discarded. */
  private isOversized = false;
  /** The pieces received so far of an argument that spans several reads. */
  private pieces: Buffer[] = [];
  private pieceBytes = 0;
  /**
   * The argument buffer into which pieces are copied as they arrive. Copying a large argument all at the end would be
   * slow.
   */
  private assembled: Buffer | undefined;
  /** Who reuses the memory of `chunk`, in which case no argument may be a view of it. */
  private lender: 'caller' | 'pool' | undefined;
  /** Whether the argument being parsed is a value for a pooled buffer. */
  private isValue = false;
  /** Whether the last long input held such a value, so that the next one is best pushed borrowed. Callers only read it. */
  expectsValues = false;

  private readonly isLog: boolean;
  private readonly buffers: BufferPool;

  /**
   * @param source A log is an AOF or a replication stream. It has annotations instead of inline commands, and its
   *   requests are never discarded for their size.
   */
  constructor(source: 'client' | 'log' = 'client', buffers = withoutRecycling()) {
    this.buffers = buffers;
    this.isLog = source === 'log';
  }

  /** The number of pushed bytes that have not been parsed. */
  get unreadBytes(): number {
    return this.chunk.length - this.at;
  }

  get isBetweenRequests(): boolean {
    return this.missing === 0 && this.unreadBytes === 0;
  }

  /** Returns the name of the next request, as far as it has arrived, without consuming anything. */
  peekName(): string {
    if (this.missing > 0) return this.name;
    return /[a-z_]+/i.exec(this.chunk.toString('latin1', this.at, this.at + PEEK_BYTES))?.[0].toLowerCase() ?? '';
  }

  /** Takes ownership of more input, or borrows it until `endBorrowing`. Call it when `next` has returned undefined. */
  push(bytes: Buffer, isBorrowed = false): void {
    const { chunk, at } = this;
    this.chunk = at === chunk.length ? bytes : Buffer.concat([chunk.subarray(at), bytes]);
    this.at = 0;
    if (this.lender === 'pool') this.buffers.release(chunk);
    this.lender = isBorrowed && this.chunk === bytes ? 'caller' : undefined;
    if (isBorrowed) this.expectsValues = this.isValue;
  }

  /** Copies what has not been parsed of borrowed input. */
  endBorrowing(): void {
    if (this.lender !== 'caller') return;
    this.chunk = this.unreadBytes === 0 ? NO_BYTES : this.pooledCopy(this.chunk.subarray(this.at));
    this.at = 0;
    this.lender = 'pool';
  }

  /** The bytes held for an incomplete request. */
  get heldBytes(): number {
    const unread = this.chunk.length - this.at;
    return this.isOversized ? unread : unread + this.pieceBytes + this.bytes + this.bufferedArgs * ARGUMENT_BYTES;
  }

  /** The bytes of the current argument that have not arrived, and will be held. */
  get missingBytes(): number {
    return this.isOversized ? 0 : Math.max(0, this.length - this.pieceBytes);
  }

  /**
   * Returns the next complete request, or undefined if more bytes are needed.
   * @throws ProtocolError if the input is malformed.
   */
  next(): RedisRequest | undefined {
    while (this.missing === 0) {
      // An idle connection must not retain the shared read buffer.
      if (this.at === this.chunk.length) return void this.push(NO_BYTES);
      if (this.chunk[this.at] !== ARRAY) {
        const words = this.nextLine();
        if (words === undefined) return undefined;
        const [name] = words;
        if (name !== undefined) return { name: nameOf(name).text, args: words, excessBytes: 0 };
        continue;
      }
      const count = this.readLength('multibulk', this.isLog ? MAX_BULK_BYTES : LIMITS.maxRedisArguments);
      if (count === undefined) return undefined;
      if (count <= 0) continue;
      this.missing = count;
      this.args = new Array<Buffer>(Math.min(count, RESERVED_ARGS));
      this.name = '';
      this.bytes = 0;
    }
    while (this.missing > 0) {
      if (!this.readArgument()) return undefined;
      this.missing--;
    }
    const { args, name } = this;
    const excessBytes = this.isOversized ? this.bytes : 0;
    this.args = NO_ARGS;
    this.bufferedArgs = 0;
    this.bytes = 0;
    this.isOversized = false;
    // If the request blocks, the next call may be far off.
    if (this.at === this.chunk.length) this.push(NO_BYTES);
    return { name, args, excessBytes };
  }

  /** Returns false if more bytes are needed. */
  private readArgument(): boolean {
    if (this.length < 0) {
      if (this.at === this.chunk.length) return false;
      if (this.chunk[this.at] !== BULK) {
        throw new ProtocolError(`expected '$', got '${String.fromCharCode(this.chunk[this.at] ?? 0)}'`);
      }
      const length = this.readLength('bulk', MAX_BULK_BYTES);
      if (length === undefined) return false;
      if (length < 0) throw new ProtocolError('invalid bulk length');
      this.length = length;
      this.isValue = length > LIMITS.borrowedValueBytes && VALUE_POSITIONS.get(this.name) === this.bufferedArgs;
      this.expectsValues ||= this.isValue;
      this.isOversized = this.bytes + length > LIMITS.maxRedisRequestBytes && !this.isLog;
      if (this.isOversized) {
        this.bufferedArgs = Math.min(1, this.bufferedArgs);
        this.args = this.args.slice(0, this.bufferedArgs).map((name) => Buffer.from(name.subarray(0, NAME_BYTES)));
      }
    }
    const { length, chunk, at } = this;
    const end = at + length - this.pieceBytes;
    if (end + 2 > chunk.length) return this.bufferPartial(end);
    if (chunk[end] !== CR || chunk[end + 1] !== LF) throw new ProtocolError('a bulk string is not ended by CRLF');
    if (!this.isOversized) {
      const index = this.bufferedArgs++;
      this.args[index] = index === 0 ? this.readName(at, end) : this.join(chunk.subarray(at, end));
    }
    this.bytes += length;
    this.length = -1;
    this.isValue = false;
    if (this.pieceBytes > 0) {
      this.pieces = [];
      this.pieceBytes = 0;
      this.assembled = undefined;
    }
    this.at = end + 2;
    return true;
  }

  private readName(from: number, end: number): Buffer {
    const { chunk } = this;
    const isCached = this.pieceBytes === 0 && end - from <= MAX_NAME_BYTES;
    const { bytes, text } = isCached ? this.names.read(chunk, from, end) : nameOf(this.join(chunk.subarray(from, end)));
    this.name = text;
    return bytes;
  }

  /**
   * Sets the received part of an argument aside, so that it is not copied again on every read. The line terminator is
   * left for the next call.
   */
  private bufferPartial(end: number): false {
    const { chunk, at } = this;
    const piece = chunk.subarray(at, Math.min(end, chunk.length));
    if (piece.length === 0) return false;
    this.at += piece.length;
    if (!this.isOversized) this.keep(piece);
    this.pieceBytes += piece.length;
    return false;
  }

  private keep(piece: Buffer): void {
    const { pieceBytes, isValue } = this;
    const isDue = pieceBytes >= PREALLOCATION_BYTES || (isValue && 2 * (pieceBytes + piece.length) >= this.length);
    if (isDue) piece.copy((this.assembled ??= this.assemble()), pieceBytes);
    else this.pieces.push(this.lender === undefined ? piece : this.pooledCopy(piece));
  }

  private join(last: Buffer): Buffer {
    if (this.pieceBytes === 0 && this.lender === undefined) return last;
    const whole = this.assembled ?? this.assemble();
    whole.set(last, this.pieceBytes);
    return whole;
  }

  /** Moves the pieces to the start of the argument's buffer, whose rest is uninitialized. */
  private assemble(): Buffer {
    const whole = this.isValue ? this.pooled(this.length) : Buffer.allocUnsafe(this.length);
    let at = 0;
    for (const piece of this.pieces.splice(0)) {
      at += piece.copy(whole, at);
      this.buffers.release(piece);
    }
    return whole;
  }

  private pooled(length: number): Buffer {
    if (!this.buffers.recycles(length)) return Buffer.allocUnsafe(length);
    return Buffer.from(this.buffers.take(length).buffer, 0, length);
  }

  private pooledCopy(bytes: Buffer): Buffer {
    const copy = this.pooled(bytes.length);
    copy.set(bytes);
    return copy;
  }

  /** Parses the number in a line such as `*3` or `$100`. Returns undefined if the line is incomplete. */
  private readLength(what: 'multibulk' | 'bulk', max: number): number | undefined {
    const { chunk } = this;
    let at = this.at + 1;
    const isNegative = chunk[at] === 0x2d;
    if (isNegative) at++;
    let value = 0;
    const from = at;
    for (; at < chunk.length && chunk[at] !== CR; at++) {
      const digit = (chunk[at] ?? 0) - 0x30;
      if (digit < 0 || digit > 9 || at - from >= MAX_LENGTH_DIGITS) throw new ProtocolError(`invalid ${what} length`);
      value = value * 10 + digit;
    }
    if (at + 1 >= chunk.length) return undefined;
    if (at === from || chunk[at + 1] !== LF || value > max) throw new ProtocolError(`invalid ${what} length`);
    this.at = at + 2;
    return isNegative ? -1 : value;
  }

  /** Returns the words of an inline request, or undefined if the line is incomplete. */
  private nextLine(): Buffer[] | undefined {
    const { chunk, at } = this;
    const end = chunk.indexOf(LF, at);
    if (end < 0 ? chunk.length - at > MAX_LINE_BYTES : end - at > MAX_LINE_BYTES) {
      throw new ProtocolError('too big inline request');
    }
    if (end < 0) return undefined;
    this.at = end + 1;
    const line = chunk.subarray(at, chunk[end - 1] === CR && end > at ? end - 1 : end);
    if (this.isLog) {
      if (line.length === 0 || line[0] === ANNOTATION) return [];
      throw new ProtocolError("expected '*'");
    }
    const words = splitInlineArgs(line);
    if (words === undefined) throw new ProtocolError('unbalanced quotes in request');
    if (HTTP_WORDS.has(words[0]?.toString('latin1').toLowerCase() ?? '')) {
      throw new ProtocolError('this is HTTP, not the Redis protocol');
    }
    return words;
  }
}

interface CommandName {
  /** The name as it was sent. */
  readonly bytes: Buffer;
  /** The name in lower case. */
  readonly text: string;
}

const MAX_NAMES = 8;
/** A length greater than that of any command name. */
const MAX_NAME_BYTES = 32;

/**
 * Caches the command names that a connection has sent recently. Matching their bytes costs less than decoding them each
 * time.
 */
class RecentNames {
  private readonly names: CommandName[] = [];
  private oldest = 0;

  /** Returns the name in `chunk[from..end)`. */
  read(chunk: Buffer, from: number, end: number): CommandName {
    for (const name of this.names) if (isAt(chunk, from, end, name.bytes)) return name;
    const name = nameOf(copyBuffer(chunk.subarray(from, end)));
    this.names[this.oldest] = name;
    this.oldest = (this.oldest + 1) % MAX_NAMES;
    return name;
  }
}

function nameOf(bytes: Buffer): CommandName {
  return { bytes, text: bytes.toString('latin1').toLowerCase() };
}

function isAt(chunk: Buffer, from: number, end: number, bytes: Buffer): boolean {
  if (end - from !== bytes.length) return false;
  for (let i = 0; i < bytes.length; i++) if (chunk[from + i] !== bytes[i]) return false;
  return true;
}

/**
 * The separators of Redis's inline commands. Words may be in "double quotes", with \n, \r, \t, \b, \a, \xHH and \
 * before any other character, or in 'single quotes', with only \'.
 */
const SPACES = new Set([...' \t\r\n\v\f\0'].map((space) => space.charCodeAt(0)));
const QUOTE = 0x22;
const APOSTROPHE = 0x27;
const BACKSLASH = 0x5c;
const ESCAPES = new Map([
  ['n', '\n'],
  ['r', '\r'],
  ['t', '\t'],
  ['b', '\b'],
  ['a', '\x07'],
]);

/** Splits an inline command. Returns undefined if a quotation is unterminated or not followed by a space. */
export function splitInlineArgs(line: Buffer): Buffer[] | undefined {
  const words: Buffer[] = [];
  let at = 0;
  for (;;) {
    while (at < line.length && isSpace(line[at])) at++;
    if (at >= line.length) return words;
    const word: number[] = [];
    while (at < line.length && !isSpace(line[at])) {
      const byte = line[at] ?? 0;
      if (byte !== QUOTE && byte !== APOSTROPHE) {
        word.push(byte);
        at++;
        continue;
      }
      const end = readQuoted(line, at, word);
      if (end === undefined || (end < line.length && !isSpace(line[end]))) return undefined;
      at = end;
    }
    words.push(Buffer.from(word));
  }
}

/** Appends the quoted text that starts at `from` to `word`, and returns the offset after the closing quote. */
function readQuoted(line: Buffer, from: number, word: number[]): number | undefined {
  const quote = line[from];
  for (let at = from + 1; at < line.length; at++) {
    const byte = line[at] ?? 0;
    if (byte === quote) return at + 1;
    const escaped = line[at + 1];
    if (byte !== BACKSLASH || escaped === undefined || (quote === APOSTROPHE && escaped !== APOSTROPHE)) {
      word.push(byte);
      continue;
    }
    const hex = /^x([0-9a-f]{2})/i.exec(line.toString('latin1', at + 1, at + 4))?.[1];
    if (quote === QUOTE && hex !== undefined) {
      word.push(Number.parseInt(hex, 16));
      at += 3;
    } else {
      word.push(ESCAPES.get(String.fromCharCode(escaped))?.charCodeAt(0) ?? escaped);
      at++;
    }
  }
  return undefined;
}

function isSpace(byte: number | undefined): boolean {
  return byte !== undefined && SPACES.has(byte);
}
