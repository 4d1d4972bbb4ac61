/**
 * This module holds faster implementations of passes over many bytes, for modules that cannot load any themselves. Each
 * gives the same result as the portable code of its caller, which runs if there is none. platform/system/kernels.ts
 * installs them in each thread.
 */

/** For fewer bytes, calling a kernel costs more than it saves. */
export const MIN_KERNEL_BYTES = 4096;

export interface SimdKernels {
  /** The most bytes that one call takes. It is a multiple of 512. */
  readonly maxBytes: number;
  /** Returns the four lanes of each whole line (line-sums.ts). They are valid until the next call. */
  lanesOf(lines: Uint8Array): Int32Array;
  countOnes(bytes: Uint8Array): number;
}

/** The polynomial of CRC-64/Jones, the checksum of RDB files, in reflected form. */
export const CRC64_POLYNOMIAL = 0x95ac9329ac4bc9b5n;
/** The CRC-64 kernel takes multiples of this length. */
export const CRC64_BLOCK_BYTES = 16;

/** Each function takes the size of the work at hand, and returns a kernel if one is available and worth loading. */
export interface Kernels {
  xxh32: (bytes: number) => ((bytes: Uint8Array, seed: number) => number) | undefined;
  crc32: (bytes: number) => ((bytes: Uint8Array) => number) | undefined;
  /** The kernel continues the checksum in `state`, which has its low and its high half. */
  crc64: (bytes: number) => ((state: Int32Array, blocks: Uint8Array) => void) | undefined;
  simd: (bytes: number) => SimdKernels | undefined;
}

export const KERNELS: Kernels = {
  xxh32: () => undefined,
  crc32: () => undefined,
  crc64: () => undefined,
  simd: () => undefined,
};
