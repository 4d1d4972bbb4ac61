/**
 * Configures compression for a simulated node. Dictionaries are added and dropped constantly, whether or not they help.
 */
import type { CompressionOptions } from '../../src/actors/compression/compression.js';
import type { Prng } from '../../src/base/prng.js';
import { tryDictionary } from '../../src/core/compression/dictionary-trial.js';
import { loadZstandard } from '../../src/platform/system/zstandard.js';
import type { SimThread } from './thread.js';
import type { World } from './world.js';

const TIMINGS = {
  checkIntervalMs: 20,
  retryMs: 40,
  renewMs: 80,
  changedMs: 30,
  minStoredBytes: 100,
  sampleBytes: 20_000,
};
const MAX_TRIAL_MS = 40;
/** New dictionaries stop after this time, because their entries and rewrites can keep a follower or replica behind forever. */
const DICTIONARIES_AFTER_HEALING_MS = 2_000;
/** These compress a value to different bytes, as different versions of the library may (I69). */
const LIBRARIES = [-20, 3].map((level) => loadZstandard({ level }));

export function simCompression(
  thread: SimThread,
  prng: Prng,
  world: Pick<World, 'isTrainingStopped' | 'healedAtMs' | 'time' | 'parameters'>,
): CompressionOptions {
  const { recompressionVisits } = world.parameters;
  // Trials then stop finding gains, so that no further dictionaries are added.
  const isStopped = (): boolean =>
    world.isTrainingStopped || world.time.nowMs > world.healedAtMs + DICTIONARIES_AFTER_HEALING_MS;
  const zstandard = prng.pick(LIBRARIES);
  return {
    rules: { isOn: true, exceptPrefixes: [] },
    zstandard,
    timings: TIMINGS,
    // This lets the leader change in between, although the stores are small.
    visitsPerStep: recompressionVisits ?? prng.pick([2, 256]),
    random: () => prng.below(1_000_000) / 1_000_000,
    tryDictionary: (job) =>
      new Promise((resolve) => {
        // Each dictionary is better than the previous one, as if the cached data had changed.
        const trial = isStopped()
          ? { dictionary: new Uint8Array(0), share: 1, presentShare: 1 }
          : {
              ...tryDictionary({ ...job, maxBytes: 2_000, fruitlessShare: undefined }, zstandard),
              share: 0.5,
              presentShare: 1,
            };
        thread.after(prng.between(1, MAX_TRIAL_MS), () => resolve(trial));
      }),
  };
}
