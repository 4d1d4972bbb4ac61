/**
 * Defines the I/O interfaces of the control actor. Adapters implement them over gRPC, and the simulator implements them
 * on virtual time.
 */
import type { Incarnation, NodeId, RaftId } from '../../base/ids.js';
import type { NodeIdentity } from '../../core/cluster/membership/node-identity.js';
import type { PeerMessage, SnapshotMessage } from '../../core/raft/messages.js';
import type { ControlMessage } from './control-message.js';

/** A hello opens a connection, which takes three round trips, and more with TLS. */
export const HELLO_TIMEOUT_MS = 2_000;

export interface PeerAddress {
  readonly raftId: number;
  readonly nodeId: string;
  readonly controlAddress: string;
}

export type JoinAnswer =
  /** The caller is a member now, under this raft id. */
  | {
      readonly type: 'admitted';
      readonly raftId: RaftId;
      readonly clusterId: string;
      /** The raft ids of the voters before the first log entry. */
      readonly founders: readonly number[];
    }
  /** Redirects to the leader's address, which is undefined if no leader is currently known. */
  | { readonly type: 'ask-leader'; readonly controlAddress: string | undefined };

/** The sender of a control message, as identified in the handshake of its stream. */
export interface ControlSender {
  readonly nodeId: NodeId;
  readonly raftId: number;
  readonly incarnation: Incarnation;
}

export interface PeerTransport {
  /**
   * Sends messages to raft ids from the last `setPeers`. Messages that cannot be sent now are dropped, and Raft
   * retransmits them.
   */
  send(messages: readonly PeerMessage[]): void;
  /**
   * Sends a small message between control threads (node heartbeats) to a raft id from the last `setPeers`, ahead of
   * queued entries. It may be lost, duplicated or reordered.
   */
  sendControl(to: number, message: ControlMessage): void;
  /**
   * Sends `message` to its target peer, with the `pieces` of the snapshot file that it names. Resolves when the peer
   * has made the file durable and processed the message; rejects if any step fails.
   */
  sendSnapshot(message: SnapshotMessage, pieces: AsyncIterable<Uint8Array>): Promise<void>;
  setPeers(peers: readonly PeerAddress[]): void;
  /** Returns the connected peers, as a map from raft id to the control address of the connection. */
  connected(): ReadonlyMap<number, string>;
  /**
   * Returns the identity of the node at `controlAddress`. Rejects if the node refuses or does not reply within
   * `timeoutMs`.
   */
  hello(controlAddress: string, timeoutMs: number): Promise<NodeIdentity>;
  /**
   * Asks to join the cluster. Rejects with a DcacheError if the node refuses or does not reply within `timeoutMs`.
   * @param replaces See PeerHandler.
   */
  join(controlAddress: string, replaces: boolean, timeoutMs: number): Promise<JoinAnswer>;
}

export interface SnapshotReceiver {
  write(piece: Uint8Array): Promise<void>;
  /** Rejects if the received bytes differ from the announced ones. */
  finish(): Promise<void>;
  abort(): Promise<void>;
}

/** The control actor's interface to the transport. */
export interface PeerHandler {
  /** Returns the identity that this node presents to peers. */
  nodeIdentity(): NodeIdentity;
  /** Throws a DcacheError with the reason if `nodeIdentity` is refused. Called before the first message of each stream. */
  admitPeer(nodeIdentity: NodeIdentity): void;
  onPeerMessages(messages: readonly PeerMessage[]): void;
  onControl(from: ControlSender, message: ControlMessage): void;
  /**
   * Starts receiving a snapshot from a peer. The caller writes the pieces to the receiver; `finish` then makes the file
   * durable and processes the message. Rejects if the message names no snapshot.
   * @throws MalformedBytes if the message cannot be decoded.
   */
  onSnapshotStream(message: SnapshotMessage): Promise<SnapshotReceiver>;
  /** @param replaces Whether the node replaces the member of the same name even if that member had another address. */
  onJoinRequest(nodeIdentity: NodeIdentity, replaces: boolean): Promise<JoinAnswer>;
  onPeerConnected(): void;
  /** The connection to a peer has broken. */
  onPeerUnreachable(raftId: number): void;
  /** Called when a peer refuses this node, with the peer's reason. */
  onRefusedByPeer(nodeId: string, message: string): void;
}
