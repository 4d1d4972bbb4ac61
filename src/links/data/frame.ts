/**
 * The unit of a data link: what it says beside its payload, and what may be wrong with it.
 *
 *   frame := mark(1) version(1) type(1) 0(1) payloadBytes(4) payloadCrc(4) headerCrc(4) payload      (little-endian)
 *
 * The header has a checksum of its own, so that a flipped length is noticed before anything waits for that many bytes. Payloads
 * are multiples of 8 long, so that those of a run of frames lie at multiples of 8 where the first does. CRC-32 as zlib
 * computes it, and of all but small frames by zlib: these are the most bytes that a node sees.
 */
import { crc32 } from 'node:zlib';
import { assert } from '../../base/assert.js';

/**
 * Stays as it is, as PEER_PROTOCOL does (cluster/membership/node-identity.ts). The header, and the payload of a refusal, are the same in all versions: by
 * them nodes of different versions tell each other.
 */
export const DATA_LINK_VERSION = 2;
export const FRAME_HEADER_BYTES = 16;
export const PAYLOAD_UNIT_BYTES = 8;

/** No protocol that shares a port with these frames begins so: neither HTTP/2 nor TLS. */
export const MARK = 0xdc;
/**
 * Position is the number on the wire. From `forwarding` on they are of forwarding links (links/forwarding/), which only nodes that have
 * said that they take them are sent: older ones know none of these. `client` begins the link of a client, `pubsub`
 * one over which a node tells another what was published, `control` one between control threads, `near` that of a near cache.
 */
const TYPES = [
  'refusal',
  'greeting',
  'ping',
  'pong',
  'messages',
  'forwarding',
  'requests',
  'answers',
  'closing',
  'client',
  'pubsub',
  'control',
  'near',
] as const;
export type FrameType = (typeof TYPES)[number];

export interface Frame {
  readonly type: FrameType;
  /** A multiple of 8 long, and at such an address. Belongs to the receiver. */
  readonly payload: Uint8Array;
}

export interface FrameHeader {
  readonly type: FrameType;
  readonly payloadBytes: number;
  readonly payloadCrc: number;
}

/** Why a connection is given up. They label metrics. */
export type FaultReason = 'garbage' | 'version' | 'checksum' | 'oversize' | 'malformed' | 'silent' | 'backlog';

export class LinkFault extends Error {
  override readonly name = 'LinkFault';
  readonly reason: FaultReason;

  constructor(reason: FaultReason, message: string) {
    super(message);
    this.reason = reason;
  }
}

/** Fills in the header in front of a payload: `frame` is room for a header, then the payload, padded. */
export function sealFrame(type: FrameType, frame: Uint8Array): void {
  const payloadBytes = frame.length - FRAME_HEADER_BYTES;
  assert(payloadBytes % PAYLOAD_UNIT_BYTES === 0, 'payloads are padded');
  frame[0] = MARK;
  frame[1] = DATA_LINK_VERSION;
  frame[2] = TYPES.indexOf(type);
  frame[3] = 0;
  writeWord(frame, 4, payloadBytes);
  writeWord(frame, 8, checksumOf(frame, FRAME_HEADER_BYTES, frame.length));
  writeWord(frame, 12, checksumOf(frame, 0, 12));
}

/** A frame without a payload. */
export function emptyFrame(type: FrameType): Uint8Array {
  const frame = new Uint8Array(FRAME_HEADER_BYTES);
  sealFrame(type, frame);
  return frame;
}

/** @throws LinkFault when these are not the first bytes of a frame, or of one with a payload above the bound */
export function readHeader(header: Uint8Array, maxPayloadBytes: number): FrameHeader {
  if (header[0] !== MARK) throw new LinkFault('garbage', 'the received data is not a data link frame');
  if (wordAt(header, 12) !== checksumOf(header, 0, 12)) {
    throw new LinkFault('checksum', 'the checksum of a header is wrong');
  }
  const version = header[1];
  const type = TYPES[header[2] ?? 0];
  if (version !== DATA_LINK_VERSION && type !== 'refusal') {
    throw new LinkFault(
      'version',
      `the peer uses version ${version} of the data link protocol, this node version ${DATA_LINK_VERSION}`,
    );
  }
  if (type === undefined) throw new LinkFault('malformed', `a frame of unknown type ${header[2]}`);
  const payloadBytes = wordAt(header, 4) >>> 0;
  if (payloadBytes > maxPayloadBytes) {
    throw new LinkFault('oversize', `a frame of ${payloadBytes} bytes, where ${maxPayloadBytes} are allowed`);
  }
  if (payloadBytes % PAYLOAD_UNIT_BYTES !== 0) throw new LinkFault('malformed', `a payload of ${payloadBytes} bytes`);
  return { type, payloadBytes, payloadCrc: wordAt(header, 8) };
}

/** @throws LinkFault when the payload is not what was sent */
export function checkPayload({ payloadCrc }: FrameHeader, payload: Uint8Array): void {
  if (checksumOf(payload, 0, payload.length) !== payloadCrc)
    throw new LinkFault('checksum', 'the checksum of a frame is wrong');
}

/** Up to here the call of zlib costs more than its speed brings. */
const SHORT_BYTES = 256;
const CRC_OF_BYTE = Int32Array.from({ length: 256 }, (_, byte) => ~crc32(Uint8Array.of(byte), 0xffffffff));

/** Signed. */
function checksumOf(bytes: Uint8Array, from: number, end: number): number {
  if (end - from > SHORT_BYTES) return crc32(bytes.subarray(from, end)) | 0;
  let crc = -1;
  for (let at = from; at < end; at++) crc = (crc >>> 8) ^ (CRC_OF_BYTE[(crc ^ (bytes[at] ?? 0)) & 0xff] ?? 0);
  return ~crc;
}

/** Signed. Not by a DataView, which would have to be made for each frame. */
function wordAt(bytes: Uint8Array, at: number): number {
  return (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16) | ((bytes[at + 3] ?? 0) << 24);
}

function writeWord(bytes: Uint8Array, at: number, word: number): void {
  for (let i = 0; i < 4; i++) bytes[at + i] = word >>> (8 * i);
}
