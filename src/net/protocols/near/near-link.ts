/**
 * This module is the link between a near cache and a node, on the client port. The messages that either end sends in
 * one event-loop iteration leave together and in order.
 */
import { LIMITS } from '../../../base/limits.js';
import { eventLoopScheduler, type Scheduler } from '../../../base/scheduling/scheduler.js';
import { clearTimeout, realScheduler, setTimeout } from '../../../platform/system/real-timers.js';
import type { ToHolder, ToNode } from '../../../service/near/messages.js';
import { FrameCollector } from '../../link/frame-collector.js';
import { type Frame, unexpectedFrame } from '../../link/frame.js';
import { clientDialHandshake } from '../../link/handshake.js';
import { type LinkTimings, Link, type LinkProtocol, type LinkLimits, type DialOptions } from '../../link/link.js';
import { RequestIntake } from '../../link/request-intake.js';
import type { Dialer } from '../../security/dialer.js';
import { decodeMessages, type NearCodec, TO_HOLDER, TO_NODE } from './near-codec.js';
import { warnOfInternalError } from '../../link/client-warning.js';

const TIMINGS: LinkTimings = { keepaliveMs: 2_000, handshakeMs: 2_000 };
const BATCH_BYTES = 64 * 1024;
const NEAR_LIMITS: LinkLimits = {
  // The largest message is a renewal that releases every key that a node can have promised.
  maxPayloadBytes: BATCH_BYTES + 8 * LIMITS.maxHeldPairs,
  batchBytes: BATCH_BYTES,
  maxUnsentBytes: LIMITS.maxLinkUnsentBytes,
  awaitsIteration: true,
};

/** A scheduler whose timers do not keep the process alive. While a read is in flight, the renewal timer does. */
const UNREF_SCHEDULER: Scheduler = {
  ...realScheduler,
  after: (delayMs, task) => {
    const timer = setTimeout(task, delayMs).unref();
    return () => clearTimeout(timer);
  },
};

interface NearListener<Received> {
  /** The message's bytes are borrowed for the duration of the call. */
  onMessage(message: Received): void;
  /** Called once. */
  onClosed(): void;
}

/** Either end of the link. */
class NearEndpoint<Sent, Received> implements LinkProtocol {
  readonly limits = NEAR_LIMITS;
  private readonly link: Link;
  private readonly encoder: NearCodec<Sent>;
  private readonly decoder: NearCodec<Received>;
  private readonly listener: NearListener<Received>;
  private readonly batch = new FrameCollector('messages');

  constructor(
    open: (end: LinkProtocol) => Link,
    encoder: NearCodec<Sent>,
    decoder: NearCodec<Received>,
    listener: NearListener<Received>,
  ) {
    this.encoder = encoder;
    this.decoder = decoder;
    this.listener = listener;
    this.link = open(this);
  }

  /** Whether the handshake has completed. A node that refuses the link or does not support it closes it before that. */
  get isReady(): boolean {
    return this.link.wasEstablished;
  }

  /** Queues a message, copying its bytes. It is dropped unless the link is ready. */
  send(message: Sent): void {
    if (!this.link.isReady) return;
    this.encoder.write(this.batch.writer, message);
    this.link.onBatched(this.batch.bytes);
  }

  flush(): void {
    this.link.sendBatch(this.batch);
  }

  close(): void {
    this.flush();
    this.link.close();
  }

  onFrames(frames: readonly Frame[]): boolean {
    for (const { type, payload } of frames) {
      if (type !== 'messages') throw unexpectedFrame(type);
      for (const message of decodeMessages(this.decoder, payload))
        if (this.link.isOpen) this.listener.onMessage(message);
    }
    // Writers wait for the reply to an invalidation, and the application may be busy for the rest of the iteration.
    this.flush();
    return true;
  }

  onClosed(): void {
    this.listener.onClosed();
  }
}

/** The node's end of the link. */
export class NearResponder extends NearEndpoint<ToHolder, ToNode> {
  private readonly intake: RequestIntake;

  constructor(link: Link, listener: NearListener<ToNode>) {
    const intake = new RequestIntake({ scheduler: eventLoopScheduler, command: 'get', link });
    super(() => link, TO_HOLDER, TO_NODE, {
      onMessage: (message) => {
        // Writers wait for an acknowledgement, and its meaning does not depend on the messages before it.
        if (message.type === 'released') listener.onMessage(message);
        else intake.add(message.type === 'read' ? message.key.length : 0, () => listener.onMessage(message));
      },
      onClosed: () => intake.add(0, () => listener.onClosed()),
    });
    this.intake = intake;
  }

  override onFrames(frames: readonly Frame[]): boolean {
    return super.onFrames(frames) && this.intake.length === 0;
  }
}

/** The near cache's end of the link. */
export class NearLink extends NearEndpoint<ToNode, ToHolder> {
  constructor(address: string, clusterId: string, dialer: Dialer, listener: NearListener<ToHolder>) {
    const authorization = dialer.authorization?.() ?? '';
    const options: DialOptions = {
      introduction: clientDialHandshake('near', address, { clusterId, authorization }),
      dialer: { connect: (target) => dialer.connect(target).unref() },
      timings: TIMINGS,
      scheduler: UNREF_SCHEDULER,
      onInternalError: warnOfInternalError,
    };
    super((end) => Link.dial(options, end), TO_NODE, TO_HOLDER, listener);
  }
}
