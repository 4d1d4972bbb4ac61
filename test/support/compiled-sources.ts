/**
 * Makes tests import dist/ instead of src/, which Node then loads by itself. Vitest would turn every use of an import
 * into a call of a getter, and that slows down CPU-bound tests. `npm test` builds first and sets TEST_COMPILED; plain
 * Vitest, as in watch mode, still runs the sources.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import type { Plugin } from 'vitest/config';

const ROOT = join(import.meta.dirname, '../..');

/** The files that Vitest must leave to Node. */
export const BUILT_FILES = [/\/(bundle|dist)\/.*\.js$/];

export const compiledSources: Plugin = {
  name: 'compiled-sources',
  enforce: 'pre',
  apply: () => process.env.TEST_COMPILED === '1',
  resolveId(path, importer) {
    if (importer === undefined || !path.includes('../src/')) return undefined;
    const compiled = join(ROOT, 'dist', relative(join(ROOT, 'src'), resolve(dirname(importer), path)));
    // Only modules that Vitest has loaded can be loaded again with mocks.
    return existsSync(compiled) && !readFileSync(importer, 'utf8').includes('vi.resetModules') ? compiled : undefined;
  },
};
