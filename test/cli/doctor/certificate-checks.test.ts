/** Tests the certificate checks of `dcache doctor`. */
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Server } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { checkCertificate, checkOwnCertificate, fetchCertificate } from '../../../src/cli/doctor/certificate-checks.js';
import type { Finding } from '../../../src/cli/doctor/finding.js';
import { TestCa, type CertificateOptions } from '../../support/certificates.js';

let authority: TestCa;
const servers: Server[] = [];

beforeAll(async () => {
  authority = await TestCa.make();
});
afterEach(() => {
  for (const server of servers.splice(0)) server.close();
});
afterAll(() => authority.remove());

async function listening(server: Server): Promise<string> {
  servers.push(server.listen(0, '127.0.0.1'));
  await once(server, 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Checks a node that presents this certificate, as a client that trusts that authority. */
async function found(wanted: CertificateOptions, trusted = authority): Promise<Finding> {
  const { cert, key } = await authority.sign('n1', { hosts: ['127.0.0.1'], isNode: true, ...wanted });
  const address = await listening(createTlsServer({ cert, key }));
  const shown = await fetchCertificate(address, { ca: trusted.caText }, 10_000);
  if (shown === undefined) throw new Error('the node shows nothing');
  return checkCertificate('n1', '127.0.0.1', shown, Date.now());
}

describe('the certificate of a node', () => {
  test('that is valid for seven more weeks passes', async () => {
    expect(await found({})).toMatchObject({ check: 'certificate of n1', state: 'ok', message: 'valid for 49 days' });
  });

  test.each([
    ['ends soon', { days: 5 }, 'warning', /valid for 4 days/],
    ['has ended', { days: -2 }, 'problem', /expired on/],
    ['is for other hosts', { hosts: ['cache.example.com'] }, 'problem', /not valid for 127.0.0.1.*cache.example.com/],
  ])('that %s is reported with the remedy', async (_, wanted, state, message) => {
    const finding = await found(wanted);
    expect(finding).toMatchObject({ state, message: expect.stringMatching(message) as string });
    expect(finding.fix).toMatch(/tls init --renew/);
  });

  test('of another CA is not trusted', async () => {
    const other = await TestCa.make();
    expect(await found({}, other)).toMatchObject({
      state: 'problem',
      message: expect.stringMatching(/not trusted/) as string,
    });
    other.remove();
  });

  test('is not required without TLS', async () => {
    const address = await listening(createServer((socket) => socket.destroy()));
    expect(await fetchCertificate(address, {}, 10_000)).toBeUndefined();
  });
});

test("the user's own certificate is reported by its name", async () => {
  const { cert } = await authority.sign('shop');
  expect(new X509Certificate(cert).subject).toBe('CN=shop');
  expect(checkOwnCertificate(cert, Date.now())).toMatchObject({ state: 'ok', message: 'CN=shop: valid for 49 days' });
});
