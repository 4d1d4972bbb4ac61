/** What a client shows of itself, and asks of the nodes. */
import type { ConnectionOptions } from 'node:tls';
import { DcacheError } from '../base/errors.js';
import { keyOfSecret } from './cluster-secret.js';
import { PLAIN, TlsDialer, withSecret, type Dialer } from './dialer.js';

/** PEM: the text or the bytes of a file, not its path. */
export type Pem = string | Uint8Array;

export interface TlsOptions {
  /** Authority that has signed the certificates of the nodes; those that Node.js trusts if left out. */
  readonly ca?: Pem | undefined;
  /** The client's own certificate and its key. Its common name is the user. */
  readonly cert?: Pem | undefined;
  readonly key?: Pem | undefined;
  /** The name that the certificates of the nodes have, where it is not the host of the endpoints. */
  readonly serverName?: string | undefined;
  /** The secret by which nodes know one another, in the place of all this: whoever has it may do everything. */
  readonly clusterSecret?: string | undefined;
}

export interface ClientCredentials {
  readonly tls?: TlsOptions | boolean | undefined;
  /** `default` if there is a password and no name. */
  readonly user?: string | undefined;
  readonly password?: string | undefined;
}

/** Throws CONFIG_INVALID. */
export function clientDialer({ tls, user, password }: ClientCredentials): Dialer {
  const safe = tls === undefined || tls === false ? PLAIN : new TlsDialer(tlsOptions(tls === true ? {} : tls));
  if (password === undefined) {
    if (user === undefined) return safe;
    throw new DcacheError(
      'CONFIG_INVALID',
      `the user "${user}" has no password: give both, or a certificate with that name`,
    );
  }
  const name = user ?? 'default';
  if (name.includes(':')) throw new DcacheError('CONFIG_INVALID', `the user name "${name}" contains a colon`);
  const word = Buffer.from(`${name}:${password}`).toString('base64');
  return {
    connect: (options) => safe.connect(options),
    secure: (socket, host, port, protocols) => safe.secure(socket, host, port, protocols),
    get flaw() {
      return safe.flaw;
    },
    callHeaders: { authorization: `Basic ${word}` },
  };
}

function tlsOptions({ ca, cert, key, serverName, clusterSecret }: TlsOptions): () => ConnectionOptions {
  if (clusterSecret !== undefined) {
    const options = withSecret(keyOfSecret(clusterSecret.trim(), 'the cluster secret'));
    return () => options;
  }
  if ((cert === undefined) !== (key === undefined)) {
    throw new DcacheError('CONFIG_INVALID', 'a certificate and its key are required together');
  }
  const options = pemOf({ ca, cert, key, serverName });
  return () => options;
}

/** As Node has it. */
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
