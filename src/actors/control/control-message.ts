/**
 * Defines the non-Raft messages between control threads, and their encoding in cluster version 1, which has only
 * heartbeats: one byte for the kind, then the message. Later versions use protobuf (grpc/peer/control-messages.ts).
 */
import { MalformedBytes } from '../../base/byte-reader.js';
import type { DiscoveryMessage } from '../../cluster/discovery/directory.js';
import {
  decodeHeartbeat,
  decodeHeartbeatReply,
  encodeHeartbeat,
  encodeHeartbeatReply,
} from '../../cluster/leases/heartbeat-codec.js';
import type { Heartbeat, HeartbeatReply } from '../../cluster/leases/heartbeat.js';

export type ControlMessage = HeartbeatMessage | DiscoveryMessage;

export type HeartbeatMessage =
  | { readonly type: 'heartbeat'; readonly heartbeat: Heartbeat }
  | { readonly type: 'heartbeat-reply'; readonly reply: HeartbeatReply };

const KIND = { heartbeat: 1, 'heartbeat-reply': 2 } as const;

export function isHeartbeatMessage(message: ControlMessage): message is HeartbeatMessage {
  return message.type === 'heartbeat' || message.type === 'heartbeat-reply';
}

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
