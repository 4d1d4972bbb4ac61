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

/** @throws {ToolError} The message says what the developer has to do. */
export async function prepare() {
  requireSupportedNode();
  await ensureDependencies();
  await ensureBuild();
}

/**
 * Does nothing without sources or without a compiler, as after `npm ci --omit=dev` or in an image that installs its
 * packages first.
 */
export async function afterInstall() {
  const canBuild = ['src/index.ts', `node_modules/${COMPILER}`].every((path) => existsSync(join(ROOT, path)));
  if (!canBuild || process.env[BUILD_FOLLOWS] !== undefined) return;
  await runMain(async () => {
    requireSupportedNode();
    await ensureBuild();
  });
}

if (process.argv[1] && import.meta.url === pathToFileURL(process.argv[1]).href) await runMain(prepare);
