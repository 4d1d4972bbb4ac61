/**
 * Delimits RESP2 replies by scanning their bytes. It copies nothing and allocates no object per reply, so that the
 * generator costs little compared with the system under test. It supports the replies of GET, SET and WAIT, but no
 * arrays. A chunk may end at any byte.
 */

/** First bytes of replies. */
export const SIMPLE = 0x2b; // +
export const ERROR = 0x2d; // -
export const INTEGER = 0x3a; // :
export const BULK = 0x24; // $
/** Length of the bulk string that stands for "no such key". */
export const NIL = -1;

const CR = 0x0d;
const LF = 0x0a;
const MINUS = 0x2d;
const DIGIT_0 = 0x30;
const DIGIT_9 = 0x39;
const MAX_ERROR_TEXT = 200;

/** @param value The value of an integer, the length of a bulk string (or NIL), or otherwise 0. */
export type OnReply = (type: number, value: number) => void;

type ParserState = 'type' | 'line' | 'end of line' | 'body' | 'behind body' | 'end of body';

export class ReplyScanner {
  /** The start of the last error reply. */
  errorText = '';
  private readonly onReply: OnReply;
  /** The parser state. */
  private state: ParserState = 'type';
  private type = SIMPLE;
  private number = 0;
  private isNegative = false;
  /** The remaining bytes of the body. */
  private missing = 0;

  constructor(onReply: OnReply) {
    this.onReply = onReply;
  }

  /**
   * Throws on a protocol error.
   * @param bytes Borrowed until this returns.
   * @param length The number of valid bytes.
   */
  scan(bytes: Uint8Array, length: number): void {
    let at = 0;
    while (at < length) {
      if (this.state === 'body') {
        const skipped = Math.min(this.missing, length - at);
        at += skipped;
        this.missing -= skipped;
        if (this.missing === 0) this.state = 'behind body';
      } else this.step(bytes[at++] ?? 0);
    }
  }

  private step(byte: number): void {
    switch (this.state) {
      case 'type':
        if (byte !== SIMPLE && byte !== ERROR && byte !== INTEGER && byte !== BULK) throw unexpected(byte, 'a reply');
        this.type = byte;
        this.number = 0;
        this.isNegative = false;
        if (byte === ERROR) this.errorText = '';
        this.state = 'line';
        return;
      case 'line':
        if (byte === CR) this.state = 'end of line';
        else this.readLine(byte);
        return;
      case 'end of line':
        if (byte !== LF) throw unexpected(byte, 'the end of a line');
        this.onLine();
        return;
      case 'behind body':
        if (byte !== CR) throw unexpected(byte, 'to a value');
        this.state = 'end of body';
        return;
      case 'end of body':
        if (byte !== LF) throw unexpected(byte, 'to a value');
        this.state = 'type';
        this.onReply(BULK, this.number);
        return;
      case 'body': // skipped by `scan`
    }
  }

  private readLine(byte: number): void {
    if (this.type === SIMPLE) return;
    if (this.type === ERROR) {
      if (this.errorText.length < MAX_ERROR_TEXT) this.errorText += String.fromCharCode(byte);
    } else if (byte >= DIGIT_0 && byte <= DIGIT_9) this.number = this.number * 10 + byte - DIGIT_0;
    else if (byte === MINUS) this.isNegative = true;
    else throw unexpected(byte, 'a number');
  }

  private onLine(): void {
    if (this.isNegative) this.number = -this.number;
    if (this.type === BULK && this.number >= 0) {
      this.missing = this.number;
      this.state = this.missing === 0 ? 'behind body' : 'body';
      return;
    }
    this.state = 'type';
    this.onReply(this.type, this.number);
  }
}

function unexpected(byte: number, state: string): Error {
  return new Error(`not the Redis protocol: byte ${byte} where ${state} should be`);
}
