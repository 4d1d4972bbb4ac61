import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { installedTool, runCaptured } from '../../bin/tooling/run.mjs';
import type { FileResult } from '../../bin/tooling/test-report.mjs';

const NEVER = Number.MAX_SAFE_INTEGER;

test.each([
  ['ends after one test if its time is up', '0:0', 'a', 'passed', 1],
  ['also ends after a test that fails', '1:0', 'b', 'failed', 2],
  ['does not cut a suite with shared state', '2:0', 'start c d stop', 'passed passed skipped', 5],
  ['does not begin within such a suite', `3:${NEVER}`, 'start c d stop f', 'passed passed skipped passed', undefined],
  ['runs no hooks of earlier suites', '5:0', 'f', 'passed', undefined],
])('a slice %s', async (_, slice, ran, states, nextTest) => {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-slices-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const resultsFile = join(folder, 'results.json');
  await runCaptured(
    installedTool('vitest/vitest.mjs', 'run', '--config', 'test/bin/fixtures/sliced.config.ts', '--root', '.'),
    { env: { ...process.env, TEST_SLICE: slice, TEST_RESULTS: resultsFile } },
  );
  const [result] = JSON.parse(readFileSync(resultsFile, 'utf8')) as FileResult[];
  expect(readFileSync(`${resultsFile}.ran`, 'utf8').trim()).toBe(ran);
  expect(result?.tests.map(({ state }) => state).join(' ')).toBe(states);
  expect(result?.nextTest).toBe(nextTest);
});
