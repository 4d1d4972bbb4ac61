/**
 * Validates JSON (RFC 8259) and converts it to the stored form, in one pass and without a tree. The stored form has no
 * white space, no duplicate names, no needless escapes, and the numbers of numbers.ts, so equal scalars have equal bytes.
 */
import { createHash } from 'node:crypto';
import { ByteWriter } from '../../base/byte-writer.js';
import { EMPTY_BYTES, fromLatin1, toLatin1 } from '../../base/bytes.js';
import { LargeMap } from '../../base/large-map.js';
import { writeRawPaced } from '../../base/paced-bytes.js';
import { ITEMS_PER_SLICE, type Paced } from '../../base/paced.js';
import { formatNumber, parseNumber } from './numbers.js';
import {
  BACKSLASH,
  BYTES_PER_SLICE,
  checkDocumentBytes,
  CLOSE_ARRAY,
  CLOSE_OBJECT,
  COLON,
  COMMA,
  JsonError,
  MAX_ARGUMENT_DEPTH,
  OPEN_ARRAY,
  OPEN_OBJECT,
  QUOTE,
  quoted,
  SHORT_ESCAPES,
  VALUE_COST,
} from './syntax.js';

export interface NormalJson {
  /** It may be the input itself. */
  readonly text: Uint8Array;
  /** The most containers that enclose each other. */
  readonly depth: number;
}

/** @throws JsonError, which names the position. */
export function normalizeJson(bytes: Uint8Array, maxDepth = MAX_ARGUMENT_DEPTH): Paced<NormalJson> {
  return new Normalizer(bytes, maxDepth).run();
}

const END = -1;
const NEWLINE = 0x0a;
const WORDS: ReadonlyMap<number, string> = new Map(['true', 'false', 'null'].map((word) => [word.charCodeAt(0), word]));
const MAX_NUMBER_BYTES = 64 * 1024;
/** An integer of this length certainly has 64 bits. */
const SHORT_INTEGER_BYTES = 18;
/** Up to these limits, comparing hashes shows that the names of an object are distinct. */
const MAX_HASHED_NAMES = 64;
const MAX_HASHED_BYTES = 256;
/** V8 hashes a much longer string only by its length. */
const MAX_MAPPED_BYTES = 4_096;

type Expected = 'value' | 'name' | 'rest of value' | 'rest of name' | 'colon' | 'separator';

interface OpenObject {
  /** The offsets in the output of each member and of its value. */
  readonly offsets: number[];
  /** Undefined once a name may have occurred twice. */
  hashes: number[] | undefined;
}

class Normalizer {
  private readonly input: Uint8Array;
  private readonly maxDepth: number;
  private at = 0;
  private pauseAt = BYTES_PER_SLICE;
  /** The result for the input before `copied`. It is created by the first change. */
  private output: ByteWriter | undefined;
  private copied = 0;
  private line = 1;
  private lineStart = 0;
  private expected: Expected = 'value';
  /** The enclosing containers, with undefined for an array. */
  private readonly open: (OpenObject | undefined)[] = [];
  private object: OpenObject | undefined;
  private isEmpty = false;
  private nameStart = 0;
  private depth = 0;

  constructor(input: Uint8Array, maxDepth: number) {
    this.input = input;
    this.maxDepth = maxDepth;
  }

  *run(): Paced<NormalJson> {
    checkDocumentBytes(this.input.length);
    for (let result = this.advance(); result !== 'done'; result = this.advance()) {
      if (result !== 'pause') yield* this.dropDuplicates(result.offsets);
      else {
        checkDocumentBytes(this.offset);
        // A later change would otherwise copy everything so far in one step.
        this.replace(this.at, EMPTY_BYTES);
        this.pauseAt = this.at + BYTES_PER_SLICE;
        yield;
      }
    }
    checkDocumentBytes(this.offset);
    return { text: this.output ? this.replace(this.at, EMPTY_BYTES).written() : this.input, depth: this.depth };
  }

  private get offset(): number {
    return (this.output?.length ?? 0) + this.at - this.copied;
  }

  private peek(ahead = 0): number {
    return this.at + ahead < this.input.length ? this.input[this.at + ahead]! : END;
  }

  /** Returns an object that has just ended, if it may have duplicate names. */
  private advance(): OpenObject | 'pause' | 'done' {
    while (this.at < this.pauseAt) {
      const { expected, object } = this;
      const byte = this.peek();
      if (expected === 'rest of value' || expected === 'rest of name') this.readString();
      else if (isSpace(byte)) this.dropSpace();
      else if (expected === 'separator' && this.open.length === 0)
        return byte === END ? 'done' : this.fail('trailing characters');
      else if (byte === (object ? CLOSE_OBJECT : CLOSE_ARRAY) && (expected === 'separator' || this.isEmpty)) {
        this.open.pop();
        this.object = this.open.at(-1);
        this.consume('separator');
        if (object !== undefined && object.hashes === undefined) return object;
      } else this.readToken(byte);
    }
    return 'pause';
  }

  private consume(expected: Expected, length = 1): void {
    this.at += length;
    this.expected = expected;
    this.isEmpty = false;
  }

  private readToken(byte: number): void {
    const { expected, object } = this;
    if (expected === 'value') return this.readValue(byte);
    if (expected === 'separator') {
      if (byte !== COMMA) this.fail(`expected \`,\` or \`${object ? '}' : ']'}\``);
      return this.consume(object ? 'name' : 'value');
    }
    if (expected === 'colon') {
      if (byte !== COLON) this.fail('expected `:`');
      this.consume('value');
      object?.offsets.push(this.offset);
      return;
    }
    if (byte !== QUOTE) this.fail('key must be a string');
    object?.offsets.push(this.offset);
    this.nameStart = this.at;
    this.consume('rest of name');
  }

  private readValue(byte: number): void {
    this.pauseAt -= VALUE_COST;
    if (byte === QUOTE) return this.consume('rest of value');
    if (byte === 0x2d || isDigit(byte)) return this.readNumber();
    if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) {
      this.object = byte === OPEN_OBJECT ? { offsets: [], hashes: [] } : undefined;
      this.depth = Math.max(this.depth, this.open.push(this.object));
      if (this.depth > this.maxDepth) this.fail(`recursion limit exceeded: more than ${this.maxDepth} levels`);
      this.consume(this.object ? 'name' : 'value');
      this.isEmpty = true;
      return;
    }
    const word = WORDS.get(byte) ?? this.fail('expected value');
    for (let i = 1; i < word.length; i++) if (this.peek(i) !== word.charCodeAt(i)) this.fail('expected value');
    this.consume('separator', word.length);
  }

  private readNumber(): void {
    const start = this.at;
    if (this.peek() === 0x2d) this.at++;
    const isZero = this.peek() === 0x30;
    if (isZero) this.at++;
    else this.readDigits(start);
    const integerEnd = this.at;
    if (this.peek() === 0x2e) this.readDigits(start, 1);
    if ((this.peek() | 0x20) === 0x65) this.readDigits(start, this.peek(1) === 0x2b || this.peek(1) === 0x2d ? 2 : 1);
    this.consume('separator', 0);
    if (this.at === integerEnd && this.at - start <= (isZero ? 1 : SHORT_INTEGER_BYTES)) return;
    this.pauseAt -= 4 * VALUE_COST;
    const text = toLatin1(this.input.subarray(start, this.at));
    const value = parseNumber(text);
    if (value === Infinity || value === -Infinity) this.fail('number out of range');
    const normal = formatNumber(value);
    if (normal !== text) this.replace(start, fromLatin1(normal));
  }

  private readDigits(numberStart: number, prefixBytes = 0): void {
    this.at += prefixBytes;
    if (!isDigit(this.peek())) this.fail('invalid number');
    while (isDigit(this.peek()))
      if (++this.at - numberStart > MAX_NUMBER_BYTES) this.fail(`number longer than ${MAX_NUMBER_BYTES} bytes`);
  }

  /** Reads up to the next pause, or through the next character that is not plain ASCII. */
  private readString(): void {
    const { input } = this;
    let { at } = this;
    for (const end = Math.min(input.length, this.pauseAt); at < end; at++) {
      const next = input[at]!;
      if (next < 0x20 || next > 0x7f || next === QUOTE || next === BACKSLASH) break;
    }
    this.at = at;
    const byte = this.peek();
    if (byte === BACKSLASH) this.readEscape();
    else if (byte > 0x7f) this.readUtf8(byte);
    else if (byte < 0x20) this.fail(byte === END ? 'unterminated string' : 'unescaped control character');
    else if (byte === QUOTE && this.expected === 'rest of value') this.consume('separator');
    else if (byte === QUOTE) this.endName(this.object!);
  }

  private endName(object: OpenObject): void {
    const { input, nameStart, at } = this;
    const { hashes } = object;
    this.consume('colon');
    if (hashes === undefined) return;
    let hash = 0;
    for (let i = Math.max(nameStart, at - MAX_HASHED_BYTES); i < at; i++) hash = (hash * 31 + input[i]!) & 0xffffff;
    const isRewritten = this.copied > nameStart;
    if (isRewritten || hashes.includes(hash) || hashes.push(hash) > MAX_HASHED_NAMES) object.hashes = undefined;
  }

  private readUtf8(lead: number): void {
    const length = lead >= 0xf0 ? 4 : lead >= 0xe0 ? 3 : 2;
    let code = lead & (0x7f >> length);
    let isValid = lead >= 0xc2 && lead <= 0xf4;
    for (let i = 1; i < length; i++) {
      isValid &&= (this.peek(i) & 0xc0) === 0x80;
      code = (code << 6) | (this.peek(i) & 0x3f);
    }
    const isOverlong = code < (length === 4 ? 0x10000 : length === 3 ? 0x800 : 0);
    if (!isValid || isOverlong || code > 0x10ffff || (code >= 0xd800 && code < 0xe000)) this.fail('invalid UTF-8');
    this.at += length;
  }

  private readEscape(): void {
    const start = this.at;
    const letter = this.peek(1);
    if (SHORT_ESCAPES.has(letter)) {
      this.at += 2;
      if (letter === 0x2f) this.replace(start, EMPTY_BYTES).uint8(letter);
      return;
    }
    let text = this.readCodeUnit();
    if (/[\ud800-\udbff]/.test(text) && this.peek() === BACKSLASH) text += this.readCodeUnit();
    if (/\p{Surrogate}/u.test(text)) this.fail('lone surrogate in an escape');
    this.replace(start, quoted(text).subarray(1, -1));
  }

  private readCodeUnit(): string {
    const escape = toLatin1(this.input.subarray(this.at, this.at + 6));
    if (!/^\\u[\da-fA-F]{4}$/.test(escape)) this.fail('invalid escape');
    this.at += 6;
    this.pauseAt -= 4 * VALUE_COST;
    return String.fromCharCode(parseInt(escape.slice(2), 16));
  }

  private dropSpace(): void {
    const start = this.at;
    while (this.at < this.pauseAt && isSpace(this.peek())) {
      if (this.input[this.at++] !== NEWLINE) continue;
      this.line++;
      this.lineStart = this.at;
    }
    this.replace(start, EMPTY_BYTES);
  }

  /** Replaces the input from `start` to the current position. */
  private replace(start: number, bytes: Uint8Array): ByteWriter {
    const output = (this.output ??= new ByteWriter(this.input.length));
    output.raw(this.input.subarray(this.copied, start)).raw(bytes);
    this.copied = this.at;
    this.pauseAt -= VALUE_COST;
    return output;
  }

  /** Gives each name of the object that has just ended its first position and its last value. */
  private *dropDuplicates(offsets: readonly number[]): Paced<void> {
    const output = this.replace(this.at, EMPTY_BYTES);
    const text = output.written();
    const positions = new LargeMap<number>();
    const kept: number[] = [];
    for (let i = 0; i < offsets.length; i += 2) {
      const name = yield* mapKeyOf(text.subarray(offsets[i], offsets[i + 1]));
      const position = positions.get(name) ?? kept.length;
      positions.set(name, position);
      kept[position] = i;
      if ((i + 2) % ITEMS_PER_SLICE === 0) yield;
    }
    if (2 * kept.length === offsets.length) return;
    const members = new ByteWriter(text.length - offsets[0]!);
    for (const [n, i] of kept.entries()) {
      yield* writeRawPaced(members, text.subarray(offsets[i], (offsets[i + 2] ?? text.length) - 1));
      members.uint8(n === kept.length - 1 ? CLOSE_OBJECT : COMMA);
      if ((n + 1) % ITEMS_PER_SLICE === 0) yield;
    }
    output.clear();
    yield* writeRawPaced(output.skip(offsets[0]!), members.written());
    this.pauseAt -= members.length;
  }

  private fail(problem: string): never {
    throw new JsonError(`${problem} at line ${this.line} column ${this.at - this.lineStart + 1}`);
  }
}

/** Returns a string that identifies a name. */
export function* mapKeyOf(bytes: Uint8Array): Paced<string> {
  if (bytes.length <= MAX_MAPPED_BYTES) return toLatin1(bytes);
  const hash = createHash('sha256');
  for (let at = 0; at < bytes.length; at += BYTES_PER_SLICE)
    yield void hash.update(bytes.subarray(at, at + BYTES_PER_SLICE));
  return hash.digest('hex');
}

function isSpace(byte: number): boolean {
  return byte === 0x20 || byte === NEWLINE || byte === 0x0d || byte === 0x09;
}

function isDigit(byte: number): boolean {
  return byte >= 0x30 && byte <= 0x39;
}
