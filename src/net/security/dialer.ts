/** This module opens this process's outgoing connections, either in plain text or over TLS with its credentials. */
import { isIP, connect as connectPlain, type Socket, type TcpNetConnectOpts } from 'node:net';
import { connect as connectTls, type ConnectionOptions } from 'node:tls';
import { certificateProblemOf, untrustedReason } from './certificate-flaws.js';
import { PSK_IDENTITY } from './cluster-secret.js';

/**
 * The key exchange curves, one of which every client supports. By default, two Node.js peers choose one that costs each
 * of them 4 ms of CPU time.
 */
export const FAST_CURVES = 'X25519:P-256';

export interface Dialer {
  /** Returns a socket that is connecting. Writes to it are held until the connection is secured. */
  connect(options: TcpNetConnectOpts): Socket;
  /**
   * Secures an established connection. Rejects if the peer fails verification.
   * @param host The host name by which the peer was reached.
   */
  secure(socket: Socket, host: string, port: number, protocols: readonly string[]): Promise<Socket>;
  /** The reason why peers may refuse this side's certificate, if it can be determined locally. */
  readonly certificateProblem?: string | undefined;
  /** Returns the authorization header of each call and link. It is a function, so that nothing can print its result. */
  readonly authorization?: (() => string) | undefined;
  /** Whether the handshake of a Cluster call may take its whole timeout, because no other node is left to try. */
  readonly isLastResort?: boolean;
}

export function asLastResort(dialer: Dialer): Dialer {
  return {
    connect: (options) => dialer.connect(options),
    secure: (socket, host, port, protocols) => dialer.secure(socket, host, port, protocols),
    certificateProblem: dialer.certificateProblem,
    authorization: dialer.authorization,
    isLastResort: true,
  };
}

export const PLAIN: Dialer = {
  connect: (options) => connectPlain(options),
  secure: (socket) => Promise.resolve(socket),
};

export class TlsDialer implements Dialer {
  private readonly options: () => ConnectionOptions;
  private readonly mayTryPlain: boolean;
  /**
   * The transport that is known to work, or is to be tried next, by host:port. Used only while plain connections are
   * also allowed.
   */
  private readonly found = new Map<string, 'plain' | 'tls'>();

  /**
   * @param options Called for each connection, because certificates change.
   * @param mayTryPlain Whether the peer may speak plain text instead of TLS, which is tried first.
   */
  constructor(options: () => ConnectionOptions, mayTryPlain = false) {
    this.options = options;
    this.mayTryPlain = mayTryPlain;
  }

  get certificateProblem(): string | undefined {
    const { cert } = this.options();
    const pem = [cert].flat()[0];
    return pem === undefined ? undefined : certificateProblemOf(pem, Date.now());
  }

  connect(options: TcpNetConnectOpts): Socket {
    const { host = 'localhost', port } = options;
    const address = `${host}:${port}`;
    if (!this.usesTls(address)) return this.watched(connectPlain(options), address);
    const socket = connectTls({ ...options, ...this.optionsFor(host) });
    let isAlive = false;
    socket.once('connect', () => (isAlive = true));
    this.watchHandshake(socket, address, () => isAlive);
    return socket;
  }

  secure(socket: Socket, host: string, port: number, protocols: readonly string[]): Promise<Socket> {
    const address = `${host}:${port}`;
    if (!this.usesTls(address)) return Promise.resolve(this.watched(socket, address));
    const secured = connectTls({ socket, ...this.optionsFor(host), ALPNProtocols: [...protocols] });
    this.watchHandshake(secured, address, () => true);
    return new Promise((resolve, reject) => {
      secured.once('secureConnect', () => resolve(secured));
      secured.once('error', (error: Error) => {
        const reason = untrustedReason(error);
        reject(reason === undefined ? error : new Error(`its certificate ${reason}`, { cause: error }));
      });
      secured.once('close', () => reject(new Error(`${address} closed the connection during the TLS handshake`)));
    });
  }

  private optionsFor(host: string): ConnectionOptions {
    // SNI cannot carry an IP address, but certificates are still checked against it.
    return { host, ecdhCurve: FAST_CURVES, ...(isIP(host) > 0 ? {} : { servername: host }), ...this.options() };
  }

  private usesTls(address: string): boolean {
    return !this.mayTryPlain || this.found.get(address) !== 'plain';
  }

  private watchHandshake(socket: Socket, address: string, isAlive: () => boolean): void {
    if (!this.mayTryPlain) return;
    let isSecured = false;
    socket.once('secureConnect', () => {
      isSecured = true;
      this.found.set(address, 'tls');
    });
    socket.once('close', () => {
      if (!isSecured && isAlive()) this.found.set(address, 'plain');
    });
  }

  /** A server that requires TLS closes a plain connection without sending anything. */
  private watched(socket: Socket, address: string): Socket {
    const wasConnecting = socket.connecting;
    let isAlive = !wasConnecting;
    if (wasConnecting) socket.once('connect', () => (isAlive = true));
    socket.once('close', () => {
      if (isAlive && socket.bytesRead === 0) this.found.set(address, 'tls');
    });
    return socket;
  }
}

/** Returns the TLS options that use the cluster's pre-shared key instead of certificates at both ends. */
export function withSecret(secret: Buffer): ConnectionOptions {
  return {
    ciphers: 'TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256',
    minVersion: 'TLSv1.3',
    pskCallback: () => ({ psk: secret, identity: PSK_IDENTITY }),
    // A handshake with the pre-shared key has no certificate, so a certificate means that the key was rejected.
    checkServerIdentity: () => new Error('it does not know the cluster secret'),
  };
}

/** Precedes the credentials of an import, if it has any, in the authorization header, which every protocol carries (I195). */
export const IMPORT_SCHEME = 'Import';
