/** Tests certificates that peers reject: which side reports the reason, and to whom. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { PeerServer } from '../../../src/net/grpc/peer/peer-server.js';
import { GrpcPeerTransport } from '../../../src/net/grpc/peer/peer-transport.js';
import { certificateProblemOf } from '../../../src/net/security/certificate-flaws.js';
import { createSecurity, type Security } from '../../../src/net/security/node-security.js';
import { nodeIdentity } from '../../core/cluster/some-members.js';
import { TestCa } from '../../support/certificates.js';

/** Creates a server-only certificate, as public authorities issue them. */
const FOR_SERVERS_ONLY = `-----BEGIN CERTIFICATE-----
MIIBIjCByKADAgECAgEBMAoGCCqGSM49BAMCMA0xCzAJBgNVBAMMAm4xMCAXDTIw
MDEwMTAwMDAwMFoYDzIxMjAwMTAxMDAwMDAwWjANMQswCQYDVQQDDAJuMTBZMBMG
ByqGSM49AgEGCCqGSM49AwEHA0IABFyZWmti/XcybvLuaBQ3IxP4M8teKK+zolY2
4YtOkBZ+xn/GCzOvZJcib+BlkUTzOKRP3zQcmNXa8FmoI+2OBIOjFzAVMBMGA1Ud
JQQMMAoGCCsGAQUFBwMBMAoGCCqGSM49BAMCA0kAMEYCIQCYjUrWG8sWGXvAoewD
zEC3ogU/vk4hUnsaESoEgLKTpQIhANeXe69J4YeI8dI8HTFfZ7IfxWfpnlDv10CO
j9BU7Tkq
-----END CERTIFICATE-----`;

const PROTOCOL = { protocols: ['h2'], refusal: '' };
let authority: TestCa;
beforeAll(async () => {
  authority = await TestCa.make();
});
afterAll(() => authority.remove());

test('a server-only certificate is not valid for a node, which is also a client of its peers', () => {
  expect(certificateProblemOf(FOR_SERVERS_ONLY, Date.now())).toMatch(
    /^has the wrong key usage: node certificates need both server and/,
  );
});

test('a certificate is valid from its first day to its last', async () => {
  const { cert } = await authority.sign('n1', { isNode: true, days: 1 });
  const now = Date.now();
  expect([-100, 0, 2].map((days) => certificateProblemOf(cert, now + days * 86_400_000))).toEqual([
    'is not valid yet; check the clocks',
    undefined,
    'has expired',
  ]);
});

describe('between two nodes, one of which has an expired certificate', () => {
  const lines: string[] = [];
  const node = async (name: string, days: number): Promise<Security> => {
    const files = await authority.files(name, { days });
    return createSecurity(
      { takesPlain: false, clients: files, nodes: { by: 'certificate', files, hasOwnAuthority: false } },
      {
        logger: { ...NULL_LOGGER, warn: (_, line) => void lines.push(line) },
        onRefused: () => undefined,
      },
    );
  };

  /** Returns the result of a handshake from `from` to `to`. */
  async function handshake(from: Security, to: Security): Promise<unknown> {
    const server = new PeerServer(NULL_LOGGER, undefined, to.guardNodes(PROTOCOL));
    const port = await server.listen('127.0.0.1:0');
    const transport = new GrpcPeerTransport(from.dialer);
    transport.serve({ nodeIdentity: () => nodeIdentity('n1') } as Parameters<typeof transport.serve>[0]);
    const reported = await transport.hello(`127.0.0.1:${port}`, 5_000).catch(String);
    await server.close();
    return reported;
  }

  test('both report which node, and the reason', async () => {
    const [good, old] = await Promise.all([node('n1', 50), node('n2', -1)]);
    expect(await handshake(old, good)).toMatch(/ it rejects the client certificate, which has expired$/);
    expect(lines).toEqual(['a connection was refused: the certificate of n2 has expired']);
    expect(await handshake(good, old)).toMatch(/ the TLS handshake failed: its certificate has expired$/);
    for (const one of [good, old]) one.close();
  });
});
