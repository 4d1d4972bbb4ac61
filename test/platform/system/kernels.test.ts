import { crc32 } from 'node:zlib';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { setBytes } from '../../../src/base/bytes.js';
import { KERNELS } from '../../../src/base/kernels.js';
import { avalanche, hashBytes } from '../../../src/core/store/segments/byte-hash.js';
import { lineSumsOf, matchesLineSums } from '../../../src/core/store/segments/line-sums.js';
import { installKernels } from '../../../src/platform/system/kernels.js';
import { compileSimdKernels } from '../../../src/platform/system/simd-kernels.js';

const PORTABLE = { ...KERNELS };
const words = new Int32Array(new SharedArrayBuffer(256 * 1024));
words.set(words.map((_, i) => avalanche(i + 1)));
const shared = new Uint8Array(words.buffer);

afterEach(() => void Object.assign(KERNELS, PORTABLE));

test.each([4_096, 4_100, 4_608, 32_768, 33_284, 262_140])(
  'the kernels agree with the portable code on %i bytes',
  (length) => {
    const bytes = shared.subarray(4, 4 + length);
    const results = (): unknown => [hashBytes(bytes, length, 0), hashBytes(bytes, length, -7), lineSumsOf(bytes)];
    const expected = results();
    installKernels(0);
    expect([KERNELS.xxh32(length), KERNELS.simd(length)]).not.toContain(undefined);
    expect(results()).toEqual(expected);
    expect(KERNELS.crc32(length)?.(bytes)).toBe(crc32(bytes));
  },
);

test('a flipped bit is found in each line of a large record, and only there', () => {
  const sums = lineSumsOf(shared);
  installKernels(0);
  for (let line = 0; line < 90; line++) {
    const damaged = words.slice();
    damaged[129 * line] = words[129 * line]! ^ (1 << line);
    expect(matchesLineSums(sums, damaged, 1_100, 40_000)).toBe(line < 2 || line > 80);
  }
});

test('bits are counted at any length, whatever an earlier call has left', () => {
  const simd = compileSimdKernels();
  expect(simd.countOnes(new Uint8Array(simd.maxBytes).fill(0xff))).toBe(8 * simd.maxBytes);
  for (const length of [32_767, 4_097, 17, 1, 0]) {
    const bytes = shared.subarray(3, 3 + length);
    expect(simd.countOnes(bytes)).toBe(
      bytes.reduce((sum, byte) => sum + byte.toString(2).replaceAll('0', '').length, 0),
    );
  }
});

test('a kernel is loaded only after enough large inputs within a second', () => {
  const now = vi.spyOn(performance, 'now').mockReturnValue(0);
  onTestFinished(() => now.mockRestore());
  installKernels(10_000);
  now.mockReturnValue(2_000);
  expect(KERNELS.simd(10_000)).toBeUndefined();
  expect([100, 5_000, 5_000, 100].map((bytes) => KERNELS.simd(bytes) !== undefined)).toEqual([
    false,
    false,
    true,
    false,
  ]);
});

test.each([0, 2_047, 2_048, 9_000])('setBytes works like set for %i bytes', (length) => {
  const [target, source] = [new Uint8Array(length + 4), shared.subarray(1, 1 + length)];
  setBytes(target, source, 3);
  expect([...target]).toEqual([0, 0, 0, ...source, 0]);
  expect(() => setBytes(target, source, 5)).toThrow(RangeError);
});
