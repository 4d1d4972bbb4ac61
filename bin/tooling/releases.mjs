/**
 * Provides earlier releases for `npm run test:release`. Each has its own directory, and is either built from the
 * history of this clone or taken from its package (DCACHE_RELEASES). The directories are kept for the next run.
 */
import {
  existsSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { missingDependency } from './dependencies.mjs';
import { ROOT } from './files.mjs';
import { ToolError, runCaptured, say } from './run.mjs';

const CACHE = join(ROOT, 'node_modules/.cache/dcache-releases');

const BUILD_TOOLS = ['typescript', 'esbuild', 'uplot'];

const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'));

/** @returns {{ release: string, commit: string }[]} */
export const listReleases = () => readJson(join(ROOT, 'test/releases.json'));

/** @returns {string | undefined} the package of this commit that DCACHE_RELEASES has, if it is set */
function packageOf({ commit, isUnreleased = false }) {
  const folder = process.env.DCACHE_RELEASES;
  if (!folder || isUnreleased) return undefined;
  const isOfCommit = (name) => commit.startsWith(/^dcache-.*-([0-9a-f]{7,40})\.tgz$/.exec(name)?.[1] ?? '-');
  const name = existsSync(folder) ? readdirSync(folder).find(isOfCommit) : undefined;
  if (name === undefined) throw new ToolError(`DCACHE_RELEASES: ${folder} has no dcache-*-${commit.slice(0, 7)}.tgz.`);
  return resolve(folder, name);
}

/** The directory in which prepareRelease installs the program, with bin/dcache, dist/ and proto/. */
export function releaseFolder(release) {
  return join(CACHE, packageOf(release) === undefined ? release.commit : `${release.commit}-package`);
}

async function run(command, options) {
  const { exitCode, output } = await runCaptured(command, options);
  if (exitCode !== 0) throw new ToolError(`${command.join(' ')} failed:\n${output.trim()}`);
}

/**
 * A release reuses this clone's packages if it needs the same versions; otherwise its build installs its own. Its test
 * tools are removed from its dependencies, since it is only built here.
 */
function linkPackages(folder) {
  const installed = readJson(join(ROOT, 'node_modules/.package-lock.json')).packages;
  const path = join(folder, 'package-lock.json');
  if (existsSync(path)) {
    const lock = readJson(path);
    const isNeeded = ([place, { dev }]) => dev !== true || BUILD_TOOLS.some((name) => place === `node_modules/${name}`);
    const packages = Object.fromEntries(Object.entries(lock.packages).filter(isNeeded));
    if (missingDependency(packages, installed) !== undefined) return;
    writeFileSync(path, JSON.stringify({ ...lock, packages }));
  }
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'), 'junction');
}

/**
 * Disables type checking in the build of a directory, because that takes most of the time and was done for the release.
 */
export function withoutTypeCheck(folder) {
  const path = join(folder, 'tsconfig.json');
  const settings = readJson(path);
  settings.compilerOptions.noCheck = true;
  writeFileSync(path, JSON.stringify(settings));
}

async function buildFromHistory({ release, commit }, folder) {
  const { exitCode } = await runCaptured(['git', 'cat-file', '-e', `${commit}^{commit}`]);
  if (exitCode !== 0) {
    throw new ToolError(
      `This clone does not have commit ${commit} of release ${release}: run \`git fetch --unshallow\`.`,
    );
  }
  say(`Building release ${release} from commit ${commit.slice(0, 7)}, once.`);
  const archive = join(folder, 'release.tar');
  await run(['git', 'archive', '--output', archive, commit]);
  await run(['tar', '-xf', archive, '-C', folder]);
  rmSync(archive);
  withoutTypeCheck(folder);
  linkPackages(folder);
  await run(['npm', 'run', 'build'], { cwd: folder });
}

/**
 * Creates the directory of a release unless it exists. A commit that is marked `isUnreleased` has no package, so it is
 * always built from the history.
 */
export async function prepareRelease(release) {
  const folder = releaseFolder(release);
  if (existsSync(folder)) return;
  // The directory has a temporary name until it is complete.
  const unfinished = `${folder}.unfinished`;
  rmSync(unfinished, { recursive: true, force: true });
  mkdirSync(unfinished, { recursive: true });
  const archive = packageOf(release);
  if (archive === undefined) await buildFromHistory(release, unfinished);
  else {
    await run(['tar', '-xzf', archive, '--strip-components=1', '-C', unfinished]);
    linkPackages(unfinished);
  }
  renameSync(unfinished, folder);
}
