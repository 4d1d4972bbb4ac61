/** Provides the Zstandard library and compressors for tests. */
import { CompressedWrites } from '../../src/actors/compression/compressed-writes.js';
import { NULL_METRICS } from '../../src/base/metrics.js';
import { ValueCompressor } from '../../src/core/compression/value-compressor.js';
import { Recompression, type RecompressionDeps } from '../../src/core/store/compression/recompression.js';
import { sharedZstandard } from '../../src/platform/system/zstandard.js';

export const ZSTANDARD = sharedZstandard();

export function newCompressor(): ValueCompressor {
  return new ValueCompressor(ZSTANDARD);
}

/** Opens a dictionary that consists of this text. */
export function openDictionary(compressor: ValueCompressor, number: number, text: string): void {
  compressor.take([{ number, bytes: new TextEncoder().encode(text), isZstandard: true }], number);
}

/** Returns recompression as a primary in ecc mode has it, with compression on. */
export function recompressionFor(compressor: ValueCompressor, changed: Partial<RecompressionDeps> = {}): Recompression {
  return new Recompression({
    compressor,
    isImmediate: true,
    blocks: new CompressedWrites({
      compressor,
      rules: { isOn: true, exceptPrefixes: [] },
      maxBytes: 16_384,
      metrics: NULL_METRICS,
    }),
    isWantedFor: () => compressor.number !== 0,
    compress: (value) => compressor.compress(value, 16_384),
    obsoleteBelow: () => compressor.number,
    retiredBelow: () => 0,
    ...changed,
  });
}
