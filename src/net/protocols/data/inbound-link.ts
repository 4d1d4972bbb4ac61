/**
 * This module is the link on which this node receives from one peer. This node dials the connection, and redials with a
 * growing backoff whenever it closes. The receiver dials because only a dialed socket can read into reusable memory
 * (link/link.ts).
 *
 * Replies travel on the connection of the node that receives them. A peer that has just returned can send nothing to
 * this node until this end reconnects, and everything that waits for its commits waits for that too. The peer's
 * handshake therefore cuts the backoff short (`resetBackoff`).
 */
import { NO_ITEMS } from '../../../base/short-lists.js';
import type { DataLinkHandler } from '../../../actors/ecc/ports.js';
import type { DataPeer } from '../../../core/cluster/view.js';
import { parseAddress } from '../../../base/address.js';
import type { BackoffRange } from '../../../base/backoff.js';
import type { BufferPool } from '../../../base/buffer-pool.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import type { GroupMember } from '../../../core/cluster/map/cluster-map.js';
import { isKept, type DataMessage } from '../../../core/replication/messages.js';
import { type Frame, internalFault, payloadChecksum, unexpectedFrame } from '../../link/frame.js';
import { readHandshake, type LinkSelf, nodeDialHandshake, type Refusal } from '../../link/handshake.js';
import { type LinkTimings, Link, type LinkProtocol, type LinkLimits, type LinkEnd } from '../../link/link.js';
import { Reconnector } from '../../link/reconnector.js';
import type { Dialer } from '../../security/dialer.js';
import type { LinkDiagnostics } from './link-diagnostics.js';
import { MAX_PAYLOAD_BYTES, decodeMessages, unreadableFrame } from './message-frames.js';
import type { NodeId } from '../../../base/ids.js';

export type DataLinkTimings = LinkTimings & BackoffRange;

const INBOUND_LIMITS: LinkLimits = { maxPayloadBytes: MAX_PAYLOAD_BYTES, batchBytes: 0, maxUnsentBytes: 0 };

/** The dependencies that all links of a node share. */
export interface LinkDeps {
  readonly self: LinkSelf;
  readonly handler: DataLinkHandler;
  readonly scheduler: Scheduler;
  readonly timings: DataLinkTimings;
  readonly record: LinkDiagnostics;
  readonly buffers: BufferPool;
  readonly dialer: Dialer;
  /** The handler for forwarding links, or undefined if none are accepted. */
  readonly onForwarding: OnForwarding | undefined;
  readonly onInternalError: ((error: unknown) => void) | undefined;
  /** The nodes that have failed to read a frame, and until when they are sent each message alone. */
  readonly searches: Map<NodeId, number>;
}

/**
 * Takes over a connection on which `from` will forward its clients' requests. Returns undefined if none is accepted
 * now.
 */
export type OnForwarding = (link: Link, from: GroupMember) => LinkProtocol | undefined;

export class InboundLink implements LinkProtocol {
  readonly limits = INBOUND_LIMITS;
  readonly peer: DataPeer;
  private readonly deps: LinkDeps;
  private readonly reconnector: Reconnector;
  private link: Link | undefined;
  /** The incarnation that completed the handshake on `link`, and when it did. */
  private identified: { readonly member: GroupMember; readonly sinceMs: number } | undefined;
  /** The reason for the last refusal. It is reported once, regardless of the number of retries. */
  private refusal = '';
  /** The payload that is being decoded. */
  private decoding: Uint8Array | undefined;
  private closed = false;
  private silent = false;

  constructor(peer: DataPeer, deps: LinkDeps) {
    const { nodeId, dataAddress: address } = peer;
    this.peer = peer;
    this.deps = deps;
    this.reconnector = new Reconnector(deps.timings, deps.scheduler, () => this.dial());
    if (parseAddress(address) !== undefined) this.dial();
    else deps.record.warn(nodeId, { peer: nodeId, address }, 'a data address is not host:port');
  }

  get buffers(): BufferPool {
    return this.deps.buffers;
  }

  get isResponsive(): boolean {
    return this.link?.isResponsive === true;
  }

  resetBackoff({ incarnation }: GroupMember): void {
    if (this.link?.isReady !== true) this.reconnector.onPeerSeen(incarnation);
  }

  /**
   * Closes the link; nothing that arrives afterwards is delivered. The handler is notified if the connection was
   * established, unless `silently` is set.
   */
  close(silently = false): void {
    this.closed = true;
    this.silent = silently;
    this.reconnector.cancel();
    this.link?.close();
  }

  onEstablished(response: Uint8Array): void {
    const { scheduler, handler, record } = this.deps;
    const { nodeId, incarnation } = readHandshake(response);
    this.identified = { member: { nodeId, incarnation }, sinceMs: scheduler.nowMs() };
    this.refusal = '';
    record.logger.info({ peer: nodeId, incarnation }, 'data link connected');
    handler.onIncoming(this.identified.member);
  }

  onFrames(frames: readonly Frame[]): boolean {
    let messages: readonly DataMessage[] = NO_ITEMS;
    const { handler, record } = this.deps;
    for (const { type, payload } of frames) {
      if (type !== 'messages') throw unexpectedFrame(type);
      record.received.bytes.add(payload.length);
      this.decoding = payload;
      messages = messages.length === 0 ? decodeMessages(payload) : messages.concat(decodeMessages(payload));
    }
    this.decoding = undefined;
    if (this.identified === undefined || messages.length === 0) return true;
    record.received.messages.add(messages.length);
    handler.onMessages(this.identified.member, messages);
    return !messages.some(isKept);
  }

  /** Names the frame to the sender, which would otherwise send its messages for ever. */
  onUnreadable(checksum = this.decoding && payloadChecksum(this.decoding)): void {
    if (checksum !== undefined) this.link?.closeWith(unreadableFrame(checksum), internalFault());
  }

  onClosed({ fault, cause }: LinkEnd): void {
    this.decoding = undefined;
    const { identified, deps, peer } = this;
    const { record, scheduler, timings } = deps;
    this.identified = undefined;
    if (fault !== undefined) record.recordFault(peer.nodeId, fault);
    if (identified === undefined) record.logger.debug({ peer: peer.nodeId, cause }, 'data link cannot be established');
    else {
      record.logger.info({ peer: peer.nodeId, cause }, 'data link disconnected');
      // A link that breaks right after its handshake keeps its backoff.
      if (scheduler.nowMs() - identified.sinceMs >= timings.maxDelayMs) this.reconnector.reset();
    }
    if (!this.closed) this.reconnector.schedule();
    if (identified !== undefined && !this.silent) deps.handler.onIncoming(identified.member);
  }

  private dial(): void {
    const introduction = nodeDialHandshake('greeting', this.deps.self, this.peer);
    this.link = Link.dial({ ...this.deps, introduction, onRefused: (refusal) => this.recordRefusal(refusal) }, this);
  }

  private recordRefusal({ reason, message }: Refusal): void {
    const { record } = this.deps;
    record.countRefusal(reason);
    if (message === this.refusal) return;
    this.refusal = message;
    const fields = { peer: this.peer.nodeId, reason, refusal: message };
    // The error ends once the cluster has been founded.
    if (reason === 'not-founded') record.logger.debug(fields, 'a data link was refused');
    else record.logger.warn(fields, 'a data link was refused');
  }
}
