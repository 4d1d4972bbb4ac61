/**
 * This module is the link between a near cache and a node, on the client port. The messages that either end sends in
 * one event-loop iteration leave together and in order.
 */
import type { Scheduler } from '../../actors/runtime/scheduler.js';
import { parseAddress } from '../../base/address.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { LIMITS } from '../../base/limits.js';
import type { ToHolder, ToNode } from '../../service/near/messages.js';
import { Connection, type ConnectionListener, type ConnectionTimings } from '../../net/connection.js';
import { type Frame, FRAME_HEADER_BYTES, LinkFault, PAYLOAD_UNIT_BYTES, sealFrame } from '../../net/frame.js';
import { clientHandshakeFrame } from '../../net/handshake.js';
import { lookupHost } from '../../net/host-names.js';
import { clearTimeout, realScheduler, setImmediate, setTimeout } from '../../system/real-timers.js';
import type { Dialer } from '../../security/dialer.js';
import { messagesIn, type NearCodec, TO_HOLDER, TO_NODE } from './near-codec.js';

const TIMINGS: ConnectionTimings = { keepaliveMs: 2_000, greetingMs: 2_000 };
const HEADER_ROOM = new Uint8Array(FRAME_HEADER_BYTES);
/** At this size, messages are sent without waiting for the end of the event-loop iteration. */
const FULL_BYTES = 64 * 1024;
/** The maximum payload. The largest message is a renewal that releases every key that a node can have promised. */
const MAX_PAYLOAD_BYTES = FULL_BYTES + 8 * LIMITS.maxHeldPairs;

/** A scheduler whose timers do not keep the process alive. While a read is in flight, the renewal timer does. */
const IN_BACKGROUND: Scheduler = {
  ...realScheduler,
  after: (delayMs, task) => {
    const timer = setTimeout(task, delayMs).unref();
    return () => clearTimeout(timer);
  },
};

interface NearListener<Heard> {
  /** The message's bytes are borrowed for the duration of the call. */
  onMessage(message: Heard): void;
  /** Called once. */
  onClosed(): void;
}

/** Either end of the link after the handshake. */
export class NearEnd<Said, Heard> implements ConnectionListener {
  private readonly connection: Connection;
  private readonly says: NearCodec<Said>;
  private readonly hears: NearCodec<Heard>;
  private readonly listener: NearListener<Heard>;
  private writer: ByteWriter | undefined;

  constructor(connection: Connection, says: NearCodec<Said>, hears: NearCodec<Heard>, listener: NearListener<Heard>) {
    this.connection = connection;
    this.says = says;
    this.hears = hears;
    this.listener = listener;
    connection.maxPayloadBytes = MAX_PAYLOAD_BYTES;
  }

  /** Queues a message, copying its bytes. */
  send(message: Said): void {
    if (this.writer === undefined) {
      this.writer = new ByteWriter().raw(HEADER_ROOM);
      setImmediate(() => this.flush());
    }
    this.says.write(this.writer, message);
    if (this.writer.length >= FULL_BYTES) this.flush();
  }

  flush(): void {
    const { connection, writer } = this;
    this.writer = undefined;
    if (writer === undefined || !connection.isOpen) return;
    const frame = writer.uint8(0).align(PAYLOAD_UNIT_BYTES).finish();
    sealFrame('messages', frame);
    connection.send(frame);
    const { backlogBytes } = connection;
    if (backlogBytes > LIMITS.maxLinkBacklogBytes)
      connection.fail(new LinkFault('backlog', `the backlog reached ${backlogBytes} bytes`));
  }

  onFrames(frames: readonly Frame[]): boolean {
    for (const { type, payload } of frames) {
      if (type !== 'messages') throw new LinkFault('malformed', `an unexpected frame of type ${type}`);
      for (const message of messagesIn(this.hears, payload))
        if (this.connection.isOpen) this.listener.onMessage(message);
    }
    // Writers wait for what answers a recall, and the program may be busy for the rest of the turn.
    this.flush();
    return true;
  }

  onClosed(): void {
    this.listener.onClosed();
  }
}

/**
 * The near cache's end of the link. A node that refuses it or does not support such links closes it before it is ready.
 */
export class NearLink implements ConnectionListener {
  private readonly connection: Connection;
  private readonly listener: NearListener<ToHolder>;
  private end: NearEnd<ToNode, ToHolder> | undefined;

  constructor(address: string, clusterId: string, dialer: Dialer, listener: NearListener<ToHolder>) {
    const target = parseAddress(address) ?? { host: '', port: 0 };
    this.listener = listener;
    this.connection = new Connection(
      (onread) => dialer.connect({ ...target, onread, lookup: lookupHost }).unref(),
      TIMINGS,
      IN_BACKGROUND,
      this,
    );
    const authorization = dialer.callHeaders?.['authorization'] ?? '';
    this.connection.send(clientHandshakeFrame('near', { clusterId, authorization }));
  }

  get isReady(): boolean {
    return this.end !== undefined;
  }

  /** Sends a message. Call it only when the link is ready. */
  send(message: ToNode): void {
    this.end?.send(message);
  }

  close(): void {
    this.end?.flush();
    this.connection.close();
  }

  /** Handles the handshake. A node sends nothing after its handshake until it receives a request. */
  onFrames([greeting]: readonly Frame[]): boolean {
    const { connection } = this;
    if (greeting?.type === 'near') {
      this.end = new NearEnd(connection, TO_NODE, TO_HOLDER, this.listener);
      connection.handTo(this.end);
      connection.establish();
    } else connection.close();
    return true;
  }

  onClosed(): void {
    this.listener.onClosed();
  }
}
