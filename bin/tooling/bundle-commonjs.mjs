/**
 * Builds a CommonJS copy of the client library in bundle/commonjs, for Jest, bundlers and TypeScript projects that
 * cannot `require` ES modules. Node itself can, and uses dist/ for both module systems, so that no application loads
 * the library twice.
 */
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ROOT } from './files.mjs';

const FOLDER = 'bundle/commonjs';

/**
 * A node needs threads, addons and adjacent files, so Node always loads it from dist/, whatever loaded this copy. Its
 * errors are converted to this copy's classes.
 */
const START_NODE = `
import { DcacheError } from '../base/errors.js';
export async function startNode(options, listener) {
  try {
    const { createRequire } = process.getBuiltinModule('node:module');
    return await createRequire(__filename)('../../dist/node/start-node.js').startNode(options, listener);
  } catch (error) {
    throw error?.name === 'DcacheError' ? new DcacheError(error.code, error.message, { cause: error }) : error;
  }
}`;

const nodeFromDist = {
  name: 'node-from-dist',
  setup(build) {
    build.onLoad({ filter: /[\\/]dist[\\/]node[\\/]start-node\.js$/ }, () => ({ contents: START_NODE, loader: 'js' }));
  },
};

/** Returns the declaration files that `path` in dist/ depends on, including itself. */
function declarationsFrom(path, found = new Set()) {
  if (found.has(path)) return found;
  found.add(path);
  const text = readFileSync(join(ROOT, 'dist', path), 'utf8');
  for (const [, target] of text.matchAll(/(?:from |import\()['"](\.[^'"]+)\.js['"]/g)) {
    declarationsFrom(join(dirname(path), `${target}.d.ts`), found);
  }
  return found;
}

/** Builds the directory from dist/. Does nothing while dist/ has no library. */
export async function bundleCommonjs() {
  if (!existsSync(join(ROOT, 'dist/index.js'))) return;
  const esbuild = await import('esbuild');
  await esbuild.build({
    absWorkingDir: ROOT,
    entryPoints: ['dist/index.js'],
    outfile: `${FOLDER}/index.js`,
    bundle: true,
    format: 'cjs',
    platform: 'node',
    target: 'node20',
    packages: 'external',
    logLevel: 'warning',
    plugins: [nodeFromDist],
  });
  for (const path of declarationsFrom('index.d.ts')) {
    mkdirSync(dirname(join(ROOT, FOLDER, path)), { recursive: true });
    cpSync(join(ROOT, 'dist', path), join(ROOT, FOLDER, path));
  }
  writeFileSync(join(ROOT, FOLDER, 'package.json'), '{ "type": "commonjs", "sideEffects": false }\n');
}
