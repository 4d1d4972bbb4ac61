/**
 * Heartbeats of nodes and answers to them, between their own types and the generated ones. A field that a later release adds is passed over by
 * this one, and what an earlier one does not send is 0, false or empty.
 */
import type { ControlMessage } from '../actors/control/control-message.js';
import { MalformedBytes } from '../base/byte-reader.js';
import { isIncarnation, isNodeId, type Incarnation, type NodeId } from '../base/ids.js';
import type { GroupMember } from '../cluster/cluster-map.js';
import type { GroupTrouble, Heartbeat, HeartbeatReply } from '../cluster/heartbeat.js';
import type { Declaration } from '../cluster/map-commands.js';
import type * as wire from './generated/dcache/v1/raft.js';

export function writeControlMessage(message: ControlMessage): wire.ControlMessage {
  return message.type === 'heartbeat'
    ? { kind: { $case: 'heartbeat', value: writeHeartbeat(message.heartbeat) } }
    : { kind: { $case: 'reply', value: writeReply(message.reply) } };
}

/** Undefined for a kind that only later releases know. Throws MalformedBytes. */
export function readControlMessage({ kind }: wire.ControlMessage): ControlMessage | undefined {
  if (kind === undefined) return undefined;
  return kind.$case === 'heartbeat'
    ? { type: 'heartbeat', heartbeat: readHeartbeat(kind.value) }
    : { type: 'heartbeat-reply', reply: readReply(kind.value) };
}

function writeHeartbeat(heartbeat: Heartbeat): wire.Heartbeat {
  return {
    ...heartbeat,
    letGo: [...heartbeat.letGo],
    declarations: [...heartbeat.declarations],
    brokenJoins: [...heartbeat.brokenJoins],
    // Ages may be fractions of a millisecond.
    unacknowledged: heartbeat.unacknowledged.map(({ nodeId, ageMs }) => ({ nodeId, ageMs: Math.ceil(ageMs) })),
    lastIndexes: [...heartbeat.lastIndexes],
    damaged: [...heartbeat.damaged],
    loads: [...heartbeat.loads],
    resumes: heartbeat.resumes.map((life) => ({ ...life, logs: [...life.logs] })),
    commitsWaiting: [...heartbeat.commitsWaiting],
    adopting: [...heartbeat.adopting],
  };
}

function readHeartbeat(heartbeat: wire.Heartbeat): Heartbeat {
  return {
    ...heartbeat,
    ...readMember(heartbeat),
    declarations: heartbeat.declarations.map(readDeclaration),
    unacknowledged: heartbeat.unacknowledged.map(({ nodeId, ageMs }) => ({ nodeId: readNodeId(nodeId), ageMs })),
  };
}

function writeReply(reply: HeartbeatReply): wire.HeartbeatReply {
  const troubles = reply.troubles.map((trouble) => ({
    ...trouble,
    over: [...trouble.over],
    silent: [...trouble.silent],
  }));
  const exceptGroups = [...reply.exceptGroups];
  return { ...reply, letGo: [...reply.letGo], handOver: [...reply.handOver], exceptGroups, troubles };
}

function readReply(reply: wire.HeartbeatReply): HeartbeatReply {
  return { ...reply, incarnation: readIncarnation(reply.incarnation), troubles: reply.troubles.map(readTrouble) };
}

function readTrouble(trouble: wire.GroupTrouble): GroupTrouble {
  return { ...trouble, over: trouble.over.map(readNodeId), silent: trouble.silent.map(readNodeId) };
}

function readDeclaration({ learner, ...declaration }: wire.Declaration): Declaration {
  if (learner === undefined) throw new MalformedBytes('a declaration of nobody');
  return { ...declaration, learner: readMember(learner) };
}

function readMember({ nodeId, incarnation }: wire.GroupMember): GroupMember {
  return { nodeId: readNodeId(nodeId), incarnation: readIncarnation(incarnation) };
}

function readNodeId(text: string): NodeId {
  if (!isNodeId(text)) throw new MalformedBytes('not a node id');
  return text;
}

function readIncarnation(number: number): Incarnation {
  if (!isIncarnation(number)) throw new MalformedBytes('not an incarnation');
  return number;
}
