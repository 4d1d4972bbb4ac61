import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { resolveDataDir } from '../../../src/node/config/data-dir.js';

test.each([
  ['~/dcache-data', '/home/ann/dcache-data'],
  ['~', '/home/ann'],
  ['$HOME/data', '/home/ann/data'],
  ['${HOME}/data', '/home/ann/data'],
  ['/var/lib/dcache', '/var/lib/dcache'],
  ['data~1/of$5', 'data~1/of$5'],
])('%s is %s', (path, folder) => {
  expect(resolveDataDir(path, '/home/ann')).toBe(folder);
});

test.each(['~bob/data', '$DATA/n1', '/srv/${NODE}'])(
  '%s is refused, because it would create a misleading directory',
  (path) => {
    expect(() => resolveDataDir(path, '/home/ann')).toThrow('only a leading ~ or $HOME is expanded');
  },
);

test('data that an earlier release wrote to a directory named ~ is found there', () => {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-home-'));
  const before = process.cwd();
  try {
    process.chdir(folder);
    mkdirSync('~/data', { recursive: true });
    expect(resolveDataDir('~/data', '/home/ann')).toBe(join(process.cwd(), '~/data'));
  } finally {
    process.chdir(before);
    rmSync(folder, { recursive: true });
  }
});
