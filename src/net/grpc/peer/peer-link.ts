/**
 * Maintains this node's connection to one peer: a handshake that verifies the peer's identity, then two queues of
 * messages. Raft heartbeats, votes and node heartbeats have their own queue, so that they do not wait behind log
 * entries. They are control links (control-link.ts), or gRPC streams where a middlebox passes
 * only gRPC. On any failure everything is closed and reopened after a growing backoff.
 */
import type { Client, ClientWritableStream } from '@grpc/grpc-js';
import type { ControlMessage } from '../../../actors/control/control-message.js';
import { HELLO_TIMEOUT_MS, type PeerAddress } from '../../../actors/control/ports.js';
import { parseAddress } from '../../../base/address.js';
import type { BackoffRange } from '../../../base/backoff.js';
import { asDcacheError, DcacheError, UnsafeAddress, type ErrorCode } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { eventLoopScheduler } from '../../../base/scheduling/scheduler.js';
import { detach, rethrow } from '../../../base/scheduling/detach.js';
import type { NodeIdentity } from '../../../core/cluster/membership/node-identity.js';
import { encodePeerMessage } from '../../../core/raft/message-codec.js';
import type { PeerMessage } from '../../../core/raft/messages.js';
import { deferredFlush } from '../../link/deferred-flush.js';
import { Reconnector } from '../../link/reconnector.js';
import type { Dialer } from '../../security/dialer.js';
import { openChannel, unsafeErrorOf } from '../channel.js';
import type { RaftMessages } from '../generated/dcache/v1/raft.js';
import { fromGrpcError } from '../status.js';
import { type PeerQueue, ControlSendQueue, RESTS } from './control-link.js';
import { writeControlMessage } from './control-messages.js';
import { sendHello, openMessageStream } from './peer-calls.js';

const MAX_LINK_ATTEMPTS = 3;
/** Appends are dropped while more than this many bytes are unsent. Raft resends them once the peer keeps up. */
const MAX_UNSENT_BYTES = LIMITS.maxInflightAppendBytes + LIMITS.maxPeerMessageBytes;

/**
 * The frame size limit. The messages of one event-loop iteration, such as a window of appends followed by one with a
 * large value, can exceed the size of one gRPC message.
 */
const FRAME_BYTES = LIMITS.maxAppendBytes;

/** Errors that mean that the peer is unreachable or gone, as opposed to a refusal from the peer. */
const BROKEN_CODES: ReadonlySet<ErrorCode> = new Set([
  'UNREACHABLE',
  'DEADLINE_EXCEEDED',
  'OUTCOME_UNKNOWN',
  'SHUTTING_DOWN',
]);

export const PEER_BACKOFF: BackoffRange = { initialDelayMs: 50, maxDelayMs: 1_000 };

export interface PeerLinkListener {
  nodeIdentity(): NodeIdentity;
  onConnected(peer: PeerAddress): void;
  /** Called when the connection breaks or cannot be established. */
  onBroken(peer: PeerAddress): void;
  onRefused(peer: PeerAddress, message: string): void;
}

interface PeerQueues {
  readonly urgent: PeerQueue;
  readonly ordinary: PeerQueue;
}

const EMPTY_BATCH: RaftMessages = { speaker: undefined, messages: [], control: [], controlMessages: [] };

export class PeerLink {
  readonly peer: PeerAddress;
  private readonly listener: PeerLinkListener;
  private readonly reconnector: Reconnector;
  private readonly dialer: Dialer;
  private client: Client | undefined;
  private queues: PeerQueues | undefined;
  /** The open queues, including those still connecting. */
  private opened: readonly PeerQueue[] = [];
  private failedLinkAttempts = 0;
  /** The peer's last refusal. It is reported once, regardless of the number of retries. */
  private refusal = '';
  private closed = false;

  constructor(peer: PeerAddress, listener: PeerLinkListener, pauses: BackoffRange, dialer: Dialer) {
    this.dialer = dialer;
    this.peer = peer;
    this.listener = listener;
    this.reconnector = new Reconnector(pauses, eventLoopScheduler, () => detach(this.connect(), rethrow));
    detach(this.connect(), rethrow);
  }

  get connected(): boolean {
    return this.queues !== undefined;
  }

  send(message: PeerMessage): void {
    const { queues } = this;
    if (queues === undefined) return;
    if (isUrgent(message)) queues.urgent.send(message);
    else if (queues.ordinary.unsentBytes <= MAX_UNSENT_BYTES) queues.ordinary.send(message);
  }

  sendControl(message: ControlMessage): void {
    // In ecc mode the queue for entries is nearly idle, and a padded probe that gets stuck there delays no heartbeat.
    const isOrdinary = message.type === 'probe' && this.listener.nodeIdentity().mode === 'ecc';
    this.queues?.[isOrdinary ? 'ordinary' : 'urgent'].sendControl(message);
  }

  resetBackoff(incarnation: number): void {
    if (this.client === undefined) this.reconnector.onPeerSeen(incarnation);
  }

  close(): void {
    this.closed = true;
    this.reconnector.cancel();
    this.disconnect();
  }

  /** Makes one connection attempt. Never rejects. */
  private async connect(): Promise<void> {
    const client = openChannel(this.peer.controlAddress, LIMITS.maxPeerMessageBytes, this.dialer);
    this.client = client;
    try {
      const other = await sendHello(client, this.peer.controlAddress, this.listener.nodeIdentity(), HELLO_TIMEOUT_MS);
      this.checkIdentity(other);
      const links = this.client === client ? await this.openLinks(client, other) : undefined;
      if (this.closed || this.client !== client) return;
      this.queues = links ?? this.openStreams(client);
      this.reconnector.reset();
      this.failedLinkAttempts = 0;
      this.refusal = '';
      this.listener.onConnected(this.peer);
    } catch (error) {
      this.onBroken(client, unsafeErrorOf(client, this.peer.controlAddress) ?? error);
    }
  }

  private checkIdentity(other: NodeIdentity): void {
    if (other.raftId === this.peer.raftId) return;
    const { nodeId, raftId, controlAddress } = this.peer;
    const found =
      other.raftId === 0 ? `${other.nodeId} without a raft id` : `${other.nodeId} with raft id ${other.raftId}`;
    throw new DcacheError(
      'UNREACHABLE',
      `${controlAddress} should be ${nodeId} with raft id ${raftId}, but is ${found}`,
    );
  }

  /** Returns undefined if the links could not be established although the peer responds over gRPC. */
  private async openLinks(client: Client, other: NodeIdentity): Promise<PeerQueues | undefined> {
    const { controlAddress } = this.peer;
    if (parseAddress(controlAddress) === undefined) return undefined;
    // In raft mode a control thread blocks on its disk, so it needs the whole time to answer.
    const mayRest = other.mode === 'ecc';
    const open = (name: keyof PeerQueues): ControlSendQueue =>
      new ControlSendQueue(
        controlAddress,
        this.listener.nodeIdentity(),
        this.dialer,
        mayRest ? RESTS[name] : undefined,
      );
    const queues = { urgent: open('urgent'), ordinary: open('ordinary') };
    const links = Object.values(queues);
    this.opened = links;
    await Promise.all(links.map(({ made }) => made));
    if (links.every(({ isOpen }) => isOpen)) {
      for (const link of links) link.onBroken = (cause) => this.onBroken(client, new DcacheError('UNREACHABLE', cause));
      client.close();
      return queues;
    }
    for (const link of links) link.close();
    // The peer has usually just gone down, so only repeated failures cause the fallback to gRPC streams.
    if (++this.failedLinkAttempts < MAX_LINK_ATTEMPTS)
      throw new DcacheError('UNREACHABLE', `no link to ${controlAddress}`);
    return undefined;
  }

  private openStreams(client: Client): PeerQueues {
    const nodeIdentity = this.listener.nodeIdentity();
    const open = (): PeerQueue => new StreamSendQueue(client, nodeIdentity, (error) => this.onBroken(client, error));
    const queues = { urgent: open(), ordinary: open() };
    this.opened = Object.values(queues);
    return queues;
  }

  /** @param client The connection that broke. It is ignored unless it is the current one. */
  private onBroken(client: Client, error: unknown): void {
    if (this.closed || this.client !== client) return;
    this.disconnect();
    const { code, message } =
      error instanceof DcacheError ? error : asDcacheError(fromGrpcError(error, this.peer.nodeId));
    // A peer that starts or stops may close one connection too, but not repeatedly.
    const isUnsafe = error instanceof UnsafeAddress && this.reconnector.isAtMax;
    const refused = !BROKEN_CODES.has(code) || isUnsafe;
    if (refused && message !== this.refusal) {
      this.refusal = message;
      this.listener.onRefused(this.peer, message);
    }
    this.listener.onBroken(this.peer);
    this.reconnector.schedule();
  }

  /**
   * Often called on a stream reset, while nghttp2 is still processing its input. Cancelling a stream at that point can
   * send Node's HTTP/2 into an endless loop (seen with a peer that was paused and resumed), so the streams are
   * cancelled later.
   */
  private disconnect(): void {
    const { client, opened } = this;
    this.client = undefined;
    this.queues = undefined;
    this.opened = [];
    setImmediate(() => {
      for (const queue of opened) queue.close();
      client?.close();
    });
  }
}

/** A queue that sends all messages of an event-loop iteration in one gRPC message, or in a few if they are large. */
class StreamSendQueue implements PeerQueue {
  unsentBytes = 0;
  private readonly stream: ClientWritableStream<RaftMessages>;
  private readonly messages: Uint8Array[] = [];
  private readonly control: ControlMessage[] = [];
  private readonly flushLater = deferredFlush(queueMicrotask, () => this.flush());

  constructor(client: Client, speaker: NodeIdentity, onBroken: (error: Error) => void) {
    this.stream = openMessageStream(client, (error: Error | null) => {
      onBroken(error ?? new DcacheError('UNREACHABLE', 'the peer closed the stream'));
    });
    this.stream.on('error', () => undefined); // The callback above gets the error too.
    this.stream.write({ ...EMPTY_BATCH, speaker });
  }

  send(message: PeerMessage): void {
    this.flushLater();
    const bytes = encodePeerMessage(message);
    this.unsentBytes += bytes.length;
    this.messages.push(bytes);
  }

  sendControl(message: ControlMessage): void {
    this.flushLater();
    this.control.push(message);
  }

  close(): void {
    this.stream.cancel();
  }

  private flush(): void {
    const frames = splitFrames(this.messages.splice(0));
    for (const messages of frames.length > 0 ? frames : [[]]) {
      const batch = { ...EMPTY_BATCH, messages, controlMessages: this.control.splice(0).map(writeControlMessage) };
      this.stream.write(batch, () => (this.unsentBytes -= bytesOf(messages)));
    }
  }
}

/** Splits messages into frames that hold at most FRAME_BYTES or a single message. */
function splitFrames(messages: readonly Uint8Array[]): Uint8Array[][] {
  const frames: Uint8Array[][] = [];
  let bytes = Infinity;
  for (const message of messages) {
    bytes += message.length;
    if (bytes > FRAME_BYTES) {
      frames.push([]);
      bytes = message.length;
    }
    frames.at(-1)?.push(message);
  }
  return frames;
}

function bytesOf(messages: readonly Uint8Array[]): number {
  return messages.reduce((sum, message) => sum + message.length, 0);
}

/** Returns whether a message is small and useless if late. All other messages keep their relative order. */
function isUrgent(message: PeerMessage): boolean {
  switch (message.type) {
    case 'heartbeat':
    case 'heartbeat-response':
    case 'vote':
    case 'pre-vote':
    case 'vote-response':
    case 'pre-vote-response':
    case 'timeout-now':
      return true;
    default:
      return false;
  }
}
