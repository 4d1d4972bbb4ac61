/**
 * This module encodes control messages for cluster version 1, which has only heartbeats: one byte for the kind, then
 * the message. Later versions use protobuf (grpc/peer/control-messages.ts).
 */
import { MalformedBytes } from '../../../base/byte-reader.js';
import {
  decodeHeartbeat,
  decodeHeartbeatReply,
  encodeHeartbeat,
  encodeHeartbeatReply,
} from '../../../core/cluster/legacy/heartbeat-codec.js';
import type { HeartbeatMessage } from '../control-message.js';

const KIND = { heartbeat: 1, 'heartbeat-reply': 2 } as const;

export function encodeControlMessage(message: HeartbeatMessage): Uint8Array<ArrayBuffer> {
  const body = message.type === 'heartbeat' ? encodeHeartbeat(message.heartbeat) : encodeHeartbeatReply(message.reply);
  const bytes = new Uint8Array(1 + body.length);
  bytes[0] = KIND[message.type];
  bytes.set(body, 1);
  return bytes;
}

/** @throws MalformedBytes */
export function decodeControlMessage(bytes: Uint8Array): HeartbeatMessage {
  const body = bytes.subarray(1);
  switch (bytes[0]) {
    case KIND.heartbeat:
      return { type: 'heartbeat', heartbeat: decodeHeartbeat(body) };
    case KIND['heartbeat-reply']:
      return { type: 'heartbeat-reply', reply: decodeHeartbeatReply(body) };
    default:
      throw new MalformedBytes(`control message of unknown kind ${bytes[0]}`);
  }
}
