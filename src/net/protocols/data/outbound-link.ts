/**
 * This module is the link on which this node sends to one peer, over a connection that the peer has dialed. All messages
 * of one event-loop iteration travel in one frame, or in a few if they are large. Messages whose bytes are
 * borrowed, are written immediately in their own frames.
 *
 * It also finds the message that an internal error keeps from being encoded here or read by the peer, and reports that
 * to the handler (docs/internals/containment.md).
 */
import { appended, NO_ITEMS } from '../../../base/short-lists.js';
import { assert } from '../../../base/assert.js';
import { DEFAULT_BUFFER_LIMITS } from '../../../base/buffer-pool.js';
import { LIMITS } from '../../../base/limits.js';
import type { GroupMember } from '../../../core/cluster/map/cluster-map.js';
import { dataMessageBytes } from '../../../core/replication/codecs/message-codec.js';
import {
  asUnsendable,
  type DataMessage,
  isBorrowed,
  isForRecovery,
  type Unsendable,
} from '../../../core/replication/messages.js';
import { type Frame, FRAME_HEADER_BYTES, internalFault, LinkFault, payloadChecksum } from '../../link/frame.js';
import { MAX_HANDSHAKE_BYTES } from '../../link/handshake.js';
import type { Link, LinkProtocol, LinkLimits, LinkEnd } from '../../link/link.js';
import type { LinkDeps } from './inbound-link.js';
import { decodeUnreadable, frameOf, framesOf } from './message-frames.js';

const OUTBOUND_LIMITS: LinkLimits = {
  maxPayloadBytes: MAX_HANDSHAKE_BYTES,
  // The receiver handles a frame in one piece.
  batchBytes: 128 * 1024,
  maxUnsentBytes: LIMITS.maxLinkUnsentBytes,
};

/** For this long after the peer has failed to read a frame, each message is sent alone. */
const SEARCH_MS = 10_000;
/** More frames than are in flight. */
const MAX_REMEMBERED = 4096;

export class OutboundLink implements LinkProtocol {
  readonly limits = OUTBOUND_LIMITS;
  readonly link: Link;
  readonly to: GroupMember;
  readonly onClosed: (end: LinkEnd) => void;
  private readonly deps: LinkDeps;
  private outbox: readonly DataMessage[] = NO_ITEMS;
  private outboxBytes = 0;
  /** The latest messages of a search, by the checksums of their frames. */
  private readonly sentAlone = new Map<number, Unsendable>();

  constructor(link: Link, to: GroupMember, deps: LinkDeps, onClosed: (end: LinkEnd) => void) {
    this.link = link;
    this.to = to;
    this.deps = deps;
    this.onClosed = onClosed;
  }

  get unsentBytes(): number {
    return this.link.isOpen ? this.outboxBytes + this.link.unsentBytes : 0;
  }

  send(message: DataMessage): void {
    if (!this.link.isOpen) return;
    const sizeBytes = dataMessageBytes(message);
    assert(sizeBytes <= LIMITS.maxDataMessageBytes, 'a data message fits its bound');
    if (isBorrowed(message)) {
      this.flush();
      this.transmit([message], sizeBytes);
      return;
    }
    // A log may drop an entry, and give its buffer back, before the outbox is encoded.
    this.outbox = appended(this.outbox, message);
    if (this.outbox.length === 1) this.deps.buffers.pause();
    this.outboxBytes += sizeBytes;
    this.link.onBatched(this.outboxBytes);
  }

  onFrames([frame]: readonly Frame[]): boolean {
    if (frame?.type !== 'unreadable') throw new LinkFault('malformed', 'a data link is unidirectional');
    const { searches, scheduler } = this.deps;
    searches.set(this.to.nodeId, scheduler.nowMs() + SEARCH_MS);
    const message = this.sentAlone.get(decodeUnreadable(frame.payload));
    if (message !== undefined) this.report(message, new UnreadableMessage(this.to.nodeId));
    throw internalFault();
  }

  flush(): void {
    const { outbox, outboxBytes } = this;
    if (outbox.length === 0) return;
    this.outbox = NO_ITEMS;
    this.outboxBytes = 0;
    try {
      this.transmit(outbox, outboxBytes);
    } finally {
      this.deps.buffers.resume();
    }
  }

  private transmit(messages: readonly DataMessage[], sizeBytes: number): void {
    if (!this.link.isOpen) return;
    const { buffers, record } = this.deps;
    record.sent.messages.add(messages.length);
    if (this.deps.searches.size > 0 && this.isSearching) return messages.forEach((message) => this.sendAlone(message));
    let frames: readonly Uint8Array[];
    try {
      const isSmall = sizeBytes < DEFAULT_BUFFER_LIMITS.minBytes;
      frames = isSmall ? [frameOf(messages, sizeBytes, buffers)] : [...framesOf(messages, buffers)];
    } catch (error) {
      if (this.deps.onInternalError === undefined) throw error;
      this.deps.onInternalError(error);
      return messages.forEach((message) => this.sendAlone(message));
    }
    for (const frame of frames) this.sendFrame(frame);
  }

  private sendFrame(frame: Uint8Array): void {
    this.deps.record.sent.bytes.add(frame.length);
    if (frame.length < DEFAULT_BUFFER_LIMITS.minBytes) this.link.send(frame);
    else this.link.sendPooled(frame, this.deps.buffers);
  }

  private get isSearching(): boolean {
    const { searches, scheduler } = this.deps;
    if ((searches.get(this.to.nodeId) ?? 0) > scheduler.nowMs()) return true;
    searches.delete(this.to.nodeId);
    this.sentAlone.clear();
    return false;
  }

  private sendAlone(message: DataMessage): void {
    if (!this.link.isOpen) return;
    let frame: Uint8Array;
    try {
      frame = frameOf([message], dataMessageBytes(message), this.deps.buffers);
    } catch (error) {
      this.report(asUnsendable(message), error);
      // The other messages rely on their order, and are sent again on a new link.
      if (!isForRecovery(message)) this.link.fail(internalFault());
      return;
    }
    const { sentAlone } = this;
    if (sentAlone.size >= MAX_REMEMBERED) sentAlone.delete(sentAlone.keys().next().value!);
    if (this.isSearching) sentAlone.set(payloadChecksum(frame.subarray(FRAME_HEADER_BYTES)), asUnsendable(message));
    this.sendFrame(frame);
  }

  private report(message: Unsendable, error: unknown): void {
    this.deps.scheduler.soon(() => this.deps.handler.onUnsendable(this.to, message, error));
  }
}

class UnreadableMessage extends Error {
  override readonly name = 'UnreadableMessage';

  constructor(nodeId: string) {
    super(`${nodeId} cannot read a message, and has logged the cause`);
  }
}
