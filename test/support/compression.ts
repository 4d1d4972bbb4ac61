/** Provides the Zstandard library and compressors for tests. */
import { CompressedWrites } from '../../src/actors/compression/compressed-writes.js';
import { NULL_METRICS } from '../../src/base/metrics.js';
import { createRequire } from 'node:module';
import { ValueCompressor } from '../../src/core/compression/value-compressor.js';
import { Recompression, type RecompressionDeps } from '../../src/core/store/compression/recompression.js';
import { loadZstandard, sharedZstandard, type ZstandardLibrary } from '../../src/platform/system/zstandard.js';

export const ZSTANDARD = await sharedZstandard();

const require = createRequire(import.meta.url);
export const withoutKoffi = (name: string): unknown => require(name === 'koffi' ? 'koffi-is-missing' : name);

/** Loads what replaces the native library: the fallback that this version of Node selects, and WebAssembly. */
export async function loadFallbacks(): Promise<[selected: ZstandardLibrary, wasm: ZstandardLibrary]> {
  return [
    await loadZstandard({ load: withoutKoffi }),
    await loadZstandard({ load: (name) => (name === 'node:zlib' ? {} : withoutKoffi(name)) }),
  ];
}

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
