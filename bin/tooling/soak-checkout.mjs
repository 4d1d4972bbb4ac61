/** Gives a soak run its own checkout of one commit, so that work in the developer's tree cannot affect it. */
import {
  copyFileSync,
  existsSync,
  linkSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { RELEASE_CACHE } from './releases.mjs';
import { ToolError, runCaptured, say } from './run.mjs';

/** It is inside the project because hard links cannot cross file systems. */
const FOLDER = '.test-runs/soak';
/** Tools rewrite these in place, so a hard link would carry their changes from one tree to the other. */
const REWRITTEN = /^\.(cache|vite|vite-temp|package-lock\.json)$/;

/** @param {string} cwd @param {string[]} args */
async function git(cwd, ...args) {
  const { exitCode, output } = await runCaptured(['git', ...args], { cwd });
  if (exitCode === 0) return output.trimEnd();
  throw new ToolError(`A soak run needs a commit of a Git clone, but \`git ${args.join(' ')}\` failed:\n${output}`, 2);
}

/** Copies a directory with hard links where possible. npm replaces files instead of changing them. */
function linkTree(from, to, isWanted = (_name) => true) {
  mkdirSync(to, { recursive: true });
  for (const entry of readdirSync(from, { withFileTypes: true }).filter(({ name }) => isWanted(name))) {
    const [source, target] = [join(from, entry.name), join(to, entry.name)];
    if (entry.isDirectory()) linkTree(source, target);
    else if (entry.isSymbolicLink()) symlinkSync(readlinkSync(source), target);
    else linkOrCopy(source, target);
  }
}

function linkOrCopy(source, target) {
  try {
    linkSync(source, target);
  } catch {
    copyFileSync(source, target);
  }
}

const isFinishedRelease = (/** @type {string} */ name) => !name.includes('.unfinished-');

function copyPackages(root, checkout) {
  linkTree(join(root, 'node_modules'), join(checkout, 'node_modules'), (name) => !REWRITTEN.test(name));
  copyFileSync(join(root, 'node_modules/.package-lock.json'), join(checkout, 'node_modules/.package-lock.json'));
  if (existsSync(join(root, RELEASE_CACHE))) {
    linkTree(join(root, RELEASE_CACHE), join(checkout, RELEASE_CACHE), isFinishedRelease);
  }
}

/** Keeps the releases that the run has built, if both trees still have the same packages. */
function keepReleases(root, checkout) {
  const [own, built] = [root, checkout].map((tree) => join(tree, RELEASE_CACHE));
  const lists = [root, checkout].map((tree) => join(tree, 'node_modules/.package-lock.json'));
  if (![built, ...lists].every(existsSync) || !readFileSync(lists[0]).equals(readFileSync(lists[1]))) return;
  mkdirSync(own, { recursive: true });
  for (const name of readdirSync(built).filter(isFinishedRelease)) {
    if (!existsSync(join(own, name))) renameSync(join(built, name), join(own, name));
  }
}

/** @param {number} pid */
function isRunning(pid) {
  try {
    return pid > 0 && process.kill(pid, 0);
  } catch (error) {
    return error.code === 'EPERM';
  }
}

/** Removes what a killed run has left. Two runs at a time would overwrite each other's record. */
function claim(folder) {
  const pidFile = join(folder, 'pid');
  const owner = existsSync(pidFile) ? Number(readFileSync(pidFile, 'utf8')) : 0;
  if (isRunning(owner)) {
    throw new ToolError(`Process ${owner} is already soaking this clone. If it is not, delete ${FOLDER}.`, 2);
  }
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  writeFileSync(pidFile, String(process.pid));
}

/**
 * Calls `use` with a checkout of a commit that has the packages of `root`, and removes the checkout afterwards.
 * @template T
 * @param {string} root @param {string} revision @param {(checkout: string, commit: string) => Promise<T>} use
 * @param {(line: string) => void} tell
 * @returns {Promise<T>}
 */
export async function withCheckout(root, revision, use, tell = say) {
  const commit = await git(root, 'rev-parse', '--verify', '--short=10', '--end-of-options', `${revision}^{commit}`);
  const changes = (await git(root, 'status', '--porcelain')).split('\n').filter(Boolean);
  const folder = join(root, FOLDER);
  const checkout = join(folder, 'checkout');
  claim(folder);
  try {
    tell(`Soaking commit ${commit} in ${FOLDER}/checkout.`);
    if (changes.length > 0) tell(['These uncommitted changes are not tested:', ...changes].join('\n  '));
    // Unlike a worktree, a clone leaves nothing in the repository if the run is killed.
    await git(root, 'clone', '--quiet', '--shared', '--no-checkout', '.', checkout);
    await git(checkout, 'checkout', '--quiet', '--detach', commit);
    copyPackages(root, checkout);
    // test/release/data-folders.large.test.ts looks for its data beside the clone.
    if (existsSync(join(root, '../shared'))) symlinkSync(join(root, '../shared'), join(folder, 'shared'), 'junction');
    const result = await use(checkout, commit);
    keepReleases(root, checkout);
    return result;
  } finally {
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  }
}
