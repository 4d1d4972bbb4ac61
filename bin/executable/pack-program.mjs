/** Packs all files that the program needs at run time into one archive, which boot.cjs reads. */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { brotliCompressSync, constants } from 'node:zlib';
import { ROOT, filesUnder } from '../tooling/files.mjs';
import { filesOfPackage, noticeOfPackage } from '../tooling/notices.mjs';
import { runtimePackages } from './runtime-packages.mjs';

/** The package files that Node loads, or that their licences require. */
const USED = /\.(?:[cm]?js|json|node)$|\/(?:LICEN[CS]E|NOTICE)[^/]*$/i;
/** The sources of native addons, and files that only tests and bundlers read. */
const UNUSED = /\/(?:dependencies|src|test|tests|benchmark|bench|examples?)\/|\.config\.js$|\.min\.js$/;
/** The entry point of koffi lies among its sources. */
const USED_SOURCES = /^\/src\/koffi\/.*\.cjs$/;
/** This package also has builds for other platforms, and JavaScript that src/platform/system/zstandard.ts never loads. */
const USED_OF_PACKAGE = {
  '@cloudpss/zstd': (arch) => new RegExp(`^/(?:package\\.json|LICENSE|prebuilds/linux-${arch}/.*glibc.*\\.node)$`),
};

function isUsed(name, path, arch) {
  if (name in USED_OF_PACKAGE) return USED_OF_PACKAGE[name](arch).test(path);
  return USED_SOURCES.test(path) || (USED.test(path) && !UNUSED.test(path));
}

/**
 * @param {string} arch
 * @param {Map<string, string>} folders The location of each package that node_modules lacks for `arch`, by its path
 * from the project root.
 * @returns {{program: Buffer, release: string, notices: import('../tooling/notices.mjs').Notice[]}} `release` identifies
 * the program uniquely. The notices are those of the packages outside the bundle.
 */
export function packProgram(arch, folders, version) {
  const own = [
    ...['package.json', 'oclif.manifest.json', 'LICENSE', 'bin/dcache', 'bin/node-version.mjs', 'bin/package.json'],
    ...filesUnder('bundle', (path) => !path.endsWith('.map') && !/^bundle\/(commonjs|esm)\//.test(path)),
  ].map((path) => ({ path, from: join(ROOT, path) }));
  const packages = runtimePackages(arch)
    .map(({ path, name }) => ({ path, name, folder: folders.get(path) ?? join(ROOT, path) }))
    .filter(({ folder }) => existsSync(folder));
  const ofPackages = packages.flatMap(({ path, name, folder }) =>
    filesOfPackage(folder)
      .filter((file) => isUsed(name, file.path, arch))
      .map((file) => ({ path: `${path}${file.path}`, from: file.from })),
  );
  const files = [...own, ...ofPackages].map(({ path, from }) => ({ path, content: readFileSync(from) }));
  const list = Buffer.from(JSON.stringify(files.map(({ path, content }) => ({ path, bytes: content.length }))));
  const head = Buffer.alloc(4);
  head.writeUInt32LE(list.length);
  const program = brotliCompressSync(Buffer.concat([head, list, ...files.map(({ content }) => content)]), {
    params: { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 24 },
  });
  const digest = createHash('sha256').update(program).digest('hex');
  const notices = packages.map(({ folder }) => noticeOfPackage(folder));
  return { program, release: `${version}-${digest.slice(0, 16)}`, notices };
}
