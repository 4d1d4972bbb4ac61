/**
 * This module accepts the links that clients open to the client port alongside their Sessions. They carry requests and
 * replies in frames, at a fraction of the cost of HTTP/2. A client states its cluster and its credentials once. Other
 * nodes use the same listener to relay published messages and, in raft mode, to forward requests.
 */
import type { Socket } from 'node:net';
import type { RpcServer } from '../../../actors/rpc-server.js';
import { unmapped } from '../../../base/address.js';
import { DcacheError } from '../../../base/errors.js';
import type { Logger } from '../../../base/log.js';
import { eventLoopScheduler } from '../../../base/scheduling/scheduler.js';
import { detach, rethrow } from '../../../base/scheduling/detach.js';
import type { Identity, AuthContext } from '../../../service/access.js';
import { NearSession } from '../../../service/near/near-session.js';
import { unexpectedFrame } from '../../link/frame.js';
import {
  clientHandshakeFrame,
  type ClientHandshake,
  type ClientLinkType,
  readClientHandshake,
  MAX_CLIENT_HANDSHAKE_BYTES,
} from '../../link/handshake.js';
import { type LinkTimings, Link, type LinkProtocol } from '../../link/link.js';
import { authContextWith } from '../../security/basic-login.js';
import { NearResponder } from '../near/near-link.js';
import { linkSubscriberOf } from '../pubsub/link-subscriber.js';
import type { PubSub } from '../pubsub/pubsub.js';
import { ForwardingServer } from './forwarding-server.js';

/** The timings allow for a client that is busy with other work for seconds. */
const TIMINGS: LinkTimings = { keepaliveMs: 5_000, handshakeMs: 2_000 };

export class ClientLinks {
  private readonly service: RpcServer;
  private readonly links: ForwardingServer;
  private readonly nearLinks = new Set<Link>();
  private readonly pubSub: PubSub | undefined;

  /** @param pubSub Receives what other nodes publish. */
  constructor(service: RpcServer, logger: Logger, pubSub: PubSub | undefined) {
    this.service = service;
    this.pubSub = pubSub;
    this.links = new ForwardingServer(service, logger);
  }

  take(socket: Socket, identity: Identity): void {
    const from = unmapped(socket.remoteAddress);
    const link: Link = Link.accept({
      socket,
      timings: TIMINGS,
      scheduler: eventLoopScheduler,
      maxHandshakeBytes: MAX_CLIENT_HANDSHAKE_BYTES,
      onInternalError: this.service.errors.onRequestError,
      onHandshake: ({ type, payload }) => {
        if (type !== 'client' && type !== 'pubsub' && type !== 'near') throw unexpectedFrame(type);
        detach(this.admit(link, type, readClientHandshake(payload), { identity, from }), rethrow);
      },
    });
  }

  /** Stops accepting links, and answers the accepted requests for at most `graceMs`. */
  close(graceMs: number): Promise<void> {
    for (const link of this.nearLinks) link.close();
    return this.links.close(graceMs);
  }

  /** Never rejects. A client that is refused is sent the reason. */
  private async admit(
    link: Link,
    type: ClientLinkType,
    { clusterId, authorization, address }: ClientHandshake,
    { identity, from }: { readonly identity: Identity; readonly from: string },
  ): Promise<void> {
    const { service } = this;
    try {
      service.checkCluster(clusterId);
      service.checkFounded(clusterId);
      const credentials = authorization === '' ? undefined : authorization;
      const authContext = await authContextWith(service.access, { authorization: credentials, identity, from });
      authContext.checkConnection(address !== '');
      // A node that has just started would refuse every channel.
      if (type === 'pubsub' && address === '') await service.access.untilKnown();
      if (!link.isOpen) return;
      const protocol =
        type === 'client'
          ? this.acceptRequestLink(link, authContext, address)
          : type === 'near'
            ? this.acceptNearLink(link, authContext)
            : this.acceptPubSubLink(link, authContext, address);
      if (protocol === undefined) return link.close();
      link.admit(clientHandshakeFrame(type, { clusterId }), protocol);
    } catch (error) {
      const { code, message } = service.errors.failureOf(error, false);
      const reason = code === 'WRONG_CLUSTER' ? 'cluster' : code === 'NO_LEADER' ? 'not-founded' : 'other';
      link.refuse({ reason, message });
    }
  }

  private acceptRequestLink(link: Link, authContext: AuthContext, address: string): LinkProtocol | undefined {
    if (address === '') return this.links.accept(link, { name: authContext.address, authContext, forwards: false });
    authContext.isForwarder = authContext.mayForward;
    if (authContext.isForwarder) return this.links.accept(link, { name: address, authContext, forwards: true });
    throw new DcacheError('NOT_ALLOWED', 'only nodes of this cluster may forward requests');
  }

  private acceptNearLink(link: Link, authContext: AuthContext): LinkProtocol {
    const { service } = this;
    authContext.requireRole('read');
    const session: NearSession = new NearSession({
      read: (key) => service.tryFastGet(authContext, { type: 'get', key }, false),
      holdable: (key) => service.plane.holdable?.(key),
      whenSettled: (key, then) => service.whenSettled(authContext, key, then),
      send: (message) => end.send(message),
      scheduler: eventLoopScheduler,
      metrics: service.metrics,
    });
    // After a change to the users, the client may have cached values that it is no longer allowed to read.
    const unsubscribeUsers = service.access.listen(() => link.close());
    this.nearLinks.add(link);
    const end = new NearResponder(link, {
      onMessage: (message) => session.onMessage(message),
      onClosed: () => {
        unsubscribeUsers();
        this.nearLinks.delete(link);
        session.onClosed();
      },
    });
    return end;
  }

  private acceptPubSubLink(link: Link, authContext: AuthContext, address: string): LinkProtocol | undefined {
    if (this.pubSub === undefined) return undefined;
    if (address === '') return linkSubscriberOf(this.pubSub, link, authContext, this.service.memory.retained);
    if (authContext.mayForward) return this.pubSub.take(link, address);
    throw new DcacheError('NOT_ALLOWED', 'only nodes of this cluster may relay published messages');
  }
}
