/**
 * This module encodes heartbeats and their replies for cluster version 1. Integers are varints; a list is its length
 * followed by its items.
 *
 *   heartbeat := format(1 byte) nodeId incarnation sequence mapIndex (group epoch)* declaration* (group joinIndex)*
 *                (nodeId ageMs)* (group index)* freeBytes leaving(1 byte) answeredIn refillPaused(1 byte)
 *                damaged:(group epoch)*
 *   reply     := format(1 byte) incarnation sequence leaseMs mapIndex (group epoch)* trouble* handOver:(group epoch)* leaveRefused(1 byte) term
 *   trouble   := group epoch over: nodeId* silent: nodeId* isLost(1 byte)
 */
import { readList, ByteReader } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import {
  readFlag,
  readFormat,
  readIncarnation,
  readMember,
  readNodeId,
  writeList,
  writeMember,
  writeText,
} from '../field-codec.js';
import type { GroupEpoch, UnavailableGroup, Heartbeat, HeartbeatReply } from '../leases/heartbeat.js';
import type { Declaration } from '../map/map-commands.js';

const FORMAT = 1;

/** Encodes a heartbeat. Fractional ages are rounded up to whole milliseconds. */
export function encodeHeartbeat(heartbeat: Heartbeat): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter().uint8(FORMAT);
  writeMember(writer, heartbeat);
  writer.varint(heartbeat.sequence).varint(heartbeat.mapIndex);
  writeEpochs(writer, heartbeat.letGo);
  writeList(writer, heartbeat.declarations, (declaration) => writeDeclaration(writer, declaration));
  writeList(writer, heartbeat.brokenJoins, ({ group, joinIndex }) => writer.varint(group).varint(joinIndex));
  writeList(writer, heartbeat.unacknowledged, ({ nodeId, ageMs }) => {
    writeText(writer, nodeId);
    writer.varint(Math.ceil(ageMs));
  });
  writeList(writer, heartbeat.lastIndexes, ({ group, index }) => writer.varint(group).varint(index));
  writer
    .varint(heartbeat.freeBytes)
    .uint8(heartbeat.leaving ? 1 : 0)
    .varint(heartbeat.answeredIn)
    .uint8(heartbeat.refillPaused ? 1 : 0);
  writeEpochs(writer, heartbeat.damaged);
  return writer.finish();
}

/**
 * Decodes a heartbeat. The format has no zone, loads or shard capacity, which release 0.1.0 does not support. Throws
 * MalformedBytes on invalid input.
 */
export function decodeHeartbeat(bytes: Uint8Array): Heartbeat {
  const reader = new ByteReader(bytes);
  readFormat(reader, 'heartbeat', FORMAT);
  const heartbeat = {
    ...readMember(reader),
    zone: '',
    sequence: reader.varint(),
    mapIndex: reader.varint(),
    letGo: readEpochs(reader),
    declarations: readList(reader, () => readDeclaration(reader)),
    brokenJoins: readList(reader, () => ({ group: reader.varint(), joinIndex: reader.varint() })),
    unacknowledged: readList(reader, () => ({ nodeId: readNodeId(reader), ageMs: reader.varint() })),
    lastIndexes: readList(reader, () => ({ group: reader.varint(), index: reader.varint() })),
    freeBytes: reader.varint(),
    disconnected: [],
    mostPlaces: 0,
    loads: [],
    packedFrom: 0,
    keepsCopy: false,
    commitsWaiting: [],
    retained: [],
    adopting: [],
    halting: false,
    resumes: [],
    leaving: readFlag(reader, 'leaving'),
    answeredIn: reader.varint(),
    refillPaused: readFlag(reader, 'refillPaused'),
    damaged: readEpochs(reader),
  };
  reader.end();
  return heartbeat;
}

/** Encodes a reply. Release 0.1.0 does not support excepted groups, so no lease is granted while there are any. */
export function encodeHeartbeatReply(reply: HeartbeatReply): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter().uint8(FORMAT).varint(reply.incarnation).varint(reply.sequence);
  writer.varint(reply.exceptGroups.length > 0 ? 0 : reply.leaseMs).varint(reply.mapIndex);
  writeEpochs(writer, reply.letGo);
  writeList(writer, reply.troubles, (unavailable) => writeUnavailableGroup(writer, unavailable));
  writeEpochs(writer, reply.handOver);
  return writer
    .uint8(reply.leaveRefused ? 1 : 0)
    .varint(reply.term)
    .finish();
}

/** Decodes a heartbeat reply. Throws MalformedBytes on invalid input. */
export function decodeHeartbeatReply(bytes: Uint8Array): HeartbeatReply {
  const reader = new ByteReader(bytes);
  readFormat(reader, 'heartbeat reply', FORMAT);
  const reply = {
    incarnation: readIncarnation(reader),
    sequence: reader.varint(),
    leaseMs: reader.varint(),
    exceptGroups: [],
    unreachable: [],
    awaitingRoom: [],
    mapIndex: reader.varint(),
    letGo: readEpochs(reader),
    troubles: readList(reader, () => readUnavailableGroup(reader)),
    handOver: readEpochs(reader),
    leaveRefused: readFlag(reader, 'leaveRefused'),
    term: reader.varint(),
  };
  reader.end();
  return reply;
}

function writeUnavailableGroup(writer: ByteWriter, { group, epoch, over, silent, isLost }: UnavailableGroup): void {
  writer.varint(group).varint(epoch);
  for (const list of [over, silent]) writeList(writer, list, (nodeId) => writeText(writer, nodeId));
  writer.uint8(isLost ? 1 : 0);
}

function readUnavailableGroup(reader: ByteReader): UnavailableGroup {
  return {
    group: reader.varint(),
    epoch: reader.varint(),
    over: readList(reader, () => readNodeId(reader)),
    silent: readList(reader, () => readNodeId(reader)),
    isLost: reader.uint8() !== 0,
  };
}

function writeDeclaration(writer: ByteWriter, declaration: Declaration): void {
  writer.varint(declaration.group).varint(declaration.position).varint(declaration.epoch);
  writeMember(writer, declaration.learner);
  writer.varint(declaration.joinIndex);
}

function readDeclaration(reader: ByteReader): Declaration {
  return {
    group: reader.varint(),
    position: reader.varint(),
    epoch: reader.varint(),
    learner: readMember(reader),
    joinIndex: reader.varint(),
  };
}

function writeEpochs(writer: ByteWriter, list: readonly GroupEpoch[]): void {
  writeList(writer, list, ({ group, epoch }) => writer.varint(group).varint(epoch));
}

function readEpochs(reader: ByteReader): readonly GroupEpoch[] {
  return readList(reader, () => ({ group: reader.varint(), epoch: reader.varint() }));
}
