/**
 * This module accepts the links that clients open to the client port alongside their Sessions. They carry requests and
 * replies in frames, at a fraction of the cost of HTTP/2. A client states its cluster and its credentials once. Other
 * nodes use the same listener to relay published messages and, in raft mode, to forward requests.
 */
import type { Socket } from 'node:net';
import type { RpcServer } from '../../actors/rpc-server.js';
import { eventLoopScheduler } from '../../actors/runtime/scheduler.js';
import { asDcacheError, DcacheError } from '../../base/errors.js';
import type { Logger } from '../../base/log.js';
import type { Identity, AuthContext } from '../../service/access.js';
import { NearSession } from '../../service/near/near-session.js';
import { Connection, type ConnectionListener, type ConnectionTimings } from '../../net/connection.js';
import { type Frame, LinkFault } from '../../net/frame.js';
import {
  clientHandshakeFrame,
  type ClientHandshake,
  type ClientLinkType,
  MAX_CLIENT_HANDSHAKE_BYTES,
  readClientHandshake,
  refusalFrame,
} from '../../net/handshake.js';
import { TO_HOLDER, TO_NODE } from '../near/near-codec.js';
import { NearEnd } from '../near/near-link.js';
import { linkSubscriberOf } from '../pubsub/link-subscriber.js';
import type { PubSub } from '../pubsub/pubsub.js';
import { authContextWith } from '../../security/basic-login.js';
import { ForwardingServer } from './forwarding-server.js';

/** The timings allow for a client that is busy with other work for seconds. */
const TIMINGS: ConnectionTimings = { keepaliveMs: 5_000, greetingMs: 2_000 };

export class ClientLinks {
  private readonly service: RpcServer;
  private readonly links: ForwardingServer;
  private readonly nearLinks = new Set<Connection>();
  private readonly pubSub: PubSub | undefined;

  /** @param pubSub Receives what other nodes publish. */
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

  /** Stops accepting links, and answers the accepted requests for at most `graceMs`. */
  close(graceMs: number): Promise<void> {
    for (const connection of this.nearLinks) connection.close();
    return this.links.close(graceMs);
  }

  /** Never rejects. A client that is refused is sent the reason. */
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
    // After a change to the users, the client may have cached values that it is no longer allowed to read.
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

/** Listens on a new connection until the client has sent its handshake. */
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
