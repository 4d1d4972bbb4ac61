import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { programName } from '../../../src/cli/hints/program.js';

let folder: string;
let program: string;

beforeAll(() => {
  folder = realpathSync(mkdtempSync(join(tmpdir(), 'dcache program-')));
  program = join(folder, 'bin/dcache');
  for (const path of ['bin', 'linked', 'other', 'node_modules/.bin'])
    mkdirSync(join(folder, path), { recursive: true });
  writeFileSync(program, '');
  writeFileSync(join(folder, 'other/dcache'), '');
  symlinkSync(program, join(folder, 'linked/dcache'));
  symlinkSync(program, join(folder, 'node_modules/.bin/dcache'));
});
afterAll(() => rmSync(folder, { recursive: true }));

const called = (...path: string[]): string => programName(program, path.map((name) => join(folder, name)).join(':'));

test('a program on the PATH is called by its name', () => {
  expect(called('nowhere', 'linked')).toBe('dcache');
});

test('one that is not, or only for npx, is called by its path', () => {
  expect(called()).toBe(`'${program}'`);
  expect(called('other', 'node_modules/.bin')).toBe(`'${program}'`);
});
