/** Defines the bytes, the limits and the error that the JSON modules share. */
import { LIMITS } from '../../base/limits.js';

export const QUOTE = 0x22;
export const COMMA = 0x2c;
export const COLON = 0x3a;
export const OPEN_ARRAY = 0x5b;
export const BACKSLASH = 0x5c;
export const CLOSE_ARRAY = 0x5d;
export const OPEN_OBJECT = 0x7b;
export const CLOSE_OBJECT = 0x7d;

/** The most containers that may enclose each other in an argument, as in Redis. */
export const MAX_ARGUMENT_DEPTH = 128;
/** Updates may nest a document deeper. Edits, comparisons and the encoders of replies recurse once per level. */
export const MAX_DEPTH = 1_024;
/** Scanning this many bytes takes about a millisecond. */
export const BYTES_PER_SLICE = 128 * 1024;
/** Handling a value costs about as much as scanning this many bytes. */
export const VALUE_COST = 32;

/** The byte that each short escape stands for, by the byte after its backslash. */
export const SHORT_ESCAPES: ReadonlyMap<number, number> = new Map(
  Array.from('"\\/bfnrt', (letter, i) => [letter.charCodeAt(0), '"\\/\b\f\n\r\t'.charCodeAt(i)]),
);

/** An invalid document or path, or an exceeded limit. */
export class JsonError extends Error {}

export function checkDocumentBytes(bytes: number): void {
  if (bytes > LIMITS.maxAssembledBytes)
    throw new JsonError(
      `the document would have more than ${LIMITS.maxAssembledBytes} bytes; split it over several keys`,
    );
}

/** Returns the stored form of a string, with its quotes. */
export function quoted(text: string): Buffer {
  return Buffer.from(JSON.stringify(text));
}
