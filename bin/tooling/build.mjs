/**
 * Compiles src/ into dist/ with the TypeScript compiler and bundles the result into bundle/, but only if something has
 * changed.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { bundleDcache } from './bundle-dcache.mjs';
import { bundleLibrary } from './bundle-library.mjs';
import { bundlePage } from './bundle-page.mjs';
import { ROOT, filesUnder, fingerprint } from './files.mjs';
import { writeBundleNotices } from './notices.mjs';
import { ToolError, installedTool, runCaptured, say } from './run.mjs';

/**
 * TypeScript 7 is a native program. Version 5 is also installed for users of the compiler API: some tests, and
 * dependency-cruiser.
 */
export const COMPILER = 'typescript7/bin/tsc';

const STAMP = join(ROOT, 'dist/.build-stamp');

const sources = () => [
  ...filesUnder('src'),
  ...[
    'package-lock.json',
    'tsconfig.json',
    'bin/tooling/bundle-dcache.mjs',
    'bin/tooling/bundle-library.mjs',
    'bin/tooling/bundle-page.mjs',
    'bin/tooling/notices.mjs',
  ],
];

/** Removes the output of deleted sources, since oclif would still offer a deleted command. */
function removeOrphans() {
  const compiled = /\.(js|js\.map|d\.ts)$/;
  for (const path of filesUnder('dist', (path) => compiled.test(path))) {
    if (!existsSync(join(ROOT, path.replace(/^dist/, 'src').replace(compiled, '.ts')))) rmSync(join(ROOT, path));
  }
}

/** Compiles if a source, the compiler's settings or a dependency changed since the last good build. */
export async function ensureBuild() {
  const wanted = fingerprint(sources());
  const stamp = existsSync(STAMP) ? readFileSync(STAMP, 'utf8') : undefined;
  if (stamp === wanted) return;
  // Without a stamp the contents of dist/ are unknown, and the compiler's build info may list missing files.
  if (stamp === undefined) rmSync(join(ROOT, 'dist'), { recursive: true, force: true });
  // A killed compiler leaves files that its build info does not list.
  rmSync(STAMP, { force: true });
  const startedAt = performance.now();
  const { exitCode, output } = await runCaptured(
    installedTool(COMPILER, '-p', 'tsconfig.json', '--pretty', String(process.stderr.isTTY ?? false)),
  );
  if (exitCode !== 0) {
    process.stderr.write(output);
    mkdirSync(join(ROOT, 'dist'), { recursive: true });
    writeFileSync(STAMP, 'does not compile');
    throw new ToolError('The build failed: src/ does not compile.');
  }
  removeOrphans();
  const bundled = await bundleDcache();
  bundled.push(...(await bundleLibrary()));
  bundled.push(...(await bundlePage()));
  if (bundled.length > 0) writeBundleNotices(bundled);
  mkdirSync(join(ROOT, 'dist'), { recursive: true });
  writeFileSync(STAMP, wanted);
  say(`Built dist/ in ${((performance.now() - startedAt) / 1000).toFixed(1)} s.`);
}
