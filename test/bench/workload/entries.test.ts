import { brotliCompressSync, constants } from 'node:zlib';
import { expect, test } from 'vitest';
import { Values } from '../../../src/bench/workload/entries.js';

test.each([100, 1_024, 100_000])('values of %i bytes have nothing in common that compression could use', (bytes) => {
  const values = new Values(bytes);
  const all = Buffer.concat(Array.from({ length: Math.ceil(2 ** 20 / bytes) }, (_, n) => values.of(n)));
  const params = { [constants.BROTLI_PARAM_QUALITY]: 5 };
  expect(brotliCompressSync(all, { params }).length).toBeGreaterThan(0.99 * all.length);
});
