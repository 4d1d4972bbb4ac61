/**
 * Carries Raft messages and node heartbeats over the control port in data-link frames, at a fraction of the CPU time of
 * a gRPC stream. This module holds both ends. A link is unidirectional. It is opened after a gRPC handshake, which
 * shows that the peer supports control links and, if the peer refuses this node, why.
 *
 *   first frame   the sender as a NodeIdentity, answered by an empty frame
 *   later frames  (RAFT message | CONTROL length protobuf)* END
 */
import type { Socket } from 'node:net';
import type { ControlMessage } from '../../../actors/control/control-message.js';
import type { PeerHandler } from '../../../actors/control/ports.js';
import { ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import { reasonOf } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { eventLoopScheduler } from '../../../base/scheduling/scheduler.js';
import type { NodeIdentity } from '../../../core/cluster/membership/node-identity.js';
import { readPeerMessage, writePeerMessage } from '../../../core/raft/message-codec.js';
import type { PeerMessage } from '../../../core/raft/messages.js';
import { emptyFrame, type Frame, LinkFault, PAYLOAD_UNIT_BYTES } from '../../link/frame.js';
import { FrameCollector } from '../../link/frame-collector.js';
import { type DialHandshake, MAX_HANDSHAKE_BYTES } from '../../link/handshake.js';
import {
  type LinkTimings,
  Link,
  type LinkProtocol,
  type LinkLimits,
  type LinkEnd,
  type LinkRest,
} from '../../link/link.js';
import type { Dialer } from '../../security/dialer.js';
import * as wire from '../generated/dcache/v1/raft.js';
import { readControlMessage, writeControlMessage } from './control-messages.js';
import { readNodeIdentity, senderOf } from './peer-messages.js';

/** A peer that disappears silently is dropped after four keepalive intervals. */
const TIMINGS: LinkTimings = { keepaliveMs: 1_000, handshakeMs: 2_000 };
/** I168: how a node's two links to a peer rest. The urgent one finds a silent peer as soon as if it did not rest. */
export const RESTS = {
  urgent: { intervals: 3, replyIntervals: 2 },
  ordinary: { intervals: 30, replyIntervals: 4 },
} as const satisfies Record<string, LinkRest>;
/** The receiver only frees the socket of a vanished sender. Four of its intervals outlast the longest rest. */
const RECEIVER_TIMINGS: LinkTimings = { ...TIMINGS, keepaliveMs: 15_000 };
const END = 0;
const RAFT = 1;
const CONTROL = 2;
const BATCH_BYTES = 64 * 1024;
const RECEIVER_LIMITS: LinkLimits = {
  maxPayloadBytes: LIMITS.maxPeerMessageBytes + BATCH_BYTES,
  batchBytes: BATCH_BYTES,
  // The sender drops appends well before this (peer-link.ts).
  maxUnsentBytes: LIMITS.maxInflightAppendBytes + 3 * LIMITS.maxPeerMessageBytes,
};
const SENDER_LIMITS: LinkLimits = { ...RECEIVER_LIMITS, maxPayloadBytes: MAX_HANDSHAKE_BYTES };
const MAX_IDENTITY_BYTES = 16 * 1024;
const WELCOME = emptyFrame('control');

/** An ordered stream of messages to a peer. */
export interface PeerQueue {
  /** The number of bytes that the operating system has not yet accepted. */
  readonly unsentBytes: number;
  send(message: PeerMessage): void;
  sendControl(message: ControlMessage): void;
  close(): void;
}

export class ControlSendQueue implements PeerQueue, LinkProtocol {
  readonly limits = SENDER_LIMITS;
  /** Resolves when the link is established or has closed. */
  readonly made: Promise<void>;
  onBroken: (cause: string) => void = () => undefined;
  private readonly link: Link;
  private readonly frames = new ControlFrames('messages');
  private onConnected: () => void = () => undefined;

  constructor(address: string, nodeIdentity: NodeIdentity, dialer: Dialer, rest?: LinkRest) {
    this.made = new Promise((resolve) => (this.onConnected = resolve));
    const greeting = new FrameCollector('control');
    greeting.writer.lengthAndBytes(wire.Speaker.encode(nodeIdentity).finish());
    const introduction: DialHandshake = { name: address, address, type: 'control', greeting: greeting.take() };
    this.link = Link.dial({ introduction, dialer, timings: { ...TIMINGS, rest }, scheduler: eventLoopScheduler }, this);
  }

  get isOpen(): boolean {
    return this.link.isOpen;
  }

  get unsentBytes(): number {
    return this.link.unsentBytes;
  }

  send(message: PeerMessage): void {
    this.frames.add(message);
    this.link.onBatched(this.frames.bytes);
  }

  sendControl(message: ControlMessage): void {
    this.frames.addControl(message);
    this.link.onBatched(this.frames.bytes);
  }

  close(): void {
    this.link.close();
  }

  flush(): void {
    this.link.sendBatch(this.frames);
  }

  onEstablished(): void {
    this.onConnected();
  }

  onFrames(): boolean {
    throw new LinkFault('malformed', 'a control link is unidirectional');
  }

  onClosed({ cause }: LinkEnd): void {
    this.onConnected();
    this.onBroken(cause);
  }
}

export interface ControlReceiverDeps {
  /** Returns the handler. Throws while there is none. */
  handler(): Pick<PeerHandler, 'admitPeer' | 'onPeerMessages' | 'onControl'>;
  /** Reports why the link is being closed: its sender was refused or sent something malformed. */
  onRefused(error: unknown): void;
  onOver(): void;
}

/**
 * Accepts the receiving end of a control link. It checks for every frame that the sender is still admitted, since the
 * sender may have been removed from the cluster.
 */
export function acceptControlLink(socket: Socket, deps: ControlReceiverDeps): Link {
  const onClosed = (): void => deps.onOver();
  const refuse = (error: unknown): void => {
    link.close();
    deps.onRefused(error);
  };
  const receive = (nodeIdentity: NodeIdentity, frames: readonly Frame[]): boolean => {
    let isKept = false;
    try {
      for (const frame of frames) {
        const handler = deps.handler();
        handler.admitPeer(nodeIdentity);
        const { messages, control } = decodeControlFrame(payloadOf(frame, 'messages'));
        isKept ||= messages.some(hasViews);
        if (messages.length > 0) handler.onPeerMessages(messages);
        for (const message of control) handler.onControl(senderOf(nodeIdentity), message);
      }
    } catch (error) {
      refuse(error);
    }
    return !isKept;
  };
  const onHandshake = (frame: Frame): void => {
    try {
      const nodeIdentity = readNodeIdentity(decoded(wire.Speaker, new ByteReader(payloadOf(frame, 'control'))));
      deps.handler().admitPeer(nodeIdentity);
      link.admit(WELCOME, { limits: RECEIVER_LIMITS, onFrames: (frames) => receive(nodeIdentity, frames), onClosed });
    } catch (error) {
      refuse(error);
    }
  };
  const options = { timings: RECEIVER_TIMINGS, scheduler: eventLoopScheduler, maxHandshakeBytes: MAX_IDENTITY_BYTES };
  const link = Link.accept({ ...options, socket, onHandshake, onClosed });
  return link;
}

function payloadOf({ type, payload }: Frame, expected: Frame['type']): Uint8Array {
  if (type !== expected) throw new MalformedBytes(`a frame of type ${type} where none is expected`);
  return payload;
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
export function decodeControlFrame(payload: Uint8Array): { messages: PeerMessage[]; control: ControlMessage[] } {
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
