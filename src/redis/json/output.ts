/** Builds JSON text from parts of documents, in time slices and within a size limit. */
import { ByteWriter } from '../../base/byte-writer.js';
import { LIMITS } from '../../base/limits.js';
import type { Paced } from '../../base/paced.js';
import type { Scanner } from './scanner.js';
import {
  BACKSLASH,
  BYTES_PER_SLICE,
  CLOSE_ARRAY,
  CLOSE_OBJECT,
  COLON,
  COMMA,
  JsonError,
  OPEN_ARRAY,
  OPEN_OBJECT,
  QUOTE,
  VALUE_COST,
} from './syntax.js';

/** A number is one byte. */
export type Part = Uint8Array | number;

/** Copying is this many times faster than scanning. */
const COPY_SPEED = 8;
const COPIED_BYTES_PER_SLICE = COPY_SPEED * BYTES_PER_SLICE;

export class Output {
  length = 0;
  private readonly scanner: Scanner;
  private readonly parts: Part[] = [];

  constructor(scanner: Scanner) {
    this.scanner = scanner;
  }

  /** Borrows the parts until `finish`. */
  add(...parts: readonly Part[]): this {
    for (const part of parts) {
      this.length += typeof part === 'number' ? 1 : part.length;
      this.parts.push(part);
    }
    checkResultBytes(this.length);
    return this;
  }

  /** Adds an element or member to the container that the first part has opened. */
  addChild(...parts: readonly Part[]): this {
    return (this.length > 1 ? this.add(COMMA) : this).add(...parts);
  }

  *finish(): Paced<Uint8Array> {
    // Small buffers come from a pool.
    const text = Buffer.allocUnsafe(this.length);
    let at = 0;
    for (const part of this.parts) {
      if (typeof part === 'number') text[at++] = part;
      else {
        for (let from = 0; from < part.length; from += COPIED_BYTES_PER_SLICE) {
          const slice =
            part.length > COPIED_BYTES_PER_SLICE ? part.subarray(from, from + COPIED_BYTES_PER_SLICE) : part;
          text.set(slice, at);
          at += slice.length;
          if (this.scanner.spend(VALUE_COST + Math.ceil(slice.length / COPY_SPEED))) yield;
        }
      }
    }
    return text;
  }
}

export function checkResultBytes(bytes: number): void {
  if (bytes > LIMITS.maxAtomicBytes)
    throw new JsonError(`the result would have more than ${LIMITS.maxAtomicBytes} bytes; use a narrower path`);
}

export function join(scanner: Scanner, ...parts: readonly Part[]): Paced<Uint8Array> {
  return new Output(scanner).add(...parts).finish();
}

export function* arrayOf<Item>(
  scanner: Scanner,
  items: readonly Item[],
  textOf: (item: Item) => Uint8Array,
): Paced<Uint8Array> {
  const output = new Output(scanner).add(OPEN_ARRAY);
  for (const item of items) {
    output.addChild(textOf(item));
    if (scanner.spend(4 * VALUE_COST)) yield;
  }
  return yield* output.add(CLOSE_ARRAY).finish();
}

export type Layout = Record<'indent' | 'newline' | 'space', Uint8Array>;

/** Adds white space to text in the stored form. */
export function* layOut(scanner: Scanner, text: Uint8Array, { indent, newline, space }: Layout): Paced<Uint8Array> {
  if (indent.length + newline.length + space.length === 0) return text;
  const writer = new ByteWriter(2 * text.length);
  let depth = 0;
  let isInString = false;
  const breakLine = (): void => {
    checkResultBytes(writer.length + newline.length + depth * indent.length);
    writer.raw(newline);
    for (let i = 0; i < depth && indent.length > 0; i++) writer.raw(indent);
  };
  for (let at = 0; at < text.length; at++) {
    const byte = text[at]!;
    const { length } = writer;
    const opens = !isInString && (byte === OPEN_ARRAY || byte === OPEN_OBJECT);
    if (!isInString && isClosing(byte)) {
      depth--;
      breakLine();
    }
    writer.uint8(byte);
    if (byte === QUOTE) isInString = !isInString;
    else if (byte === BACKSLASH || (opens && isClosing(text[at + 1]))) writer.uint8(text[++at]!);
    else if (!isInString && byte === COLON) writer.raw(space);
    else if (opens || (!isInString && byte === COMMA)) {
      depth += Number(opens);
      breakLine();
    }
    if (scanner.spend(4 * (writer.length - length))) yield;
  }
  return writer.written();
}

function isClosing(byte: number | undefined): boolean {
  return byte === CLOSE_ARRAY || byte === CLOSE_OBJECT;
}
