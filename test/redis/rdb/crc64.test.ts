import fc from 'fast-check';
import { afterEach, expect, test } from 'vitest';
import { KERNELS } from '../../../src/base/kernels.js';
import { installKernels } from '../../../src/platform/system/kernels.js';
import { Crc64, crc64 } from '../../../src/redis/rdb/crc64.js';
import { noise } from '../../support/noise.js';

const PORTABLE = { ...KERNELS };
const BYTES = noise(1, 40_000);

afterEach(() => void Object.assign(KERNELS, PORTABLE));

function bitByBit(bytes: Uint8Array): bigint {
  let crc = 0n;
  for (const byte of bytes) {
    crc ^= BigInt(byte);
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1n) === 1n ? (crc >> 1n) ^ 0x95ac9329ac4bc9b5n : crc >> 1n;
  }
  return crc;
}

test.each([0, 1, 4_095, 4_096, 4_111, 8_192, 8_208, 39_990])(
  'the kernel and the portable code continue a checksum over %i unaligned bytes',
  (length) => {
    const continued = (): bigint => {
      const checksum = new Crc64();
      checksum.add(BYTES.subarray(0, 3));
      checksum.add(BYTES.subarray(3, 3 + length));
      return checksum.value;
    };
    const expected = bitByBit(BYTES.subarray(0, 3 + length));
    expect(continued()).toBe(expected);
    installKernels(0);
    expect(KERNELS.crc64(4_096)).toBeDefined();
    expect(continued()).toBe(expected);
  },
);

test('the checksums of parts combine to that of the whole', () => {
  const expected = crc64(BYTES);
  fc.assert(
    fc.property(fc.array(fc.nat(BYTES.length), { maxLength: 5 }), (cuts) => {
      const checksum = new Crc64();
      let from = 0;
      for (const to of [...cuts.toSorted((a, b) => a - b), BYTES.length]) {
        checksum.addChecksum(crc64(BYTES.subarray(from, to)), to - from);
        from = to;
      }
      expect(checksum.value).toBe(expected);
    }),
  );
});
