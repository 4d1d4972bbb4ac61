/** Tests `tls init` as an operator runs it: initially, again for another node, and to renew certificates. */
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, unlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { runInProcess, type CommandResult } from '../support/run-in-process.js';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'dcache-tls-init-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

const init = (...args: string[]): Promise<CommandResult> => runInProcess(['tls', 'init', ...args], { cwd: folder });

const certificate = (name: string): X509Certificate =>
  new X509Certificate(readFileSync(join(folder, 'tls', `${name}.pem`)));

test('nodes are added, and renewed with their existing hosts', async () => {
  const first = await init('n1=10.0.0.1,cache1.example.com', 'n2=10.0.0.2');
  expect(first).toMatchObject({ exitCode: 0, stderr: '' });
  expect(first.stdout).toMatch(/^tls has certificates for n1, n2, admin\./);
  expect(readdirSync(join(folder, 'tls')).length).toBe(8);
  expect(statSync(join(folder, 'tls/n1-key.pem')).mode & 0o077).toBe(0);
  const [ca, before] = [certificate('ca'), certificate('n1')];
  expect(before.verify(ca.publicKey)).toBe(true);
  for (const host of ['cache1.example.com', 'localhost']) expect(before.checkHost(host)).toBe(host);
  for (const address of ['10.0.0.1', '127.0.0.1']) expect(before.checkIP(address)).toBe(address);

  expect(await init('n3=10.0.0.3', '--client', 'shop')).toMatchObject({ exitCode: 0 });
  expect(certificate('n1').serialNumber).toBe(before.serialNumber);
  expect(certificate('shop')).toMatchObject({ subject: 'CN=shop', subjectAltName: undefined });

  expect(await init('--renew', '--days', '7')).toMatchObject({ exitCode: 0 });
  const after = certificate('n1');
  expect(after.serialNumber).not.toBe(before.serialNumber);
  expect(after.subjectAltName).toBe(before.subjectAltName);
  expect(after.subject).toBe(before.subject);
  expect(Date.parse(after.validTo)).toBeLessThan(Date.now() + 8 * 86_400_000);
  expect(certificate('ca').serialNumber).toBe(ca.serialNumber);
});

test('invalid input is refused with a remedy, and nothing is overwritten', async () => {
  expect(await init('n1=10.0.0.1:7101')).toMatchObject({
    exitCode: 2,
    stderr: expect.stringMatching(/without a port/) as string,
  });
  expect(await init('N1')).toMatchObject({
    exitCode: 2,
    stderr: expect.stringMatching(/like n1=10\.0\.0\.1/) as string,
  });
  expect(await init('--client', 'a b')).toMatchObject({
    exitCode: 2,
    stderr: expect.stringMatching(/is not a valid client/) as string,
  });
  // These names would overwrite the authority, its key, or the node's certificate.
  for (const [args, reported] of [
    [['--client', 'ca-key'], /ca-key\.pem is reserved for a key: choose another name/],
    [['n1-key=10.0.0.1'], /n1-key\.pem is reserved for a key: choose another name/],
    [['ca'], /ca\.pem is reserved for the CA: choose another name/],
    [['n1', '--client', 'n1'], /n1 is named twice: each node and client needs a unique name/],
    [['admin=10.0.0.1'], /admin is named twice: without --client, the client certificate gets that name/],
  ] as const) {
    expect(await init(...args)).toMatchObject({ exitCode: 2, stderr: expect.stringMatching(reported) as string });
  }
  expect(readdirSync(folder)).toEqual([]);
  expect(await init('n1')).toMatchObject({ exitCode: 0 });
  expect(await init('n1')).toMatchObject({
    exitCode: 2,
    stderr: expect.stringMatching(/--renew reissues it/) as string,
  });
  expect(await init()).toMatchObject({
    exitCode: 2,
    stderr: expect.stringMatching(/name a node or --client/) as string,
  });
  unlinkSync(join(folder, 'tls/ca-key.pem'));
  expect(await init('n2')).toMatchObject({
    exitCode: 2,
    stderr: expect.stringMatching(/key of the CA is missing:/) as string,
  });
});
