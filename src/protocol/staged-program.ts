/**
 * Defines a program that runs as a staged batch (docs/internals/staged-batches.md). It may declare a million keys, so
 * they travel inside it, and its request names only the first.
 *
 *   staged := 132(1 byte) count(varint) key(length, bytes)* program
 */
import { ByteReader } from '../base/byte-reader.js';
import { ByteWriter } from '../base/byte-writer.js';
import { EMPTY_BYTES } from '../base/bytes.js';
import { ITEMS_PER_SLICE, type Paced } from '../base/paced.js';
import { type PendingBytes, pendingLists, writeRawPaced } from '../base/paced-bytes.js';

export const STAGED_TAG = 132;

/** Covers the type tag, and the free space that a ByteWriter requires before a varint. */
const SPARE_BYTES = 16;

/** @param head The first bytes of the program. */
export function* asStagedProgram(
  keys: readonly Uint8Array[],
  program: Uint8Array | PendingBytes,
  head: Uint8Array = EMPTY_BYTES,
): Paced<Uint8Array> {
  const declared = yield* pendingLists([keys]);
  const writer = new ByteWriter(declared.length + head.length + program.length + SPARE_BYTES).uint8(STAGED_TAG);
  yield* declared.writeTo(writer);
  writer.raw(head);
  yield* program instanceof Uint8Array ? writeRawPaced(writer, program) : program.writeTo(writer);
  return writer.finishView();
}

/**
 * Reverses `asStagedProgram`, and returns views of `bytes`.
 * @throws MalformedBytes
 */
export function* splitStagedProgram(
  bytes: Uint8Array,
): Paced<{ readonly keys: readonly Uint8Array[]; readonly program: Uint8Array }> {
  const reader = new ByteReader(bytes.subarray(1));
  const keys: Uint8Array[] = [];
  for (let left = reader.varint(); left > 0; left--)
    if (keys.push(reader.lengthAndBytes()) % ITEMS_PER_SLICE === 0) yield;
  return { keys, program: reader.raw(reader.remaining) };
}
