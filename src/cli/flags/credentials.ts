/** Defines the credentials that a command presents for the operator, and how it verifies the nodes. */
import { Flags } from '@oclif/core';
import { readFileSync } from 'node:fs';
import { DcacheError, reasonOf } from '../../base/errors.js';
import { clientDialer, type ClientCredentials } from '../../net/security/client-dialer.js';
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

export interface CredentialFlags {
  readonly tls?: boolean | undefined;
  readonly 'tls-ca'?: string | undefined;
  readonly 'tls-cert'?: string | undefined;
  readonly 'tls-key'?: string | undefined;
  readonly 'cluster-secret-file'?: string | undefined;
  readonly user?: string | undefined;
  readonly 'password-file'?: string | undefined;
}

/** Returns the credentials that the flags specify. Throws INVALID_ARGUMENT if a file cannot be read. */
export function credentialsOf(flags: CredentialFlags): ClientCredentials {
  const { user } = flags;
  const password = flags['password-file'] === undefined ? process.env['DCACHE_PASSWORD'] : passwordIn(flags);
  return { tls: tlsOf(flags), user, password: password === '' ? undefined : password };
}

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

/** Creates a dialer from the flags. Throws CONFIG_INVALID or INVALID_ARGUMENT. */
export function dialerOf(flags: CredentialFlags): Dialer {
  return clientDialer(credentialsOf(flags));
}

function tlsOf(flags: CredentialFlags): ClientCredentials['tls'] {
  const secret = flags['cluster-secret-file'];
  if (secret !== undefined) return { clusterSecret: read('cluster-secret-file', secret) };
  const files = { ca: flags['tls-ca'], cert: flags['tls-cert'], key: flags['tls-key'] };
  const given = Object.entries(files).flatMap(([name, path]) =>
    path === undefined ? [] : [[name, read(`tls-${name}`, path)]],
  );
  return given.length === 0 ? flags.tls : (Object.fromEntries(given) as ClientCredentials['tls']);
}

/** Reads the password file. A trailing newline comes from the editor and is not part of the password. */
function passwordIn(flags: CredentialFlags): string {
  return read('password-file', flags['password-file'] ?? '').replace(/\r?\n$/, '');
}

function read(flag: string, path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    const reason = reasonOf(error);
    throw new DcacheError('INVALID_ARGUMENT', `--${flag} cannot be read: ${reason}`, { cause: error });
  }
}
