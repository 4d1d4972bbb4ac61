/** Provides a node that has only data links, and a fake node that a test drives frame by frame. */
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import type { DataLinkHandler } from '../../../../src/actors/ecc/ports.js';
import type { DataPeer } from '../../../../src/core/cluster/view.js';
import { isIncarnation, isNodeId, type Incarnation, type NodeId } from '../../../../src/base/ids.js';
import type { GroupMember } from '../../../../src/core/cluster/map/cluster-map.js';
import type { Append, DataMessage, Unsendable } from '../../../../src/core/replication/messages.js';
import type { Frame } from '../../../../src/net/link/frame.js';
import { FrameReader } from '../../../../src/net/link/frame-reader.js';
import type { LinkSelf } from '../../../../src/net/link/handshake.js';
import { openDataLinks, type SocketDataLinks } from '../../../../src/net/protocols/data/data-links.js';
import type { DataLinkTimings } from '../../../../src/net/protocols/data/inbound-link.js';
import { MAX_PAYLOAD_BYTES } from '../../../../src/net/protocols/data/message-frames.js';
import { MetricsRecorder } from '../../../../src/platform/metrics/recorder.js';
import { withOwnEntries } from '../../../support/own-entries.js';
import { PoisoningBufferPool } from '../../../support/poisoning-buffer-pool.js';
import { recordingLogger } from '../../../support/recording-logger.js';
import { InternalErrors } from '../../../../src/service/containment/internal-errors.js';

export const CLUSTER = 'c1'.repeat(16);
export const FAST: DataLinkTimings = { keepaliveMs: 1_000, handshakeMs: 5_000, initialDelayMs: 5, maxDelayMs: 40 };

export function nodeId(text: string): NodeId {
  if (!isNodeId(text)) throw new Error(`${text} is no node id`);
  return text;
}

export function incarnation(value: number): Incarnation {
  if (!isIncarnation(value)) throw new Error(`${value} is no incarnation`);
  return value;
}

export function linkSelf(
  name: string,
  generation = 1,
  other: { clusterId?: string; k?: number; m?: number } = {},
): LinkSelf {
  const { clusterId = CLUSTER, k = 3, m = 2 } = other;
  return { nodeId: nodeId(name), incarnation: incarnation(generation), clusterId: () => clusterId, k, m };
}

/** An Append with one entry of `bytes`. */
export function append(index: number, bytes: Uint8Array = new Uint8Array(10).fill(index)): Append {
  return {
    type: 'append',
    group: 0,
    position: 0,
    epoch: 1,
    joinIndex: 0,
    prevIndex: index - 1,
    prevEpoch: 1,
    commitIndex: 0,
    entries: [{ index, epoch: 1, bytes }],
    askedBytes: 0,
  };
}

/** Closes what a test opened; to be called after each. */
const opened: { close(): Promise<void> }[] = [];
export async function closeAll(): Promise<void> {
  await Promise.all(opened.splice(0).map((one) => one.close()));
}

export class LinkPeer implements DataLinkHandler {
  readonly self: LinkSelf;
  readonly metrics = new MetricsRecorder();
  readonly logger = recordingLogger();
  readonly buffers = new PoisoningBufferPool();
  /** The handler's events, in order. */
  readonly events: string[] = [];
  /** The received messages, grouped by handler call. */
  readonly batches: (readonly DataMessage[])[] = [];
  readonly unsendable: Unsendable[] = [];
  private opening: SocketDataLinks | undefined;

  private constructor(self: LinkSelf) {
    this.self = self;
  }

  static async open(self: LinkSelf, timings = FAST, listen?: string): Promise<LinkPeer> {
    const peer = new LinkPeer(self);
    const { logger, metrics, buffers } = peer;
    const options = {
      self,
      handler: peer,
      logger,
      metrics,
      timings,
      buffers,
      onInternalError: new InternalErrors().onRequestError,
    };
    peer.opening = await openDataLinks(listen === undefined ? options : { ...options, listen });
    opened.push(peer.links);
    return peer;
  }

  onUnsendable(_to: GroupMember, message: Unsendable): void {
    this.unsendable.push(message);
  }

  get links(): SocketDataLinks {
    if (this.opening === undefined) throw new Error('the peer is not open');
    return this.opening;
  }

  get address(): DataPeer {
    return { nodeId: this.self.nodeId, dataAddress: `127.0.0.1:${this.links.port}` };
  }

  get received(): readonly DataMessage[] {
    return this.batches.flat();
  }

  /** Indexes of the Appends that have arrived. */
  get indexes(): number[] {
    return this.received.map((message) => (message.type === 'append' ? message.prevIndex + 1 : NaN));
  }

  /** By label `reason`. */
  counted(name: 'dataLinkFaults' | 'dataLinkRefusals'): Record<string, number> {
    const occurred = this.metrics.countersOf(name).filter(({ value }) => value.total > 0);
    return Object.fromEntries(occurred.map(({ labels, value }) => [labels['reason'] ?? '', value.total]));
  }

  get warnings(): string[] {
    const warnings = this.logger.records.filter(({ level }) => level === 'warn');
    return warnings.map(({ fields, message }) => `${message}: ${String(fields['refusal'] ?? fields['cause'])}`);
  }

  onMessages(from: GroupMember, messages: readonly DataMessage[]): void {
    this.batches.push(messages.map(withOwnEntries));
    if (this.events.at(-1) !== `messages ${name(from)}`) this.events.push(`messages ${name(from)}`);
  }

  onConnected(peer: GroupMember): void {
    this.events.push(`connected ${name(peer)}`);
  }

  onDisconnected(peer: GroupMember): void {
    this.events.push(`disconnected ${name(peer)}`);
  }

  onIncoming(peer: GroupMember): void {
    this.events.push(`incoming ${name(peer)}`);
  }
}

function name({ nodeId: id, incarnation: generation }: GroupMember): string {
  return `${id}/${generation}`;
}

/** One end of a connection, driven by the test. */
export class RawConnection {
  readonly socket: Socket;
  readonly frames: Frame[] = [];
  closed = false;
  private readonly reader = new FrameReader(MAX_PAYLOAD_BYTES);

  constructor(socket: Socket) {
    this.socket = socket;
    socket.on('data', (piece) => this.frames.push(...this.reader.take(piece)));
    socket.on('error', () => undefined); // a reset, which `closed` reports
    socket.on('close', () => (this.closed = true));
    opened.push({ close: () => Promise.resolve(void socket.destroy()) });
  }

  static dial({ dataAddress }: DataPeer): RawConnection {
    return new RawConnection(connect(Number(dataAddress.split(':')[1]), '127.0.0.1'));
  }

  /** The types of the received frames. */
  get types(): string[] {
    return this.frames.map(({ type }) => type);
  }
}

/** Accepts connections for the test to drive. */
export class RawServer {
  readonly connections: RawConnection[] = [];
  private readonly server: Server;

  private constructor(onConnection: (connection: RawConnection) => void) {
    this.server = createServer((socket) => {
      const connection = new RawConnection(socket);
      this.connections.push(connection);
      onConnection(connection);
    });
  }

  static async open(onConnection: (connection: RawConnection) => void): Promise<RawServer> {
    const raw = new RawServer(onConnection);
    await new Promise<void>((resolve) => raw.server.listen(0, '127.0.0.1', resolve));
    opened.push({
      close: () =>
        new Promise((resolve) => {
          raw.server.close(() => resolve());
          for (const { socket } of raw.connections) socket.destroy();
        }),
    });
    return raw;
  }

  peer(name: string): DataPeer {
    return { nodeId: nodeId(name), dataAddress: `127.0.0.1:${(this.server.address() as AddressInfo).port}` };
  }
}
