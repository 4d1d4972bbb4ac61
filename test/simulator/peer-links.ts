/**
 * Implements `PeerTransport` for a simulated node. Like the real one (grpc/peer/peer-link.ts), it completes a handshake
 * before it sends, then sends only to that incarnation of the peer, and starts over when the connection breaks. Unlike
 * the real one, it may lose, duplicate and reorder messages, which Raft must tolerate.
 */
import type { ControlMessage } from '../../src/actors/control/control-message.js';
import type { JoinAnswer, PeerAddress, PeerHandler, PeerTransport } from '../../src/actors/control/ports.js';
import { DcacheError } from '../../src/base/errors.js';
import type { Incarnation } from '../../src/base/ids.js';
import type { Prng } from '../../src/base/prng.js';
import type { NodeIdentity } from '../../src/core/cluster/membership/node-identity.js';
import { decodePeerMessage, encodePeerMessage } from '../../src/core/raft/message-codec.js';
import type { PeerMessage, SnapshotMessage } from '../../src/core/raft/messages.js';
import { call, type CallEndpoint } from './call.js';
import type { Network } from './network.js';
import { streamSnapshot } from './snapshot-stream.js';
import type { VirtualTime } from './virtual-time.js';

const HELLO_TIMEOUT_MS = 1_000;
/** A stream without progress for this long is considered broken. */
const STREAM_TIMEOUT_MS = 2_000;
const FIRST_PAUSE_MS = 50;
const LONGEST_PAUSE_MS = 1_000;

/** One incarnation of a node, as the listener on its control port. */
export interface PeerListener extends CallEndpoint {
  readonly cluster: string;
  readonly handler: PeerHandler;
}

/** Returns the host of a control address. */
export interface PeerPort {
  readonly host: string;
  /** Returns the current listener at the address. */
  readonly listener: PeerListener | undefined;
}

export interface PeerWorld {
  readonly time: VirtualTime;
  readonly network: Network;
  peerPort(controlAddress: string): PeerPort;
  onDefect(host: string, error: unknown): void;
  /** Called when a node accepts a peer as a member of its cluster. */
  onLinked(host: string, peer: PeerListener): void;
  onReceived(host: string, message: PeerMessage): void;
  onControl(host: string, message: ControlMessage): void;
  onSnapshotSent(host: string, message: SnapshotMessage): void;
}

/** One connection to one incarnation of the peer. */
interface Session {
  readonly listener: PeerListener;
  readonly nodeIdentity: NodeIdentity;
  breaking: boolean;
}

interface Link {
  readonly peer: PeerAddress;
  session: Session | undefined;
  pauseMs: number;
  closed: boolean;
}

export class SimPeerTransport implements PeerTransport {
  private readonly world: PeerWorld;
  private readonly self: CallEndpoint;
  private readonly prng: Prng;
  /** Called with each message before it is sent. */
  private readonly onSend: (message: PeerMessage) => void;
  private readonly links = new Map<number, Link>();
  private handler: PeerHandler | undefined;

  constructor(world: PeerWorld, self: CallEndpoint, prng: Prng, onSend: (message: PeerMessage) => void) {
    this.world = world;
    this.self = self;
    this.prng = prng;
    this.onSend = onSend;
  }

  serve(handler: PeerHandler): void {
    this.handler = handler;
  }

  send(messages: readonly PeerMessage[]): void {
    if (!this.self.thread.alive) return;
    for (const message of messages) {
      this.onSend(message);
      const link = this.links.get(message.to);
      if (link?.session === undefined) continue;
      const frame = encodePeerMessage(message);
      this.transmit(link, link.session, frame.length, (listener) => this.deliver(listener, frame));
    }
  }

  sendControl(to: number, message: ControlMessage): void {
    if (!this.self.thread.alive) return;
    const link = this.links.get(to);
    if (link?.session === undefined) return;
    const { nodeId, raftId, incarnation } = link.session.nodeIdentity;
    const from = { nodeId, raftId, incarnation: incarnation as Incarnation };
    this.transmit(
      link,
      link.session,
      message.type === 'probe' ? message.probe.paddingBytes : 0,
      ({ handler, host }) => {
        this.world.onControl(host, message);
        handler.onControl(from, message);
      },
    );
  }

  setPeers(peers: readonly PeerAddress[]): void {
    const wanted = new Map(peers.map((peer) => [peer.raftId, peer]));
    for (const [raftId, link] of this.links) {
      if (wanted.get(raftId)?.controlAddress === link.peer.controlAddress) continue;
      link.closed = true;
      this.links.delete(raftId);
    }
    for (const [raftId, peer] of wanted) {
      if (this.links.has(raftId)) continue;
      const link: Link = { peer, session: undefined, pauseMs: FIRST_PAUSE_MS, closed: false };
      this.links.set(raftId, link);
      void this.connect(link);
    }
  }

  connected(): ReadonlyMap<number, string> {
    const established = [...this.links].filter(([, link]) => link.session !== undefined);
    return new Map(established.map(([raftId, { peer }]) => [raftId, peer.controlAddress]));
  }

  hello(controlAddress: string, timeoutMs: number): Promise<NodeIdentity> {
    const nodeIdentity = this.nodeIdentity();
    return this.call(controlAddress, timeoutMs, ({ handler }) => {
      handler.admitPeer(nodeIdentity);
      return handler.nodeIdentity();
    });
  }

  join(controlAddress: string, replaces: boolean, timeoutMs: number): Promise<JoinAnswer> {
    const nodeIdentity = this.nodeIdentity();
    return this.call(controlAddress, timeoutMs, ({ handler }) => handler.onJoinRequest(nodeIdentity, replaces));
  }

  async sendSnapshot(message: SnapshotMessage, pieces: AsyncIterable<Uint8Array>): Promise<void> {
    const address = this.links.get(message.to)?.peer.controlAddress;
    if (address === undefined) throw new DcacheError('UNREACHABLE', `no address is known for raft id ${message.to}`);
    const port = this.world.peerPort(address);
    const { listener } = port;
    if (listener === undefined) throw new DcacheError('UNREACHABLE', `nobody listens at ${address}`);
    const nodeIdentity = this.nodeIdentity();
    this.world.onSnapshotSent(this.self.host, message);
    await streamSnapshot({
      from: this.self,
      to: listener,
      handler: listener.handler,
      nodeIdentity,
      message,
      pieces,
      ask: (serve) =>
        call({
          network: this.world.network,
          from: this.self,
          toHost: port.host,
          listener: () => (listener.thread.alive ? listener : undefined),
          serve,
          timeoutMs: STREAM_TIMEOUT_MS,
          onTimeout: () => new DcacheError('UNREACHABLE', `the stream to ${address} broke`),
          onBroken: () => new DcacheError('UNREACHABLE', `the stream to ${address} broke`),
          onDefect: (error) => this.world.onDefect(port.host, error),
        }),
    });
  }

  /** Breaks the idle connections that a cut has silenced, as keepalives would. */
  breakSilent(): void {
    for (const link of this.links.values()) {
      const { session } = link;
      if (session !== undefined && !this.world.network.reaches(this.self.host, session.listener.host))
        this.breakSoon(link, session);
    }
  }

  /** Breaks one open connection, if there is any. */
  breakOne(prng: Prng): boolean {
    const established = [...this.links.values()].filter(({ session }) => session !== undefined);
    if (established.length === 0) return false;
    const link = prng.pick(established);
    if (link.session !== undefined) this.breakSoon(link, link.session);
    return true;
  }

  private nodeIdentity(): NodeIdentity {
    if (this.handler === undefined) throw new Error('the transport is used before it serves');
    return this.handler.nodeIdentity();
  }

  private call<Answer>(
    address: string,
    timeoutMs: number,
    serve: (listener: PeerListener) => Answer | Promise<Answer>,
  ): Promise<Answer> {
    const { network } = this.world;
    const port = this.world.peerPort(address);
    return call({
      network,
      from: this.self,
      toHost: port.host,
      listener: () => port.listener,
      serve,
      timeoutMs,
      onTimeout: () => new DcacheError('DEADLINE_EXCEEDED', `${address} did not answer within ${timeoutMs} ms`),
      onBroken: () => new DcacheError('UNREACHABLE', `nobody listens at ${address}`),
      onDefect: (error) => this.world.onDefect(port.host, error),
    });
  }

  /** Never rejects. */
  private async connect(link: Link): Promise<void> {
    const { controlAddress, raftId, nodeId } = link.peer;
    const port = this.world.peerPort(controlAddress);
    const { listener } = port;
    try {
      const other = await this.hello(controlAddress, HELLO_TIMEOUT_MS);
      if (other.raftId !== raftId) {
        throw new DcacheError('UNREACHABLE', `${controlAddress} should be ${nodeId} with raft id ${raftId}`);
      }
      if (listener === undefined || port.listener !== listener) {
        throw new DcacheError('UNREACHABLE', `${controlAddress} has been started anew meanwhile`);
      }
      if (link.closed || !this.self.thread.alive) return;
      const session = { listener, nodeIdentity: this.nodeIdentity(), breaking: false };
      this.world.onLinked(this.self.host, listener);
      link.session = session;
      link.pauseMs = FIRST_PAUSE_MS;
      listener.thread.onExit(() => this.breakSoon(link, session));
      this.handler?.onPeerConnected();
    } catch (error) {
      if (!(error instanceof DcacheError)) this.world.onDefect(this.self.host, error);
      else this.onBroken(link, error);
    }
  }

  private transmit(link: Link, session: Session, bytes: number, deliver: (listener: PeerListener) => void): void {
    const { network } = this.world;
    const { listener } = session;
    const { thread, host } = this.self;
    const arrive = (): void => {
      if (!listener.thread.alive) this.breakSoon(link, session);
      else listener.thread.post(() => this.receive(link, session, deliver));
    };
    const sent = network.send(host, listener.host, 'datagram', thread.effectMs, arrive, bytes);
    if (!sent && !network.reaches(host, listener.host)) this.breakSoon(link, session);
  }

  /** Runs on the peer's thread, which checks each time whether it still accepts this node, as the real one does. */
  private receive(link: Link, session: Session, deliver: (listener: PeerListener) => void): void {
    const { handler } = session.listener;
    try {
      handler.admitPeer(session.nodeIdentity);
    } catch (error) {
      if (!(error instanceof DcacheError)) throw error;
      this.breakSoon(link, session, error);
      return;
    }
    deliver(session.listener);
  }

  private deliver({ handler, host }: PeerListener, frame: Uint8Array): void {
    const message = decodePeerMessage(frame);
    this.world.onReceived(host, message);
    handler.onPeerMessages([message]);
  }

  /** This end notices after a while that the connection is broken. */
  private breakSoon(link: Link, session: Session, refusal?: DcacheError): void {
    if (session.breaking || !this.self.thread.alive) return;
    session.breaking = true;
    this.world.time.after(this.world.network.detectionMs(), () =>
      this.self.thread.post(() => {
        if (link.session !== session) return;
        this.onBroken(link, refusal ?? new DcacheError('UNREACHABLE', 'the connection broke'));
      }),
    );
  }

  private onBroken(link: Link, error: DcacheError): void {
    link.session = undefined;
    if (link.closed || !this.self.thread.alive) return;
    const { code, message } = error;
    if (code !== 'UNREACHABLE' && code !== 'DEADLINE_EXCEEDED' && code !== 'SHUTTING_DOWN')
      this.handler?.onRefusedByPeer(link.peer.nodeId, message);
    this.handler?.onPeerUnreachable(link.peer.raftId);
    this.self.thread.after((link.pauseMs * this.prng.between(50, 150)) / 100, () => {
      if (!link.closed) void this.connect(link);
    });
    link.pauseMs = Math.min(LONGEST_PAUSE_MS, link.pauseMs * 2);
  }
}
