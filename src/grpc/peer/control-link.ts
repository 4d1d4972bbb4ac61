/**
 * Carries Raft messages and node heartbeats over the control port in data-link frames, at a fraction of the CPU time of
 * a gRPC stream. This module holds both ends. A link is unidirectional. It is opened after a gRPC handshake, which
 * shows that the peer supports control links and, if the peer refuses this node, why.
 *
 *   first frame   the sender as a NodeIdentity, answered by an empty frame
 *   later frames  (RAFT message | CONTROL length protobuf)* END
 */
import type { Socket } from 'node:net';
import type { ControlMessage } from '../../actors/control/control-message.js';
import type { PeerHandler } from '../../actors/control/ports.js';
import { eventLoopScheduler } from '../../actors/runtime/scheduler.js';
import type { Address } from '../../base/address.js';
import { ByteReader, MalformedBytes } from '../../base/byte-reader.js';
import { reasonOf } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { NodeIdentity } from '../../cluster/membership/node-identity.js';
import { readPeerMessage, writePeerMessage } from '../../raft/message-codec.js';
import type { PeerMessage } from '../../raft/messages.js';
import { Connection, type ConnectionListener, type ConnectionTimings } from '../../net/connection.js';
import { FrameCollector } from '../../net/frame-collector.js';
import { emptyFrame, type Frame, LinkFault, PAYLOAD_UNIT_BYTES } from '../../net/frame.js';
import { lookupHost } from '../../net/host-names.js';
import type { Dialer } from '../../security/dialer.js';
import { readControlMessage, writeControlMessage } from './control-messages.js';
import * as wire from '../generated/dcache/v1/raft.js';
import { readNodeIdentity, senderOf } from './peer-messages.js';

/** A peer that disappears silently is dropped after four keepalive intervals. */
const TIMINGS: ConnectionTimings = { keepaliveMs: 1_000, greetingMs: 2_000 };
const END = 0;
const RAFT = 1;
const CONTROL = 2;
/** A frame ends with the message that takes it beyond this size. */
const FULL_BYTES = 64 * 1024;
const MAX_SPEAKER_BYTES = 16 * 1024;
const WELCOME = emptyFrame('control');

/** An ordered stream of messages to a peer. */
export interface Lane {
  /** The number of bytes that the operating system has not yet accepted. */
  readonly unsentBytes: number;
  send(message: PeerMessage): void;
  sendControl(message: ControlMessage): void;
  close(): void;
}

export class ControlSendQueue implements Lane, ConnectionListener {
  /** Resolves when the link is established or has closed. */
  readonly made: Promise<void>;
  onBroken: (cause: string) => void = () => undefined;
  private readonly connection: Connection;
  private readonly frames = new ControlFrames('messages');
  private onMade: () => void = () => undefined;

  constructor(address: Address, speaker: NodeIdentity, dialer: Dialer) {
    this.made = new Promise((resolve) => (this.onMade = resolve));
    this.connection = new Connection(
      (onread) => dialer.connect({ ...address, onread, lookup: lookupHost }),
      TIMINGS,
      eventLoopScheduler,
      this,
    );
    const greeting = new FrameCollector('control');
    greeting.writer.lengthAndBytes(wire.Speaker.encode(speaker).finish());
    this.connection.send(greeting.take());
  }

  get isOpen(): boolean {
    return this.connection.isOpen;
  }

  get unsentBytes(): number {
    return this.connection.backlogBytes;
  }

  send(message: PeerMessage): void {
    this.makeSpace();
    this.frames.add(message);
  }

  sendControl(message: ControlMessage): void {
    this.makeSpace();
    this.frames.addControl(message);
  }

  close(): void {
    this.connection.close();
  }

  onFrames(frames: readonly Frame[]): boolean {
    if (frames.some(({ type }) => type !== 'control'))
      throw new LinkFault('malformed', 'a control link is unidirectional');
    this.connection.establish();
    this.onMade();
    return true;
  }

  onClosed(_fault: LinkFault | undefined, cause: string): void {
    this.onMade();
    this.onBroken(cause);
  }

  private makeSpace(): void {
    const { bytes } = this.frames;
    if (bytes === 0) eventLoopScheduler.whenGathered(this.flush);
    else if (bytes >= FULL_BYTES) this.flush();
  }

  private readonly flush = (): void => {
    this.connection.send(this.frames.take());
  };
}

export interface ControlReceiverDeps {
  /** Returns the handler. Throws while there is none. */
  handler(): PeerHandler;
  /** Reports why the link is being closed: its sender was refused or sent something malformed. */
  onRefused(error: unknown): void;
  onOver(): void;
}

/**
 * The receiving end of a control link. It checks on every read that the sender is still admitted, since the sender may
 * have been removed from the cluster.
 */
export class ControlReceiver implements ConnectionListener {
  private readonly connection: Connection;
  private readonly deps: ControlReceiverDeps;
  private speaker: NodeIdentity | undefined;

  constructor(socket: Socket, deps: ControlReceiverDeps) {
    this.deps = deps;
    this.connection = new Connection(socket, TIMINGS, eventLoopScheduler, this);
    this.connection.maxPayloadBytes = MAX_SPEAKER_BYTES;
  }

  close(): void {
    this.connection.close();
  }

  onFrames(frames: readonly Frame[]): boolean {
    let isKept = false;
    try {
      for (const { type, payload } of frames) {
        if (type === 'messages' && this.speaker !== undefined) isKept = this.hear(this.speaker, payload) || isKept;
        else if (type === 'control' && this.speaker === undefined) this.welcome(payload);
        else throw new MalformedBytes(`a frame of type ${type} where none is expected`);
      }
    } catch (error) {
      this.close();
      this.deps.onRefused(error);
    }
    return !isKept;
  }

  onClosed(): void {
    this.deps.onOver();
  }

  private welcome(payload: Uint8Array): void {
    const { connection } = this;
    const speaker = readNodeIdentity(decoded(wire.Speaker, new ByteReader(payload)));
    this.deps.handler().admitPeer(speaker);
    this.speaker = speaker;
    connection.maxPayloadBytes = LIMITS.maxPeerMessageBytes + FULL_BYTES;
    connection.send(WELCOME);
    connection.establish();
  }

  /** Returns whether views of `payload` are still in use. */
  private hear(speaker: NodeIdentity, payload: Uint8Array): boolean {
    const handler = this.deps.handler();
    handler.admitPeer(speaker);
    const { messages, control } = controlFrameIn(payload);
    if (messages.length > 0) handler.onPeerMessages(messages);
    for (const message of control) handler.onControl(senderOf(speaker), message);
    return messages.some(hasViews);
  }
}

export class ControlFrames extends FrameCollector {
  add(message: PeerMessage): void {
    writePeerMessage(this.writer.uint8(RAFT), message);
  }

  addControl(message: ControlMessage): void {
    this.writer.uint8(CONTROL).lengthAndBytes(wire.ControlMessage.encode(writeControlMessage(message)).finish());
  }
}

/** Decodes a frame. Log entries are views of `payload`. Throws MalformedBytes. */
export function controlFrameIn(payload: Uint8Array): { messages: PeerMessage[]; control: ControlMessage[] } {
  const reader = new ByteReader(payload);
  const messages: PeerMessage[] = [];
  const control: ControlMessage[] = [];
  for (let kind = reader.uint8(); kind !== END; kind = reader.uint8()) {
    if (kind === RAFT) messages.push(readPeerMessage(reader));
    else if (kind === CONTROL) {
      const message = readControlMessage(decoded(wire.ControlMessage, reader));
      if (message !== undefined) control.push(message);
    } else throw new MalformedBytes(`a message of unknown kind ${kind}`);
  }
  reader.align(PAYLOAD_UNIT_BYTES);
  reader.end();
  return { messages, control };
}

function hasViews(message: PeerMessage): boolean {
  if (message.type === 'append') return message.entries.length > 0;
  return message.type === 'propose' || message.type === 'snapshot';
}

function decoded<Message>(type: { decode(bytes: Uint8Array): Message }, reader: ByteReader): Message {
  try {
    return type.decode(reader.lengthAndBytes());
  } catch (cause) {
    throw new MalformedBytes(reasonOf(cause), { cause });
  }
}
