/** Defines the flags for an operator's credentials. */
import { Flags } from '@oclif/core';
import { dialerOf } from '../../admin/credentials.js';
import type { Dialer } from '../../net/security/dialer.js';

/**
 * These flags use the same environment variables as a node, so commands on a node's machine get the node's credentials.
 */
export const credentialFlags = {
  tls: Flags.boolean({ description: 'connect with TLS; implied by the other TLS flags', env: 'DCACHE_TLS' }),
  'tls-ca': Flags.string({
    description: 'CA that signed the certificates of the nodes',
    env: 'DCACHE_TLS_CA',
    helpValue: 'FILE',
  }),
  'tls-cert': Flags.string({ description: 'client certificate', env: 'DCACHE_TLS_CERT', helpValue: 'FILE' }),
  'tls-key': Flags.string({
    description: 'private key of the client certificate',
    env: 'DCACHE_TLS_KEY',
    helpValue: 'FILE',
  }),
  'cluster-secret-file': Flags.string({
    description: 'cluster secret, instead of a certificate',
    env: 'DCACHE_CLUSTER_SECRET_FILE',
    helpValue: 'FILE',
  }),
  user: Flags.string({ description: 'user name, if the cluster requires authentication', env: 'DCACHE_USER' }),
  'password-file': Flags.string({
    description: "file with the user's password; alternatively set DCACHE_PASSWORD",
    env: 'DCACHE_PASSWORD_FILE',
    helpValue: 'FILE',
  }),
};

/**
 * Creates a dialer from the environment, for a command that lacks these flags and starts its nodes with that
 * environment. Throws CONFIG_INVALID or INVALID_ARGUMENT.
 * @param secretFile The cluster secret that the nodes get as a flag, if any.
 */
export function dialerOfEnvironment(secretFile?: string): Dialer {
  const given = Object.entries(credentialFlags).map(([name, { env = '' }]) => [name, process.env[env]]);
  const { tls, ...others } = Object.fromEntries(given) as Readonly<Record<string, string | undefined>>;
  return dialerOf({
    ...others,
    tls: tls === 'true',
    'cluster-secret-file': secretFile ?? others['cluster-secret-file'],
  });
}
