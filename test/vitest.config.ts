import { readFileSync } from 'node:fs';
import { defineConfig } from 'vitest/config';
import { allFiles, isExclusive, isLong, isReleaseTest } from '../bin/tooling/test-plan.mjs';
import { V8_FLAGS } from '../bin/tooling/v8-flags.mjs';
import { BUILT_FILES, compiledSources } from './support/compiled-sources.js';
import { IS_SHORT_RUN } from './support/effort.js';
import { LongestFirst } from './support/longest-first.js';

// test/release/vitest.config.ts has the release tests.
const files = allFiles().filter((file) => !isReleaseTest(file) && !(IS_SHORT_RUN && isLong(file)));
/** Fake timers are global, so they would also capture the timers that the remains of earlier files set. */
const fakesTimers = (file: string): boolean =>
  readFileSync(new URL(`../${file}`, import.meta.url), 'utf8').includes('useFakeTimers');
/** This file forces over a hundred full garbage collections, each of which would mark all that earlier files left. */
const COLLECTS_GARBAGE = 'test/redis/rdb/encoded-value.test.ts';
/** These files get a new worker instead of a shared one. */
const isolated: string[] = files.filter((file) => file === COLLECTS_GARBAGE || fakesTimers(file));
/**
 * Three busy clusters starve each other on two cores until leases expire. The short run has few clusters, so a third
 * worker can use the time that the others spend waiting.
 */
const maxWorkers = IS_SHORT_RUN ? 3 : 2;

export default defineConfig({
  plugins: [compiledSources],
  test: {
    pool: 'forks',
    // A worker runs many files, because loading the sources again for each would take longer than most tests.
    isolate: false,
    execArgv: V8_FLAGS,
    setupFiles: [
      'test/support/equal-bytes.ts',
      'test/support/exit-on-interrupt.ts',
      'test/support/failure-logs.ts',
      'test/support/property-seed.ts',
      'test/support/slice.ts',
      'test/support/unplanted-errors.ts',
    ],
    projects: [
      {
        extends: true,
        test: {
          name: 'parallel',
          include: ['test/**/*.test.ts'],
          exclude: allFiles().filter((file) => !files.includes(file) || isExclusive(file) || isolated.includes(file)),
          maxWorkers,
        },
      },
      { extends: true, test: { name: 'isolated', include: isolated, isolate: true, maxWorkers } },
      {
        extends: true,
        test: { name: 'exclusive', include: files.filter(isExclusive), maxWorkers: 1, sequence: { groupOrder: 1 } },
      },
    ],
    // The timeout only catches hangs, since a busy machine may take ten times as long as a quiet one.
    testTimeout: 600_000,
    hookTimeout: 600_000,
    expect: { poll: { timeout: 300_000 } },
    // With many cores, tests with real processes could also run concurrently within a file (`--maxConcurrency 5`). On
    // two cores, idle nodes still use CPU time: five tests at a time took a third more CPU time, and a third longer.
    maxConcurrency: 1,
    server: { deps: { external: BUILT_FILES } },
    reporters: ['default'],
    sequence: { sequencer: LongestFirst },
  },
});
