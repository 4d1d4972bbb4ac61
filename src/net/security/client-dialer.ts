/** This module defines the credentials that a client presents, and how it verifies the nodes. */
import type { ConnectionOptions } from 'node:tls';
import { DcacheError } from '../../base/errors.js';
import { deriveKey } from './cluster-secret.js';
import { IMPORT_SCHEME, PLAIN, TlsDialer, withSecret, type Dialer } from './dialer.js';

/** The PEM text or bytes of a file, not its path. */
export type Pem = string | Uint8Array;

export interface TlsOptions {
  /** The CA that signed the nodes' certificates. The default is the CAs that Node.js trusts. */
  readonly ca?: Pem | undefined;
  /** The client's certificate and key. The certificate's common name is the user. */
  readonly cert?: Pem | undefined;
  readonly key?: Pem | undefined;
  /** The name in the nodes' certificates, if it differs from the host of the endpoints. */
  readonly serverName?: string | undefined;
  /** The secret with which nodes authenticate each other. It replaces the options above and grants full access. */
  readonly clusterSecret?: string | undefined;
}

/** Marks the credentials of an import. It is a symbol, because the library has no such option. */
export const IS_IMPORT = Symbol('isImport');

export interface ClientCredentials {
  readonly [IS_IMPORT]?: boolean | undefined;
  readonly tls?: TlsOptions | boolean | undefined;
  /** The user name. It is `default` if there is a password but no name. */
  readonly user?: string | undefined;
  readonly password?: string | undefined;
}

/** Creates the dialer for a client's credentials. Throws CONFIG_INVALID if they cannot be used. */
export function clientDialer(credentials: ClientCredentials): Dialer {
  const { tls } = credentials;
  const transport = tls === undefined || tls === false ? PLAIN : new TlsDialer(tlsOptions(tls === true ? {} : tls));
  const words = [...(credentials[IS_IMPORT] === true ? [IMPORT_SCHEME] : []), ...basicLogin(credentials)];
  if (words.length === 0) return transport;
  const authorization = words.join(' ');
  return {
    connect: (options) => transport.connect(options),
    secure: (socket, host, port, protocols) => transport.secure(socket, host, port, protocols),
    get certificateProblem() {
      return transport.certificateProblem;
    },
    authorization: () => authorization,
  };
}

function basicLogin({ user, password }: ClientCredentials): readonly string[] {
  // The text after the colon is probably a password.
  if (user?.includes(':') === true)
    throw new DcacheError('CONFIG_INVALID', 'the user name contains a colon; give the password separately');
  if (password === undefined) {
    if (user === undefined) return [];
    throw new DcacheError(
      'CONFIG_INVALID',
      `the user "${user}" has no password: give both, or a certificate with that name`,
    );
  }
  return ['Basic', Buffer.from(`${user ?? 'default'}:${password}`).toString('base64')];
}

export function tlsOptions({ ca, cert, key, serverName, clusterSecret }: TlsOptions): () => ConnectionOptions {
  if (clusterSecret !== undefined) {
    const options = withSecret(deriveKey(clusterSecret.trim(), 'the cluster secret'));
    return () => options;
  }
  if ((cert === undefined) !== (key === undefined)) {
    throw new DcacheError('CONFIG_INVALID', 'a certificate and its key are required together');
  }
  const options = pemOf({ ca, cert, key, serverName });
  return () => options;
}

/** Converts the options to Node's TLS connection options. */
export function pemOf({ ca, cert, key, serverName }: TlsOptions): ConnectionOptions {
  return {
    ...(ca === undefined ? {} : { ca: bytesOf(ca) }),
    ...(cert === undefined || key === undefined ? {} : { cert: bytesOf(cert), key: bytesOf(key) }),
    ...(serverName === undefined ? {} : { servername: serverName }),
  };
}

function bytesOf(pem: Pem): Buffer {
  return typeof pem === 'string' ? Buffer.from(pem) : Buffer.from(pem.buffer, pem.byteOffset, pem.byteLength);
}
