/**
 * This module decides who may connect to a port, and establishes their identity. Plain and TLS connections share a port
 * and are distinguished by their first byte, so a cluster can switch from one to the other node by node.
 *
 * By the time the port receives a connection, any certificate or knowledge of the cluster secret has been verified.
 */
import { constants } from 'node:crypto';
import { Socket } from 'node:net';
import {
  createServer,
  type DetailedPeerCertificate,
  type SecureContextOptions,
  type Server,
  type TLSSocket,
} from 'node:tls';
import { unmapped } from '../../base/address.js';
import type { Logger } from '../../base/log.js';
import { UNRESTRICTED_IDENTITY, UNAUTHENTICATED_IDENTITY, type Identity } from '../../service/access.js';
import { untrustedReason } from './certificate-flaws.js';
import { PSK_IDENTITY } from './cluster-secret.js';
import { FAST_CURVES } from './dialer.js';

/** The identity of a peer that has proven to be a node. */
const NODE: Identity = { node: 'proven', certificateName: undefined };

export type OnConnection = (socket: Socket, identity: Identity) => void;

export interface PortGuard {
  /** Returns the handler for newly accepted sockets. */
  watch(onConnection: OnConnection): (socket: Socket) => void;
}

export const OPEN_PORT: PortGuard = {
  watch: (onConnection) => (socket) => onConnection(socket, UNRESTRICTED_IDENTITY),
};

/** Lets `prepare` set the options of each accepted socket, before any handshake. */
export function withSocketOptions(guard: PortGuard, prepare: (socket: Socket) => void): PortGuard {
  return {
    watch(onConnection) {
      const accept = guard.watch(onConnection);
      return (socket) => {
        prepare(socket);
        accept(socket);
      };
    },
  };
}

export interface GuardOptions {
  /** Returns what the port currently presents and verifies against. `renew` calls it again. */
  readonly context: () => SecureContextOptions;
  /** The nodes' pre-shared key, if they have one. */
  readonly secret: Buffer | undefined;
  /** Returns whether a valid certificate belongs to a node. */
  readonly isNodeCertificate: (certificate: DetailedPeerCertificate) => boolean;
  /** The identity given to plain connections, or undefined if they are refused. */
  readonly plain: Identity | undefined;
  /** Whether only nodes may connect. */
  readonly onlyNodes: boolean;
  /** The ALPN names of the port's protocol, or none if it has no such name. */
  readonly protocols: readonly string[];
  /** The message sent to a plain connection before it is closed, if its protocol has one. */
  readonly refusal: string;
  readonly logger: Logger;
  /** Called for each refused connection, so that it can be counted. */
  readonly onRefused: (reason: RefusalReason) => void;
}

export type RefusalReason = 'plain' | 'handshake' | 'certificate' | 'not-a-node';

const TLS_HANDSHAKE = 0x16;
const HANDSHAKE_MS = 10_000;
const MAX_LOGGED_PEERS = 1_000;
/**
 * The allowed ciphers. In TLS 1.3 they are those that fit a 32-byte key; with others, a connection could name the key
 * and then proceed without it.
 */
const CIPHERS =
  'TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256:ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-AES256-GCM-SHA384:ECDHE-RSA-AES256-GCM-SHA384:ECDHE-ECDSA-CHACHA20-POLY1305:ECDHE-RSA-CHACHA20-POLY1305';

const BASE_TLS_OPTIONS: SecureContextOptions = {
  ciphers: CIPHERS,
  ecdhCurve: FAST_CURVES,
  // Without tickets, a reused session can only be one that used the nodes' pre-shared key.
  secureOptions: constants.SSL_OP_NO_TICKET,
};

export class TlsPortGuard implements PortGuard {
  private readonly options: GuardOptions;
  private readonly server: Server;
  private onConnection: OnConnection = (socket) => void socket.destroy();
  /** The refusals already logged, by reason and host. Each is logged once for as long as it is remembered. */
  private readonly reported = new Set<string>();

  constructor(options: GuardOptions) {
    this.options = options;
    const { secret, protocols } = options;
    const context = options.context();
    this.server = createServer({
      ...context,
      ...BASE_TLS_OPTIONS,
      requestCert: context.ca !== undefined,
      rejectUnauthorized: false,
      handshakeTimeout: HANDSHAKE_MS,
      ...(protocols.length === 0 ? {} : { ALPNProtocols: [...protocols] }),
      ...(secret === undefined
        ? {}
        : { pskCallback: (_: unknown, name: string) => (name === PSK_IDENTITY ? secret : null) }),
    });
    this.server.on('secureConnection', (socket) => this.onSecure(socket));
    this.server.on('tlsClientError', (error, socket) => {
      const below = rawSocketOf(socket);
      this.refuse('handshake', below, `it aborted the handshake (${error.message})`);
      // TLS leaves a half-open socket open.
      below.destroy();
    });
  }

  /** Applies changed certificates. Established connections continue. */
  renew(): void {
    this.server.setSecureContext({ ...this.options.context(), ...BASE_TLS_OPTIONS });
  }

  watch(onConnection: OnConnection): (socket: Socket) => void {
    this.onConnection = onConnection;
    return (socket) => {
      void socket.remoteAddress; // Reading the address now caches it for later.
      socket.on('error', () => socket.destroy());
      // A client may connect ahead of time, and send nothing yet.
      const timer = setTimeout(() => {
        socket.off('data', onFirst);
        this.onPlain(socket);
      }, HANDSHAKE_MS).unref();
      const onFirst = (bytes: Buffer): void => {
        clearTimeout(timer);
        socket.pause();
        socket.unshift(bytes);
        if (bytes[0] === TLS_HANDSHAKE) this.server.emit('connection', socket);
        else this.onPlain(socket);
        process.nextTick(() => socket.resume());
      };
      socket.once('data', onFirst);
      socket.once('close', () => clearTimeout(timer));
    };
  }

  private onPlain(socket: Socket): void {
    const { plain, refusal } = this.options;
    if (plain !== undefined) return this.onConnection(socket, plain);
    this.refuse('plain', socket, 'it does not speak TLS');
    socket.end(refusal);
  }

  private onSecure(socket: TLSSocket): void {
    const identity = this.identityOf(socket);
    if (identity === undefined) {
      const { subject } = socket.getPeerCertificate();
      const error: unknown = socket.authorizationError;
      const reason = untrustedReason(error) ?? `is not valid (${String(error)})`;
      this.refuse('certificate', socket, `the certificate of ${[subject.CN].flat()[0] ?? 'the peer'} ${reason}`);
    } else if (this.options.onlyNodes && identity.node === 'no')
      this.refuse('not-a-node', socket, 'it did not authenticate as a node of this cluster');
    else return this.onConnection(socket, identity);
    socket.destroy();
  }

  /** Returns undefined if the peer's certificate is invalid. */
  private identityOf(socket: TLSSocket): Identity | undefined {
    if (this.options.secret !== undefined && socket.isSessionReused()) return NODE;
    const certificate = socket.getPeerCertificate(true);
    if (Object.keys(certificate).length === 0) return UNAUTHENTICATED_IDENTITY;
    if (!socket.authorized) return undefined;
    const node = this.options.isNodeCertificate(certificate) ? 'proven' : 'no';
    return { node, certificateName: [certificate.subject.CN].flat()[0] };
  }

  private refuse(reason: RefusalReason, socket: Socket, why: string): void {
    this.options.onRefused(reason);
    const from = unmapped(socket.remoteAddress) || 'an unknown address';
    const key = `${reason} ${from}`;
    if (this.reported.has(key)) return;
    this.reported.add(key);
    const [oldest] = this.reported;
    if (this.reported.size > MAX_LOGGED_PEERS && oldest !== undefined) this.reported.delete(oldest);
    this.options.logger.warn({ from, reason }, `a connection was refused: ${why}`);
  }
}

/**
 * Returns the socket underneath a TLS socket, which forgets its address when the connection closes. The field is
 * private in Node, but without it the log could not name the peer.
 */
function rawSocketOf(socket: TLSSocket): Socket {
  const below: unknown = Reflect.get(socket, '_parent');
  return below instanceof Socket ? below : socket;
}
