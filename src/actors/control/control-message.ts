/** Defines the non-Raft messages between control threads. They are encoded by grpc/peer/control-messages.ts. */
import type { DiscoveryMessage } from '../../core/cluster/discovery/directory.js';
import type { HealthMessage } from '../../core/cluster/health/health-messages.js';
import type { Heartbeat, HeartbeatReply } from '../../core/cluster/leases/heartbeat.js';

export type ControlMessage = HeartbeatMessage | DiscoveryMessage | HealthMessage;

export type HeartbeatMessage =
  | { readonly type: 'heartbeat'; readonly heartbeat: Heartbeat }
  | { readonly type: 'heartbeat-reply'; readonly reply: HeartbeatReply };

export function isHealthMessage(message: ControlMessage): message is HealthMessage {
  return message.type === 'probe' || message.type === 'health-report' || message.type === 'evaluation';
}

export function isHeartbeatMessage(message: ControlMessage): message is HeartbeatMessage {
  return message.type === 'heartbeat' || message.type === 'heartbeat-reply';
}
