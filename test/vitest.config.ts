import { defineConfig } from 'vitest/config';
import { allFiles, isLong } from '../bin/tooling/test-plan.mjs';
import { BUILT_FILES, compiledSources } from './support/compiled-sources.js';
import { IS_EXHAUSTIVE } from './support/effort.js';
import { LongestFirst } from './support/longest-first.js';

export default defineConfig({
  plugins: [compiledSources],
  test: {
    pool: 'forks',
    // A worker runs many files, because loading the sources again for each would take longer than most tests.
    isolate: false,
    // Tests create much garbage, and the cores are too busy for parallel collection.
    execArgv: ['--min-semi-space-size=32', '--max-semi-space-size=32', '--single-threaded-gc'],
    setupFiles: ['test/support/equal-bytes.ts', 'test/support/failure-logs.ts'],
    include: ['test/**/*.test.ts'],
    // test/release/vitest.config.ts has these.
    exclude: ['test/release/**', ...(IS_EXHAUSTIVE ? [] : allFiles().filter(isLong))],
    // The timeout only catches hangs, since a busy machine may take ten times as long as a quiet one.
    testTimeout: 600_000,
    hookTimeout: 600_000,
    expect: { poll: { timeout: 300_000 } },
    // One more than there are cores on a small machine, since tests wait a part of their time.
    maxWorkers: 3,
    // With many cores, tests with real processes could also run concurrently within a file (`--maxConcurrency 5`). On
    // two cores, idle nodes still use CPU time: five tests at a time took a third more CPU time, and a third longer.
    maxConcurrency: 1,
    server: { deps: { external: BUILT_FILES } },
    reporters: ['default'],
    sequence: { sequencer: LongestFirst },
  },
});
