/**
 * Measures how much longer a compressed value takes to write and to read in the thread that serves clients. It uses CPU
 * time, so that other load on the machine has little effect.
 */
import { LIMITS } from '../../../src/base/limits.js';
import { median } from '../../../src/bench/measure/statistics.js';
import { tryDictionary } from '../../../src/core/compression/dictionary-trial.js';
import { ValueCompressor } from '../../../src/core/compression/value-compressor.js';
import type { Zstandard } from '../../../src/core/compression/zstandard.js';

export interface CostRow {
  readonly valueBytes: number;
  /** Microseconds per value. */
  readonly set: number;
  readonly get: number;
}

const VALUES_PER_ROUND = 5_000;

/**
 * @param values Values of about equal length. Half of them train the dictionary, and the other half is compressed with
 * it.
 */
export function measureCost(library: Zstandard, values: readonly Uint8Array[], rounds: number): CostRow {
  const compressor = new ValueCompressor(library);
  const [known, others] = [0, 1].map((half) => values.filter((_, i) => i % 2 === half));
  const samples = (known ?? []).map((bytes, owner) => ({ bytes, owner }));
  const { dictionary } = tryDictionary({ samples, present: undefined, maxBytes: LIMITS.maxDictionaryBytes }, library);
  compressor.take([{ number: 1, bytes: dictionary, isZstandard: true }], 1);
  const pairs = (others ?? []).flatMap((value) => {
    const compressed = compressor.compress(value, LIMITS.maxCompressedBytes);
    return compressed === undefined ? [] : [{ value, compressed }];
  });
  const microseconds = (work: (pair: (typeof pairs)[number]) => void): number => {
    const times = Array.from({ length: rounds }, () => {
      const before = process.cpuUsage();
      for (let i = 0; i < VALUES_PER_ROUND; i++) {
        const pair = pairs[i % pairs.length];
        if (pair !== undefined) work(pair);
      }
      const { user, system } = process.cpuUsage(before);
      return (user + system) / VALUES_PER_ROUND;
    });
    return median(times);
  };
  return {
    valueBytes: pairs.reduce((sum, { value }) => sum + value.length, 0) / pairs.length,
    set: microseconds(({ value }) => compressor.compress(value, LIMITS.maxCompressedBytes)),
    // Reading an uncompressed value makes a copy too.
    get:
      microseconds(({ compressed }) => compressor.decompress(compressed, 0, compressed.length)) -
      microseconds(({ value }) => value.slice()),
  };
}
