/**
 * Encodes several programs (program.ts) as one batch, from cluster version 5 on. Scripts are named by their SHA-1,
 * since those of BullMQ are up to 41 KB.
 *
 *   batch   := 128(1 byte) (read-only(1 byte) digest(length, bytes) count(varint) key index(varint)* program(length, bytes))*
 *   results := 3(1 byte) (length, bytes)*            anything else: nothing was done; resend them one by one, with their sources
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import type { Script } from '../../core/store/requests.js';
import { textOf } from './program.js';

export interface BatchedProgram extends Script {
  /** The digest of a script whose source is omitted, and otherwise empty. */
  readonly digest: string;
  /** The indexes of its keys among those of the batch. */
  readonly indexes: readonly number[];
}

const BATCH_TAG = 128;
/** No reply and no result of a command list begins with this byte. */
const RESULTS_TAG = 3;

export function encodeBatch(programs: readonly BatchedProgram[]): Uint8Array {
  const bytes = programs.reduce((sum, { program, indexes }) => sum + program.length + 3 * indexes.length + 64, 0);
  const writer = new ByteWriter(Buffer.allocUnsafe(bytes)).uint8(BATCH_TAG);
  for (const { readsOnly, digest, indexes, program } of programs) {
    writer
      .uint8(readsOnly ? 1 : 0)
      .lengthAndBytes(Buffer.from(digest, 'latin1'))
      .varint(indexes.length);
    for (const index of indexes) writer.varint(index);
    writer.lengthAndBytes(program);
  }
  return writer.written();
}

/**
 * Decodes a batch into views of `bytes`, or returns undefined for a single program.
 * @throws MalformedBytes
 */
export function decodeBatch(bytes: Uint8Array): readonly BatchedProgram[] | undefined {
  if (bytes[0] !== BATCH_TAG) return undefined;
  const reader = new ByteReader(bytes.subarray(1));
  const programs: BatchedProgram[] = [];
  while (reader.remaining > 0) {
    const [readsOnly, digest] = [reader.uint8() === 1, textOf(reader.lengthAndBytes())];
    const indexes: number[] = [];
    for (let left = reader.varint(); left > 0; left--) indexes.push(reader.varint());
    programs.push({ readsOnly, digest, indexes, program: reader.lengthAndBytes() });
  }
  return programs;
}

export function encodeBatchResults(all: readonly Uint8Array[]): Uint8Array {
  const writer = new ByteWriter(Buffer.allocUnsafe(all.reduce((sum, { length }) => sum + length + 8, 1))).uint8(
    RESULTS_TAG,
  );
  for (const encodedReply of all) writer.lengthAndBytes(encodedReply);
  return writer.written();
}

/** Returns views of each program's result, or undefined if nothing was done. */
export function decodeBatchResults(encodedReply: Uint8Array): readonly Uint8Array[] | undefined {
  if (encodedReply[0] !== RESULTS_TAG) return undefined;
  const reader = new ByteReader(encodedReply.subarray(1));
  const all: Uint8Array[] = [];
  while (reader.remaining > 0) all.push(reader.lengthAndBytes());
  return all;
}
