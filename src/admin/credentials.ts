/** Reads the credentials that a command presents for the operator, and with which it verifies the nodes. */
import { readFileSync } from 'node:fs';
import { DcacheError, reasonOf } from '../base/errors.js';
import { clientDialer, type ClientCredentials, IS_IMPORT } from '../net/security/client-dialer.js';
import type { Dialer } from '../net/security/dialer.js';

export interface CredentialFlags {
  readonly tls?: boolean | undefined;
  readonly 'tls-ca'?: string | undefined;
  readonly 'tls-cert'?: string | undefined;
  readonly 'tls-key'?: string | undefined;
  readonly 'cluster-secret-file'?: string | undefined;
  readonly user?: string | undefined;
  readonly 'password-file'?: string | undefined;
  /** Set by a command that has reserved the cluster for its import (I195). It is no flag. */
  readonly isImport?: boolean | undefined;
}

/** Returns the credentials that the flags specify. Throws INVALID_ARGUMENT if a file cannot be read. */
export function credentialsOf(flags: CredentialFlags): ClientCredentials {
  const { user } = flags;
  const password = flags['password-file'] === undefined ? process.env['DCACHE_PASSWORD'] : passwordIn(flags);
  return {
    tls: tlsOf(flags),
    user,
    password: password === '' ? undefined : password,
    ...(flags.isImport === true && { [IS_IMPORT]: true }),
  };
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
