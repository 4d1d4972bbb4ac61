import { join } from 'node:path';
import { defineConfig } from 'vitest/config';

export default defineConfig({
  root: join(import.meta.dirname, '../..'),
  test: {
    include: ['test/release/**/*.test.ts'],
    pool: 'forks',
    // As in ../vitest.config.ts.
    maxWorkers: 3,
    isolate: false,
    testTimeout: 1_200_000,
    hookTimeout: 600_000,
    reporters: ['verbose'],
  },
});
