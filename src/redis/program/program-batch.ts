/**
 * Encodes several programs (program.ts) as one batch. Scripts are named by their SHA-1,
 * since those of BullMQ are up to 41 KB.
 *
 *   batch   := 128(1 byte) (read-only(1 byte) digest(length, bytes) count(varint) key index(varint)* program(length, bytes))*
 *   results := 3(1 byte) (length, bytes)*            anything else: nothing was done; resend them one by one, with their sources
 */
import { ByteReader } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import type { Script } from '../../protocol/requests.js';
import { textOf } from './program.js';

export interface BatchedProgram {
  readonly script: Script;
  /** The digest of a script whose source is omitted, and otherwise empty. */
  readonly digest: string;
  /** The indexes of its keys among those of the batch. */
  readonly indexes: readonly number[];
}

const BATCH_TAG = 128;
/** No reply and no result of a command list begins with this byte. */
const RESULTS_TAG = 3;

/** A batch that is encoded only if it has to leave this node. */
export class LazyBatch implements Script {
  readonly programs: readonly BatchedProgram[];
  readonly readsOnly: boolean;
  readonly bytes: number;
  private readonly keys: readonly Uint8Array[];
  private encoded: Uint8Array | undefined;

  constructor(programs: readonly BatchedProgram[], keys: readonly Uint8Array[]) {
    this.keys = keys;
    this.programs = programs;
    this.readsOnly = programs.every(({ script }) => script.readsOnly);
    this.bytes = batchBytes(programs);
  }

  get namedKeys(): readonly Uint8Array[] {
    return this.programs.flatMap(({ indexes }) => indexes.map((index) => this.keys[index]!));
  }

  get program(): Uint8Array {
    return (this.encoded ??= encodeBatch(this.programs));
  }
}

/** Returns at least the encoded size. */
function batchBytes(programs: readonly BatchedProgram[]): number {
  let bytes = 1;
  for (const { script, digest, indexes } of programs)
    bytes += (script.bytes ?? script.program.length) + digest.length + 3 * indexes.length + 16;
  return bytes;
}

export function encodeBatch(programs: readonly BatchedProgram[]): Uint8Array {
  const writer = new ByteWriter(Buffer.allocUnsafe(batchBytes(programs))).uint8(BATCH_TAG);
  for (const { script, digest, indexes } of programs) {
    writer
      .uint8(script.readsOnly ? 1 : 0)
      .lengthAndBytes(Buffer.from(digest, 'latin1'))
      .varint(indexes.length);
    for (const index of indexes) writer.varint(index);
    writer.lengthAndBytes(script.program);
  }
  return writer.written();
}

/**
 * Decodes a batch into views of `bytes`, or returns undefined for a single program.
 * @throws MalformedBytes
 */
export function decodeBatch(bytes: Uint8Array): readonly BatchedProgram[] | undefined {
  if (bytes[0] !== BATCH_TAG) return undefined;
  const reader = new ByteReader(bytes, 1);
  const programs: BatchedProgram[] = [];
  while (reader.remaining > 0) {
    const [readsOnly, digest] = [reader.uint8() === 1, textOf(reader.lengthAndBytes())];
    const indexes: number[] = [];
    for (let left = reader.varint(); left > 0; left--) indexes.push(reader.varint());
    programs.push({ script: { program: reader.lengthAndBytes(), readsOnly }, digest, indexes });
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
  const reader = new ByteReader(encodedReply, 1);
  const all: Uint8Array[] = [];
  while (reader.remaining > 0) all.push(reader.lengthAndBytes());
  return all;
}
