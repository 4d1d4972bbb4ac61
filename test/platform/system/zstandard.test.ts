import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { tryDictionary } from '../../../src/core/compression/dictionary-trial.js';
import { UndecodableValue } from '../../../src/core/compression/undecodable-value.js';
import { ValueCompressor } from '../../../src/core/compression/value-compressor.js';
import type { Zstandard } from '../../../src/core/compression/zstandard.js';
import { loadZstandard } from '../../../src/platform/system/zstandard.js';
import { noise } from '../../support/noise.js';

const library = loadZstandard();
/** Earlier releases have stored such dictionaries where the native library did not load. */
const withoutTables = Object.assign(loadZstandard(), { addEntropyTables: (content: Uint8Array) => content });

const valueOf = (i: number): Uint8Array =>
  new TextEncoder().encode(JSON.stringify({ id: i, token: noise(i, 24).toString('hex'), roles: ['reader', 'editor'] }));
const samples = Array.from({ length: 400 }, (_, owner) => ({ bytes: valueOf(owner), owner }));
const JOB = { samples, present: undefined, maxBytes: 65_535 };

function compressorOf(zstandard: Zstandard, dictionary: Uint8Array): ValueCompressor {
  const compressor = new ValueCompressor(zstandard);
  compressor.take([{ number: 1, bytes: dictionary, isZstandard: true }], 1);
  return compressor;
}

test('entropy tables make a dictionary compress better', () => {
  expect(tryDictionary(JOB, library).share).toBeLessThan(0.9 * tryDictionary(JOB, withoutTables).share);
});

describe('the library', () => {
  test.each([
    ['with', library],
    ['without', withoutTables],
  ])('reads what it has written, with a dictionary %s entropy tables', (_name, trainer) => {
    const { dictionary } = tryDictionary(JOB, trainer);
    const stored = compressorOf(library, dictionary).compress(valueOf(1_000), Infinity)!;
    expect(compressorOf(library, dictionary).decompress(stored, 0, stored.length)).toEqual(valueOf(1_000));
  });

  test('refuses a corrupt block, or decodes it to the stated length', () => {
    const compressor = compressorOf(library, tryDictionary(JOB, library).dictionary);
    const stored = compressor.compress(valueOf(1_000), Infinity)!;
    let refused = 0;
    fc.assert(
      fc.property(fc.integer({ min: 2, max: stored.length - 1 }), fc.nat(255), (at, byte) => {
        const corrupt = stored.with(at, byte);
        try {
          return compressor.decompress(corrupt, 0, corrupt.length).length === valueOf(1_000).length;
        } catch (error) {
          refused++;
          return error instanceof UndecodableValue;
        }
      }),
      { numRuns: 500 },
    );
    expect(refused).toBeGreaterThan(0);
  });

  test('works with more dictionaries than it keeps prepared, and after its memory is freed', () => {
    const value = new Uint8Array(1_000).fill(7);
    for (let seed = 0; seed < 300; seed++) {
      const compressor = compressorOf(library, noise(seed, 65_000));
      const stored = compressor.compress(value, Infinity)!;
      if (seed === 100) library.freeMemory();
      expect(Buffer.compare(compressor.decompress(stored, 0, stored.length), value)).toBe(0);
    }
  });

  test('keeps no memory of its calls until the next garbage collection', () => {
    const compressor = compressorOf(library, noise(1, 65_000));
    const before = process.memoryUsage.rss();
    for (let i = 0; i < 1_000; i++) compressor.compress(new Uint8Array(500), Infinity);
    expect(process.memoryUsage.rss() - before).toBeLessThan(64 * 2 ** 20);
  });

  test('compresses with an empty dictionary', () => {
    expect(compressorOf(library, new Uint8Array()).compress(new Uint8Array(500), Infinity)?.length).toBeLessThan(20);
  });
});
