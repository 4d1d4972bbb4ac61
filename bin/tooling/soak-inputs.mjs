/**
 * Derives the files that each test file uses, so that a soak run repeats only what a change can affect. It looks for
 * paths in the text instead of parsing imports, because tests also start programs and read fixtures. Where it cannot
 * tell which file is meant, it takes too many.
 *
 * @typedef {ReadonlyMap<string, string>} Tree The contents of files, by their sorted paths from the project root.
 */
import { createHash } from 'node:crypto';
import { posix } from 'node:path';

/** A quoted path, or the part of one that precedes a substitution. */
const PATH = String.raw`['"\x60](?<path>[\w./-]+)(?<end>['"\x60]|\$\{)`;
const ANY_PATH = new RegExp(PATH, 'g');
/** A path that is given to `join` in segments. */
const SEGMENTS = /'test'(?:, '[\w.-]+')+/g;
/** Elsewhere the bare word `test` is a name, and not the folder. */
const USES_FOLDERS = /readdir|filesUnder|cpSync|(?:join|resolve)\([^)]*'test'/;
/** The ways in which a module refers to its own folder. Without a path, it may mean any file there. */
const OWN_FOLDER = [
  new RegExp(String.raw`(?:import\.meta\.dirname|__dirname)(?:,\s*${PATH})?`, 'g'),
  new RegExp(String.raw`new URL\(\s*(?:${PATH})?[^()]*import\.meta\.url`, 'g'),
  /dirname\((?:fileURLToPath\(import\.meta\.url|import\.meta\.filename|__filename)/g,
];

const isTestFile = (/** @type {string} */ path) => path.endsWith('.test.ts');
const isInTests = (/** @type {string} */ path) => path.startsWith('test/');
const digestOf = (/** @type {string} */ text) => createHash('sha256').update(text).digest('hex').slice(0, 16);

/** A path with a substitution stands for the folder before it. @param {RegExpMatchArray} match */
function pathIn({ groups: { path = '.', end } = {} }) {
  return end === '${' ? path.slice(0, path.lastIndexOf('/') + 1) : path;
}

/** Returns the paths from the project root that a file mentions. @param {string} file @param {string} text */
function pathsMentioned(file, text) {
  const folder = posix.dirname(file);
  // Programs in other languages may use any of their neighbours.
  if (/\.(sh|py|rb)$/.test(file)) return [folder];
  if (!/\.[cm]?[jt]s$/.test(file)) return [];
  const joined = text.replace(SEGMENTS, (segments) => segments.replaceAll("', '", '/'));
  const quoted = [...joined.matchAll(ANY_PATH)]
    .map(pathIn)
    .filter((path) => path !== 'test' || USES_FOLDERS.test(joined));
  const relative = [
    ...quoted.filter((path) => /^\.\.?\/.*\w\.\w+$/.test(path)),
    ...OWN_FOLDER.flatMap((pattern) => [...text.matchAll(pattern)].map(pathIn)),
  ];
  return [...quoted, ...relative.map((path) => posix.join(folder, path))].map((path) => path.replace(/\/$/, ''));
}

/**
 * Returns the files that each file of test/ and bin/ uses directly. Those of bin/ matter because they run programs of
 * test/. A file that refers to all of test/ has the entry `test`.
 * @param {Tree} tree
 */
function directUses(tree) {
  const paths = [...tree.keys()].filter((path) => isInTests(path) || path.startsWith('bin/'));
  const known = new Set([...paths, 'test']);
  /** @param {string} path */
  const filesAt = (path) => {
    const file = [path, path.replace(/\.([cm]?)js$/, '.$1ts')].find((each) => known.has(each));
    if (file !== undefined) return [file];
    return isInTests(path) ? paths.filter((each) => each.startsWith(`${path}/`)) : [];
  };
  return new Map(paths.map((file) => [file, pathsMentioned(file, tree.get(file) ?? '').flatMap(filesAt)]));
}

/** @param {readonly string[]} roots @param {(file: string) => readonly string[]} usesOf */
function reachedFrom(roots, usesOf) {
  const reached = new Set(roots);
  for (const file of reached) for (const used of usesOf(file)) reached.add(used);
  return reached;
}

/**
 * Returns, for each test file, a digest of everything that it uses. All of them use the files outside test/, the
 * configurations of Vitest with their setup files, and the files of test/ for which no user is found.
 * @param {Tree} tree @param {string} nodeVersion @returns {Record<string, string>}
 */
export function digestsOfInputs(tree, nodeVersion) {
  const paths = [...tree.keys()];
  const uses = directUses(tree);
  const usesOf = (/** @type {string} */ file) => uses.get(file) ?? [];
  const inputs = new Map(paths.filter(isTestFile).map((file) => [file, reachedFrom([file], usesOf)]));
  const used = reachedFrom([...inputs.keys()], usesOf);
  // A configuration also names test files, and reads their durations through bin/. That affects only the schedule.
  const setup = reachedFrom(
    paths.filter((path) => path.endsWith('/vitest.config.ts')),
    (file) => usesOf(file).filter((path) => isInTests(path) && !isTestFile(path)),
  );

  const lines = new Map([...tree].map(([path, text]) => [path, `${path} ${digestOf(text)}\n`]));
  const listing = (/** @type {string[]} */ files) => files.map((path) => lines.get(path)).join('');
  const isShared = (/** @type {string} */ path) => !isInTests(path) || setup.has(path) || !used.has(path);
  const shared = digestOf(nodeVersion + listing(paths.filter(isShared)));
  return Object.fromEntries(
    [...inputs].map(([file, own]) => [file, digestOf(shared + listing(own.has('test') ? paths : [...own].sort()))]),
  );
}
