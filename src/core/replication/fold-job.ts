/** The computations of folds and unfolds, which are the same on the main thread and in a worker (I111). */
import { assert } from '../../base/assert.js';
import { copyInto } from '../../base/bytes.js';
import type { ErasureCodec } from '../erasure/erasure-codec.js';
import { hashBytes } from '../store/segments/byte-hash.js';
import { lineSumsOf } from '../store/segments/line-sums.js';

export const FOLD_TYPES = ['fold', 'unfold'] as const;
export type FoldType = (typeof FOLD_TYPES)[number];

/** A segment that is to be added to a parity shard, or removed from it. */
export interface ShardChange {
  readonly type: FoldType;
  readonly position: number;
  /** The segment's `length` bytes, which zeros may follow. */
  readonly bytes: Uint8Array;
  readonly length: number;
  readonly checksum: number;
}

export interface ChangeResult {
  /** Whether the bytes matched their checksum. If not, the change was left out. */
  readonly isIntact: boolean;
  /** The line sums of a segment that was folded. */
  readonly lineSums?: Uint16Array;
}

/** The changes of one shard. All bytes are in shared memory, and only `target` is written. */
export interface FoldJob {
  readonly parityIndex: number;
  readonly shard: Uint8Array;
  readonly changes: readonly ShardChange[];
  readonly target: Uint8Array;
}

export function runFolds(codec: ErasureCodec, { parityIndex, shard, changes, target }: FoldJob): ChangeResult[] {
  copyInto(target, 0, shard, 0, shard.length);
  return changes.map((change) => applyChange(codec, parityIndex, change, target));
}

/** Verifies a change, and applies it to `shard` in place. */
export function applyChange(
  codec: ErasureCodec,
  parityIndex: number,
  { type, position, bytes, length, checksum }: ShardChange,
  shard: Uint8Array,
): ChangeResult {
  const segment = paddedTo(shard.length, bytes);
  if (hashBytes(segment, length, 0) !== checksum) return { isIntact: false };
  codec.fold(position, segment, parityIndex, shard);
  return type === 'fold' ? { isIntact: true, lineSums: lineSumsOf(segment.subarray(0, length)) } : { isIntact: true };
}

/** The address alignment that the codec needs to be fast and that the checksum requires. */
const ALIGNMENT_BYTES = 8;
/** All groups of a thread share it, since a fold is one synchronous step. */
let scratch = new Uint8Array(0);

/** Returns a segment that is aligned and padded to its shard's size. It is valid until the next call. */
export function paddedTo(sizeBytes: number, bytes: Uint8Array): Uint8Array {
  assert(bytes.length <= sizeBytes, 'a segment fits its stripe');
  if (bytes.length === sizeBytes && bytes.byteOffset % ALIGNMENT_BYTES === 0) return bytes;
  if (scratch.length < sizeBytes) scratch = new Uint8Array(sizeBytes);
  copyInto(scratch, 0, bytes, 0, bytes.length);
  return scratch.subarray(0, sizeBytes).fill(0, bytes.length);
}
