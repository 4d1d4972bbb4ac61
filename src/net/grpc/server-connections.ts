/**
 * Manages the connections of a gRPC server. They are accepted here instead of by grpc-js, so that the port guard sees
 * them first.
 *
 * Shutdown is also handled here, because that of grpc-js aborts calls in flight. It sends GOAWAY on all connections at
 * the same time, and HTTP/2 then refuses the next keepalive ping from either end, which is taken for a dead connection
 * (grpc-node, issue 3068). It also force-closes connections only if channelz tracks them. So this module sends GOAWAY
 * only when no call is in flight, and does its own force-closing.
 *
 * The HTTP/2 server is private in grpc-js. If a later version moves it, shutdown falls back to that of grpc-js.
 */
import { EventEmitter } from 'node:events';
import { constants, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2';
import { createServer, isIP, type Server as NetServer, type Socket } from 'node:net';
import { ServerCredentials, type Server } from '@grpc/grpc-js';
import { parseAddress } from '../../base/address.js';
import { DcacheError } from '../../base/errors.js';
import { UNKNOWN_IDENTITY, type Identity } from '../../service/access.js';
import { AcceptedSockets } from '../link/accepted-sockets.js';
import { MAGIC } from '../link/frame.js';
import { addressesOf, isUnavailable, listenError, listenOn } from '../link/listen.js';
import { OPEN_PORT, type OnConnection, type PortGuard } from '../security/port-guard.js';
import { widenConnectionWindows } from './flow-control.js';

/** How long idle connections may take to exchange GOAWAY, and then to close. */
const GOAWAY_MS = 200;

class ServerConnections {
  private readonly listeners: NetServer[] = [];
  private readonly sockets = new AcceptedSockets();
  private readonly accept: (socket: Socket) => void;
  private readonly sessions = new Set<ServerHttp2Session>();
  /** The identities by remote address and port, in the format that grpc-js uses. */
  private readonly identities = new Map<string, Identity>();
  /** The number of calls in progress plus open links. */
  private calls = 0;
  private onIdle: () => void = () => undefined;

  constructor(server: Server, guard: PortGuard, onLink: OnConnection | undefined) {
    const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
    const inject: OnConnection = (socket, identity) => {
      const peer = `${socket.remoteAddress}:${socket.remotePort}`;
      this.identities.set(peer, identity);
      socket.once('close', () => {
        if (this.identities.get(peer) === identity) this.identities.delete(peer);
      });
      injector.injectConnection(socket);
    };
    this.accept = guard.watch(
      onLink === undefined
        ? inject
        : (socket, identity) => {
            onFirstByte(socket, (byte) => {
              if (byte !== MAGIC) return inject(socket, identity);
              this.begin(socket);
              onLink(socket, identity);
            });
          },
    );
    const known: unknown = Reflect.get(server, 'http2Servers');
    const servers: unknown[] = known instanceof Map ? [...known.keys()] : [];
    for (const one of servers) if (one instanceof EventEmitter) this.watch(one as EventEmitter);
  }

  identityOf(peer: string): Identity | undefined {
    return this.identities.get(peer);
  }

  /** Listens on all addresses of the host, except for a family that the machine lacks, and resolves with the port. */
  async listen(host: string, port: number): Promise<number> {
    let bound = port;
    const families = new Set<number>();
    const unavailable = new Map<number, unknown>();
    for (const address of await addressesOf(host)) {
      const listener = createServer({ noDelay: true }, this.accept);
      this.sockets.watch(listener);
      try {
        bound = (await listenOn(listener, { host: address, port: bound, exclusive: true }, (error) => error)).port;
        this.listeners.push(listener);
        families.add(isIP(address));
      } catch (error) {
        if (!isUnavailable(error)) throw error;
        unavailable.set(isIP(address), error);
      }
    }
    for (const [family, error] of unavailable) if (families.size === 0 || families.has(family)) throw error;
    return bound;
  }

  /** Stops accepting connections. Resolves with true once no call is in progress, or with false after `graceMs`. */
  async drain(graceMs: number): Promise<boolean> {
    this.stopListening();
    if (this.calls === 0) return true;
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      this.onIdle = resolve;
      timer = setTimeout(resolve, graceMs);
    });
    clearTimeout(timer);
    return this.calls === 0;
  }

  stopListening(): void {
    for (const listener of this.listeners.splice(0)) listener.close();
  }

  disconnect(): void {
    for (const session of this.sessions) session.destroy(undefined, constants.NGHTTP2_CANCEL);
  }

  /**
   * Closes the remaining sockets. HTTP/2 leaves the closing of a finished session to the other end, which may never
   * learn of it.
   */
  endSockets(): Promise<void> {
    return this.sockets.end(GOAWAY_MS);
  }

  private watch(http2: EventEmitter): void {
    http2.on('session', (session: ServerHttp2Session) => {
      this.sessions.add(session);
      session.once('close', () => this.sessions.delete(session));
    });
    http2.on('stream', (stream: ServerHttp2Stream) => {
      this.begin(stream);
    });
  }

  private begin(call: EventEmitter): void {
    this.calls++;
    call.once('close', () => {
      if (--this.calls === 0) this.onIdle();
    });
  }
}

/** Peeks at the first byte from the other end without consuming it. */
function onFirstByte(socket: Socket, then: (byte: number | undefined) => void): void {
  socket.on('error', () => socket.destroy());
  socket.once('data', (bytes: Buffer) => {
    socket.pause();
    socket.unshift(bytes);
    then(bytes[0]);
    process.nextTick(() => socket.resume());
  });
}

const connections = new WeakMap<Server, ServerConnections>();

/**
 * Binds `server` to `address` (host:port) and resolves with the port. Rejects with PORT_IN_USE or CONFIG_INVALID,
 * naming the address and the `flag` that selects another one.
 * @param onLink Receives connections that use link frames instead of HTTP/2. If omitted, the port accepts no links.
 */
export async function bindGrpcServer(
  server: Server,
  address: string,
  flag: string,
  guard: PortGuard = OPEN_PORT,
  onLink?: OnConnection,
): Promise<number> {
  const target = parseAddress(address);
  if (target === undefined) throw new DcacheError('CONFIG_INVALID', `${address} is not host:port`);
  const accepting = new ServerConnections(server, guard, onLink);
  connections.set(server, accepting);
  widenConnectionWindows(server);
  try {
    return await accepting.listen(target.host, target.port);
  } catch (error) {
    accepting.stopListening();
    throw listenError(error, address, flag);
  }
}

/** Returns the caller's identity, which is unknown if its connection has closed. */
export function identityOf(server: Server, call: { getPeer(): string }): Identity {
  return connections.get(server)?.identityOf(call.getPeer()) ?? UNKNOWN_IDENTITY;
}

/** Accepts no further connections, and leaves the open ones alone. */
export function stopListening(server: Server): void {
  connections.get(server)?.stopListening();
}

/** Closes the server and its connections immediately, without notifying peers. */
export function abortGrpcServer(server: Server): void {
  const open = connections.get(server);
  open?.stopListening();
  open?.disconnect();
}

/** Lets calls in flight finish for up to `graceMs`, then aborts them. No connection remains afterwards. */
export async function closeGrpcServer(server: Server, graceMs: number): Promise<void> {
  const open = connections.get(server);
  const isIdle = await open?.drain(graceMs);
  let timer: NodeJS.Timeout | undefined;
  await new Promise<void>((resolve) => {
    const end = (): void => {
      open?.disconnect();
      server.forceShutdown();
      resolve(); // `tryShutdown` does not always call back after a forced shutdown.
    };
    server.tryShutdown(() => resolve());
    if (isIdle === false) end();
    else timer = setTimeout(end, isIdle === undefined ? graceMs : GOAWAY_MS);
  });
  clearTimeout(timer);
  await open?.endSockets();
}
