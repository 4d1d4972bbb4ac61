import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { credentialsOf } from '../../../src/admin/credentials.js';
import { readPasswordFile } from '../../../src/cli/users/new-password.js';
import { flagSource, readSecretFile } from '../../../src/net/security/secret-files.js';

test.each([
  ['without a line break', Buffer.from('chérry')],
  ['with a byte-order mark', Buffer.from('\uFEFFchérry\r\n')],
  ['in UTF-16', Buffer.from('\uFEFFchérry\r\n', 'utf16le')],
])('a file %s sets the password with which it logs in', async (_, content) => {
  const folder = mkdtempSync(join(tmpdir(), 'dcache-secret-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'password');
  writeFileSync(file, content);
  expect([await readPasswordFile(file), credentialsOf({ 'password-file': file }).password]).toEqual([
    'chérry',
    'chérry',
  ]);
});

test.each(['-----BEGIN PRIVATE KEY-----\nMC4C', 'ab'.repeat(32)])('%j in place of a path is not repeated', (text) => {
  expect(() => readSecretFile(text, flagSource('tls-key'))).toThrow(
    /^--tls-key cannot be read: give the path[a-z ,]+$/,
  );
});
