/**
 * Connects a client's Pub/Sub to one of the nodes that the client knows. It dials them in turn without giving up slow
 * handshakes, and uses the first that completes, as in Happy Eyeballs (RFC 8305).
 *
 * A link carries no topology, so each has a Session beside it. A client that only subscribes discovers the nodes there.
 */
import { Backoff } from '../base/backoff.js';
import { DcacheError } from '../base/errors.js';
import { CONNECT_TIMEOUT_MS, SessionClient } from '../net/grpc/session/session-client.js';
import type { Message } from '../net/protocols/pubsub/channels.js';
import { PeerLink } from '../net/protocols/pubsub/peer-link.js';
import type { Dialer } from '../net/security/dialer.js';
import { clearTimeout, setTimeout } from '../platform/system/real-timers.js';
import type { Topology } from '../service/topology.js';
import type { Connections } from './connections.js';

/** The initial and maximum backoff between attempts, once all nodes have been tried. */
const BACKOFF = { initialDelayMs: 50, maxDelayMs: 1_000 };

export interface ChannelConnectorDeps {
  readonly connections: Connections;
  readonly dialer: Dialer;
  /** Returns how long a handshake that starts now may take. */
  handshakeMs(): number;
  onConnected(link: PeerLink): void;
  onMessage(number: number, message: Message): void;
  /** Called when the link has broken. The connector goes on to the next node. */
  onLost(): void;
  /** Called when all nodes have been tried, and one has refused the client. */
  onRefused(error: DcacheError): void;
}

interface Connection {
  readonly address: string;
  readonly link: PeerLink;
  readonly session: SessionClient;
  /** Aborted once the node has reported its topology, or the connection is closed. */
  readonly discovery: AbortController;
  topology: Topology | undefined;
}

export class ChannelConnector {
  private readonly deps: ChannelConnectorDeps;
  private current: Connection | undefined;
  /** The handshakes in progress, oldest first. There are none while `current` is set. */
  private readonly dialing = new Set<Connection>();
  /** The addresses that this round has yet to try. */
  private untried: string[] = [];
  private lastDialed: Connection | undefined;
  /** The address of the last link that broke, which is tried last. */
  private lost = '';
  private refusal: DcacheError | undefined;
  private readonly backoff = new Backoff(BACKOFF);
  /** Set while a node is being sought. */
  private timer: NodeJS.Timeout | undefined;

  constructor(deps: ChannelConnectorDeps) {
    this.deps = deps;
  }

  /** The link, if requests can be sent on it. */
  get link(): PeerLink | undefined {
    return this.current?.link.isReady === true ? this.current.link : undefined;
  }

  /** A signal for the end of the discovery on the current link, or undefined if none is in progress. */
  get discovery(): AbortSignal | undefined {
    const signal = this.current?.discovery.signal;
    return signal?.aborted === false ? signal : undefined;
  }

  /** Connects, and reconnects until `stop`. Idempotent. */
  start(): void {
    if (this.current === undefined && this.timer === undefined) this.beginRound();
  }

  stop(): void {
    clearTimeout(this.timer);
    for (const connection of [...this.dialing, this.current]) if (connection) close(connection);
    this.dialing.clear();
    this.backoff.reset();
    this.timer = this.current = this.refusal = undefined;
  }

  private schedule(delayMs: number, step: () => void): void {
    clearTimeout(this.timer);
    this.timer = setTimeout(step, delayMs);
  }

  private beginRound(): void {
    const { addresses } = this.deps.connections;
    const first = addresses.indexOf(this.lost) + 1;
    this.untried = [...addresses.slice(first), ...addresses.slice(0, first)];
    this.dialNext();
  }

  private dialNext(): void {
    const address = this.untried.shift();
    this.lastDialed = address === undefined ? undefined : this.dial(address);
    if (this.lastDialed !== undefined) {
      // The oldest handshake may reach a distant node, and a new one another node behind a load balancer.
      for (const other of [...this.dialing].filter((each) => each.address === address).slice(1)) close(other);
      this.dialing.add(this.lastDialed);
      return this.schedule(CONNECT_TIMEOUT_MS, () => this.dialNext());
    }
    this.deps.connections.watch.suspect();
    this.schedule(this.backoff.next(), () => this.beginRound());
    const { refusal } = this;
    this.refusal = undefined;
    if (refusal !== undefined) this.deps.onRefused(refusal);
  }

  private dial(address: string): Connection {
    const { connections, dialer } = this.deps;
    const link = new PeerLink(address, {
      greeting: { clusterId: connections.clusterId, authorization: dialer.authorization?.() ?? '' },
      dialer,
      handshakeMs: Math.max(CONNECT_TIMEOUT_MS, this.deps.handshakeMs()),
      onEstablished: () => this.onEstablished(connection),
      onMessage: (number, message) => this.deps.onMessage(number, message),
      onOver: () => this.onClosed(connection),
    });
    const onTopology = (topology: Topology): void => {
      connection.topology = topology;
      if (this.current === connection) this.maybeAdoptTopology(connection);
    };
    const session = new SessionClient(address, onTopology, undefined, undefined, dialer);
    session.keepsHandshake = () => true;
    void session.prepare();
    const connection: Connection = { address, link, session, discovery: new AbortController(), topology: undefined };
    return connection;
  }

  private onEstablished(connection: Connection): void {
    this.dialing.delete(connection);
    this.stop();
    this.current = connection;
    this.maybeAdoptTopology(connection);
    if (connection.link.isReady) this.deps.onConnected(connection.link);
  }

  private maybeAdoptTopology({ topology, link, discovery }: Connection): void {
    if (topology === undefined) return;
    // A key request may have pinned the client to another cluster since the link was dialed.
    if (!this.deps.connections.tryAdoptNodes(topology)) link.close();
    discovery.abort();
  }

  private onClosed(connection: Connection): void {
    const { address, link } = connection;
    close(connection);
    if (this.current === connection) {
      this.current = undefined;
      this.lost = address;
      this.schedule(this.backoff.next(), () => this.beginRound());
      this.deps.onLost();
    } else if (this.dialing.delete(connection)) {
      if (link.refusal?.reason === 'other') this.refusal = new DcacheError('NOT_ALLOWED', link.refusal.message);
      if (connection === this.lastDialed) this.dialNext();
    }
  }
}

function close({ link, session, discovery }: Connection): void {
  link.close();
  session.close();
  discovery.abort();
}
