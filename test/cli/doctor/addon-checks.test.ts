/** Tests the choice of a remedy. test/release/package.test.ts runs the remedies in real installations. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { checkAddons } from '../../../src/cli/doctor/addon-checks.js';
import { findInstallation } from '../../../src/cli/doctor/installation.js';

const require = createRequire(import.meta.url);
const withoutAddons = (): unknown => require('./missing');

test.each([
  ['clone', '.', 'src/index.ts', '.'],
  ['standalone', '.', 'package.json', '.'],
  ['standalone', 'lib/node_modules/dcache', 'package.json', 'lib/node_modules/dcache'],
  ['project', 'node_modules/dcache', 'package.json', '.'],
  ['project', 'node_modules/other/node_modules/dcache', 'package.json', '.'],
  ['other manager', 'node_modules/.pnpm/dcache/node_modules/dcache', 'pnpm-lock.yaml', '.'],
])('the kind is %s for a package in %s, given %s', (kind, root, file, directory) => {
  const top = mkdtempSync(join(tmpdir(), 'dcache-installation-'));
  onTestFinished(() => rmSync(top, { recursive: true }));
  mkdirSync(dirname(join(top, file)), { recursive: true });
  writeFileSync(join(top, file), '');
  expect(findInstallation(join(top, root))).toEqual({ kind, directory: join(top, directory) });
});

test.each(['executable', 'other manager'] as const)('only Reed-Solomon is optional, and npm repairs no %s', (kind) => {
  const findings = checkAddons({ kind, directory: '/app' }, withoutAddons);
  expect(findings.filter(({ state }) => state === 'warning').map(({ check }) => check)).toEqual(['reed-solomon']);
  expect(findings.filter(({ state }) => state === 'problem')).toHaveLength(5);
  for (const { fix } of findings) expect(fix).not.toMatch(/npm (install|rebuild)/);
});

test('a package that loads, but does not work on this platform, is not installed again', () => {
  const findings = checkAddons({ kind: 'project', directory: '/app' }, (name) =>
    name === 'koffi' ? {} : require(name),
  );
  expect(findings.filter(({ fix }) => fix?.includes('with glibc')).map(({ check }) => check)).toEqual([
    'koffi',
    'zstandard',
  ]);
});
