/**
 * This module encodes members and member commands for log entries, the contexts of membership changes, and snapshots.
 * The bytes are stored on disk and sent on the wire, so any change needs a new format number.
 *
 *   member  := raftId nodeId controlAddress clientAddress httpAddress dataAddress admittedIncarnation workerOf
 *              isPersistOff(1 byte)                                        (numbers: varint; strings: length and UTF-8)
 *   command := ENTRY_KIND.members format(1 byte) kind(1 byte) fields
 *   members := format(1 byte) clusterId nextRaftId count expected* count founder* count member* version keyEvents persist
 *              hasRegistry(1 byte) registry? foundingVersion               (clusterId empty, foundingVersion 0: none)
 *
 * `persist` is an index in PERSISTS (1 byte), and the founding command ends with the founding version too.
 *
 * Format 9 is written. Each earlier format lacks what the next one added: 9 isPersistOff and the founding version, 8
 * workerOf and hasRegistry, 7 the registry (registry.ts), 6 persist, 5 keyEvents, 4 the version, 3 admittedIncarnation,
 * and 2 dataAddress.
 */
import { ByteReader, MalformedBytes, readText } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { ENTRY_KIND } from '../../../base/entry-kind.js';
import { isClusterId, isRaftId } from '../../../base/ids.js';
import { FIRST_CLUSTER_VERSION } from '../cluster-version.js';
import { readNodeId, writeText, readFormat } from '../field-codec.js';
import { type Member, type MemberCommand, type Members, type Persist, PERSISTS } from './members.js';
import { readRegistry, writeRegistry } from './registry.js';

const FORMAT = 9;
const WITHOUT_FOUNDING_VERSION = 8;
const WITHOUT_WORKERS = 7;
const WITHOUT_REGISTRY = 6;
/** Stands for an unset `persist` from format 7 on. */
const NO_PERSIST = 255;
const WITHOUT_PERSIST = 5;
const WITHOUT_KEY_EVENTS = 4;
const WITHOUT_VERSION = 3;
const FIRST_WITH_DATA_ADDRESS = 2;
const FIRST_WITH_INCARNATION = 3;
const KIND = {
  found: 1,
  update: 2,
  expect: 3,
  unexpect: 4,
  'raise-version': 5,
  'key-events': 6,
  persist: 7,
  registry: 8,
} as const;

export function encodeMemberCommand(command: MemberCommand): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter().uint8(ENTRY_KIND.members).uint8(FORMAT).uint8(KIND[command.type]);
  switch (command.type) {
    case 'found':
      writeText(writer, command.clusterId);
      writeMembers(writer, command.founders);
      writer.varint(command.version ?? 0);
      return writer.finish();
    case 'update':
      writeMember(writer, command.member);
      return writer.finish();
    case 'expect':
    case 'unexpect':
      writeText(writer, command.nodeId);
      return writer.finish();
    case 'raise-version':
      return writer.varint(command.version).finish();
    case 'key-events':
      writeText(writer, command.letters);
      return writer.finish();
    case 'registry':
      return writeRegistry(writer, command.change).finish();
    case 'persist':
      return writer.uint8(PERSISTS.indexOf(command.persist)).finish();
  }
}

/** Decodes a member command. Throws MalformedBytes on invalid input. */
export function decodeMemberCommand(bytes: Uint8Array): MemberCommand {
  const reader = new ByteReader(bytes);
  if (reader.uint8() !== ENTRY_KIND.members) throw new MalformedBytes('not a member command');
  const command = readCommand(reader, readFormat(reader, 'list of nodes', 1, FORMAT));
  reader.end();
  return command;
}

function readCommand(reader: ByteReader, format: number): MemberCommand {
  const kind = reader.uint8();
  switch (kind) {
    case KIND.found: {
      const clusterId = readText(reader);
      if (!isClusterId(clusterId)) throw new MalformedBytes('not a cluster id');
      const founders = readMembers(reader, format);
      const version = readFoundingVersion(reader, format);
      return { type: 'found', clusterId, founders, ...(version !== 0 && { version }) };
    }
    case KIND.update:
      return { type: 'update', member: readMember(reader, format) };
    case KIND.expect:
      return { type: 'expect', nodeId: readNodeId(reader) };
    case KIND.unexpect:
      return { type: 'unexpect', nodeId: readNodeId(reader) };
    case KIND['raise-version']:
      return { type: 'raise-version', version: reader.varint() };
    case KIND['key-events']:
      return { type: 'key-events', letters: readText(reader) };
    case KIND.registry:
      return { type: 'registry', change: readRegistry(reader) };
    case KIND.persist:
      return { type: 'persist', persist: readPersist(reader) };
    default:
      throw new MalformedBytes(`member command of unknown kind ${kind}`);
  }
}

/** Encodes the context of a membership change, which lists the members that it adds. */
export function encodeAddedMembers(added: readonly Member[]): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter().uint8(FORMAT);
  writeMembers(writer, added);
  return writer.finish();
}

/**
 * Decodes the context of a membership change. An empty context adds no member. Throws MalformedBytes on invalid input.
 */
export function decodeAddedMembers(context: Uint8Array): readonly Member[] {
  if (context.length === 0) return [];
  const reader = new ByteReader(context);
  const added = readMembers(reader, readFormat(reader, 'list of nodes', 1, FORMAT));
  reader.end();
  return added;
}

export function encodeMembers(members: Members): Uint8Array<ArrayBuffer> {
  const { version, foundingVersion, keyEvents, persist, registry } = members;
  const writer = new ByteWriter().uint8(FORMAT);
  writeText(writer, members.clusterId ?? '');
  writer.varint(members.nextRaftId).varint(members.expected.length);
  for (const nodeId of members.expected) writeText(writer, nodeId);
  writer.varint(members.founders.length);
  for (const raftId of members.founders) writer.varint(raftId);
  writeMembers(writer, members.list);
  writer.varint(version);
  writeText(writer, keyEvents);
  writer.uint8(persist === undefined ? NO_PERSIST : PERSISTS.indexOf(persist));
  writer.uint8(registry === undefined ? 0 : 1);
  if (registry !== undefined) writeRegistry(writer, registry);
  writer.varint(foundingVersion ?? 0);
  return writer.finish();
}

/** Decodes the member list. Throws MalformedBytes on invalid input. */
export function decodeMembers(bytes: Uint8Array): Members {
  const reader = new ByteReader(bytes);
  const format = readFormat(reader, 'list of nodes', 1, FORMAT);
  const text = readText(reader);
  const clusterId = text === '' ? undefined : text;
  if (clusterId !== undefined && !isClusterId(clusterId)) throw new MalformedBytes('not a cluster id');
  const nextRaftId = reader.varint();
  const expectedCount = reader.varint();
  const expected: string[] = [];
  for (let i = 0; i < expectedCount; i++) expected.push(readNodeId(reader));
  const founderCount = reader.varint();
  const founders: number[] = [];
  for (let i = 0; i < founderCount; i++) founders.push(reader.varint());
  const list = readMembers(reader, format);
  const version = format > WITHOUT_VERSION ? reader.varint() : FIRST_CLUSTER_VERSION;
  const settings = {
    keyEvents: format > WITHOUT_KEY_EVENTS ? readText(reader) : '',
    ...(format > WITHOUT_PERSIST && readOptionalPersist(reader)),
    ...(readHasRegistry(reader, format) && { registry: readRegistry(reader) }),
  };
  const foundingVersion = readFoundingVersion(reader, format);
  reader.end();
  const members = { clusterId, nextRaftId, expected, founders, list, version, ...settings };
  return foundingVersion === 0 ? members : { ...members, foundingVersion };
}

function readFoundingVersion(reader: ByteReader, format: number): number {
  return format > WITHOUT_FOUNDING_VERSION ? reader.varint() : 0;
}

function readHasRegistry(reader: ByteReader, format: number): boolean {
  return format > WITHOUT_WORKERS ? reader.uint8() !== 0 : format > WITHOUT_REGISTRY;
}

function writeMembers(writer: ByteWriter, members: readonly Member[]): void {
  writer.varint(members.length);
  for (const member of members) writeMember(writer, member);
}

function readMembers(reader: ByteReader, format: number): readonly Member[] {
  const count = reader.varint();
  const members: Member[] = [];
  for (let i = 0; i < count; i++) members.push(readMember(reader, format));
  return members;
}

function writeMember(writer: ByteWriter, member: Member): void {
  writer.varint(member.raftId);
  const { nodeId, controlAddress, clientAddress, httpAddress, dataAddress, admittedIncarnation } = member;
  for (const text of [nodeId, controlAddress, clientAddress, httpAddress, dataAddress]) writeText(writer, text);
  writer.varint(admittedIncarnation);
  writeText(writer, member.workerOf ?? '');
  writer.uint8(member.isPersistOff === true ? 1 : 0);
}

function readMember(reader: ByteReader, format: number): Member {
  const raftId = reader.varint();
  if (!isRaftId(raftId)) throw new MalformedBytes('not a raft id');
  const nodeId = readNodeId(reader);
  const controlAddress = readText(reader);
  const clientAddress = readText(reader);
  const httpAddress = readText(reader);
  const dataAddress = format < FIRST_WITH_DATA_ADDRESS ? '' : readText(reader);
  const admittedIncarnation = format < FIRST_WITH_INCARNATION ? 0 : reader.varint();
  const member = { raftId, nodeId, controlAddress, clientAddress, httpAddress, dataAddress, admittedIncarnation };
  const workerOf = format > WITHOUT_WORKERS ? readText(reader) : '';
  const isPersistOff = format > WITHOUT_FOUNDING_VERSION && reader.uint8() !== 0;
  return { ...member, ...(workerOf !== '' && { workerOf }), ...(isPersistOff && { isPersistOff }) };
}

function readOptionalPersist(reader: ByteReader): Pick<Members, 'persist'> {
  if (reader.peek() !== NO_PERSIST) return { persist: readPersist(reader) };
  reader.uint8();
  return {};
}

function readPersist(reader: ByteReader): Persist {
  const persist = PERSISTS[reader.uint8()];
  if (persist === undefined) throw new MalformedBytes('an unknown persistence setting');
  return persist;
}
