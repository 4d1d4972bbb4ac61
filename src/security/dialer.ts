/** How this process makes connections: plain, or in TLS with what it has to show. */
import { isIP, connect as connectPlain, type Socket, type TcpNetConnectOpts } from 'node:net';
import { connect as connectTls, type ConnectionOptions } from 'node:tls';
import { flawOf, whyNotTrusted } from './certificate-flaws.js';
import { SECRET_NAME } from './cluster-secret.js';

/** Every client has one of them. Left alone, two ends that run Node.js take one that costs either 4 ms of a processor. */
export const FAST_CURVES = 'X25519:P-256';

export interface Dialer {
  /** A connection that is being made. What is written to it waits until it is safe. */
  connect(options: TcpNetConnectOpts): Socket;
  /** Over a connection that stands; rejects when the other end is not who it should be. @param host by which it was found */
  secure(socket: Socket, host: string, port: number, protocols: readonly string[]): Promise<Socket>;
  /** Why others may refuse the certificate that is shown to them, if that can be told here. */
  readonly flaw?: string | undefined;
  /** To be sent with each call of gRPC. */
  readonly callHeaders?: Readonly<Record<string, string>>;
}

export const PLAIN: Dialer = {
  connect: (options) => connectPlain(options),
  secure: (socket) => Promise.resolve(socket),
};

export class TlsDialer implements Dialer {
  private readonly options: () => ConnectionOptions;
  private readonly mayTryPlain: boolean;
  private readonly triesTlsFirst: () => boolean;
  /** By host:port, what was found to work there, or is to be tried next. Only while plain connections are taken as well. */
  private readonly found = new Map<string, 'plain' | 'tls'>();

  /**
   * @param options asked for each connection: certificates change.
   * @param triesTlsFirst left out: TLS or nothing. Else the other end may still speak plain or already TLS, and this is what to try first.
   */
  constructor(options: () => ConnectionOptions, triesTlsFirst?: () => boolean) {
    this.options = options;
    this.mayTryPlain = triesTlsFirst !== undefined;
    this.triesTlsFirst = triesTlsFirst ?? (() => true);
  }

  get flaw(): string | undefined {
    const { cert } = this.options();
    const pem = [cert].flat()[0];
    return pem === undefined ? undefined : flawOf(pem, Date.now());
  }

  connect(options: TcpNetConnectOpts): Socket {
    const { host = 'localhost', port } = options;
    const place = `${host}:${port}`;
    if (!this.usesTls(place)) return this.watched(connectPlain(options), place);
    const socket = connectTls({ ...options, ...this.optionsFor(host) });
    let stands = false;
    socket.once('connect', () => (stands = true));
    this.watchHandshake(socket, place, () => stands);
    return socket;
  }

  secure(socket: Socket, host: string, port: number, protocols: readonly string[]): Promise<Socket> {
    const place = `${host}:${port}`;
    if (!this.usesTls(place)) return Promise.resolve(this.watched(socket, place));
    const secured = connectTls({ socket, ...this.optionsFor(host), ALPNProtocols: [...protocols] });
    this.watchHandshake(secured, place, () => true);
    return new Promise((resolve, reject) => {
      secured.once('secureConnect', () => resolve(secured));
      secured.once('error', (error: Error) => {
        const why = whyNotTrusted(error);
        reject(why === undefined ? error : new Error(`its certificate ${why}`, { cause: error }));
      });
      secured.once('close', () => reject(new Error(`${place} closed the connection during the TLS handshake`)));
    });
  }

  private optionsFor(host: string): ConnectionOptions {
    // TLS has no way to ask for an address by name; certificates are checked for it all the same.
    return { host, ecdhCurve: FAST_CURVES, ...(isIP(host) > 0 ? {} : { servername: host }), ...this.options() };
  }

  private usesTls(place: string): boolean {
    return !this.mayTryPlain || (this.found.get(place) ?? (this.triesTlsFirst() ? 'tls' : 'plain')) === 'tls';
  }

  private watchHandshake(socket: Socket, place: string, stands: () => boolean): void {
    if (!this.mayTryPlain) return;
    let isSafe = false;
    socket.once('secureConnect', () => {
      isSafe = true;
      this.found.set(place, 'tls');
    });
    socket.once('close', () => {
      if (!isSafe && stands()) this.found.set(place, 'plain');
    });
  }

  /** Whoever wants TLS ends a plain connection without a word. */
  private watched(socket: Socket, place: string): Socket {
    const wasConnecting = socket.connecting;
    let stands = !wasConnecting;
    if (wasConnecting) socket.once('connect', () => (stands = true));
    socket.once('close', () => {
      if (stands && socket.bytesRead === 0) this.found.set(place, 'tls');
    });
    return socket;
  }
}

/** The key of the nodes instead of certificates, at both ends. */
export function withSecret(secret: Buffer): ConnectionOptions {
  return {
    ciphers: 'TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256',
    minVersion: 'TLSv1.3',
    pskCallback: () => ({ psk: secret, identity: SECRET_NAME }),
    // No certificate is shown where both ends know the key; where one is, the key was not taken.
    checkServerIdentity: () => new Error('it does not know the cluster secret'),
  };
}
