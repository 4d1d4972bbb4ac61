/**
 * Provides earlier releases for `npm run test:release`. Each has its own directory, and is either built from the
 * history of this clone or taken from its package (DCACHE_RELEASES). The directories are kept for the next run.
 */
import { spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { missingDependency } from './dependencies.mjs';
import { ROOT } from './files.mjs';
import { ToolError, runCaptured, say } from './run.mjs';

export const RELEASE_CACHE = 'node_modules/.cache/dcache-releases';
const CACHE = join(ROOT, RELEASE_CACHE);

const BUILD_TOOLS = ['typescript', 'esbuild', 'uplot'];

/** Releases up to 0.11.0 load this fallback only where the native Zstandard library does not run. */
const NEVER_LOADED = 'node_modules/zstd-codec';

const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'));

/** @returns {{ release: string, commit: string }[]} */
export const listReleases = () => readJson(join(ROOT, 'test/releases.json'));

/** A commit that is marked `isUnreleased` has no package, so it is always built from the history. */
const comesFromPackage = ({ isUnreleased = false }) => Boolean(process.env.DCACHE_RELEASES) && !isUnreleased;

const git = (...args) => spawnSync('git', args, { cwd: ROOT, encoding: 'utf8' });
const hasCommit = (commit) => git('cat-file', '-e', `${commit}^{commit}`).status === 0;

/**
 * Whether a test of this release should run. It does in every complete clone and whenever DCACHE_RELEASES is set, so
 * that a wrong commit or a missing package is a failure.
 */
export function isObtainable(release) {
  if (comesFromPackage(release) || hasCommit(release.commit)) return true;
  return git('rev-parse', '--is-shallow-repository').stdout?.trim() === 'false';
}

/** @returns {string} the package of this commit in DCACHE_RELEASES */
function packageOf({ commit }) {
  const folder = process.env.DCACHE_RELEASES;
  const isOfCommit = (name) => commit.startsWith(/^dcache-.*-([0-9a-f]{7,40})\.tgz$/.exec(name)?.[1] ?? '-');
  const name = existsSync(folder) ? readdirSync(folder).find(isOfCommit) : undefined;
  if (name === undefined) throw new ToolError(`DCACHE_RELEASES: ${folder} has no dcache-*-${commit.slice(0, 7)}.tgz.`);
  return resolve(folder, name);
}

/** The directory in which prepareRelease installs the program, with bin/dcache, dist/ and proto/. */
export function releaseFolder(release) {
  return join(CACHE, comesFromPackage(release) ? `${release.commit}-package` : release.commit);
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
    const isNeeded = ([place, { dev }]) =>
      place !== NEVER_LOADED && (dev !== true || BUILD_TOOLS.some((name) => place === `node_modules/${name}`));
    const packages = Object.fromEntries(Object.entries(lock.packages).filter(isNeeded));
    if (missingDependency(packages, installed) !== undefined) return;
    writeFileSync(path, JSON.stringify({ ...lock, packages }));
  }
  // The link is relative, because a soak run moves releases between its checkout and this clone.
  symlinkSync(
    relative(realpathSync(folder), realpathSync(join(ROOT, 'node_modules'))),
    join(folder, 'node_modules'),
    'junction',
  );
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
  if (!hasCommit(commit)) {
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

async function unpack(release, folder) {
  await run(['tar', '-xzf', packageOf(release), '--strip-components=1', '-C', folder]);
  linkPackages(folder);
}

/**
 * Creates the directory of a release unless it exists. Concurrent callers need no lock: each fills a temporary
 * directory, and the first rename wins.
 */
export async function prepareRelease(release) {
  const folder = releaseFolder(release);
  if (existsSync(folder)) return;
  mkdirSync(CACHE, { recursive: true });
  const unfinished = mkdtempSync(`${folder}.unfinished-`);
  try {
    await (comesFromPackage(release) ? unpack : buildFromHistory)(release, unfinished);
    renameSync(unfinished, folder);
  } catch (error) {
    rmSync(unfinished, { recursive: true, force: true });
    if (!existsSync(folder)) throw error;
  }
}
