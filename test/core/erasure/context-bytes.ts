import type { ErasureCode } from '../../../src/core/erasure/erasure-code.js';

/** The code as the context of @ronomon/reed-solomon: w, k, m, then the bit-matrix row by row, one byte a bit. */
export function contextBytes(code: ErasureCode): Uint8Array {
  const { matrix } = code;
  const bytes = new Uint8Array(3 + matrix.rows * matrix.columns);
  bytes.set([code.packetsPerShard, code.k, code.m]);
  for (let row = 0; row < matrix.rows; row++) {
    for (const column of matrix.ones(row)) bytes[3 + row * matrix.columns + column] = 1;
  }
  return bytes;
}
