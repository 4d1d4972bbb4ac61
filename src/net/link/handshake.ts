/**
 * This module defines the handshake, the first frame in each direction. It identifies the sender, and its type gives
 * the purpose of the connection: data messages (`greeting`) or client requests (`forwarding`). A mismatched peer
 * receives a refusal with the reason, and the connection is closed. The handshake detects configuration mistakes (wrong
 * cluster or node); it is no defence against forgery.
 */
import type { DataPeer } from '../../core/cluster/view.js';
import { MalformedBytes, readText } from '../../base/byte-reader.js';
import { ByteWriter } from '../../base/byte-writer.js';
import { isClusterId, isIncarnation, isNodeId, type NodeId } from '../../base/ids.js';
import { writeText } from '../../core/cluster/field-codec.js';
import type { GroupMember } from '../../core/cluster/map/cluster-map.js';
import {
  DATA_LINK_VERSION,
  FRAME_HEADER_BYTES,
  type FrameType,
  PAYLOAD_UNIT_BYTES,
  sealFrame,
  readPayload,
} from './frame.js';

/** The maximum size of a handshake, of a refusal, and of any frame before a handshake has been accepted. */
export const MAX_HANDSHAKE_BYTES = 1024;
const MAX_REASON_LENGTH = 500;

/** The identity that this node presents to all its peers. */
export interface LinkSelf extends GroupMember {
  /** Returns the cluster id, or an empty string until this node permanently belongs to a cluster. */
  clusterId(): string;
  /** The code of the node's flags. The handshake has fields for it, which no node compares. */
  readonly k: number;
  readonly m: number;
}

export type HandshakeType = Extract<FrameType, 'greeting' | 'forwarding'>;

export interface Handshake extends GroupMember {
  /** The intended recipient. */
  readonly to: NodeId;
  /** The cluster id, which may be empty as in LinkSelf. */
  readonly clusterId: string;
  readonly k: number;
  readonly m: number;
}

/** The refusal reasons, which are used as metric labels. All except `not-founded` need an operator to fix them. */
const REFUSALS = ['not-founded', 'version', 'cluster', 'node', 'code', 'other'] as const;

export interface Refusal {
  readonly reason: (typeof REFUSALS)[number];
  readonly message: string;
}

/** Returns why `self` must not be linked with `other`, or undefined if it may. */
export function refuseHandshake(self: LinkSelf, other: Handshake): Refusal | undefined {
  const clusterId = self.clusterId();
  if (clusterId === '' || other.clusterId === '') {
    const { nodeId } = clusterId === '' ? self : other;
    return { reason: 'not-founded', message: `${nodeId} does not belong to a cluster yet` };
  }
  if (other.clusterId !== clusterId) {
    const message =
      `${self.nodeId} belongs to cluster ${clusterId}, ${other.nodeId} to cluster ${other.clusterId}: give one ` +
      'of them another data directory or other addresses';
    return { reason: 'cluster', message };
  }
  if (other.to !== self.nodeId || other.nodeId === self.nodeId) {
    const message = `${other.nodeId} expects ${other.to}, but this is ${self.nodeId}: the data address of one of them is wrong`;
    return { reason: 'node', message };
  }
  return undefined;
}

/** Returns the refusal for a peer that speaks another version. */
export function refuseVersion(self: LinkSelf): Refusal {
  const message =
    `${self.nodeId} uses version ${DATA_LINK_VERSION} of the data link protocol: run the same version of ` +
    'dcache on both';
  return { reason: 'version', message };
}

export function handshakeFrame(self: LinkSelf, to: NodeId, type: HandshakeType = 'greeting'): Uint8Array {
  return smallFrame(type, (writer) => {
    for (const text of [self.clusterId(), self.nodeId, to]) writeText(writer, text);
    writer.varint(self.incarnation).varint(self.k).varint(self.m);
  });
}

/** @throws LinkFault */
export function readHandshake(payload: Uint8Array): Handshake {
  return readPayload(payload, (reader) => {
    const clusterId = readText(reader);
    const nodeId = readText(reader);
    const to = readText(reader);
    const incarnation = reader.varint();
    const k = reader.varint();
    const m = reader.varint();
    if (clusterId !== '' && !isClusterId(clusterId)) throw new MalformedBytes('no cluster id');
    if (!isNodeId(nodeId) || !isNodeId(to)) throw new MalformedBytes('no node id');
    if (!isIncarnation(incarnation)) throw new MalformedBytes('no incarnation');
    return { clusterId, nodeId, to, incarnation, k, m };
  });
}

/** The maximum size of a client's handshake, which includes a possibly long password. */
export const MAX_CLIENT_HANDSHAKE_BYTES = 8 * 1024;

/** The frame types of the handshakes on links to the client port. */
export type ClientLinkType = Extract<FrameType, 'client' | 'pubsub' | 'near'>;

export interface ClientHandshake {
  readonly clusterId: string;
  /** The credentials in the format of the HTTP authorization header, or empty if there are none. */
  readonly authorization: string;
  /** The address at which the sender accepts such links if it is a node, or empty if it accepts none. */
  readonly address: string;
}

/** A handshake whose empty fields may be omitted. */
export type ClientIdentity = Partial<ClientHandshake> & Pick<ClientHandshake, 'clusterId'>;

export function clientHandshakeFrame(
  type: ClientLinkType,
  { clusterId, authorization = '', address = '' }: ClientIdentity,
): Uint8Array {
  return smallFrame(type, (writer) => {
    for (const text of [clusterId, authorization, address]) writeText(writer, text);
  });
}

/** @throws LinkFault */
export function readClientHandshake(payload: Uint8Array): ClientHandshake {
  return readPayload(payload, (reader) => {
    return { clusterId: readText(reader), authorization: readText(reader), address: readText(reader) };
  });
}

/** The handshake as the dialing end performs it. */
export interface DialHandshake {
  /** A human-readable name of the other end. */
  readonly name: string;
  /** The host:port to dial. */
  readonly address: string;
  /** The frame that identifies this end. */
  readonly greeting: Uint8Array;
  /** The frame type of the expected response. */
  readonly type: FrameType;
  /** Returns why the peer that sent this response must not be used, if so. Throws LinkFault on invalid input. */
  refuse?(response: Uint8Array): Refusal | undefined;
}

/** Returns the handshake for a link to the data port of a node. */
export function nodeDialHandshake(
  type: HandshakeType,
  self: LinkSelf,
  { nodeId, dataAddress }: DataPeer,
): DialHandshake {
  const refuse = (response: Uint8Array): Refusal | undefined => {
    const other = readHandshake(response);
    const refusal = refuseHandshake(self, other);
    if (refusal !== undefined || other.nodeId === nodeId) return refusal;
    return { reason: 'node', message: `${dataAddress} should be ${nodeId}, but is ${other.nodeId}` };
  };
  return { name: nodeId, address: dataAddress, greeting: handshakeFrame(self, nodeId, type), type, refuse };
}

/** Returns the handshake for a link to the client port at `address`. */
export function clientDialHandshake(type: ClientLinkType, address: string, self: ClientIdentity): DialHandshake {
  const refuse = (response: Uint8Array): Refusal | undefined => {
    const { clusterId } = readClientHandshake(response);
    return clusterId === self.clusterId
      ? undefined
      : { reason: 'cluster', message: `${address} belongs to ${clusterId}` };
  };
  return { name: address, address, greeting: clientHandshakeFrame(type, self), type, refuse };
}

export function refusalFrame({ reason, message }: Refusal): Uint8Array {
  return smallFrame('refusal', (writer) => {
    writeText(writer, reason);
    writeText(writer, message.slice(0, MAX_REASON_LENGTH));
  });
}

/** Decodes a refusal. A reason that only a later version knows becomes `other`. Throws LinkFault on invalid input. */
export function readRefusal(payload: Uint8Array): Refusal {
  return readPayload(payload, (reader) => {
    const name = readText(reader);
    return { reason: REFUSALS.find((reason) => reason === name) ?? 'other', message: readText(reader) };
  });
}

function smallFrame(type: FrameType, write: (writer: ByteWriter) => void): Uint8Array {
  const writer = new ByteWriter().raw(new Uint8Array(FRAME_HEADER_BYTES));
  write(writer);
  const frame = writer.align(PAYLOAD_UNIT_BYTES).finish();
  sealFrame(type, frame);
  return frame;
}
