/** Reads the credentials that a command presents for the operator, and with which it verifies the nodes. */
import { clientDialer, type ClientCredentials, IS_IMPORT } from '../net/security/client-dialer.js';
import type { Dialer } from '../net/security/dialer.js';
import { clusterSecretIn, flagSource, passwordIn, readSecretFile } from '../net/security/secret-files.js';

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
  const { user, 'password-file': file } = flags;
  const password = file === undefined ? process.env['DCACHE_PASSWORD'] : readPassword(file);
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
  if (secret !== undefined) return { clusterSecret: clusterSecretIn(read('cluster-secret-file', secret)) };
  const files = { ca: flags['tls-ca'], cert: flags['tls-cert'], key: flags['tls-key'] };
  const given = Object.entries(files).flatMap(([name, path]) =>
    path === undefined ? [] : [[name, read(`tls-${name}`, path).toString()]],
  );
  return given.length === 0 ? flags.tls : (Object.fromEntries(given) as ClientCredentials['tls']);
}

function readPassword(path: string): string {
  return passwordIn(read('password-file', path), flagSource('password-file'));
}

function read(flag: string, path: string): Buffer {
  return readSecretFile(path, flagSource(flag));
}
