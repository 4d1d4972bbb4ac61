/**
 * Implements `DataLinks` for a simulated node, with one virtual TCP connection per pair and direction. The sender opens
 * it. A real link is opened by the receiver, but the layers above see no difference, since either end may notice a
 * break first. Messages arrive once and in order. When a connection breaks, messages in flight are lost, and the two
 * ends notice at different times. A paused process leaves received data in its sockets and reads it when it resumes.
 *
 * Messages are encoded by batch-codec.ts when they are sent. Some are re-encoded on arrival, and must give the same
 * bytes. As on a real link, the bytes of a frame are overwritten once its messages have been handled.
 */
import type { DataLinkHandler, DataLinks } from '../../../src/actors/ecc/ports.js';
import type { DataPeer } from '../../../src/core/cluster/view.js';
import type { BufferPool } from '../../../src/base/buffer-pool.js';
import { ByteReader } from '../../../src/base/byte-reader.js';
import { ByteWriter } from '../../../src/base/byte-writer.js';
import type { Incarnation, NodeId } from '../../../src/base/ids.js';
import type { Prng } from '../../../src/base/prng.js';
import { sameMember, type GroupMember } from '../../../src/core/cluster/map/cluster-map.js';
import { decodeMessageBatch, encodeMessageBatch } from '../../../src/core/replication/codecs/batch-codec.js';
import { type DataMessage, isKept } from '../../../src/core/replication/messages.js';
import type { LinkSelf } from '../../../src/net/link/handshake.js';
import { copyOfBorrowed } from '../../support/copy-of-borrowed.js';
import { withOwnEntries } from '../../support/own-entries.js';
import { POISON } from '../../support/poisoning-buffer-pool.js';
import type { SimThread } from '../thread.js';
import type { DataConnection } from './data-connection.js';
import type { DataNet } from './data-net.js';

const FIRST_PAUSE_MS = 50;
const LONGEST_PAUSE_MS = 1_000;
/** This share of the messages is re-encoded on arrival and compared. */
const COMPARE_ONE_IN = 8;

export interface DataLinksDeps {
  readonly net: DataNet;
  readonly host: string;
  readonly cluster: string;
  readonly address: string;
  readonly thread: SimThread;
  readonly self: LinkSelf;
  readonly handler: DataLinkHandler;
  readonly prng: Prng;
  readonly buffers: BufferPool;
  /** Called with each message of this node, even if the link is down. */
  onSend?(to: NodeId, message: DataMessage): void;
  /** Called before this node handles messages. */
  onDelivery(from: GroupMember, messages: readonly DataMessage[]): void;
}

interface Link {
  readonly peer: DataPeer;
  connection: DataConnection | undefined;
  /** The peer's incarnation, or undefined until the connection is open. */
  remote: GroupMember | undefined;
  waiting: DataMessage[];
  pauseMs: number;
  /** It is set while this end waits to reconnect. */
  stopWaiting: (() => void) | undefined;
  /** The last incarnation of the peer whose handshake shortened a backoff, and the time of that. */
  expedited: { readonly member: GroupMember; readonly atMs: number } | undefined;
  closed: boolean;
}

export class SimDataLinks implements DataLinks {
  readonly host: string;
  readonly cluster: string;
  readonly address: string;
  readonly thread: SimThread;
  readonly self: GroupMember;
  /** The identity that it sends and checks in handshakes. */
  readonly linkSelf: LinkSelf;
  private readonly deps: DataLinksDeps;
  private readonly links = new Map<NodeId, Link>();
  /** The newest inbound connection from each node. */
  private readonly incoming = new Map<NodeId, { readonly connection: DataConnection; readonly from: GroupMember }>();
  private closed = false;

  constructor(deps: DataLinksDeps) {
    this.deps = deps;
    this.host = deps.host;
    this.cluster = deps.cluster;
    this.address = deps.address;
    this.thread = deps.thread;
    const { nodeId, incarnation } = deps.self;
    this.self = { nodeId, incarnation };
    this.linkSelf = deps.self;
    deps.net.listen(this);
  }

  setPeers(peers: readonly DataPeer[]): void {
    if (this.closed) return;
    const wanted = new Map(peers.map((peer) => [peer.nodeId, peer]));
    for (const [nodeId, link] of this.links) {
      if (wanted.get(nodeId)?.dataAddress === link.peer.dataAddress) continue;
      link.closed = true;
      link.connection?.close();
      this.links.delete(nodeId);
    }
    for (const [nodeId, peer] of wanted) {
      if (this.links.has(nodeId)) continue;
      const link: Link = {
        peer,
        connection: undefined,
        remote: undefined,
        waiting: [],
        pauseMs: FIRST_PAUSE_MS,
        stopWaiting: undefined,
        expedited: undefined,
        closed: false,
      };
      this.links.set(nodeId, link);
      this.connect(link);
    }
  }

  send(to: NodeId, message: DataMessage): void {
    this.deps.onSend?.(to, message);
    const link = this.links.get(to);
    if (link?.remote === undefined) return;
    link.waiting.push(copyOfBorrowed(message));
    if (link.waiting.length > 1) return;
    this.deps.buffers.pause();
    this.thread.soon(() => {
      this.flush(link);
      this.deps.buffers.resume();
    });
  }

  unsentBytes(to: NodeId): number {
    return this.links.get(to)?.connection?.unsentBytes ?? 0;
  }

  connectedTo(nodeId: NodeId): Incarnation | undefined {
    return this.links.get(nodeId)?.remote?.incarnation;
  }

  isResponsive(nodeId: NodeId): boolean {
    const { net } = this.deps;
    return this.connectedTo(nodeId) !== undefined && net.passes(this.host, nodeId) && net.passes(nodeId, this.host);
  }

  close(): Promise<void> {
    this.closed = true;
    for (const link of this.links.values()) {
      link.closed = true;
      link.connection?.close();
    }
    this.links.clear();
    return Promise.resolve();
  }

  /** Breaks one outbound connection and returns its peer, or undefined if none is open. */
  resetOne(prng: Prng): string | undefined {
    const established = [...this.links.values()].filter(({ remote }) => remote !== undefined);
    if (established.length === 0) return undefined;
    const { connection, peer } = prng.pick(established);
    connection?.break();
    return peer.nodeId;
  }

  /** Handles a handshake at the accepting end. */
  onHandshake(connection: DataConnection, from: GroupMember): void {
    if (this.closed) return;
    const before = this.incoming.get(from.nodeId);
    this.incoming.set(from.nodeId, { connection, from });
    before?.connection.close();
    if (before !== undefined && !sameMember(before.from, from)) this.deps.handler.onIncoming(before.from);
    this.deps.handler.onIncoming(from);
    const link = this.links.get(from.nodeId);
    if (link !== undefined) this.expediteReconnect(link, from);
  }

  /** Handles the close of a connection at the accepting end. */
  onIncomingClosed(connection: DataConnection, from: GroupMember): void {
    if (this.closed || this.incoming.get(from.nodeId)?.connection !== connection) return;
    this.incoming.delete(from.nodeId);
    this.deps.handler.onIncoming(from);
  }

  /** Handles a frame from the sender's newest connection at the accepting end. */
  onFrame(connection: DataConnection, from: GroupMember, frame: Uint8Array, sent: readonly DataMessage[]): void {
    if (this.closed || this.incoming.get(from.nodeId)?.connection !== connection) return;
    const reader = new ByteReader(frame);
    const messages = decodeMessageBatch(reader);
    reader.end();
    if (this.deps.prng.chance(1, COMPARE_ONE_IN)) this.deps.net.expectUnchanged(framed(messages), framed(sent), from);
    this.deps.onDelivery(from, messages);
    this.deps.handler.onMessages(from, messages);
    if (!messages.some(isKept)) frame.fill(POISON);
  }

  /** Works like InboundLink.hurry. */
  private expediteReconnect(link: Link, peer: GroupMember): void {
    if (link.remote !== undefined) return;
    const nowMs = this.thread.nowMs();
    const { expedited } = link;
    if (expedited !== undefined && sameMember(expedited.member, peer) && nowMs - expedited.atMs < LONGEST_PAUSE_MS)
      return;
    link.expedited = { member: peer, atMs: nowMs };
    link.pauseMs = FIRST_PAUSE_MS;
    if (link.stopWaiting === undefined) return;
    link.stopWaiting();
    this.connect(link);
  }

  private connect(link: Link): void {
    link.stopWaiting = undefined;
    if (link.closed || !this.thread.alive) return;
    const connection = this.deps.net.connect(this, link.peer, {
      onEstablished: (remote) => {
        if (link.closed || link.connection !== connection) return;
        link.remote = remote;
        link.pauseMs = FIRST_PAUSE_MS;
        this.deps.handler.onConnected(remote);
      },
      onBroken: () => {
        if (link.connection !== connection) return;
        const { remote } = link;
        link.connection = undefined;
        link.remote = undefined;
        link.waiting = [];
        if (link.closed) return;
        if (remote !== undefined) this.deps.handler.onDisconnected(remote);
        const pauseMs = (link.pauseMs * this.deps.prng.between(50, 150)) / 100;
        link.stopWaiting = this.thread.after(pauseMs, () => this.connect(link));
        link.pauseMs = Math.min(LONGEST_PAUSE_MS, link.pauseMs * 2);
      },
    });
    link.connection = connection;
  }

  private flush(link: Link): void {
    const { waiting, connection } = link;
    link.waiting = [];
    if (waiting.length === 0 || connection === undefined || link.remote === undefined) return;
    connection.send(framed(waiting), waiting.map(withOwnEntries));
  }
}

function framed(messages: readonly DataMessage[]): Uint8Array {
  const writer = new ByteWriter();
  encodeMessageBatch(writer, messages);
  return writer.finish();
}
