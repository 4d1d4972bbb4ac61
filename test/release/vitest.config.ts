import { join } from 'node:path';
import { defineConfig } from 'vitest/config';
import { BUILT_FILES, compiledSources } from '../support/compiled-sources.js';
import { LongestFirst } from '../support/longest-first.js';

export default defineConfig({
  root: join(import.meta.dirname, '../..'),
  plugins: [compiledSources],
  test: {
    server: { deps: { external: BUILT_FILES } },
    include: ['test/release/**/*.test.ts'],
    pool: 'forks',
    setupFiles: ['test/support/exit-on-interrupt.ts', 'test/support/slice.ts', 'test/support/unplanted-errors.ts'],
    // The tests run compilers and clusters of up to five nodes, so two cores cannot run more at a time.
    maxWorkers: 2,
    isolate: false,
    testTimeout: 1_200_000,
    hookTimeout: 600_000,
    sequence: { sequencer: LongestFirst },
    reporters: ['verbose'],
  },
});
