import { defineConfig } from 'vitest/config';
import { allFiles, isLong } from '../bin/tooling/test-plan.mjs';
import { BUILT_FILES, compiledSources } from './support/compiled-sources.js';
import { TRIES_ALL } from './support/effort.js';
import { LongestFirst } from './support/longest-first.js';

export default defineConfig({
  plugins: [compiledSources],
  test: {
    pool: 'forks',
    // A worker goes through many files: to load the sources anew for each would take longer than most of the tests.
    isolate: false,
    // Tests make much garbage, and the processors have other work than to help with it.
    execArgv: ['--min-semi-space-size=32', '--max-semi-space-size=32', '--single-threaded-gc'],
    setupFiles: ['test/support/equal-bytes.ts', 'test/support/failure-logs.ts'],
    include: ['test/**/*.test.ts'],
    // test/release/vitest.config.ts has these.
    exclude: ['test/release/**', ...(TRIES_ALL ? [] : allFiles().filter(isLong))],
    // For what hangs: a busy machine may take ten times as long as a quiet one.
    testTimeout: 600_000,
    hookTimeout: 600_000,
    expect: { poll: { timeout: 300_000 } },
    // One more than there are cores on a small machine, since tests wait a part of their time.
    maxWorkers: 3,
    // Scenes with real processes could run side by side within a file as well (`--maxConcurrency 5`, where there are many cores). On two, nodes
    // take time of the processors even while they wait: five scenes a file took a third more of it than one, and a third longer.
    maxConcurrency: 1,
    server: { deps: { external: BUILT_FILES } },
    reporters: ['default'],
    sequence: { sequencer: LongestFirst },
  },
});
