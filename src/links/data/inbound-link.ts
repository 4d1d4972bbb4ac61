/**
 * This module is the link on which this node receives from one peer. This node dials the connection, and redials with a
 * growing backoff whenever it closes. The receiver dials because only a dialed socket can read into reusable memory
 * (connection.ts).
 *
 * Replies travel on the connection of the node that receives them. A peer that has just returned can send nothing to
 * this node until this end reconnects, and everything that waits for its commits waits for that too. The peer's
 * handshake therefore cuts the backoff short (`resetBackoff`).
 */
import type { DataLinkHandler, DataPeer } from '../../actors/ecc/ports.js';
import type { Scheduler } from '../../actors/runtime/scheduler.js';
import { parseAddress, type Address } from '../../base/address.js';
import { sameMember, type GroupMember } from '../../cluster/map/cluster-map.js';
import type { BufferPool } from '../../base/buffer-pool.js';
import { isKept, type DataMessage } from '../../replication/messages.js';
import { lookupHost } from '../../net/host-names.js';
import type { Dialer } from '../../security/dialer.js';
import { Connection, type ConnectionListener, type ConnectionTimings } from '../../net/connection.js';
import { LinkFault, type Frame } from '../../net/frame.js';
import { MAX_PAYLOAD_BYTES, messagesIn } from './message-frames.js';
import {
  handshakeFrame,
  readHandshake,
  readRefusal,
  refusalFrame,
  refuseHandshake,
  type LinkSelf,
  type Refusal,
} from '../../net/handshake.js';
import type { LinkRecord } from './link-record.js';

export interface LinkTimings extends ConnectionTimings {
  /** The first and the longest reconnect backoff. Jitter scales each by a factor of 0.5 to 1.5. */
  readonly firstPauseMs: number;
  readonly longestPauseMs: number;
}

/** The dependencies that all links of a node share. */
export interface LinkDeps {
  readonly self: LinkSelf;
  readonly clusterVersion: () => number;
  readonly handler: DataLinkHandler;
  readonly scheduler: Scheduler;
  readonly timings: LinkTimings;
  readonly record: LinkRecord;
  readonly buffers: BufferPool;
  readonly dialer: Dialer;
  /** The handler for forwarding links, or undefined if none are accepted. */
  readonly onForwarding: OnForwarding | undefined;
}

/**
 * Takes over a connection on which `from` will forward its clients' requests. Returns undefined if none is accepted
 * now.
 */
export type OnForwarding = (connection: Connection, from: GroupMember) => ConnectionListener | undefined;

export class InboundLink {
  readonly peer: DataPeer;
  private readonly address: Address | undefined;
  private readonly deps: LinkDeps;
  private connection: Connection | undefined;
  /**
   * The incarnation that completed the handshake on `connection`, and the time since which the connection has been up.
   */
  private greeted: { readonly member: GroupMember; readonly sinceMs: number } | undefined;
  private pauseMs: number;
  /** The reason for the last refusal. It is reported once, regardless of the number of retries. */
  private refusal = '';
  /** Set while this end waits to reconnect. */
  private cancelRetry: (() => void) | undefined;
  /** The last peer incarnation whose handshake cut the backoff short, and when that happened. */
  private hurried: { readonly member: GroupMember; readonly atMs: number } | undefined;
  private closed = false;
  private silent = false;

  constructor(peer: DataPeer, deps: LinkDeps) {
    this.peer = peer;
    this.address = parseAddress(peer.dataAddress);
    this.deps = deps;
    this.pauseMs = deps.timings.firstPauseMs;
    this.dial();
  }

  /**
   * Ends the backoff because `peer` has connected to this node and so must be reachable. This happens at most once per
   * longest backoff for each incarnation of the peer; otherwise two ends whose connections break immediately would keep
   * triggering each other.
   */
  resetBackoff(peer: GroupMember): void {
    if (this.closed || (this.greeted !== undefined && this.connection?.isOpen === true)) return;
    const { scheduler, timings } = this.deps;
    const nowMs = scheduler.nowMs();
    const { hurried } = this;
    if (hurried !== undefined && sameMember(hurried.member, peer) && nowMs - hurried.atMs < timings.longestPauseMs)
      return;
    this.hurried = { member: peer, atMs: nowMs };
    this.pauseMs = timings.firstPauseMs;
    if (this.cancelRetry === undefined) return; // being made
    this.cancelRetry();
    this.dial();
  }

  /**
   * Closes the link; nothing that arrives afterwards is delivered. The handler is notified if the connection was
   * established, unless `silently` is set.
   */
  close(silently = false): void {
    this.closed = true;
    this.silent = silently;
    this.cancelRetry?.();
    this.connection?.close();
  }

  private dial(): void {
    const { address, deps, peer } = this;
    this.cancelRetry = undefined;
    if (address === undefined) {
      deps.record.warn(
        peer.nodeId,
        { peer: peer.nodeId, address: peer.dataAddress },
        'a data address is not host:port',
      );
      return;
    }
    const connection: Connection = new Connection(
      (onread) => deps.dialer.connect({ ...address, onread, lookup: lookupHost }),
      deps.timings,
      deps.scheduler,
      {
        onFrames: (frames) => this.onFrames(connection, frames),
        onClosed: (fault, cause) => this.onClosed(fault, cause),
      },
    );
    this.connection = connection;
    // Messages may come right behind the greeting.
    connection.maxPayloadBytes = MAX_PAYLOAD_BYTES;
    connection.send(handshakeFrame(deps.self, peer.nodeId));
  }

  private onFrames(connection: Connection, frames: readonly Frame[]): boolean {
    let messages: readonly DataMessage[] = [];
    const { handler, record } = this.deps;
    for (const { type, payload } of frames) {
      if (type === 'refusal') {
        this.noteRefusal(readRefusal(payload));
        connection.close();
        return true;
      }
      if (type === 'greeting' && this.greeted === undefined) {
        this.onGreeting(connection, payload);
        if (!connection.isOpen) return true;
      } else if (type === 'messages' && this.greeted !== undefined) {
        record.received.bytes.add(payload.length);
        messages = messages.length === 0 ? messagesIn(payload) : messages.concat(messagesIn(payload));
      } else throw new LinkFault('malformed', `an unexpected frame of type ${type}`);
    }
    if (this.greeted === undefined || messages.length === 0) return true;
    record.received.messages.add(messages.length);
    handler.onMessages(this.greeted.member, messages);
    return !messages.some(isKept);
  }

  private onGreeting(connection: Connection, payload: Uint8Array): void {
    const { self, scheduler, handler, record } = this.deps;
    const greeting = readHandshake(payload);
    const refusal = refuseHandshake(self, greeting) ?? this.refuseOther(greeting);
    if (refusal !== undefined) {
      this.noteRefusal(refusal);
      connection.closeWith(refusalFrame(refusal));
      return;
    }
    const { nodeId, incarnation } = greeting;
    this.greeted = { member: { nodeId, incarnation }, sinceMs: scheduler.nowMs() };
    this.refusal = '';
    connection.establish();
    record.logger.info({ peer: nodeId, incarnation }, 'data link connected');
    handler.onIncoming(this.greeted.member);
  }

  private refuseOther({ nodeId }: GroupMember): Refusal | undefined {
    if (nodeId === this.peer.nodeId) return undefined;
    return { reason: 'node', message: `${this.peer.dataAddress} should be ${this.peer.nodeId}, but is ${nodeId}` };
  }

  private noteRefusal({ reason, message }: Refusal): void {
    const { record } = this.deps;
    record.countRefusal(reason);
    if (message === this.refusal) return;
    this.refusal = message;
    const fields = { peer: this.peer.nodeId, reason, refusal: message };
    // It passes by itself when the cluster has been founded.
    if (reason === 'not-founded') record.logger.debug(fields, 'a data link was refused');
    else record.logger.warn(fields, 'a data link was refused');
  }

  private onClosed(fault: LinkFault | undefined, cause: string): void {
    const { greeted, deps, peer } = this;
    const { record, scheduler, timings } = deps;
    this.connection = undefined;
    this.greeted = undefined;
    if (fault !== undefined) record.noteFault(peer.nodeId, fault);
    if (greeted === undefined) record.logger.debug({ peer: peer.nodeId, cause }, 'data link cannot be established');
    else {
      record.logger.info({ peer: peer.nodeId, cause }, 'data link disconnected');
      // One that breaks as soon as it stands is not made again at full speed.
      if (scheduler.nowMs() - greeted.sinceMs >= timings.longestPauseMs) this.pauseMs = timings.firstPauseMs;
    }
    if (!this.closed) {
      this.cancelRetry = scheduler.after(this.pauseMs * (0.5 + Math.random()), () => this.dial());
      this.pauseMs = Math.min(timings.longestPauseMs, this.pauseMs * 2);
    }
    if (greeted !== undefined && !this.silent) deps.handler.onIncoming(greeted.member);
  }
}
