/**
 * Compares our output with that of @ronomon/reed-solomon's own `encode`.
 *
 * The addon splits shards into bands when (1 + k w) packets exceed 1 MiB: it halves the packet until they fit (or the
 * packet is odd or at most 64 bytes), and encodes band by band. Our bands differ. Up to that size the bytes are
 * therefore identical. Beyond it they are identical after each shard's bytes are moved from the addon's bands to ours,
 * by a permutation that is the same for all shards. This holds because encoding XORs the bytes at the same offset in
 * all packets, and bands only determine which bytes share an offset.
 */
import { createCipheriv } from 'node:crypto';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { concatBytes } from '../../../../src/base/bytes.js';
import { erasureCode, type ErasureCode } from '../../../../src/core/erasure/erasure-code.js';
import { ErasureCodec } from '../../../../src/core/erasure/erasure-codec.js';
import { loopKernel } from '../../../../src/core/erasure/xor-kernel.js';
import { chooseKernel } from '../../../../src/platform/threads/codec-pool/xor-kernels.js';
import { contextBytes } from '../../../core/erasure/context-bytes.js';
import { emptyShards } from '../../../core/erasure/shards.js';
import { runs, IS_EXHAUSTIVE } from '../../../support/effort.js';
import { noise } from '../../../support/noise.js';
import { encodeByAddon, loadAddon } from './reed-solomon-addon.js';

const KERNELS = [chooseKernel().kernel, loopKernel];
const ADDON_CACHE_BYTES = 1 << 20;

/** The packet size that the addon chooses; see dot_chunk_size in its binding.c. */
function addonPacketBytes({ k, packetsPerShard: w }: ErasureCode, shardBytes: number): number {
  let packetBytes = shardBytes / w;
  while (packetBytes > 64 && packetBytes % 2 === 0 && (1 + k * w) * packetBytes > ADDON_CACHE_BYTES) packetBytes /= 2;
  return packetBytes;
}

/** Our bands; see erasure-codec.ts. */
function ourBands(shardBytes: number): number[] {
  if (shardBytes <= 2 ** 18) return [shardBytes];
  return Array.from({ length: Math.ceil(shardBytes / 2 ** 17) }, (_, i) => Math.min(2 ** 17, shardBytes - i * 2 ** 17));
}

function addonBands(code: ErasureCode, shardBytes: number): number[] {
  const band = code.packetsPerShard * addonPacketBytes(code, shardBytes);
  return new Array<number>(shardBytes / band).fill(band);
}

/** For every packet, its bytes in the order of the bands: those at one index are XORed with each other. */
function byPacket(width: number, bands: readonly number[], shard: Uint8Array): Uint8Array[] {
  let start = 0;
  const ranges = bands.map((bytes) => ({ start: (start += bytes) - bytes, packetBytes: bytes / width }));
  return Array.from({ length: width }, (_, packet) =>
    concatBytes(
      ranges.map((band) => {
        const from = band.start + packet * band.packetBytes;
        return shard.subarray(from, from + band.packetBytes);
      }),
    ),
  );
}

/** Moves the bytes of `shard` from the addon's bands to the corresponding offsets in ours. */
function fromBands(code: ErasureCode, shard: Uint8Array): Uint8Array {
  const width = code.packetsPerShard;
  const packets = byPacket(width, addonBands(code, shard.length), shard);
  let taken = 0;
  return concatBytes(
    ourBands(shard.length).flatMap((band) => {
      const from = taken;
      taken += band / width;
      return packets.map((packet) => packet.subarray(from, taken));
    }),
  );
}

/** Returns a check for one code. Its calls share the codecs, which compile their schedules on first use. */
function identityCheck(k: number, m: number): (shardBytes: number, seed: number) => Promise<void> {
  const code = erasureCode(k, m);
  const codecs = KERNELS.map((kernel) => new ErasureCodec(code, kernel));
  return async (shardBytes, seed) => {
    const shardsOf = (bytes: Uint8Array, count: number): Uint8Array[] =>
      Array.from({ length: count }, (_, i) => fromBands(code, bytes.subarray(i * shardBytes, (i + 1) * shardBytes)));
    // The tests need 700 MB of random bytes, and a cipher is the fastest seeded source.
    const data = createCipheriv('aes-128-ctr', noise(seed, 16), Buffer.alloc(16)).update(Buffer.alloc(k * shardBytes));
    const moved = shardsOf(data, k);
    const expected = shardsOf(await encodeByAddon(k, m, data), m);
    for (const codec of codecs) {
      const parity = emptyShards(m, shardBytes);
      codec.encode(moved, parity);
      parity.forEach((shard, j) => expect(Buffer.compare(shard, expected[j] ?? shard.subarray(1))).toBe(0));
    }
  };
}

const codes = Array.from({ length: 40 }, (_, i) => ({ k: 1 + (i % 10), m: 1 + Math.floor(i / 10) }));

describe('against @ronomon/reed-solomon', () => {
  it('the addon is installed where tests run, so that nothing below compares the loop with itself', () => {
    expect(KERNELS.map(({ name }) => name)).toEqual(['addon', 'loop']);
  });

  it('every code of k <= 24, m <= 6 has the same bit-matrix', () => {
    const addon = loadAddon();
    for (let k = 1; k <= 24; k++) {
      for (let m = 1; m <= 6; m++) expect(Buffer.compare(addon.create(k, m), contextBytes(erasureCode(k, m)))).toBe(0);
    }
  });

  it.each(codes)('RS($k,$m) encodes the same bytes, 8 B to 64 KiB', async ({ k, m }) => {
    const sizes = fc.oneof(
      fc.integer({ min: 1, max: 64 }).map((eights) => eights * 8),
      fc.integer({ min: 1, max: 8192 }).map((eights) => eights * 8),
      fc.integer({ min: 3, max: 16 }).map((exponent) => 2 ** exponent),
    );
    await fc.assert(fc.asyncProperty(sizes, fc.nat(), identityCheck(k, m)), { numRuns: runs(25) });
  });

  const some = codes.filter((_, i) => IS_EXHAUSTIVE || i % 7 === 0);
  it.each(some)('RS($k,$m) encodes the same bytes at the large sizes, bands moved to ours', async ({ k, m }) => {
    const expectIdentity = identityCheck(k, m);
    for (const shardBytes of [2 ** 17, 2 ** 18, 2 ** 20, 2 ** 20 - 8, 9 * 2 ** 15]) {
      await expectIdentity(shardBytes, k * m + shardBytes);
    }
  });

  it.each([
    ...[12, 14, 16, 18].map((exponent) => [3, 2, exponent, true] as const),
    [3, 2, 19, false],
    [10, 4, 16, true],
    [10, 4, 17, false],
  ] as const)(
    'RS(%i,%i) with shards of 2^%i bytes has the same parity without moving bands: %s',
    async (k, m, exponent, isSame) => {
      const shardBytes = 2 ** exponent;
      const data = Buffer.from(noise(exponent, k * shardBytes));
      const shards = Array.from({ length: k }, (_, i) => data.subarray(i * shardBytes, (i + 1) * shardBytes));
      const expected = await encodeByAddon(k, m, data);
      for (const kernel of KERNELS) {
        const parity = emptyShards(m, shardBytes);
        new ErasureCodec(erasureCode(k, m), kernel).encode(shards, parity);
        expect(expected.equals(concatBytes(parity))).toBe(isSame);
      }
    },
  );
});
