/**
 * Tests the developer programs that run as one bundled file, and may therefore miss files that lie next to their
 * sources.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, test } from 'vitest';

const ROOT = join(import.meta.dirname, '../..');

test.each(['fuzz', 'simulate', 'nemesis', 'mutants', 'mutate'])('npm run %s starts, and describes itself', (name) => {
  const { status, stdout, stderr } = spawnSync(process.execPath, [`bin/${name}.mjs`, '--help'], {
    cwd: ROOT,
    encoding: 'utf8',
  });
  expect(stderr).toBe('');
  expect(stdout).toContain(`npm run ${name} -- [flags]`);
  expect(status).toBe(0);
});

test('npm run mutants refuses an unknown name beside a known one', () => {
  const args = ['bin/mutants.mjs', '--only', 'read-without-quorum,no-such-bug'];
  const { status, stderr } = spawnSync(process.execPath, args, { cwd: ROOT, encoding: 'utf8' });
  expect(stderr).toContain('not "no-such-bug"');
  expect(status).toBe(2);
});
