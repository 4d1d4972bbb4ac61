/**
 * Defines the only two byte operations of erasure coding, XOR and copy, as an interface. This module implements them in
 * plain TypeScript, and the codec pool substitutes the native addon. All kernels produce identical bytes.
 */
import { xorWords } from './xor-words.js';

/** A shard or scratch memory as a kernel sees it. It borrows the bytes, so create one per call. */
export class Block {
  readonly bytes: Uint8Array;
  private view: Int32Array | null = null;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }

  get length(): number {
    return this.bytes.length;
  }

  /** The bytes as 32-bit words, omitting a remainder of 1 to 3 bytes, or null if they are not word-aligned. */
  get words(): Int32Array | null {
    const { buffer, byteOffset, length } = this.bytes;
    if (byteOffset % 4 !== 0) return null;
    return (this.view ??= new Int32Array(buffer, byteOffset, length >>> 2));
  }
}

export interface XorKernel {
  readonly name: 'addon' | 'loop';
  /**
   * The fixed cost of one call, expressed in bytes. It is used to weigh fewer calls against fewer bytes when choosing a
   * schedule.
   */
  readonly callOverheadBytes: number;
  /** The approximate XOR throughput on long packets, for time estimates. */
  readonly bytesPerMicrosecond: number;
  /**
   * Computes target ^= source over `sizeBytes` bytes. The two ranges must be within their blocks and must not overlap.
   */
  xor(source: Block, sourceOffset: number, target: Block, targetOffset: number, sizeBytes: number): void;
  /** Copies `sizeBytes` bytes from source to target, under the same conditions as `xor`. */
  copy(source: Block, sourceOffset: number, target: Block, targetOffset: number, sizeBytes: number): void;
}

/** Below this, copying word by word beats the fixed cost of TypedArray.set on a new subarray (measured, Node 20). */
const LOOP_COPY_BYTES = 64;

/**
 * A kernel that XORs word by word, at 2 to 4 GB/s. For unaligned packets it works byte by byte, at a quarter of that
 * speed.
 */
export const loopKernel: XorKernel = {
  name: 'loop',
  callOverheadBytes: 32,
  bytesPerMicrosecond: 3_000,

  xor(source, sourceOffset, target, targetOffset, sizeBytes) {
    const [sourceWords, targetWords] = [source.words, target.words];
    if (sourceWords !== null && targetWords !== null && ((sourceOffset | targetOffset | sizeBytes) & 3) === 0) {
      xorWords(sourceWords, sourceOffset >>> 2, sizeBytes >>> 2, targetWords, targetOffset >>> 2);
    } else {
      xorBytes(source.bytes, sourceOffset, target.bytes, targetOffset, sizeBytes);
    }
  },

  copy(source, sourceOffset, target, targetOffset, sizeBytes) {
    if (sizeBytes > LOOP_COPY_BYTES) {
      target.bytes.set(source.bytes.subarray(sourceOffset, sourceOffset + sizeBytes), targetOffset);
    } else {
      for (let i = 0; i < sizeBytes; i++) target.bytes[targetOffset + i] = source.bytes[sourceOffset + i] ?? 0;
    }
  },
};

function xorBytes(source: Uint8Array, sourceIndex: number, target: Uint8Array, targetIndex: number, count: number) {
  for (let i = 0; i < count; i++) {
    target[targetIndex + i] = (target[targetIndex + i] ?? 0) ^ (source[sourceIndex + i] ?? 0);
  }
}
