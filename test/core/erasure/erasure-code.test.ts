import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { concatBytes } from '../../../src/base/bytes.js';
import { DcacheError } from '../../../src/base/errors.js';
import { erasureCode } from '../../../src/core/erasure/erasure-code.js';
import { contextBytes } from './context-bytes.js';

function allCodes() {
  return Array.from({ length: 24 * 6 }, (_, i) => erasureCode(1 + Math.floor(i / 6), 1 + (i % 6)));
}

/** SHA-256 of the contexts that @ronomon/reed-solomon 6.0.0 creates for k = 1..24 and m = 1..6, in this order. */
const GOLDEN = '349297091b93353436f071cff13a988fe58cceb61eb5fcd0ed88c25b3f5b0eac';

describe('the erasure code', () => {
  it('has the same matrices on every machine and in every version', () => {
    const contexts = concatBytes(allCodes().map(contextBytes));
    expect(createHash('sha256').update(contexts).digest('hex')).toBe(GOLDEN);
  });

  it('begins with a row of ones, so that the first parity shard is the XOR of the data', () => {
    for (const code of allCodes()) expect(code.coefficients[0]).toEqual(new Array(code.k).fill(1));
  });

  it('has no zero coefficient, so that every parity shard depends on every data shard', () => {
    for (const code of allCodes()) expect(code.coefficients.flat()).not.toContain(0);
  });

  it('has no rows without parity positions', () => {
    const code = erasureCode(3, 0);
    expect(code.matrix.rows).toBe(0);
    expect(code.coefficients).toEqual([]);
  });

  it.each([
    [0, 1],
    [25, 1],
    [1.5, 1],
    [NaN, 1],
    [3, -1],
    [3, 7],
    [3, 0.5],
  ])('refuses k = %s, m = %s', (k, m) => {
    expect(() => erasureCode(k, m)).toThrowError(DcacheError);
    expect(() => erasureCode(k, m)).toThrowError(/must be an integer from/);
  });
});
