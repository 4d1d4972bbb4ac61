/**
 * The connections of a gRPC server. They are accepted here and not by grpc-js, so that a guard sees them first.
 *
 * The end is ours as well. That of grpc-js cuts off what is under way: it says goodbye to all connections at once, and the next keepalive ping
 * of either end, which HTTP/2 refuses from then on, is taken for a dead connection (grpc-node, issue 3068). And it ends connections by force
 * only where channelz counts them. So goodbye is said when no call is under way any more, and force is ours.
 *
 * The HTTP/2 server is private in grpc-js: where a later version has moved it, its own end is what remains.
 */
import { lookup } from 'node:dns/promises';
import { EventEmitter } from 'node:events';
import { constants, type ServerHttp2Session, type ServerHttp2Stream } from 'node:http2';
import { createServer, isIP, type AddressInfo, type Server as NetServer, type Socket } from 'node:net';
import { ServerCredentials, type Server } from '@grpc/grpc-js';
import { parseAddress } from '../base/address.js';
import { DcacheError } from '../base/errors.js';
import { UNAUTHENTICATED_IDENTITY, type Identity } from '../service/access.js';
import { AcceptedSockets } from '../links/accepted-sockets.js';
import { MARK } from '../links/data/frame.js';
import { OPEN_PORT, type OnConnection, type PortGuard } from '../security/port-guard.js';
import { widenConnectionWindows } from './session/session-server.js';

/** How long connections without a call may take to say goodbye, and to end then. */
const GOODBYE_MS = 200;

class ServerConnections {
  private readonly listeners: NetServer[] = [];
  private readonly sockets = new AcceptedSockets();
  private readonly accept: (socket: Socket) => void;
  private readonly sessions = new Set<ServerHttp2Session>();
  /** By address and port of the other end, as grpc-js calls it. */
  private readonly identities = new Map<string, Identity>();
  /** Under way, and links. */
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
              if (byte !== MARK) return inject(socket, identity);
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

  /** Resolves with the port. A name may have several addresses: all are listened on. */
  async listen(host: string, port: number): Promise<number> {
    const addresses = isIP(host) > 0 ? [host] : (await lookup(host, { all: true })).map(({ address }) => address);
    let bound = port;
    for (const address of new Set(addresses)) {
      const listener = createServer({ noDelay: true }, this.accept);
      this.sockets.watch(listener);
      await new Promise<void>((resolve, reject) => {
        listener.once('error', reject);
        listener.listen({ host: address, port: bound, exclusive: true }, resolve);
      });
      this.listeners.push(listener);
      bound = (listener.address() as AddressInfo).port;
    }
    return bound;
  }

  /** Accepts no more connections. Resolves when no call is under way, at the latest after `graceMs`, with whether that is so. */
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

  cutOff(): void {
    for (const session of this.sessions) session.destroy(undefined, constants.NGHTTP2_CANCEL);
  }

  /** HTTP/2 leaves a session that has ended to the other end, which may never hear of it. */
  endSockets(): Promise<void> {
    return this.sockets.end(GOODBYE_MS);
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

/** Tells how the other end begins, and takes nothing from the socket. */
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
 * Binds `server` to `address` (host:port) and resolves with the port. Rejects with PORT_IN_USE or CONFIG_INVALID, naming the
 * address and `flag`, by which another one is chosen.
 * @param onLink takes connections that speak in frames and not in HTTP/2; left out: there are none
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

/** Who makes that call; a stranger when its connection has ended. */
export function identityOf(server: Server, call: { getPeer(): string }): Identity {
  return connections.get(server)?.identityOf(call.getPeer()) ?? UNAUTHENTICATED_IDENTITY;
}

function listenError(error: unknown, address: string, flag: string): DcacheError {
  const { code, message } = error as NodeJS.ErrnoException;
  if (code === 'EADDRINUSE') {
    const way = `stop it, or choose another address with ${flag}`;
    return new DcacheError('PORT_IN_USE', `another process listens on ${address}; ${way}`, { cause: error });
  }
  const told = `cannot listen on ${address} (${message}); choose another with ${flag}`;
  return new DcacheError('CONFIG_INVALID', told, { cause: error });
}

/** At once, without a word to anybody. */
export function hangUpGrpcServer(server: Server): void {
  const open = connections.get(server);
  open?.stopListening();
  open?.cutOff();
}

/** Lets calls under way finish for at most `graceMs`, then cuts them off. No connection is left afterwards. */
export async function closeGrpcServer(server: Server, graceMs: number): Promise<void> {
  const open = connections.get(server);
  const isIdle = await open?.drain(graceMs);
  let timer: NodeJS.Timeout | undefined;
  await new Promise<void>((resolve) => {
    const end = (): void => {
      open?.cutOff();
      server.forceShutdown();
      resolve(); // tryShutdown does not always call back then
    };
    server.tryShutdown(() => resolve());
    if (isIdle === false) end();
    else timer = setTimeout(end, isIdle === undefined ? graceMs : GOODBYE_MS);
  });
  clearTimeout(timer);
  await open?.endSockets();
}
