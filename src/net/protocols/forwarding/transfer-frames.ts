/**
 * This module encodes the messages with which a link carries large values. Each is a frame of its own, and names the
 * request that it belongs to.
 *
 *   message := kind(1) id(4) fields padding
 */
import { MalformedBytes } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { readRequest, writeRequest } from '../../../protocol/codecs/request-codec.js';
import type { KvRequest } from '../../../protocol/requests.js';
import { FRAME_HEADER_BYTES, PAYLOAD_UNIT_BYTES, readPayload, sealFrame } from '../../link/frame.js';
import type { OutgoingPiece } from '../pieces/value-pieces.js';

export type TransferControl = { readonly id: number } &
  /** With `enable`, the requester accepts downloads from now on. `ack` confirms one piece. */
  (
    | { readonly type: 'enable' | 'grant' | 'cancel' | 'ack' }
    /** Announces a write, whose value has been stripped. */
    | { readonly type: 'upload'; readonly valueBytes: number; readonly timeoutMs: number; readonly request: KvRequest }
    /** Announces the reply to a get. */
    | { readonly type: 'download'; readonly valueBytes: number; readonly version: number }
  );

export type TransferMessage = TransferControl | ({ readonly type: 'piece' } & OutgoingPiece);

/** Their indexes are their numbers on the wire. */
const KINDS = ['enable', 'grant', 'cancel', 'ack', 'upload', 'download', 'piece'] as const;

/** The offset of a piece in its frame, after its kind, id, flag and length. */
export const PIECE_OFFSET = FRAME_HEADER_BYTES + 10;

export function encodeControl(message: TransferControl): Uint8Array {
  const writer = new ByteWriter(64).skip(FRAME_HEADER_BYTES).uint8(KINDS.indexOf(message.type)).int32(message.id);
  if (message.type === 'upload')
    writeRequest(writer.varint(message.valueBytes).varint(message.timeoutMs), message.request);
  else if (message.type === 'download') writer.varint(message.valueBytes).varint(message.version);
  return seal(writer);
}

/** Returns the frame as a view of `memory`, which already holds the piece at `PIECE_OFFSET`. */
export function encodePiece(memory: Uint8Array<ArrayBuffer>, { id, isLast, data }: OutgoingPiece): Uint8Array {
  const writer = new ByteWriter(memory).skip(FRAME_HEADER_BYTES).uint8(KINDS.indexOf('piece')).int32(id);
  return seal(writer.uint8(Number(isLast)).int32(data.length).skip(data.length));
}

function seal(writer: ByteWriter): Uint8Array {
  const frame = writer.align(PAYLOAD_UNIT_BYTES).finishView();
  sealFrame('transfer', frame);
  return frame;
}

/** Keys and pieces are views of `payload`. Throws LinkFault on invalid input. */
export function decodeTransfer(payload: Uint8Array): TransferMessage {
  return readPayload(payload, (reader): TransferMessage => {
    const type = KINDS[reader.uint8()];
    const id = reader.int32();
    if (type === undefined) throw new MalformedBytes('a transfer message of unknown kind');
    if (id <= 0 && type !== 'enable') throw new MalformedBytes('a transfer message without a request');
    if (type === 'piece') return { type, id, isLast: reader.uint8() !== 0, data: reader.raw(reader.int32() >>> 0) };
    if (type !== 'upload' && type !== 'download') return { type, id };
    const valueBytes = reader.varint();
    if (valueBytes === 0) throw new MalformedBytes('an empty value in pieces');
    if (type === 'download') return { type, id, valueBytes, version: reader.varint() };
    return { type, id, valueBytes, timeoutMs: reader.varint(), request: readRequest(reader) };
  });
}
