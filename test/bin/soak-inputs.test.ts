import { expect, test } from 'vitest';
import { digestsOfInputs } from '../../bin/tooling/soak-inputs.mjs';
import { readCode } from '../../bin/tooling/soak.mjs';

type Tree = ReadonlyMap<string, string>;

/** Returns the test files whose digests change when these files are edited or added. */
function dueAfter(tree: Tree, ...edited: string[]): string[] {
  const changed = new Map([...tree, ...edited.map((path) => [path, `${tree.get(path) ?? ''}\n`] as const)]);
  const [before, after] = [digestsOfInputs(tree, 'v20'), digestsOfInputs(changed, 'v20')];
  return Object.keys(after).filter((file) => before[file] !== after[file]);
}

const USER = 'test/a/user.test.ts';
const OTHER = 'test/b/other.test.ts';
const TREE: Tree = new Map([
  ['bin/run.mjs', "bundle('test/tool/main.ts'); import './plan.mjs';"],
  ['bin/plan.mjs', "import '../test/suites.mjs';"],
  ['src/product.ts', ''],
  ['test/a/data/one.json', ''],
  ['test/a/helper.ts', "import { deep } from '../support/deep.js';"],
  ['test/a/program.mjs', ''],
  ['test/a/script.sh', ''],
  [USER, ''],
  [OTHER, ''],
  ['test/setup.ts', ''],
  ['test/suites.mjs', ''],
  ['test/support/deep.ts', "import '../a/helper.js';"],
  ['test/tool/main.ts', ''],
  ['test/vitest.config.ts', `import '../bin/plan.mjs'; setupFiles: ['test/setup.ts'], isolated: ['${OTHER}']`],
  // This file makes the others used, since a file without a known user counts for all tests.
  [
    'test/z/rest.test.ts',
    "['test/a/data', 'test/a/helper.ts', 'test/a/program.mjs', 'test/a/script.sh', 'bin/run.mjs']",
  ],
]);
const REST = 'test/z/rest.test.ts';

test('a change to one test makes only that test due', () => {
  expect(dueAfter(TREE, OTHER)).toEqual([OTHER]);
  expect(dueAfter(TREE, 'test/b/new.test.ts')).toEqual(['test/b/new.test.ts']);
});

test.each([
  ["import { help } from './helper.js';", 'test/support/deep.ts'],
  ["await import('./helper.js');", 'test/a/helper.ts'],
  ["new URL('program.mjs', import.meta.url)", 'test/a/program.mjs'],
  ['new URL(name, import.meta.url)', 'test/a/program.mjs'],
  ["join(\n  import.meta.dirname,\n  'program.mjs')", 'test/a/program.mjs'],
  ['join(import.meta.dirname, name)', 'test/a/program.mjs'],
  ['dirname(fileURLToPath(import.meta.url))', 'test/a/program.mjs'],
  ["readdirSync(join(import.meta.dirname, 'data'))", 'test/a/data/added.json'],
  ['join(ROOT, `test/a/data/${name}.json`)', 'test/a/data/one.json'],
  ["spawn(join(ROOT, 'bin/run.mjs'))", 'test/tool/main.ts'],
  ["spawn('test/a/script.sh')", 'test/a/program.mjs'],
  ["join('test', 'a', 'data')", 'test/a/data/one.json'],
  ["join(ROOT, 'test', name)", 'test/tool/main.ts'],
  ["filesUnder('test')", 'test/tool/main.ts'],
])('a test with %j uses %s', (text, used) => {
  expect(dueAfter(new Map([...TREE, [USER, text]]), used)).toEqual([USER, REST]);
});

test('a test does not use the neighbours of a file that it names', () => {
  const tree = new Map([...TREE, [USER, "join(import.meta.dirname, 'program.mjs')"]]);
  expect(dueAfter(tree, 'test/a/data/one.json')).toEqual([REST]);
});

test.each(['src/product.ts', 'bin/run.mjs', 'test/vitest.config.ts', 'test/setup.ts', 'test/b/no-known-user.json'])(
  'a change to %s makes every test due',
  (path) => expect(dueAfter(TREE, path)).toEqual([USER, OTHER, REST]),
);

test('so does another version of Node, but not the schedule', () => {
  expect(digestsOfInputs(TREE, 'v22')[OTHER]).not.toBe(digestsOfInputs(TREE, 'v20')[OTHER]);
  expect(dueAfter(TREE, 'test/suites.mjs')).toEqual([REST]);
});

test('in this repository, edits of a few tests and a fixture leave nearly all files alone', () => {
  const edited = ['test/process/tls.test.ts', 'test/core/raft/log.test.ts', 'test/process/stall-snapshot.cjs'];
  const due = dueAfter(readCode(), ...edited, 'test/durations.json');
  expect(due).toEqual(expect.arrayContaining([...edited.slice(0, 2), 'test/process/snapshots.test.ts']));
  expect(due.length).toBeLessThan(20);
});
