/** Encodes hundreds of MiB into one buffer of the right size, with a pause every few milliseconds. */
import type { ByteWriter } from './byte-writer.js';
import { ITEMS_PER_SLICE, type Paced } from './paced.js';

const BYTES_PER_PAUSE = 2 * 1024 * 1024;

/** Bytes that are not encoded yet, so that they can be written directly into the message that contains them. */
export interface PendingBytes {
  /** The number of bytes that `writeTo` writes. */
  readonly length: number;
  writeTo(writer: ByteWriter): Paced<void>;
}

/** Works like `ByteWriter.raw`. */
export function* writeRawPaced(writer: ByteWriter, bytes: Uint8Array): Paced<void> {
  for (let from = 0; from < bytes.length; from += BYTES_PER_PAUSE) {
    if (from > 0) yield;
    writer.raw(bytes.subarray(from, from + BYTES_PER_PAUSE));
  }
}

/** Measures lists of strings. Each list is written as its count, followed by the length and bytes of each string. */
export function* pendingLists(lists: readonly (readonly Uint8Array[])[]): Paced<PendingBytes> {
  let [length, count] = [0, 0];
  for (const list of lists) {
    length += varintLength(list.length);
    for (const string of list) {
      length += varintLength(string.length) + string.length;
      if (++count % ITEMS_PER_SLICE === 0) yield;
    }
  }
  return { length, writeTo: (writer) => writeLists(writer, lists) };
}

function* writeLists(writer: ByteWriter, lists: readonly (readonly Uint8Array[])[]): Paced<void> {
  let [pausedAt, count] = [writer.length, 0];
  for (const list of lists) {
    writer.varint(list.length);
    for (const string of list) {
      if (string.length <= BYTES_PER_PAUSE) writer.lengthAndBytes(string);
      else yield* writeRawPaced(writer.varint(string.length), string);
      if (++count % ITEMS_PER_SLICE !== 0 && writer.length - pausedAt < BYTES_PER_PAUSE) continue;
      pausedAt = writer.length;
      yield;
    }
  }
}

function varintLength(value: number): number {
  let length = 1;
  for (let rest = value; rest >= 0x80; rest >>>= 7) length++;
  return length;
}
