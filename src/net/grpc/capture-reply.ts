/** Encodes the replies of the Capture call. The generated encoder would copy each batch of segments twice. */
import { asBuffer } from '../../base/bytes.js';
import { varintBytes, writeVarint } from '../../base/varint.js';
import type { CaptureReply } from '../../service/capture-messages.js';
import { CaptureResponse } from './generated/dcache/v1/cluster.js';

/** Field 2 of CaptureResponse, which has a length. */
const SEGMENTS_TAG = 18;

/** The result is borrowed for as long as the segments are. grpc-js copies it into a frame at once. */
export function encodeCaptureReply(reply: CaptureReply): Buffer {
  const { cut, segments, headroomBytes = 0 } = reply;
  const headerBytes = 1 + varintBytes(segments.length);
  if (cut !== undefined || headerBytes > headroomBytes) return asBuffer(CaptureResponse.encode(reply).finish());
  const message = Buffer.from(segments.buffer, segments.byteOffset - headerBytes, headerBytes + segments.length);
  message[0] = SEGMENTS_TAG;
  writeVarint(message, 1, segments.length);
  return message;
}
