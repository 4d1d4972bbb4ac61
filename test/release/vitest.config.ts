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
    // Clusters of up to five nodes, and compilers: two processors bear no more.
    maxWorkers: 2,
    isolate: false,
    testTimeout: 1_200_000,
    hookTimeout: 600_000,
    sequence: { sequencer: LongestFirst },
    reporters: ['verbose'],
  },
});
