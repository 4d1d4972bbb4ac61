/**
 * Converts the messages of control threads between internal and generated types. Fields added by later
 * releases are ignored, and fields that earlier releases do not send are 0, false or empty.
 */
import type { ControlMessage } from '../../../actors/control/control-message.js';
import { parseAddress } from '../../../base/address.js';
import { MalformedBytes } from '../../../base/byte-reader.js';
import { isIncarnation, isNodeId, type Incarnation, type NodeId } from '../../../base/ids.js';
import { LIMITS } from '../../../base/limits.js';
import type { Directory, NodeEndpoints } from '../../../core/cluster/discovery/directory.js';
import type { Evaluation } from '../../../core/cluster/health/health-messages.js';
import { CAUSES, DECISIONS } from '../../../core/cluster/health/node-health.js';
import {
  type Heartbeat,
  type HeartbeatReply,
  MIGRATION_STATES,
  type MigrationReport,
  type UnavailableGroup,
} from '../../../core/cluster/leases/heartbeat.js';
import type { GroupMember } from '../../../core/cluster/map/cluster-map.js';
import type { Declaration } from '../../../core/cluster/map/map-commands.js';
import type * as wire from '../generated/dcache/v1/raft.js';

const MAX_ADDRESS_LENGTH = 512;

export function writeControlMessage(message: ControlMessage): wire.ControlMessage {
  switch (message.type) {
    case 'heartbeat':
      return { kind: { $case: 'heartbeat', value: writeHeartbeat(message.heartbeat) } };
    case 'heartbeat-reply':
      return { kind: { $case: 'reply', value: writeReply(message.reply) } };
    case 'directory':
      return { kind: { $case: 'directory', value: writeDirectory(message.directory) } };
    case 'node-report': {
      const usedNames = [...message.report.usedNames];
      const inherited = message.inherited && writeDirectory(message.inherited);
      return { kind: { $case: 'nodeReport', value: { ...message.report, usedNames, inherited } } };
    }
    case 'failover':
      return { kind: { $case: 'failover', value: message.request } };
    case 'probe':
      return {
        kind: { $case: 'probe', value: { ...message.probe, padding: new Uint8Array(message.probe.paddingBytes) } },
      };
    case 'health-report': {
      const links = message.report.links.map((link) => ({ isUnpadded: false, ...link }));
      return { kind: { $case: 'healthReport', value: { ...message.report, links } } };
    }
    case 'evaluation': {
      const { latencies, records, processes } = message.evaluation;
      const value = {
        ...message.evaluation,
        latencies: [...latencies],
        records: [...records],
        processes: [...processes],
      };
      return { kind: { $case: 'evaluation', value } };
    }
  }
}

/** Converts a message, or returns undefined for a kind that only later releases know. Throws MalformedBytes. */
export function readControlMessage({ kind }: wire.ControlMessage): ControlMessage | undefined {
  switch (kind?.$case) {
    case undefined:
      return undefined;
    case 'heartbeat':
      return { type: 'heartbeat', heartbeat: readHeartbeat(kind.value) };
    case 'reply':
      return { type: 'heartbeat-reply', reply: readReply(kind.value) };
    case 'directory':
      return { type: 'directory', directory: readDirectory(kind.value) };
    case 'nodeReport': {
      const { inherited, ...report } = kind.value;
      checkEndpoints(report);
      checkIndexes(report.usedNames);
      return { type: 'node-report', report, inherited: inherited && readDirectory(inherited) };
    }
    case 'failover':
      return { type: 'failover', request: kind.value };
    case 'probe': {
      const { sentMs, isEcho, padding } = kind.value;
      return { type: 'probe', probe: { sentMs, isEcho, paddingBytes: padding.length } };
    }
    case 'healthReport':
      return { type: 'health-report', report: { ...kind.value, links: readNodes(kind.value.links) } };
    case 'evaluation':
      return { type: 'evaluation', evaluation: readEvaluation(kind.value) };
  }
}

/** Omits records with a cause or a decision that only later releases know. */
function readEvaluation(evaluation: wire.Evaluation): Evaluation {
  const records = readNodes(evaluation.records).flatMap((record) => {
    const cause = CAUSES.find((known) => known === record.cause);
    const decision = DECISIONS.find((known) => known === record.decision);
    return cause === undefined || decision === undefined ? [] : { ...record, cause, decision };
  });
  return {
    ...evaluation,
    latencies: readNodes(evaluation.latencies),
    records,
    processes: readNodes(evaluation.processes),
  };
}

function readNodes<Item extends { nodeId: string }>(items: readonly Item[]): (Item & { nodeId: NodeId })[] {
  if (items.length > LIMITS.maxNodes) throw new MalformedBytes('too many nodes');
  return items.map((item) => ({ ...item, nodeId: readNodeId(item.nodeId) }));
}

function writeDirectory(directory: Directory): wire.Directory {
  return {
    ...directory,
    nodes: [...directory.nodes],
    names: [...directory.names],
    usedNames: [...directory.usedNames],
  };
}

function readDirectory(directory: wire.Directory): Directory {
  const { nodes, names } = directory;
  if (Math.max(nodes.length, names.length) > LIMITS.maxNodes) throw new MalformedBytes('the directory is too large');
  checkIndexes(directory.usedNames);
  for (const node of nodes) {
    readNodeId(node.nodeId);
    checkEndpoints(node);
  }
  return directory;
}

function checkIndexes(indexes: readonly number[]): void {
  if (indexes.some((index) => index >= LIMITS.maxNodes)) throw new MalformedBytes('not the index of a master name');
}

/** These strings reach clients in space-separated events, so they must be well-formed. */
function checkEndpoints({ runId, redisAddress, sentinelAddress }: NodeEndpoints): void {
  if (!/^[0-9a-f]{40}$/.test(runId)) throw new MalformedBytes('not a run id');
  for (const address of [redisAddress, sentinelAddress]) {
    if (address === '' || (address.length <= MAX_ADDRESS_LENGTH && parseAddress(address) !== undefined)) continue;
    throw new MalformedBytes('not an address');
  }
}

function writeHeartbeat(heartbeat: Heartbeat): wire.Heartbeat {
  return {
    ...heartbeat,
    migration: heartbeat.migration,
    parityDisk: heartbeat.parityDisk,
    letGo: [...heartbeat.letGo],
    declarations: [...heartbeat.declarations],
    brokenJoins: [...heartbeat.brokenJoins],
    // Ages may be fractions of a millisecond.
    unacknowledged: heartbeat.unacknowledged.map(({ nodeId, ageMs }) => ({ nodeId, ageMs: Math.ceil(ageMs) })),
    disconnected: [...heartbeat.disconnected],
    lastIndexes: [...heartbeat.lastIndexes],
    damaged: [...heartbeat.damaged],
    loads: [...heartbeat.loads],
    resumes: heartbeat.resumes.map((source) => ({
      ...source,
      logs: [...source.logs],
      dictionaries: [...(source.dictionaries ?? [])],
    })),
    offeredDictionary: heartbeat.offeredDictionary,
    commitsWaiting: [...heartbeat.commitsWaiting],
    adopting: [...heartbeat.adopting],
    retained: heartbeat.retained.map((copy) => ({ ...copy, partitions: [...copy.partitions] })),
  };
}

function readHeartbeat(heartbeat: wire.Heartbeat): Heartbeat {
  const offered = heartbeat.offeredDictionary;
  // The leader logs it, and every node must be able to decode that entry.
  if (offered !== undefined && (offered.number === 0 || offered.bytes.length > LIMITS.maxDictionaryBytes))
    throw new MalformedBytes('not a dictionary');
  return {
    ...heartbeat,
    ...readMember(heartbeat),
    declarations: heartbeat.declarations.map(readDeclaration),
    unacknowledged: heartbeat.unacknowledged.map(({ nodeId, ageMs }) => ({ nodeId: readNodeId(nodeId), ageMs })),
    disconnected: heartbeat.disconnected.map(readNodeId),
    migration: heartbeat.migration && readMigration(heartbeat.migration),
    // The leader keeps a heartbeat for longer than a link lends its bytes.
    offeredDictionary: offered && { ...offered, bytes: new Uint8Array(offered.bytes) },
  };
}

function readMigration(report: wire.MigrationReport): MigrationReport {
  // A state of a later release is no reason to fence or to switch.
  return { ...report, state: MIGRATION_STATES.find((state) => state === report.state) ?? 'copying' };
}

function writeReply(reply: HeartbeatReply): wire.HeartbeatReply {
  const troubles = reply.troubles.map((unavailable) => ({
    ...unavailable,
    over: [...unavailable.over],
    silent: [...unavailable.silent],
  }));
  const exceptGroups = [...reply.exceptGroups];
  const unreachable = [...reply.unreachable];
  const [letGo, handOver, awaitingRoom] = [[...reply.letGo], [...reply.handOver], [...reply.awaitingRoom]];
  return { ...reply, letGo, handOver, awaitingRoom, exceptGroups, troubles, unreachable };
}

function readReply(reply: wire.HeartbeatReply): HeartbeatReply {
  return {
    ...reply,
    incarnation: readIncarnation(reply.incarnation),
    troubles: reply.troubles.map(readUnavailableGroup),
    unreachable: reply.unreachable.map(readNodeId),
  };
}

function readUnavailableGroup(unavailable: wire.GroupTrouble): UnavailableGroup {
  return { ...unavailable, over: unavailable.over.map(readNodeId), silent: unavailable.silent.map(readNodeId) };
}

function readDeclaration({ learner, ...declaration }: wire.Declaration): Declaration {
  if (learner === undefined) throw new MalformedBytes('a declaration without members');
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
