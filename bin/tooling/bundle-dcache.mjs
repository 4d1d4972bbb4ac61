/**
 * Builds the bundle that `bin/dcache` runs: dist/ and most of its dependencies, as a few files in bundle/ instead of
 * six hundred. Resolving and reading the modules individually took half of the CPU time of a node's startup. The client
 * library has its own bundles (bundle-library.mjs).
 */
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { readFile } from 'node:fs/promises';
import { ROOT, filesUnder } from './files.mjs';
import { ToolError } from './run.mjs';

const FOLDER = 'bundle';

/**
 * The modules that are loaded by path, and therefore keep their paths: the command line, oclif's commands and hooks,
 * and threads.
 */
const entries = () => [
  'dist/cli/main.js',
  ...filesUnder('dist/cli/commands', (path) => path.endsWith('.js')),
  ...filesUnder('dist/cli/hooks', (path) => path.endsWith('.js')),
  'dist/node/control-thread.js',
  'dist/node/log-thread.js',
  'dist/node/backup/conversion-thread.js',
  'dist/platform/threads/codec-pool/worker.js',
  'dist/platform/threads/dictionary-trainer/worker.js',
];

/**
 * These stay external: packages with native code or worker files, oclif's optional dependencies, the Redis client,
 * which few commands need, and the memcached client, which is a development dependency.
 */
const OUTSIDE = ['lmdb', 'piscina', '@ronomon/reed-solomon', 'pino-pretty', 'typescript', 'ioredis', 'memjs'];

/**
 * grpc-js needs it only for channelz and load reports, which nodes do not serve. If it were bundled, both threads would
 * parse it at every start.
 */
export const NEVER_LOADED = ['@grpc/proto-loader'];

/** CommonJS packages expect these three. */
const BANNER = `
import { createRequire as createRequire_ } from 'node:module';
import { fileURLToPath as fileURLToPath_ } from 'node:url';
const require = createRequire_(import.meta.url);
const __filename = fileURLToPath_(import.meta.url);
const __dirname = fileURLToPath_(new URL('.', import.meta.url));
const bundleUrl_ = import.meta.url.slice(0, import.meta.url.lastIndexOf('/${FOLDER}/') + ${FOLDER.length + 2});
`;

/** The top-level constants and classes of each module, by its path from the project root. */
const names = new Map();

/**
 * The output file of a module is not known in advance, so each gets the URL that it would have if bundle/ had the
 * layout of dist/. The threads, package.json and bin/ are at the same relative paths.
 */
export const ownAddresses = {
  name: 'own-addresses',
  setup(build) {
    const dist = join(ROOT, 'dist/');
    build.onLoad({ filter: /\.m?js$/ }, async ({ path }) => {
      const source = await readFile(path, 'utf8');
      const named = (pattern) => new Set(Array.from(source.matchAll(pattern), ([, name]) => name));
      const constant = named(/^(?:export )?(?:const|class) ([\w$]+)/gm);
      const variable = named(/^(?:export )?(?:let|var) ([\w$]+)/gm);
      names.set(relative(ROOT, path).replaceAll('\\', '/'), { constant, variable });
      if (!path.startsWith(dist)) return undefined;
      const address = `(bundleUrl_ + ${JSON.stringify(path.slice(dist.length))})`;
      return { contents: source.replaceAll('import.meta.url', address), loader: 'js' };
    });
  },
};

/**
 * esbuild turns top-level constants into variables, which optimized code must load and check at each use; that doubled
 * the time to hash a segment. This makes them constants again.
 */
export function withConstants(text) {
  let known;
  const lines = text.split('\n').map((line) => {
    const [, module] = /^\/\/ (\S+\.[cm]?js)$/.exec(line) ?? [];
    if (module !== undefined) known = names.get(module);
    const [, name = ''] = /^var ([\w$]+) = /.exec(line) ?? [];
    // A suffix of one or two digits distinguishes a name from the same name in another module.
    const isConstant = [/$/, /\d$/, /\d\d$/].some((number) => known?.constant.has(name.replace(number, '')));
    return isConstant && !known.variable.has(name) ? line.replace('var', 'const') : line;
  });
  return lines.join('\n');
}

/** V8 keeps the source of a module, with two bytes per character if any is not ASCII. esbuild escapes all but those in regular expressions. */
export function inAscii(text) {
  return text.replace(/[\u0080-\uffff]/g, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Each thread keeps its sources in memory, of which a third are comments and indentation. Names stay, for stack traces and profiles. */
function compacted(esbuild, path, text) {
  const layout = { minifyWhitespace: true, lineLimit: 200, legalComments: 'inline' };
  return esbuild.transform(text, {
    ...layout,
    sourcefile: basename(path),
    sourcemap: 'external',
    sourcesContent: false,
  });
}

/** Rebuilds bundle/ from dist/, and returns its input files. Does nothing while dist/ has no command line. */
export async function bundleDcache() {
  rmSync(join(ROOT, FOLDER), { recursive: true, force: true });
  if (!existsSync(join(ROOT, 'dist/cli/main.js'))) return [];
  const esbuild = await import('esbuild');
  try {
    const { outputFiles, metafile } = await esbuild.build({
      write: false,
      metafile: true,
      absWorkingDir: ROOT,
      entryPoints: entries(),
      outbase: 'dist',
      outdir: FOLDER,
      bundle: true,
      splitting: true,
      format: 'esm',
      platform: 'node',
      target: 'node20',
      external: [...OUTSIDE, ...NEVER_LOADED],
      sourcemap: 'inline',
      sourcesContent: false,
      banner: { js: BANNER },
      logLevel: 'warning',
      plugins: [ownAddresses],
    });
    for (const { path, text } of outputFiles) {
      mkdirSync(dirname(path), { recursive: true });
      const { code, map } = await compacted(esbuild, path, withConstants(text));
      writeFileSync(path, `${inAscii(code)}//# sourceMappingURL=${basename(path)}.map\n`);
      writeFileSync(`${path}.map`, map);
    }
    return Object.keys(metafile.inputs);
  } catch (error) {
    if (error instanceof Error && 'errors' in error) throw new ToolError('dist/ cannot be bundled.');
    throw error;
  }
}
