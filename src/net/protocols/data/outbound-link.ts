/**
 * This module is the link on which this node sends to one peer, over a connection that the peer has dialed. All messages
 * of one event-loop iteration travel in one frame, or in a few if they are large. Messages whose bytes are
 * borrowed, are written immediately in their own frames.
 */
import { appended, NO_ITEMS } from '../../../base/short-lists.js';
import { assert } from '../../../base/assert.js';
import { DEFAULT_BUFFER_LIMITS } from '../../../base/buffer-pool.js';
import { featuresOf } from '../../../base/features.js';
import { LIMITS } from '../../../base/limits.js';
import type { GroupMember } from '../../../core/cluster/map/cluster-map.js';
import { dataMessageBytes } from '../../../core/replication/codecs/message-codec.js';
import { type DataMessage, isBorrowed } from '../../../core/replication/messages.js';
import { LinkFault } from '../../link/frame.js';
import { MAX_HANDSHAKE_BYTES } from '../../link/handshake.js';
import type { Link, LinkProtocol, LinkLimits, LinkEnd } from '../../link/link.js';
import type { LinkDeps } from './inbound-link.js';
import { frameOf, framesOf, type Framing } from './message-frames.js';

const OUTBOUND_LIMITS: LinkLimits = {
  maxPayloadBytes: MAX_HANDSHAKE_BYTES,
  // The receiver handles a frame in one piece.
  batchBytes: 128 * 1024,
  maxUnsentBytes: LIMITS.maxLinkUnsentBytes,
};

export class OutboundLink implements LinkProtocol {
  readonly limits = OUTBOUND_LIMITS;
  readonly link: Link;
  readonly to: GroupMember;
  readonly onClosed: (end: LinkEnd) => void;
  private readonly deps: LinkDeps;
  private outbox: readonly DataMessage[] = NO_ITEMS;
  private outboxBytes = 0;
  /** The cluster version for which `framing` was looked up. Caching it keeps the lookup off the write path. */
  private framedForVersion = 0;
  private framing: Framing;

  constructor(link: Link, to: GroupMember, deps: LinkDeps, onClosed: (end: LinkEnd) => void) {
    this.link = link;
    this.to = to;
    this.deps = deps;
    this.framing = { buffers: deps.buffers, joinsPartitions: false };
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

  onFrames(): boolean {
    throw new LinkFault('malformed', 'a data link is unidirectional');
  }

  flush(): void {
    const { outbox, outboxBytes } = this;
    if (outbox.length === 0) return;
    this.outbox = NO_ITEMS;
    this.outboxBytes = 0;
    this.transmit(outbox, outboxBytes);
    this.deps.buffers.resume();
  }

  private transmit(messages: readonly DataMessage[], sizeBytes: number): void {
    if (!this.link.isOpen) return;
    const { buffers, record, clusterVersion } = this.deps;
    const version = clusterVersion();
    if (version !== this.framedForVersion) {
      this.framedForVersion = version;
      this.framing = { buffers, joinsPartitions: featuresOf(version).batchedAppends };
    }
    const { framing } = this;
    record.sent.messages.add(messages.length);
    if (sizeBytes < DEFAULT_BUFFER_LIMITS.minBytes) {
      const frame = frameOf(messages, sizeBytes, framing);
      record.sent.bytes.add(frame.length);
      return this.link.send(frame);
    }
    for (const frame of framesOf(messages, framing)) {
      record.sent.bytes.add(frame.length);
      this.link.sendPooled(frame, buffers);
    }
  }
}
