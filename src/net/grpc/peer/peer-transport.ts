/** Implements PeerTransport for a real node, with one PeerLink per peer and unary calls for handshakes and joins. */
import type { Client } from '@grpc/grpc-js';
import type { ControlMessage } from '../../../actors/control/control-message.js';
import type { JoinAnswer, PeerAddress, PeerHandler, PeerTransport } from '../../../actors/control/ports.js';
import type { BackoffRange } from '../../../base/backoff.js';
import { DcacheError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { NodeIdentity } from '../../../core/cluster/membership/node-identity.js';
import type { PeerMessage, SnapshotMessage } from '../../../core/raft/messages.js';
import { PLAIN, type Dialer } from '../../security/dialer.js';
import { openChannel, unsafeErrorOf } from '../channel.js';
import { sendHello, joinThrough } from './peer-calls.js';
import { PEER_BACKOFF, PeerLink, type PeerLinkListener } from './peer-link.js';
import { streamSnapshot } from './snapshot-stream.js';

export class GrpcPeerTransport implements PeerTransport {
  private readonly dialer: Dialer;
  private readonly pauses: BackoffRange;
  private readonly links = new Map<number, PeerLink>();
  private handler: PeerHandler | undefined;

  constructor(dialer: Dialer = PLAIN, pauses: BackoffRange = PEER_BACKOFF) {
    this.dialer = dialer;
    this.pauses = pauses;
  }

  /** Sets the handler. Call it before anything is sent. */
  serve(handler: PeerHandler): void {
    this.handler = handler;
  }

  send(messages: readonly PeerMessage[]): void {
    for (const message of messages) this.links.get(message.to)?.send(message);
  }

  sendControl(to: number, message: ControlMessage): void {
    this.links.get(to)?.sendControl(message);
  }

  setPeers(peers: readonly PeerAddress[]): void {
    const wanted = new Map(peers.map((peer) => [peer.raftId, peer]));
    for (const [raftId, link] of this.links) {
      if (wanted.get(raftId)?.controlAddress === link.peer.controlAddress) continue;
      link.close();
      this.links.delete(raftId);
    }
    for (const [raftId, peer] of wanted) {
      if (!this.links.has(raftId))
        this.links.set(raftId, new PeerLink(peer, this.linkListener(), this.pauses, this.dialer));
    }
  }

  /** Ends the reconnect backoff for a peer that has just sent this node a handshake. */
  onHandshake({ raftId, incarnation }: NodeIdentity): void {
    this.links.get(raftId)?.resetBackoff(incarnation);
  }

  connected(): ReadonlyMap<number, string> {
    const established = [...this.links].filter(([, link]) => link.connected);
    return new Map(established.map(([raftId, { peer }]) => [raftId, peer.controlAddress]));
  }

  async sendSnapshot(message: SnapshotMessage, pieces: AsyncIterable<Uint8Array>): Promise<void> {
    const address = this.links.get(message.to)?.peer.controlAddress;
    if (address === undefined) throw new DcacheError('UNREACHABLE', `no address is known for raft id ${message.to}`);
    await once(address, this.dialer, (client) => streamSnapshot(client, address, this.nodeIdentity(), message, pieces));
  }

  hello(controlAddress: string, timeoutMs: number): Promise<NodeIdentity> {
    return helloOnce(controlAddress, this.nodeIdentity(), this.dialer, timeoutMs);
  }

  join(controlAddress: string, replaces: boolean, timeoutMs: number): Promise<JoinAnswer> {
    return once(controlAddress, this.dialer, (client) =>
      joinThrough(client, controlAddress, this.nodeIdentity(), replaces, timeoutMs),
    );
  }

  close(): void {
    for (const link of this.links.values()) link.close();
    this.links.clear();
  }

  private nodeIdentity(): NodeIdentity {
    if (this.handler === undefined) throw new Error('the transport is used before it serves');
    return this.handler.nodeIdentity();
  }

  private linkListener(): PeerLinkListener {
    return {
      nodeIdentity: () => this.nodeIdentity(),
      onConnected: () => this.handler?.onPeerConnected(),
      onBroken: (peer) => this.handler?.onPeerUnreachable(peer.raftId),
      onRefused: (peer, message) => this.handler?.onRefusedByPeer(peer.nodeId, message),
    };
  }
}

/** Returns the identity of the node at `address`, over a connection of its own. Rejects with a DcacheError. */
export function helloOnce(
  address: string,
  self: NodeIdentity,
  dialer: Dialer,
  timeoutMs: number,
): Promise<NodeIdentity> {
  return once(address, dialer, (client) => sendHello(client, address, self, timeoutMs));
}

async function once<T>(address: string, dialer: Dialer, call: (client: Client) => Promise<T>): Promise<T> {
  const client = openChannel(address, LIMITS.maxPeerMessageBytes, dialer);
  try {
    return await call(client);
  } catch (error) {
    throw unsafeErrorOf(client, address) ?? error;
  } finally {
    client.close();
  }
}
