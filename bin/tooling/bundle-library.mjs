/**
 * Bundles the client library without the server, because loading its 200 modules separately would double the CPU time
 * of an import. Node and bundlers use bundle/esm for both `import` and `require`, so that no application loads the
 * library twice. bundle/commonjs is for Jest and other loaders that cannot `require` ES modules.
 */
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { dirname, join } from 'node:path';
import { inAscii, NEVER_LOADED, ownAddresses, withConstants } from './bundle-dcache.mjs';
import { ROOT } from './files.mjs';

const COMMONJS = 'bundle/commonjs';
const ENTRIES = ['index', 'keyv'];

/**
 * A node needs threads, addons and adjacent files, so Node always loads it from dist/. The path is computed, so that
 * an application's bundler does not follow it.
 */
const START_NODE_ESM = `
import { DcacheError } from '../base/errors.js';
export async function startNode(...args) {
  if (!import.meta.url?.includes('/bundle/esm/'))
    throw new DcacheError('CONFIG_INVALID', 'startNode cannot run inside a bundle; mark the package dcache as external');
  const url = import.meta.url.replace(/bundle.esm.[^/]+$/, 'dist/node/start-embedded.js');
  return (await import(/* webpackIgnore: true */ /* @vite-ignore */ url)).startNode(...args);
}`;

/** Jest replaces `process` and the loader, so both come from the main context. Errors get this copy's class. */
const START_NODE_COMMONJS = `
import { runInThisContext } from 'node:vm';
import { DcacheError } from '../base/errors.js';
export async function startNode(...args) {
  try {
    const { createRequire } = runInThisContext('process').getBuiltinModule('node:module');
    return await createRequire(__filename)('../../dist/node/start-embedded.js').startNode(...args);
  } catch (error) {
    throw error?.name === 'DcacheError' ? new DcacheError(error.code, error.message, { cause: error }) : error;
  }
}`;

const nodeFromDist = (contents) => ({
  name: 'node-from-dist',
  setup(build) {
    build.onLoad({ filter: /[\\/]dist[\\/]node[\\/]start-embedded\.js$/ }, () => ({ contents, loader: 'js' }));
  },
});

/** Imports a module of dist/ from `target` instead of copying it, so that its classes exist only once. */
const shared = (file, target, importer = /./) => ({
  name: 'shared',
  setup(build) {
    build.onResolve({ filter: /^\./ }, ({ path, resolveDir, kind, importer: from }) =>
      kind !== 'entry-point' && importer.test(from) && join(resolveDir, path) === join(ROOT, 'dist', file)
        ? { path: target, external: true }
        : undefined,
    );
  },
});

export const KEYV_SHARES_INDEX = shared('client/index.js', './index.js', /keyv\.js$/);

/** grpc-js is CommonJS, but neither this bundle nor an application's bundle in ESM format has a `require`. */
export const withoutRequire = {
  name: 'without-require',
  setup(build) {
    build.onResolve({ filter: /^[^.]/ }, ({ path, kind }) =>
      kind === 'require-call' && (isBuiltin(path) || NEVER_LOADED.includes(path))
        ? { path, namespace: 'required' }
        : undefined,
    );
    build.onLoad({ filter: /./, namespace: 'required' }, ({ path }) => ({
      contents: isBuiltin(path)
        ? `import modules from 'node:module'; module.exports = modules.createRequire(process.execPath)('${path}');`
        : `throw new Error('${path} is not part of the client library');`,
    }));
  },
};

/**
 * Writes the entry points of `require` into the folder of the CommonJS copy. They choose a copy at run time, because the
 * export condition `module-sync` would make a file tracer and the deployed Node choose different ones.
 */
export function writeRequireEntries(folder) {
  for (const name of ENTRIES) {
    const code = `'use strict';
// Node's own loader shares the ES module with \`import\`. That of Jest has no extensions, and cannot load it.
if (process.features.require_module && require.extensions?.['.js']) module.exports = require('../esm/${name}.js');
else module.exports = require('./${name}.js');
`;
    writeFileSync(join(folder, `require-${name}.js`), code);
  }
}

/** Adds the declaration files that `path` in dist/ depends on, including itself. */
function addDeclarations(path, found) {
  if (found.has(path)) return;
  found.add(path);
  const text = readFileSync(join(ROOT, 'dist', path), 'utf8');
  for (const [, target] of text.matchAll(/(?:from |import\()['"](\.[^'"]+)\.js['"]/g)) {
    addDeclarations(join(dirname(path), `${target}.d.ts`), found);
  }
}

/** Builds both directories from dist/, and returns the input files. Does nothing while dist/ has no library. */
export async function bundleLibrary() {
  if (!existsSync(join(ROOT, 'dist/index.js'))) return [];
  const esbuild = await import('esbuild');
  const common = {
    absWorkingDir: ROOT,
    entryPoints: ENTRIES.map((name) => `dist/${name}.js`),
    bundle: true,
    platform: 'node',
    target: 'node20',
    logLevel: 'warning',
  };
  const index = KEYV_SHARES_INDEX;
  const errors = shared('base/errors.js', '../../dist/base/errors.js');
  const { outputFiles, metafile } = await esbuild.build({
    ...common,
    write: false,
    metafile: true,
    outdir: 'bundle/esm',
    format: 'esm',
    plugins: [index, errors, nodeFromDist(START_NODE_ESM), withoutRequire, ownAddresses],
  });
  for (const { path, text } of outputFiles) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, inAscii(withConstants(text)));
  }
  await esbuild.build({
    ...common,
    outdir: COMMONJS,
    format: 'cjs',
    packages: 'external',
    plugins: [index, nodeFromDist(START_NODE_COMMONJS)],
  });
  const declarations = new Set();
  for (const name of ENTRIES) addDeclarations(`${name}.d.ts`, declarations);
  for (const path of declarations) {
    mkdirSync(dirname(join(ROOT, COMMONJS, path)), { recursive: true });
    cpSync(join(ROOT, 'dist', path), join(ROOT, COMMONJS, path));
  }
  writeFileSync(join(ROOT, COMMONJS, 'package.json'), '{ "type": "commonjs" }\n');
  writeRequireEntries(join(ROOT, COMMONJS));
  return Object.keys(metafile.inputs);
}
