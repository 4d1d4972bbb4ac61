/**
 * Requests of the Redis protocol (RESP, "Sending commands to a Redis server") out of a stream that may be cut anywhere: arrays of bulk
 * strings, and lines of words as people type them into telnet.
 *
 * Arguments are borrowed from what the socket has read where they came in one piece. What is not whole yet takes no more memory than has
 * arrived, whatever length was announced. A request larger than a command can use is read to its end and thrown away, so that
 * its sender gets an answer instead of a broken connection.
 */
import { LIMITS } from '../../base/limits.js';

export interface RedisRequest {
  /** Of the command, in lower case. */
  readonly name: string;
  /** The name of the command and its arguments; at least the name. */
  readonly args: readonly Buffer[];
  /** Bytes that it had, where that was more than may be; `args` then has the name at most. */
  readonly excessBytes: number;
}

/** The stream cannot be understood from here on: the connection has to end after an answer. */
export class ProtocolError extends Error {}

const CR = 0x0d;
const LF = 0x0a;
const ARRAY = 0x2a; // *
const BULK = 0x24; // $
/** As Redis has them: a line, a length, the arguments of a request, a bulk string that is read at all. */
const MAX_LINE_BYTES = 64 * 1024;
const MAX_LENGTH_DIGITS = 32;
const MAX_ANNOUNCED_BYTES = 512 * 1024 * 1024;
/** So much of a large argument has to be here before memory is set aside for the rest, which takes none until it is written to. */
const EARNEST_BYTES = 1024 * 1024;
/** What an argument takes beside its bytes. */
const ARGUMENT_BYTES = 100;
/** As far as the name of a request that is thrown away is kept. */
const NAME_BYTES = 128;
/** How lines begin that a web page can have a browser send to any port, with commands behind them. */
const HTTP_WORDS = new Set(['post', 'host:']);
const NO_BYTES: Buffer = Buffer.alloc(0);

export class RequestParser {
  private chunk = NO_BYTES;
  private at = 0;
  /** Of the request that is being read. */
  private args: Buffer[] = [];
  private name = '';
  private readonly names = new RecentNames();
  /** Arguments still to come; 0 between two requests. */
  private missing = 0;
  /** Length of the argument that is being read; -1 until it is known. */
  private length = -1;
  private bytes = 0;
  /** What has arrived of an argument that did not come in one piece. */
  private pieces: Buffer[] = [];
  private pieceBytes = 0;
  /** The argument, of which the pieces have been copied: of a large one that would take long when all are here. */
  private whole: Buffer | undefined;

  /** Hands bytes over; to be called when `next` has found no more. */
  push(bytes: Buffer): void {
    this.chunk = this.at === this.chunk.length ? bytes : Buffer.concat([this.chunk.subarray(this.at), bytes]);
    this.at = 0;
  }

  /** Bytes held for a request that is not whole. */
  get heldBytes(): number {
    const unread = this.chunk.length - this.at;
    return this.isExcessive ? unread : unread + this.pieceBytes + this.bytes + this.args.length * ARGUMENT_BYTES;
  }

  /** Of a request that is not whole. */
  get heldWords(): number {
    return this.args.length;
  }

  /** The next whole request; undefined: more bytes are needed. @throws ProtocolError */
  next(): RedisRequest | undefined {
    while (this.missing === 0) {
      // An idle connection keeps nothing alive of the memory that reads share.
      if (this.at === this.chunk.length) return void this.push(NO_BYTES);
      if (this.chunk[this.at] !== ARRAY) {
        const words = this.nextLine();
        if (words === undefined) return undefined;
        const [name] = words;
        if (name !== undefined) return { name: nameOf(name).text, args: words, excessBytes: 0 };
        continue;
      }
      const count = this.readLength('multibulk', LIMITS.maxRedisArguments);
      if (count === undefined) return undefined;
      if (count <= 0) continue;
      this.missing = count;
      this.args = [];
      this.name = '';
      this.bytes = 0;
    }
    while (this.missing > 0) {
      if (!this.readArgument()) return undefined;
      this.missing--;
    }
    const { args, name } = this;
    const excessBytes = this.isExcessive ? this.bytes : 0;
    this.args = [];
    this.bytes = 0;
    return { name, args, excessBytes };
  }

  private get isExcessive(): boolean {
    return this.bytes + Math.max(0, this.length) > LIMITS.maxRedisRequestBytes;
  }

  /** False when more bytes are needed. */
  private readArgument(): boolean {
    if (this.length < 0) {
      if (this.at === this.chunk.length) return false;
      if (this.chunk[this.at] !== BULK) {
        throw new ProtocolError(`expected '$', got '${String.fromCharCode(this.chunk[this.at] ?? 0)}'`);
      }
      const length = this.readLength('bulk', MAX_ANNOUNCED_BYTES);
      if (length === undefined) return false;
      if (length < 0) throw new ProtocolError('invalid bulk length');
      this.length = length;
      if (this.isExcessive) this.args = this.args.slice(0, 1).map((name) => Buffer.from(name.subarray(0, NAME_BYTES)));
    }
    const { length, chunk, at } = this;
    const end = at + length - this.pieceBytes;
    if (end + 2 > chunk.length) return this.keepPiece(end);
    if (chunk[end] !== CR || chunk[end + 1] !== LF) throw new ProtocolError('a bulk string is not ended by CRLF');
    if (!this.isExcessive)
      this.args.push(this.args.length === 0 ? this.readName(at, end) : this.join(chunk.subarray(at, end)));
    this.bytes += length;
    this.length = -1;
    if (this.pieceBytes > 0) {
      this.pieces = [];
      this.pieceBytes = 0;
      this.whole = undefined;
    }
    this.at = end + 2;
    return true;
  }

  private readName(from: number, end: number): Buffer {
    const { chunk, pieces } = this;
    const { bytes, text } =
      pieces.length === 0 ? this.names.read(chunk, from, end) : nameOf(this.join(chunk.subarray(from, end)));
    this.name = text;
    return bytes;
  }

  /** Sets what is here of an argument aside, so that it is not copied again with every read. The line end stays for next time. */
  private keepPiece(end: number): false {
    const { chunk, at } = this;
    const piece = chunk.subarray(at, Math.min(end, chunk.length));
    if (piece.length === 0) return false;
    this.at += piece.length;
    if (!this.isExcessive) this.keep(piece);
    this.pieceBytes += piece.length;
    return false;
  }

  private keep(piece: Buffer): void {
    if (this.whole !== undefined) {
      piece.copy(this.whole, this.pieceBytes);
      return;
    }
    this.pieces.push(piece);
    if (this.pieceBytes < EARNEST_BYTES) return;
    this.whole = Buffer.alloc(this.length);
    let at = 0;
    for (const kept of this.pieces.splice(0)) at += kept.copy(this.whole, at);
  }

  private join(last: Buffer): Buffer {
    if (this.whole !== undefined) {
      last.copy(this.whole, this.pieceBytes);
      return this.whole;
    }
    return this.pieces.length === 0 ? last : Buffer.concat([...this.pieces, last], this.length);
  }

  /** The number of a line like `*3` or `$100`; undefined when its end is not here yet. */
  private readLength(what: 'multibulk' | 'bulk', most: number): number | undefined {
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
    if (at === from || chunk[at + 1] !== LF || value > most) throw new ProtocolError(`invalid ${what} length`);
    this.at = at + 2;
    return isNegative ? -1 : value;
  }

  /** The words of a line; undefined when its end is not here yet. */
  private nextLine(): Buffer[] | undefined {
    const { chunk, at } = this;
    const end = chunk.indexOf(LF, at);
    if (end < 0 ? chunk.length - at > MAX_LINE_BYTES : end - at > MAX_LINE_BYTES) {
      throw new ProtocolError('too big inline request');
    }
    if (end < 0) return undefined;
    this.at = end + 1;
    const line = chunk.subarray(at, chunk[end - 1] === CR && end > at ? end - 1 : end);
    const words = splitWords(line);
    if (words === undefined) throw new ProtocolError('unbalanced quotes in request');
    if (HTTP_WORDS.has(words[0]?.toString('latin1').toLowerCase() ?? '')) {
      throw new ProtocolError('this is HTTP, not the Redis protocol');
    }
    return words;
  }
}

interface CommandName {
  /** As it was sent. */
  readonly bytes: Buffer;
  /** In lower case. */
  readonly text: string;
}

const MOST_NAMES = 8;
/** Longer than any command's. */
const LONGEST_BYTES = 32;

/** The names of commands that a connection has sent lately. To know one by its bytes costs less than to read it as text each time. */
class RecentNames {
  private readonly names: CommandName[] = [];
  private oldest = 0;

  /** The name that is `chunk[from..end)`. */
  read(chunk: Buffer, from: number, end: number): CommandName {
    for (const name of this.names) if (isAt(chunk, from, end, name.bytes)) return name;
    const sent = chunk.subarray(from, end);
    if (sent.length > LONGEST_BYTES) return nameOf(sent);
    const name = nameOf(Buffer.from(sent));
    this.names[this.oldest] = name;
    this.oldest = (this.oldest + 1) % MOST_NAMES;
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
 * A line of words as Redis' inline commands have it: separated by spaces; in "double quotes" with \n, \r, \t, \b, \a, \xHH and \ before
 * anything else; in 'single quotes' with \' only.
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

/** Undefined when a quotation does not end, or goes on without a space behind it. */
export function splitWords(line: Buffer): Buffer[] | undefined {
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
      const end = readQuotation(line, at, word);
      if (end === undefined || (end < line.length && !isSpace(line[end]))) return undefined;
      at = end;
    }
    words.push(Buffer.from(word));
  }
}

/** Appends what is quoted from `from` on to `word`, and returns where the quotation has ended. */
function readQuotation(line: Buffer, from: number, word: number[]): number | undefined {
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
