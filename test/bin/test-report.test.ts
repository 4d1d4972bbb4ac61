/** Runs a small suite in Vitest, so that the report is tested with the results that Vitest really gives. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { ROOT } from '../../bin/tooling/files.mjs';
import { type FileResult, rerunCommands, summarize, unexplainedSkips } from '../../bin/tooling/test-report.mjs';
import { needs } from '../support/requirements.js';

const SUITE = `
  test('passes', ${JSON.stringify(needs('air', true))}, () => {});
  describe('a suite', ${JSON.stringify(needs('a tool', false))}, () => test('is skipped', () => {}));
  test.each([1])('case %i', ${JSON.stringify(needs('a tool', false))}, () => {});
  test('skips itself', ({ skip }) => skip('does not apply'));
  test.skip('has no reason', () => {});
  describe("a user's", () => test('f(x) fails', () => expect(1).toBe(2)));
`;

let results: FileResult[];

beforeAll(() => {
  const cwd = mkdtempSync(join(tmpdir(), 'dcache-test-'));
  try {
    writeFileSync(join(cwd, 'a.test.js'), SUITE);
    const reporter = `--reporter=${join(ROOT, 'bin/tooling/results-reporter.mjs')}`;
    const args = [join(ROOT, 'node_modules/vitest/vitest.mjs'), 'run', '--globals', reporter];
    spawnSync(process.execPath, args, { cwd, env: { TEST_RESULTS: 'results.json' }, stdio: 'inherit' });
    results = JSON.parse(readFileSync(join(cwd, 'results.json'), 'utf8')) as FileResult[];
  } finally {
    rmSync(cwd, { recursive: true });
  }
});

test('the summary lists skipped tests under their reasons', () => {
  expect(summarize(results).split('\n')).toEqual([
    'Skipped (does not apply):',
    '  a.test.js: skips itself',
    'Skipped (needs a tool):',
    '  a.test.js: a suite is skipped',
    '  a.test.js: case 1',
    'Tests: 1 passed, 1 failed, 3 skipped, 1 not run.',
  ]);
});

test('many skipped tests of a file are counted', () => {
  expect(summarize([...results, ...results])).toContain('Skipped (needs a tool):\n  a.test.js: 4 tests\n');
});

test('a skip without a reason is found', () => {
  expect(unexplainedSkips(results)).toEqual(['a.test.js: has no reason']);
});

test('a failed test gets a command that repeats it', () => {
  expect(rerunCommands(results, 'run')).toEqual([String.raw`run a.test.js -t 'a user'\''s f\(x\) fails'`]);
});
