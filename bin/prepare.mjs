/**
 * Makes a clone ready to run: installs missing packages and compiles what has changed. It prints nothing if all is up
 * to date, and needs only Node. `npm run build` runs this file; the other commands call `prepare` first.
 *
 * npm itself runs `afterInstall` after installing the packages of a clone, which also builds a package installed from a
 * git URL.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { requireSupportedNode } from './node-version.mjs';
import { COMPILER, ensureBuild } from './tooling/build.mjs';
import { BUILD_FOLLOWS, ensureDependencies } from './tooling/dependencies.mjs';
import { ROOT } from './tooling/files.mjs';
import { runMain } from './tooling/run.mjs';

/** @throws {ToolError} with what the developer has to do */
export async function prepare() {
  requireSupportedNode();
  await ensureDependencies();
  await ensureBuild();
}

/** Nothing where there is nothing to build, or nothing to build with: `npm ci --omit=dev`, an image that gets its packages first. */
export async function afterInstall() {
  const canBuild = ['src/index.ts', `node_modules/${COMPILER}`].every((path) => existsSync(join(ROOT, path)));
  if (!canBuild || process.env[BUILD_FOLLOWS] !== undefined) return;
  await runMain(async () => {
    requireSupportedNode();
    await ensureBuild();
  });
}

if (process.argv[1] && import.meta.url === pathToFileURL(process.argv[1]).href) await runMain(prepare);
