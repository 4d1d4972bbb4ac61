import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { measureBranches, type RecordedFile } from './branches.js';

const ROOT = join(import.meta.dirname, '../../..');
const DIST = join(ROOT, 'dist');
const FILE = 'core/store/segments/extents';

/** Records a process that asks for the page size at an offset, which takes one side of a conditional. */
function record(folder: string, offset: number): void {
  const [preload, module] = [join(ROOT, 'bin/tooling/record-coverage.mjs'), join(DIST, `${FILE}.js`)];
  const program = join(folder, 'program.mjs');
  writeFileSync(program, `(await import('${pathToFileURL(module).href}')).pageBytesAt({}, ${offset});`);
  const args = ['--import', pathToFileURL(preload).href, program, '--coverage', folder];
  expect(spawnSync(process.execPath, args, { encoding: 'utf8' }).stderr).toBe('');
}

test('the branches of processes add up, unless their file has changed', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-coverage-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const reached = async (): Promise<readonly [number, boolean]> => {
    const [only] = await measureBranches(folder, DIST, [`${FILE}.js`]);
    return only === undefined ? [NaN, false] : [only.total - only.unreached.length, only.hasChanged];
  };
  expect(await reached()).toEqual([0, false]);
  record(folder, 0);
  expect(await reached()).toEqual([1, false]);
  record(folder, 2 ** 30);
  expect(await reached()).toEqual([2, false]);

  for (const name of readdirSync(folder).filter((each) => each.endsWith('.blocks.json'))) {
    const records = JSON.parse(readFileSync(join(folder, name), 'utf8')) as readonly RecordedFile[];
    writeFileSync(join(folder, name), JSON.stringify(records.map((each) => ({ ...each, digest: 'other' }))));
  }
  expect(await reached()).toEqual([0, true]);
});
