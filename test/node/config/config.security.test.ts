/** Tests the security configuration that a node derives from its options. */
import { expect, test } from 'vitest';
import { resolveConfig } from '../../../src/node/config/config.js';
import type { NodeOptions } from '../../../src/node/config/node-options.js';

const OWN = { tlsCert: 'n1.pem', tlsKey: 'n1-key.pem' };
const FILES = { cert: 'n1.pem', key: 'n1-key.pem', ca: 'ca.pem' };
const securityOf = (options: NodeOptions) => resolveConfig(options, 1).security;

test('nothing is protected by default', () => {
  expect(securityOf({})).toBeUndefined();
  expect(securityOf({ ...OWN, tlsCa: 'ca.pem', tlsMode: 'off' })).toBeUndefined();
});

test('certificates apply to clients and nodes, unless nodes have their own or a secret', () => {
  const both = { by: 'certificate', files: FILES, hasOwnAuthority: false };
  expect(securityOf({ ...OWN, tlsCa: 'ca.pem' })).toEqual({ takesPlain: false, clients: FILES, nodes: both });
  const nodeTls = { nodeTlsCert: 'n1.pem', nodeTlsKey: 'n1-key.pem', nodeTlsCa: 'ca.pem' };
  expect(securityOf(nodeTls)).toEqual({
    takesPlain: false,
    clients: undefined,
    nodes: { ...both, hasOwnAuthority: true },
  });
  expect(securityOf({ clusterSecretFile: 'secret', tlsMode: 'Prefer' })).toEqual({
    takesPlain: true,
    clients: undefined,
    nodes: { by: 'secret', file: 'secret' },
  });
});

test.each<[NodeOptions, RegExp]>([
  [{ tlsCert: 'n1.pem' }, /--tls-cert and --tls-key are required together/],
  [OWN, /authenticate each other.*--tls-ca.*--cluster-secret-file/],
  [{ nodeTlsCert: 'a', nodeTlsKey: 'b' }, /--node-tls-ca/],
  [{ tlsMode: 'require' }, /--cluster-secret-file, or --tls-cert/],
  [{ tlsMode: 'on' }, /off, prefer or require/],
  [{ clusterSecretFile: 'secret', nodeTlsCert: 'a', nodeTlsKey: 'b' }, /are mutually exclusive/],
])('%j is refused with a remedy', (options, message) => {
  expect(() => resolveConfig(options, 1)).toThrow(
    expect.objectContaining({ code: 'CONFIG_INVALID', message: expect.stringMatching(message) as string }),
  );
});
