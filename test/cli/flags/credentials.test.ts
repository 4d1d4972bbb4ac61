/** Tests which credentials a command presents, and the errors that it reports for unusable ones. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { credentialsOf } from '../../../src/admin/credentials.js';
import { runLocalCluster } from '../../../src/cli/nodes/local-cluster.js';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'dcache-credentials-'));
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true });
});

test('a password is the content of its file, without a trailing line break', () => {
  const file = join(folder, 'password');
  writeFileSync(file, ' with spaces \r\n');
  expect(credentialsOf({ user: 'shop', 'password-file': file })).toMatchObject({ password: ' with spaces ' });
  expect(() => credentialsOf({ 'password-file': join(folder, 'none') })).toThrow(/^--password-file cannot be read/);
});

test('a local cluster is not started if its readiness could not be checked', async () => {
  vi.stubEnv('DCACHE_USER', 'root');
  vi.stubEnv('DCACHE_PASSWORD', '');
  const options = {
    mode: 'raft',
    nodes: 3,
    k: undefined,
    m: undefined,
    basePort: 7_100,
    dataDir: folder,
    logLevel: 'info',
    print: () => undefined,
  };
  await expect(runLocalCluster(options)).rejects.toMatchObject({ code: 'CONFIG_INVALID' });
});
