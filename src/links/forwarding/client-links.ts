/**
 * Links that clients make to the client port beside their Sessions: requests and answers in frames, which cost a fraction of HTTP/2.
 * A client says once which cluster it means and who it is. Other nodes come in by the same door, to tell what was published, and in raft mode to pass requests on.
 */
import type { Socket } from 'node:net';
import type { RpcServer } from '../../actors/rpc-server.js';
import { eventLoopScheduler } from '../../actors/runtime/scheduler.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import type { Logger } from '../../base/log.js';
import type { Identity, AuthContext } from '../../service/access.js';
import { NearSession } from '../../service/near/near-session.js';
import { Connection, type ConnectionListener, type ConnectionTimings } from '../data/connection.js';
import { type Frame, LinkFault } from '../data/frame.js';
import {
  clientHandshakeFrame,
  type ClientHandshake,
  type ClientLinkType,
  MAX_CLIENT_HANDSHAKE_BYTES,
  readClientHandshake,
  refusalFrame,
} from '../data/handshake.js';
import { TO_HOLDER, TO_NODE } from '../near/near-codec.js';
import { NearEnd } from '../near/near-link.js';
import { linkSubscriberOf } from '../pubsub/link-subscriber.js';
import type { PubSub } from '../pubsub/pubsub.js';
import { authContextWith } from '../../security/basic-login.js';
import { ForwardingServer } from './forwarding-server.js';

/** A client may be busy with something else for seconds. */
const TIMINGS: ConnectionTimings = { keepaliveMs: 5_000, greetingMs: 2_000 };

export class ClientLinks {
  private readonly service: RpcServer;
  private readonly links: ForwardingServer;
  private readonly nearLinks = new Set<Connection>();
  private readonly pubSub: PubSub | undefined;

  /** @param pubSub takes what other nodes publish */
  constructor(service: RpcServer, logger: Logger, pubSub: PubSub | undefined) {
    this.service = service;
    this.pubSub = pubSub;
    this.links = new ForwardingServer(service, logger);
  }

  take(socket: Socket, identity: Identity): void {
    const from = socket.remoteAddress ?? '';
    const connection: Connection = new Connection(
      socket,
      TIMINGS,
      eventLoopScheduler,
      new Arrival((type, greeting) => void this.admit(connection, type, greeting, { identity, from })),
    );
    connection.maxPayloadBytes = MAX_CLIENT_HANDSHAKE_BYTES;
  }

  /** Takes no more links; what has been accepted is answered, for at most `graceMs`. */
  close(graceMs: number): Promise<void> {
    for (const connection of this.nearLinks) connection.close();
    return this.links.close(graceMs);
  }

  /** Never rejects. Whoever may not come in is told why. */
  private async admit(
    connection: Connection,
    type: ClientLinkType,
    { clusterId, authorization, address }: ClientHandshake,
    { identity, from }: { readonly identity: Identity; readonly from: string },
  ): Promise<void> {
    const { service } = this;
    try {
      service.checkCluster(clusterId);
      service.checkFounded(clusterId);
      const said = authorization === '' ? undefined : authorization;
      const authContext = await authContextWith(service.access, { authorization: said, identity, from });
      authContext.checkConnection(address !== '');
      // A node that has just started would refuse every channel.
      if (type === 'pubsub' && address === '') await service.access.untilKnown();
      if (!connection.isOpen) return;
      const heir =
        type === 'client'
          ? this.takeForRequests(connection, authContext, address)
          : type === 'near'
            ? this.takeNear(connection, authContext)
            : this.takeForChannels(connection, authContext, address);
      if (heir === undefined) return connection.close();
      connection.handTo(heir);
      connection.send(clientHandshakeFrame(type, { clusterId }));
      connection.establish();
    } catch (error) {
      connection.closeWith(refusalFrame({ reason: 'other', message: asDcacheError(error).message }));
    }
  }

  private takeForRequests(
    connection: Connection,
    authContext: AuthContext,
    address: string,
  ): ConnectionListener | undefined {
    if (address === '') return this.links.take(connection, { name: authContext.address, authContext, forwards: false });
    if (authContext.mayForward) return this.links.take(connection, { name: address, authContext, forwards: true });
    throw new DcacheError('NOT_ALLOWED', 'only nodes of this cluster may forward requests');
  }

  private takeNear(connection: Connection, authContext: AuthContext): ConnectionListener {
    const { service } = this;
    authContext.may('read');
    const session: NearSession = new NearSession({
      read: (key) => service.tryFastGet(authContext, { type: 'get', key }, false),
      holdable: (key) => service.plane.holdable?.(key),
      whenSettled: (key, then) => service.whenSettled(authContext, key, then),
      send: (message) => end.send(message),
      scheduler: eventLoopScheduler,
      metrics: service.metrics,
    });
    // He may hold what he is not to read any more.
    const forgetUsers = service.access.listen(() => connection.close());
    this.nearLinks.add(connection);
    const end = new NearEnd(connection, TO_HOLDER, TO_NODE, {
      onMessage: (message) => session.onMessage(message),
      onClosed: () => {
        forgetUsers();
        this.nearLinks.delete(connection);
        session.onClosed();
      },
    });
    return end;
  }

  private takeForChannels(
    connection: Connection,
    authContext: AuthContext,
    address: string,
  ): ConnectionListener | undefined {
    if (this.pubSub === undefined) return undefined;
    if (address === '') return linkSubscriberOf(this.pubSub, connection, authContext);
    if (authContext.mayForward) return this.pubSub.take(connection, address);
    throw new DcacheError('NOT_ALLOWED', 'only nodes of this cluster may relay published messages');
  }
}

/** Hears somebody until he has said who he is. */
class Arrival implements ConnectionListener {
  private readonly onGreeting: (type: ClientLinkType, greeting: ClientHandshake) => void;
  private hasGreeted = false;

  constructor(onGreeting: (type: ClientLinkType, greeting: ClientHandshake) => void) {
    this.onGreeting = onGreeting;
  }

  onFrames(frames: readonly Frame[]): boolean {
    const [first] = frames;
    const isGreeting = first?.type === 'client' || first?.type === 'pubsub' || first?.type === 'near';
    if (!isGreeting || frames.length > 1 || this.hasGreeted) {
      throw new LinkFault('malformed', 'a client must send one handshake and wait for the reply');
    }
    this.hasGreeted = true;
    this.onGreeting(first.type, readClientHandshake(first.payload));
    return true;
  }

  onClosed(): void {
    // Nothing has been asked.
  }
}
