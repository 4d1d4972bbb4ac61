/**
 * This module defines the frame of a link, its header, and the faults that it can have.
 *
 *   frame := mark(1) version(1) type(1) 0(1) payloadBytes(4) payloadCrc(4) headerCrc(4) payload      (little-endian)
 *
 * The header has its own checksum, so that a corrupted length is detected before the reader waits for that many bytes.
 * Payload lengths are multiples of 8, so all payloads in a run of frames are 8-byte aligned if the first is. The
 * checksum is zlib's CRC-32, and native code computes it for all but small frames, because frames are most of the bytes that a
 * node handles.
 */
import { KERNELS } from '../../base/kernels.js';
import { appended, NO_ITEMS } from '../../base/short-lists.js';
import { crc32 } from 'node:zlib';
import { assert } from '../../base/assert.js';
import { ByteReader, MalformedBytes } from '../../base/byte-reader.js';

/**
 * The link version, which must not change, like PEER_PROTOCOL (cluster/membership/node-identity.ts). The header and the
 * payload of a refusal are the same in all versions, so that nodes of different versions can report a mismatch to each
 * other.
 */
export const DATA_LINK_VERSION = 2;
export const FRAME_HEADER_BYTES = 16;
export const PAYLOAD_UNIT_BYTES = 8;

/** The first byte of a frame. Neither HTTP/2 nor TLS, which share ports with these frames, starts with it. */
export const MAGIC = 0xdc;
/**
 * The frame types, whose indexes are their numbers on the wire. Those from `forwarding` on belong to forwarding links
 * (links/forwarding/).
 * `client` opens a client link, `pubsub` a link on which a node relays published messages, `control` a link between
 * control threads, and `near` the link of a near cache. `transfer` carries large values. `unreadable` ends a data
 * link whose receiver has met an internal error.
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
  'transfer',
  'unreadable',
] as const;
export type FrameType = (typeof TYPES)[number];

export interface Frame {
  readonly type: FrameType;
  /** The payload, whose length and address are multiples of 8. The receiver owns it. */
  readonly payload: Uint8Array;
}

export interface FrameHeader {
  readonly type: FrameType;
  readonly payloadBytes: number;
  readonly payloadCrc: number;
}

/** The reasons for dropping a connection, which are used as metric labels. */
export type FaultReason =
  | 'garbage'
  | 'version'
  | 'checksum'
  | 'oversize'
  | 'malformed'
  | 'silent'
  | 'backlog'
  | 'internal';

export class LinkFault extends Error {
  override readonly name = 'LinkFault';
  readonly reason: FaultReason;

  constructor(reason: FaultReason, message: string) {
    super(message);
    this.reason = reason;
  }
}

export function internalFault(): LinkFault {
  return new LinkFault('internal', 'an internal error');
}

export function unexpectedFrame(type: FrameType): LinkFault {
  return new LinkFault('malformed', `an unexpected frame of type ${type}`);
}

/** Decodes a whole payload with `read`. Throws LinkFault on invalid input. */
export function readPayload<Content>(payload: Uint8Array, read: (reader: ByteReader) => Content): Content {
  try {
    const reader = new ByteReader(payload);
    const content = read(reader);
    reader.align(PAYLOAD_UNIT_BYTES);
    reader.end();
    return content;
  } catch (error) {
    if (error instanceof MalformedBytes) throw new LinkFault('malformed', `a frame cannot be read: ${error.message}`);
    throw error;
  }
}

/** Decodes a zero-terminated list whose items each begin with a positive id or kind. Throws LinkFault on invalid input. */
export function decodeItems<Item>(
  payload: Uint8Array,
  read: (reader: ByteReader, tag: number) => Item,
): readonly Item[] {
  return readPayload(payload, (reader) => {
    let items: readonly Item[] = NO_ITEMS;
    for (let tag = reader.varint(); tag !== 0; tag = reader.varint()) items = appended(items, read(reader, tag));
    return items;
  });
}

/** Fills in the header of `frame`, which consists of space for the header followed by the padded payload. */
export function sealFrame(type: FrameType, frame: Uint8Array): void {
  const payloadBytes = frame.length - FRAME_HEADER_BYTES;
  assert(payloadBytes % PAYLOAD_UNIT_BYTES === 0, 'payloads are padded');
  frame[0] = MAGIC;
  frame[1] = DATA_LINK_VERSION;
  frame[2] = TYPES.indexOf(type);
  frame[3] = 0;
  writeWord(frame, 4, payloadBytes);
  writeWord(frame, 8, checksumOf(frame, FRAME_HEADER_BYTES, frame.length));
  writeWord(frame, 12, checksumOf(frame, 0, 12));
}

/** Returns a frame without a payload. */
export function emptyFrame(type: FrameType): Uint8Array {
  const frame = new Uint8Array(FRAME_HEADER_BYTES);
  sealFrame(type, frame);
  return frame;
}

/**
 * Decodes a frame header.
 * @throws LinkFault if the bytes are not a valid header, or the payload exceeds the limit.
 */
export function readHeader(header: Uint8Array, maxPayloadBytes: number): FrameHeader {
  if (header[0] !== MAGIC) throw new LinkFault('garbage', 'the received data is not a data link frame');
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

/** @throws LinkFault if the payload's checksum is wrong. */
export function checkPayload({ payloadCrc }: FrameHeader, payload: Uint8Array): void {
  if (checksumOf(payload, 0, payload.length) !== payloadCrc)
    throw new LinkFault('checksum', 'the checksum of a frame is wrong');
}

/** Returns the checksum that the header of a frame has for this payload. */
export function payloadChecksum(payload: Uint8Array): number {
  return checksumOf(payload, 0, payload.length);
}

/** Up to this length, the overhead of calling zlib outweighs its speed. */
const SHORT_BYTES = 256;
const CRC_OF_BYTE = Int32Array.from({ length: 256 }, (_, byte) => ~crc32(Uint8Array.of(byte), 0xffffffff));

/** Returns the CRC-32 as a signed integer. */
function checksumOf(bytes: Uint8Array, from: number, end: number): number {
  if (end - from > SHORT_BYTES) return (KERNELS.crc32(end - from) ?? crc32)(bytes.subarray(from, end)) | 0;
  let crc = -1;
  for (let at = from; at < end; at++) crc = (crc >>> 8) ^ (CRC_OF_BYTE[(crc ^ (bytes[at] ?? 0)) & 0xff] ?? 0);
  return ~crc;
}

/** Reads a signed 32-bit word. It avoids a DataView, which would have to be created for each frame. */
function wordAt(bytes: Uint8Array, at: number): number {
  return (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16) | ((bytes[at + 3] ?? 0) << 24);
}

function writeWord(bytes: Uint8Array, at: number, word: number): void {
  for (let i = 0; i < 4; i++) bytes[at + i] = word >>> (8 * i);
}
