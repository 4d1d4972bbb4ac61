/**
 * This module is a node's data port. It implements the DataLinks of ecc mode over plain TCP, and is the listener for
 * forwarding links (links/forwarding/). It has its own port and connections because a grpc-js stream takes several
 * times as long for the same bytes. It listens on loopback by default.
 */
import { createServer, type Server, type Socket } from 'node:net';
import type { DataLinkHandler, DataLinks } from '../../../actors/ecc/ports.js';
import type { DataPeer } from '../../../core/cluster/view.js';
import { parseAddress, unmapped } from '../../../base/address.js';
import { assert } from '../../../base/assert.js';
import { BufferPool } from '../../../base/buffer-pool.js';
import { DcacheError } from '../../../base/errors.js';
import type { Incarnation, NodeId } from '../../../base/ids.js';
import { LIMITS } from '../../../base/limits.js';
import { errorFields, type Logger } from '../../../base/log.js';
import type { Metrics } from '../../../base/metrics.js';
import { eventLoopScheduler, type Scheduler } from '../../../base/scheduling/scheduler.js';
import type { GroupMember } from '../../../core/cluster/map/cluster-map.js';
import type { DataMessage } from '../../../core/replication/messages.js';
import { AcceptedSockets } from '../../link/accepted-sockets.js';
import { unexpectedFrame } from '../../link/frame.js';
import {
  handshakeFrame,
  type LinkSelf,
  readHandshake,
  refuseHandshake,
  refuseVersion,
  MAX_HANDSHAKE_BYTES,
  type Refusal,
} from '../../link/handshake.js';
import { Link } from '../../link/link.js';
import { listenError, listenOn } from '../../link/listen.js';
import { type Security, UNPROTECTED } from '../../security/node-security.js';
import type { PortGuard } from '../../security/port-guard.js';
import { InboundLink, type LinkDeps, type DataLinkTimings, type OnForwarding } from './inbound-link.js';
import { LinkDiagnostics } from './link-diagnostics.js';
import { OutboundLink } from './outbound-link.js';

export interface DataLinksOptions {
  /** The host:port to listen on. The default is loopback with any free port. */
  readonly listen?: string;
  readonly self: LinkSelf;
  /** The handler, which is always called asynchronously, never from within a DataLinks method. */
  readonly handler: DataLinkHandler;
  /**
   * Called when another node opens a link to forward its clients' requests. If it is omitted, such links are refused.
   */
  readonly onForwarding?: OnForwarding;
  /** The pool that the messages' entries come from. The default is a private pool. */
  readonly buffers?: BufferPool;
  /** See `LinkOptions`. */
  readonly onInternalError?: (error: unknown) => void;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly scheduler?: Scheduler;
  readonly timings?: DataLinkTimings;
  /** How nodes authenticate each other. If it is omitted, they do not. */
  readonly security?: Pick<Security, 'dialer' | 'guardNodes'>;
}

/** The default timings. A peer that silently disappears is given up after four keepalive intervals. */
export const DEFAULT_TIMINGS: DataLinkTimings = {
  keepaliveMs: 750,
  handshakeMs: 2_000,
  initialDelayMs: 50,
  maxDelayMs: 1_000,
};
const DEFAULT_LISTEN = '127.0.0.1:0';

export class SocketDataLinks implements DataLinks {
  private readonly server: Server;
  private readonly deps: LinkDeps;
  /** The inbound link for each peer, on which its messages arrive. */
  private readonly inbound = new Map<NodeId, InboundLink>();
  private readonly sockets = new AcceptedSockets();
  /** The newest outbound link for each node. */
  private readonly outbound = new Map<NodeId, OutboundLink>();
  private closed = false;

  /** For use by openDataLinks. `server` must not be listening yet. */
  constructor(server: Server, deps: LinkDeps, guard: PortGuard) {
    this.server = server;
    this.deps = deps;
    server.maxConnections = LIMITS.maxIncomingLinks;
    server.on(
      'connection',
      guard.watch((socket) => this.accept(socket)),
    );
    this.sockets.watch(server);
    server.on('drop', () =>
      deps.record.warn('drop', { limit: LIMITS.maxIncomingLinks }, 'too many incoming data links'),
    );
  }

  get port(): number {
    const address = this.server.address();
    assert(address !== null && typeof address === 'object', 'the data port is open');
    return address.port;
  }

  setPeers(peers: readonly DataPeer[]): void {
    if (this.closed) return;
    const wanted = new Map(peers.map((peer) => [peer.nodeId, peer]));
    for (const [nodeId, link] of this.inbound) {
      if (wanted.get(nodeId)?.dataAddress === link.peer.dataAddress) continue;
      link.close();
      this.inbound.delete(nodeId);
      if (!wanted.has(nodeId)) this.outbound.get(nodeId)?.link.close();
    }
    for (const [nodeId, peer] of wanted) {
      if (!this.inbound.has(nodeId)) this.inbound.set(nodeId, new InboundLink(peer, this.deps));
    }
  }

  send(to: NodeId, message: DataMessage): void {
    this.outbound.get(to)?.send(message);
  }

  unsentBytes(to: NodeId): number {
    return this.outbound.get(to)?.unsentBytes ?? 0;
  }

  connectedTo(nodeId: NodeId): Incarnation | undefined {
    const outbound = this.outbound.get(nodeId);
    return outbound?.link.isOpen === true ? outbound.to.incarnation : undefined;
  }

  isResponsive(nodeId: NodeId): boolean {
    return this.connectedTo(nodeId) !== undefined && this.inbound.get(nodeId)?.isResponsive === true;
  }

  /** Closes all connections immediately. Queued messages are dropped, and the handler receives no more calls. */
  async close(): Promise<void> {
    this.closed = true;
    const stopped = new Promise<void>((resolve) => this.server.close(() => resolve()));
    for (const link of this.inbound.values()) link.close(true);
    for (const { link } of this.outbound.values()) link.close();
    this.inbound.clear();
    await this.sockets.end(0);
    await stopped;
  }

  private accept(socket: Socket): void {
    const { self, timings, scheduler, onForwarding } = this.deps;
    let peer = unmapped(socket.remoteAddress) || 'an unknown address';
    const link: Link = Link.accept({
      socket,
      timings,
      scheduler,
      maxHandshakeBytes: MAX_HANDSHAKE_BYTES,
      onInternalError: this.deps.onInternalError,
      versionRefusal: refuseVersion(self),
      onHandshake: ({ type, payload }) => {
        if (type !== 'greeting' && type !== 'forwarding') throw unexpectedFrame(type);
        if (this.closed) return link.close();
        const handshake = readHandshake(payload);
        const { nodeId, incarnation } = handshake;
        peer = nodeId;
        const refusal = refuseHandshake(self, handshake);
        if (refusal !== undefined) return link.refuse(refusal);
        if (type === 'greeting') return this.admit(link, { nodeId, incarnation });
        const protocol = onForwarding?.(link, { nodeId, incarnation });
        if (protocol === undefined) link.close();
        else link.admit(handshakeFrame(self, nodeId, type), protocol);
      },
      onRefused: (refusal) => this.recordRefusal(peer, refusal),
      onClosed: ({ fault }) => fault && this.deps.record.recordFault(peer, fault),
    });
    if (this.closed) link.close();
  }

  /** A peer that reconnects has lost its earlier connection, even if this node has not noticed yet. */
  private admit(link: Link, to: GroupMember): void {
    const outbound = new OutboundLink(link, to, this.deps, ({ fault }) => {
      if (fault !== undefined) this.deps.record.recordFault(to.nodeId, fault);
      if (this.outbound.get(to.nodeId)?.link !== link) return;
      this.outbound.delete(to.nodeId);
      if (!this.closed) this.deps.handler.onDisconnected(to);
    });
    link.admit(handshakeFrame(this.deps.self, to.nodeId), outbound);
    const before = this.outbound.get(to.nodeId);
    this.outbound.set(to.nodeId, outbound);
    if (before !== undefined) {
      before.link.close();
      this.deps.handler.onDisconnected(before.to);
    }
    this.deps.handler.onConnected(to);
    this.inbound.get(to.nodeId)?.resetBackoff(to);
  }

  private recordRefusal(peer: string, { reason, message }: Refusal): void {
    const { record } = this.deps;
    record.countRefusal(reason);
    const fields = { peer, reason, refusal: message };
    if (reason === 'not-founded') record.logger.debug(fields, 'an incoming data link was refused');
    else record.warn(`${peer} ${reason}`, fields, 'an incoming data link was refused');
  }
}

/**
 * Opens the data port.
 * @throws {DcacheError} PORT_IN_USE or CONFIG_INVALID if the port cannot be opened, in which case nothing is left open.
 */
export async function openDataLinks(options: DataLinksOptions): Promise<SocketDataLinks> {
  const { listen = DEFAULT_LISTEN, self, handler, scheduler = eventLoopScheduler, timings = DEFAULT_TIMINGS } = options;
  const record = new LinkDiagnostics(options.logger, options.metrics, () => scheduler.nowMs());
  const server = createServer();
  const { onForwarding, security = UNPROTECTED } = options;
  const { dialer } = security;
  const { buffers = new BufferPool(), onInternalError } = options;
  const parts = {
    self,
    handler,
    scheduler,
    timings,
    record,
    buffers,
    dialer,
    onForwarding,
    onInternalError,
    searches: new Map(),
  };
  const links = new SocketDataLinks(server, parts, security.guardNodes({ protocols: [], refusal: '' }));
  const address = parseAddress(listen);
  if (address === undefined) throw new DcacheError('CONFIG_INVALID', `${listen} is not host:port`);
  await listenOn(server, { ...address, exclusive: true }, (error) => listenError(error, listen, '--data-listen'));
  server.on('error', (error) => options.logger.error(errorFields(error), 'the data port failed'));
  return links;
}
