/**
 * This module is a node's data port. It implements the DataLinks of ecc mode over plain TCP, and is the listener for
 * forwarding links (links/forwarding/). It has its own port and connections because a grpc-js stream takes several
 * times as long for the same bytes. It listens on loopback by default.
 */
import { createServer, type Server, type Socket } from 'node:net';
import type { DataLinkHandler, DataLinks, DataPeer } from '../../actors/ecc/ports.js';
import { eventLoopScheduler, type Scheduler } from '../../actors/runtime/scheduler.js';
import { parseAddress } from '../../base/address.js';
import { assert } from '../../base/assert.js';
import { DcacheError } from '../../base/errors.js';
import type { Incarnation, NodeId } from '../../base/ids.js';
import { BufferPool, USUAL_BUFFER_LIMITS } from '../../base/buffer-pool.js';
import { LIMITS } from '../../base/limits.js';
import { errorFields, type Logger } from '../../base/log.js';
import type { Metrics } from '../../base/metrics.js';
import type { GroupMember } from '../../cluster/map/cluster-map.js';
import { NEWEST_CLUSTER_VERSION } from '../../cluster/cluster-version.js';
import { featuresOf } from '../../compat/features.js';
import { dataMessageBytes } from '../../replication/message-codec.js';
import { type DataMessage, isBulk } from '../../replication/messages.js';
import { AcceptedSockets } from '../../net/accepted-sockets.js';
import { type Security, UNPROTECTED } from '../../security/node-security.js';
import type { PortGuard } from '../../security/port-guard.js';
import { Connection } from '../../net/connection.js';
import { type Frame, LinkFault } from '../../net/frame.js';
import {
  handshakeFrame,
  type HandshakeType,
  type LinkSelf,
  readHandshake,
  readRefusal,
  type Refusal,
  refusalFrame,
  refuseHandshake,
  refuseVersion,
} from '../../net/handshake.js';
import { InboundLink, type LinkDeps, type LinkTimings, type OnForwarding } from './inbound-link.js';
import { LinkRecord } from './link-record.js';
import { frameOf, framesOf } from './message-frames.js';

/**
 * Above this size, messages are sent without waiting for the end of the event-loop iteration, because the receiver
 * handles a frame in one piece.
 */
const GATHERED_BYTES = 128 * 1024;

export interface DataLinksOptions {
  /** The host:port to listen on. The default is loopback with any free port. */
  readonly listen?: string;
  readonly self: LinkSelf;
  /** Returns the cluster version that this node has applied. The default is the newest. */
  readonly clusterVersion?: () => number;
  /** The handler, which is always called asynchronously, never from within a DataLinks method. */
  readonly handler: DataLinkHandler;
  /**
   * Called when another node opens a link to forward its clients' requests. If it is omitted, such links are refused.
   */
  readonly onForwarding?: OnForwarding;
  /** The pool that the messages' entries come from. The default is a private pool. */
  readonly buffers?: BufferPool;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly scheduler?: Scheduler;
  readonly timings?: LinkTimings;
  /** How nodes authenticate each other. If it is omitted, they do not. */
  readonly security?: Pick<Security, 'dialer' | 'guardNodes'>;
}

/** The default timings. A peer that silently disappears is given up after four keepalive intervals. */
export const DEFAULT_TIMINGS: LinkTimings = {
  keepaliveMs: 750,
  greetingMs: 2_000,
  firstPauseMs: 50,
  longestPauseMs: 1_000,
};
const DEFAULT_LISTEN = '127.0.0.1:0';

export class SocketDataLinks implements DataLinks {
  private readonly server: Server;
  private readonly deps: LinkDeps;
  /** The inbound link for each peer, on which its messages arrive. */
  private readonly inbound = new Map<NodeId, InboundLink>();
  /** The accepted links, including those that have not completed the handshake. */
  private readonly accepted = new Set<OutboundLink>();
  private readonly sockets = new AcceptedSockets();
  /** The newest outbound link for each node. */
  private readonly outbound = new Map<NodeId, { readonly link: OutboundLink; readonly to: GroupMember }>();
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
    this.outbound.get(to)?.link.send(message);
  }

  backlogBytes(to: NodeId): number {
    return this.outbound.get(to)?.link.backlogBytes ?? 0;
  }

  connectedTo(nodeId: NodeId): Incarnation | undefined {
    return this.outbound.get(nodeId)?.link.connectedTo?.incarnation;
  }

  /** Closes all connections immediately. Queued messages are dropped, and the handler receives no more calls. */
  async close(): Promise<void> {
    this.closed = true;
    const stopped = new Promise<void>((resolve) => this.server.close(() => resolve()));
    for (const link of this.inbound.values()) link.close(true);
    for (const link of this.accepted) link.close();
    this.inbound.clear();
    await this.sockets.end(0);
    await stopped;
  }

  private accept(socket: Socket): void {
    const link = new OutboundLink(socket, this.deps, {
      onGreeted: (greeted, to) => this.onGreeted(greeted, to),
      onClosed: (ended, to) => this.onSpeakingClosed(ended, to),
    });
    this.accepted.add(link);
    if (this.closed) link.close();
  }

  /** A peer that reconnects has lost its earlier connection, even if this node has not noticed yet. */
  private onGreeted(link: OutboundLink, to: GroupMember): void {
    const before = this.outbound.get(to.nodeId);
    this.outbound.set(to.nodeId, { link, to });
    if (before !== undefined) {
      before.link.close();
      this.deps.handler.onDisconnected(before.to);
    }
    this.deps.handler.onConnected(to);
    this.inbound.get(to.nodeId)?.resetBackoff(to);
  }

  private onSpeakingClosed(link: OutboundLink, to: GroupMember | undefined): void {
    this.accepted.delete(link);
    if (to === undefined || this.outbound.get(to.nodeId)?.link !== link) return;
    this.outbound.delete(to.nodeId);
    if (!this.closed) this.deps.handler.onDisconnected(to);
  }
}

/**
 * Opens the data port.
 * @throws {DcacheError} PORT_IN_USE or CONFIG_INVALID if the port cannot be opened, in which case nothing is left open.
 */
export async function openDataLinks(options: DataLinksOptions): Promise<SocketDataLinks> {
  const { listen = DEFAULT_LISTEN, self, handler, scheduler = eventLoopScheduler, timings = DEFAULT_TIMINGS } = options;
  const record = new LinkRecord(options.logger, options.metrics, () => scheduler.nowMs());
  const server = createServer();
  const { onForwarding, security = UNPROTECTED, clusterVersion = () => NEWEST_CLUSTER_VERSION } = options;
  const { dialer } = security;
  const { buffers = new BufferPool() } = options;
  const parts = { self, clusterVersion, handler, scheduler, timings, record, buffers, dialer, onForwarding };
  const links = new SocketDataLinks(server, parts, security.guardNodes({ protocols: [], refusal: '' }));
  await bind(server, listen);
  server.on('error', (error) => options.logger.error(errorFields(error), 'the data port failed'));
  return links;
}

async function bind(server: Server, listen: string): Promise<void> {
  const address = parseAddress(listen);
  if (address === undefined) throw new DcacheError('CONFIG_INVALID', `${listen} is not host:port`);
  await new Promise<void>((resolve, reject) => {
    server.once('error', (error: NodeJS.ErrnoException) => reject(listenError(error, listen)));
    server.listen({ ...address, exclusive: true }, resolve);
  });
  server.removeAllListeners('error');
}

function listenError(error: NodeJS.ErrnoException, listen: string): DcacheError {
  if (error.code === 'EADDRINUSE') {
    return new DcacheError(
      'PORT_IN_USE',
      `another process listens on ${listen}; stop it, or choose another address with --data-listen`,
      { cause: error },
    );
  }
  return new DcacheError(
    'CONFIG_INVALID',
    `cannot listen on ${listen} (${error.message}); choose another with --data-listen`,
    { cause: error },
  );
}

/** Is notified when a link is established and when it closes. */
interface OutboundLinkListener {
  /**
   * Called when the link has completed the handshake and was admitted. It replaces any earlier link of the same node.
   */
  onGreeted(link: OutboundLink, to: GroupMember): void;
  /** Called once, also for links of another kind. `to` is the peer, if it completed the handshake. */
  onClosed(link: OutboundLink, to: GroupMember | undefined): void;
}

/**
 * The link on which this node sends to one peer, over a connection that the peer has dialed. The peer is unknown until
 * its handshake, and a connection whose handshake asks for a forwarding link is handed off. All messages of one
 * event-loop iteration travel in one frame, or in a few if they are large. Bulk messages, whose bytes are borrowed, are
 * written immediately in their own frames.
 */
class OutboundLink {
  private readonly deps: LinkDeps;
  private readonly listener: OutboundLinkListener;
  private readonly connection: Connection;
  private readonly remoteHost: string;
  private to: GroupMember | undefined;
  private outbox: DataMessage[] = [];
  private outboxBytes = 0;
  /** The cluster version for which `joinsPartitions` was looked up. Caching it keeps the lookup off the write path. */
  private framedForVersion = 0;
  private joinsPartitions = false;

  constructor(socket: Socket, deps: LinkDeps, listener: OutboundLinkListener) {
    this.deps = deps;
    this.listener = listener;
    this.remoteHost = socket.remoteAddress ?? 'an unknown address';
    this.connection = new Connection(socket, deps.timings, deps.scheduler, {
      onFrames: (frames) => this.onFrames(frames),
      farewell: ({ reason }) => (reason === 'version' ? refusalFrame(refuseVersion(deps.self)) : undefined),
      onClosed: (fault) => this.onClosed(fault),
    });
  }

  /** The member that receives what is sent, or undefined if not connected. */
  get connectedTo(): GroupMember | undefined {
    return this.connection.isOpen ? this.to : undefined;
  }

  get backlogBytes(): number {
    return this.connectedTo === undefined ? 0 : this.outboxBytes + this.connection.backlogBytes;
  }

  send(message: DataMessage): void {
    const { connectedTo } = this;
    if (connectedTo === undefined) return;
    const sizeBytes = dataMessageBytes(message);
    assert(sizeBytes <= LIMITS.maxDataMessageBytes, 'a data message fits its bound');
    const backlogBytes = this.outboxBytes + this.connection.backlogBytes + sizeBytes;
    if (backlogBytes > LIMITS.maxLinkBacklogBytes) {
      this.connection.fail(
        new LinkFault('backlog', `the backlog reached ${backlogBytes} bytes for ${connectedTo.nodeId}`),
      );
      return;
    }
    if (isBulk(message)) {
      this.flush();
      this.transmit([message], sizeBytes);
      return;
    }
    // A log may drop an entry, and give its buffer back, before the outbox is encoded.
    if (this.outbox.push(message) === 1) this.deps.buffers.pause();
    this.outboxBytes += sizeBytes;
    if (this.outboxBytes >= GATHERED_BYTES) this.flush();
    else if (this.outbox.length === 1) this.deps.scheduler.whenGathered(this.flush);
  }

  close(): void {
    this.connection.close();
  }

  private readonly flush = (): void => {
    const { outbox, outboxBytes } = this;
    if (outbox.length === 0) return;
    this.outbox = [];
    this.outboxBytes = 0;
    this.transmit(outbox, outboxBytes);
    this.deps.buffers.resume();
  };

  private transmit(messages: readonly DataMessage[], sizeBytes: number): void {
    if (this.connectedTo === undefined) return;
    const { buffers, record, clusterVersion } = this.deps;
    const version = clusterVersion();
    if (version !== this.framedForVersion) {
      this.framedForVersion = version;
      this.joinsPartitions = featuresOf(version).batchedAppends;
    }
    const framing = { buffers, joinsPartitions: this.joinsPartitions };
    record.sent.messages.add(messages.length);
    if (sizeBytes < USUAL_BUFFER_LIMITS.smallestBytes) {
      const frame = frameOf(messages, sizeBytes, framing);
      record.sent.bytes.add(frame.length);
      return this.connection.send(frame);
    }
    for (const frame of framesOf(messages, framing)) {
      record.sent.bytes.add(frame.length);
      this.connection.send(frame, () => buffers.giveBack(frame));
    }
  }

  private onFrames(frames: readonly Frame[]): boolean {
    for (const { type, payload } of frames) {
      if (type === 'refusal') {
        this.noteRefusal(readRefusal(payload));
        this.connection.close();
        return true;
      }
      if ((type !== 'greeting' && type !== 'forwarding') || this.to !== undefined) {
        throw new LinkFault('malformed', `an unexpected frame of type ${type}`);
      }
      this.onGreeting(payload, type);
      if (!this.connection.isOpen) return true;
    }
    return true;
  }

  private onGreeting(payload: Uint8Array, type: HandshakeType): void {
    const { self } = this.deps;
    const greeting = readHandshake(payload);
    const refusal = refuseHandshake(self, greeting);
    if (refusal !== undefined) {
      this.noteRefusal(refusal, greeting.nodeId);
      this.connection.closeWith(refusalFrame(refusal));
      return;
    }
    this.to = { nodeId: greeting.nodeId, incarnation: greeting.incarnation };
    if (type === 'forwarding') return this.handOn(this.to);
    this.connection.send(handshakeFrame(self, greeting.nodeId));
    this.connection.establish();
    this.listener.onGreeted(this, this.to);
  }

  private handOn(from: GroupMember): void {
    const { connection, deps } = this;
    const heir = deps.onForwarding?.(connection, from);
    if (heir === undefined) return connection.close();
    connection.handTo(heir);
    connection.send(handshakeFrame(deps.self, from.nodeId, 'forwarding'));
    connection.establish();
    this.listener.onClosed(this, undefined);
  }

  private noteRefusal({ reason, message }: Refusal, from: string = this.to?.nodeId ?? this.remoteHost): void {
    const { record } = this.deps;
    record.countRefusal(reason);
    const fields = { peer: from, reason, refusal: message };
    if (reason === 'not-founded') record.logger.debug(fields, 'an incoming data link was refused');
    else record.warn(`${from} ${reason}`, fields, 'an incoming data link was refused');
  }

  private onClosed(fault: LinkFault | undefined): void {
    const { to, deps } = this;
    if (fault !== undefined) deps.record.noteFault(to?.nodeId ?? this.remoteHost, fault);
    this.listener.onClosed(this, to);
  }
}
