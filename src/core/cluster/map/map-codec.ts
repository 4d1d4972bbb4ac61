/**
 * This module encodes the cluster map and its commands for snapshots and Raft log entries. The bytes are stored on disk
 * and sent on the wire, so any change needs a new format number. Integers are varints; a list is its length followed by
 * its items.
 *
 *   map     := format(1 byte) k m group*
 *   group   := holder* epoch member* (member joinIndex takes)* acting* lossGeneration loss(1 byte) logStart* versionFloor
 *   takes   := 0 (a holder learns) or position that a newcomer takes + 1
 *   acting  := 0 (none) or position of the acting node + 1
 *   loss    := index in LOSS_NOTICES
 *
 * Format 5 is written, in which each group is followed by `undone`, its former members, `isSalvaging` (1 byte) and the
 * orphans of each learner. Format 4 lacks the last two, format 3 also the former members, format 2 also `undone`, and
 * format 1 also `takes`. From the first reshape on, format 6 adds the state of reshapes (reshape-codec.ts). During
 * planned restarts, `7 (member graceMs)*` precedes the map.
 *
 *   command := ENTRY_KIND.map format(1 byte) kind(1 byte) fields in the order of map-commands.ts
 */
import { readList, ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { ENTRY_KIND } from '../../../base/entry-kind.js';
import type { NodeId } from '../../../base/ids.js';
import {
  readFormat,
  readIncarnation,
  readMember,
  readNodeId,
  writeList,
  writeMember,
  writeText,
} from '../field-codec.js';
import {
  readReshapeCommand,
  readReshapes,
  BEGIN_MIGRATION_WITH_ABSENT,
  RESHAPE_KINDS,
  writeReshapeCommand,
  writeReshapes,
} from '../reshape/reshape-codec.js';
import {
  LOSS_NOTICES,
  type ClusterMap,
  type Group,
  type GroupMember,
  type JoiningMember,
  type LossNotice,
  type PlannedRestart,
} from './cluster-map.js';
import type { AttributedDeclaration, MapCommand, Succession } from './map-commands.js';

const FORMAT = 1;
const FORMAT_WITH_UNDONE = 3;
const FORMAT_WITH_FORMER = 4;
const FORMAT_WITH_RETAINED = 5;
const FORMAT_WITH_RESHAPES = 6;
const FORMAT_WITH_RESTARTS = 7;
const KIND = {
  'create-groups': 1,
  remove: 2,
  renew: 3,
  join: 4,
  'stop-joining': 5,
  promote: 6,
  'raise-floor': 7,
  'cold-start': 8,
  'accept-loss': 20,
  'acknowledge-loss': 21,
  'replace-holder': 26,
  'begin-move': 27,
  resume: 28,
  undo: 29,
  'forget-former': 30,
  salvage: 33,
  ...RESHAPE_KINDS,
  'begin-restart': 43,
  'end-restart': 44,
} as const;
/** Commands with an optional field that a later cluster version added have kinds of their own. */
const REMOVE_KEEPING_COPY = 31;
const RESUME_WITH_FORMER = 32;
const JOIN_WITH_ORPHANS = 34;
const ACCEPT_LOSS_WITH_ROLL_BACK = 35;

export function encodeMap(map: ClusterMap): Uint8Array<ArrayBuffer> {
  const format = map.history === undefined ? FORMAT_WITH_RETAINED : FORMAT_WITH_RESHAPES;
  const writer = new ByteWriter();
  if (map.restarts !== undefined)
    writeList(writer.uint8(FORMAT_WITH_RESTARTS), map.restarts, (restart) => writeRestart(writer, restart));
  writer.uint8(format).varint(map.k).varint(map.m);
  writeList(writer, map.groups, (group) => {
    writeGroup(writer, group);
    writer.varint(group.undone ?? 0);
    writeMembers(writer, group.former ?? []);
    writeRetained(writer, group);
  });
  if (map.history !== undefined) writeReshapes(writer, map, map.history);
  return writer.finish();
}

/** Decodes a cluster map. Throws MalformedBytes on invalid input. */
export function decodeMap(bytes: Uint8Array): ClusterMap {
  const reader = new ByteReader(bytes);
  const format = readFormat(reader, 'cluster map', FORMAT, FORMAT_WITH_RESTARTS);
  if (format !== FORMAT_WITH_RESTARTS) return readMap(reader, format);
  const restarts = readList(reader, () => readRestart(reader));
  return { ...readMap(reader, readFormat(reader, 'cluster map', FORMAT, FORMAT_WITH_RESHAPES)), restarts };
}

function readMap(reader: ByteReader, format: number): ClusterMap {
  const k = reader.varint();
  const m = reader.varint();
  let id = 0;
  const groups = readList(reader, () => {
    const group = readGroup(reader, id++, format !== FORMAT);
    const undone = format >= FORMAT_WITH_UNDONE ? reader.varint() : 0;
    const former = format >= FORMAT_WITH_FORMER ? readMembers(reader) : [];
    const retained = format >= FORMAT_WITH_RETAINED ? readRetained(reader, group) : {};
    return { ...group, ...retained, ...(undone > 0 && { undone }), ...(former.length > 0 && { former }) };
  });
  const map = format >= FORMAT_WITH_RESHAPES ? readReshapes(reader, { k, m, groups }) : { k, m, groups };
  reader.end();
  return map;
}

export function encodeMapCommand(command: MapCommand): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter().uint8(ENTRY_KIND.map).uint8(FORMAT).uint8(kindOf(command));
  writeCommand(writer, command);
  return writer.finish();
}

function kindOf(command: MapCommand): number {
  if (command.type === 'remove' && command.keepsCopy === true) return REMOVE_KEEPING_COPY;
  if (command.type === 'resume' && command.former !== undefined) return RESUME_WITH_FORMER;
  if (command.type === 'join' && command.orphans !== undefined) return JOIN_WITH_ORPHANS;
  if (command.type === 'accept-loss' && command.rollBack !== undefined) return ACCEPT_LOSS_WITH_ROLL_BACK;
  if (command.type === 'begin-migration' && command.absent !== undefined) return BEGIN_MIGRATION_WITH_ABSENT;
  return KIND[command.type];
}

/** Decodes a map command. Throws MalformedBytes on invalid input. */
export function decodeMapCommand(bytes: Uint8Array): MapCommand {
  const reader = new ByteReader(bytes);
  if (reader.uint8() !== ENTRY_KIND.map) throw new MalformedBytes('not a map command');
  readFormat(reader, 'map command', FORMAT);
  const command = readCommand(reader);
  reader.end();
  return command;
}

function writeGroup(writer: ByteWriter, group: Group): void {
  writeTexts(writer, group.holders);
  writer.varint(group.epoch);
  writeMembers(writer, group.inSync);
  writeList(writer, group.joining, (learner) => {
    writeMember(writer, learner);
    writer.varint(learner.joinIndex);
    writer.varint((learner.takes ?? -1) + 1);
  });
  writeList(writer, group.acting, (nodeId) => {
    writer.varint(nodeId === null ? 0 : group.holders.indexOf(nodeId) + 1);
  });
  writer.varint(group.lossGeneration).uint8(LOSS_NOTICES.indexOf(group.loss));
  writeList(writer, group.logStarts, (index) => writer.varint(index));
  writer.varint(group.versionFloor);
}

function readGroup(reader: ByteReader, id: number, withMoves: boolean): Group {
  const holders = readNodeIds(reader);
  return {
    id,
    holders,
    epoch: reader.varint(),
    inSync: readMembers(reader),
    joining: readList(reader, () => readLearner(reader, withMoves)),
    acting: readList(reader, () => readActing(reader, holders)),
    lossGeneration: reader.varint(),
    loss: readLossNotice(reader),
    logStarts: readList(reader, () => reader.varint()),
    versionFloor: reader.varint(),
  };
}

function writeRetained(writer: ByteWriter, { isSalvaging, joining }: Group): void {
  writer.uint8(isSalvaging === true ? 1 : 0);
  for (const { orphans = [] } of joining) writeNumbers(writer, orphans);
}

function readRetained(reader: ByteReader, group: Group): Pick<Group, 'isSalvaging' | 'joining'> {
  const isSalvaging = reader.uint8() !== 0;
  const joining = group.joining.map((learner) => {
    const orphans = readNumbers(reader);
    return orphans.length === 0 ? learner : { ...learner, orphans };
  });
  return { joining, ...(isSalvaging && { isSalvaging }) };
}

function readLearner(reader: ByteReader, withMoves: boolean): JoiningMember {
  const learner = { ...readMember(reader), joinIndex: reader.varint() };
  const takes = withMoves ? reader.varint() - 1 : -1;
  return takes < 0 ? learner : { ...learner, takes };
}

function readLossNotice(reader: ByteReader): LossNotice {
  const index = reader.uint8();
  const notice = LOSS_NOTICES[index];
  if (notice === undefined) throw new MalformedBytes(`no loss notice has number ${index}`);
  return notice;
}

function readActing(reader: ByteReader, holders: readonly NodeId[]): NodeId | null {
  const number = reader.varint();
  if (number === 0) return null;
  const nodeId = holders[number - 1];
  if (nodeId === undefined) throw new MalformedBytes('the position of the acting primary has no member');
  return nodeId;
}

function writeCommand(writer: ByteWriter, command: MapCommand): void {
  switch (command.type) {
    case 'create-groups':
      writer.varint(command.k).varint(command.m);
      writeList(writer, command.groups, (holders) => writeTexts(writer, holders));
      return writeMembers(writer, command.members);
    case 'remove':
      writer.varint(command.group).varint(command.epoch);
      return writeMember(writer, command.member);
    case 'renew':
      writer.varint(command.group).varint(command.epoch);
      return;
    case 'resume':
    case 'undo':
      writer.varint(command.group).varint(command.epoch);
      writeList(writer, command.successions, ({ member, successor }) => {
        writeMember(writer, member);
        writer.varint(successor);
      });
      if (command.type === 'resume' && command.former !== undefined) writeMembers(writer, command.former);
      return;
    case 'forget-former':
      writer.varint(command.group).varint(command.epoch);
      return writeMembers(writer, command.members);
    case 'join':
      writer.varint(command.group).varint(command.epoch);
      writeMember(writer, command.member);
      writer.varint(command.replaces);
      if (command.orphans !== undefined) writeNumbers(writer, command.orphans);
      return;
    case 'begin-move':
      writer.varint(command.group).varint(command.epoch).varint(command.position);
      return writeMember(writer, command.member);
    case 'stop-joining':
      writer.varint(command.group);
      writeMember(writer, command.member);
      writer.varint(command.joinIndex);
      return;
    case 'promote':
      writer.varint(command.group).varint(command.epoch);
      writeMember(writer, command.member);
      writer.varint(command.joinIndex);
      return writeList(writer, command.declarations, (declaration) => writeDeclaration(writer, declaration));
    case 'raise-floor':
      writer.varint(command.group).varint(command.versionFloor);
      return;
    case 'cold-start':
      writeList(writer, command.epochs, (epoch) => writer.varint(epoch));
      return writeMembers(writer, command.members);
    case 'accept-loss':
      writer.varint(command.group).varint(command.epoch);
      writeMembers(writer, command.survivors);
      writeMembers(writer, command.emptyMembers);
      if (command.rollBack === undefined) return;
      writeNumbers(writer, command.rollBack.joinIndexes);
      return writeList(writer, command.rollBack.declarations, (declaration) => writeDeclaration(writer, declaration));
    case 'salvage':
      writer.varint(command.group).varint(command.epoch);
      return writeMembers(writer, command.survivors);
    case 'replace-holder':
      writer.varint(command.group).varint(command.epoch);
      writeText(writer, command.holder);
      return writeText(writer, command.by);
    case 'acknowledge-loss':
      writer.varint(command.group).varint(command.lossGeneration);
      return;
    case 'begin-restart':
      return writeRestart(writer, command);
    case 'end-restart':
      return writeMember(writer, command.member);
    default:
      return writeReshapeCommand(writer, command);
  }
}

/** Reads a command. The fields are read in source order, which must match the order in which they were written. */
function readCommand(reader: ByteReader): MapCommand {
  const kind = reader.uint8();
  const group = (): number => reader.varint();
  const epoch = (): number => reader.varint();
  switch (kind) {
    case KIND['create-groups']:
      return {
        type: 'create-groups',
        k: reader.varint(),
        m: reader.varint(),
        groups: readList(reader, () => readNodeIds(reader)),
        members: readMembers(reader),
      };
    case KIND.remove:
      return { type: 'remove', group: group(), epoch: epoch(), member: readMember(reader) };
    case REMOVE_KEEPING_COPY:
      return { type: 'remove', group: group(), epoch: epoch(), member: readMember(reader), keepsCopy: true };
    case KIND['forget-former']:
      return { type: 'forget-former', group: group(), epoch: epoch(), members: readMembers(reader) };
    case RESUME_WITH_FORMER:
      return {
        type: 'resume',
        group: group(),
        epoch: epoch(),
        successions: readSuccessions(reader),
        former: readMembers(reader),
      };
    case KIND.renew:
      return { type: 'renew', group: group(), epoch: epoch() };
    case KIND.resume:
    case KIND.undo:
      return {
        type: kind === KIND.undo ? 'undo' : 'resume',
        group: group(),
        epoch: epoch(),
        successions: readSuccessions(reader),
      };
    case KIND.join:
      return { type: 'join', group: group(), epoch: epoch(), member: readMember(reader), replaces: reader.varint() };
    case JOIN_WITH_ORPHANS: {
      const named = { group: group(), epoch: epoch(), member: readMember(reader) };
      return { type: 'join', ...named, replaces: reader.varint(), orphans: readNumbers(reader) };
    }
    case KIND['begin-move']:
      return {
        type: 'begin-move',
        group: group(),
        epoch: epoch(),
        position: reader.varint(),
        member: readMember(reader),
      };
    case KIND['stop-joining']:
      return { type: 'stop-joining', group: group(), member: readMember(reader), joinIndex: reader.varint() };
    case KIND.promote:
      return {
        type: 'promote',
        group: group(),
        epoch: epoch(),
        member: readMember(reader),
        joinIndex: reader.varint(),
        declarations: readList(reader, () => readDeclaration(reader)),
      };
    case KIND['raise-floor']:
      return { type: 'raise-floor', group: group(), versionFloor: reader.varint() };
    case KIND['cold-start']:
      return { type: 'cold-start', epochs: readList(reader, epoch), members: readMembers(reader) };
    case KIND['accept-loss']: {
      const named = { group: group(), epoch: epoch() };
      return { type: 'accept-loss', ...named, survivors: readMembers(reader), emptyMembers: readMembers(reader) };
    }
    case ACCEPT_LOSS_WITH_ROLL_BACK:
      return {
        type: 'accept-loss',
        group: group(),
        epoch: epoch(),
        survivors: readMembers(reader),
        emptyMembers: readMembers(reader),
        rollBack: { joinIndexes: readNumbers(reader), declarations: readList(reader, () => readDeclaration(reader)) },
      };
    case KIND.salvage:
      return { type: 'salvage', group: group(), epoch: epoch(), survivors: readMembers(reader) };
    case KIND['replace-holder']:
      return {
        type: 'replace-holder',
        group: group(),
        epoch: epoch(),
        holder: readNodeId(reader),
        by: readNodeId(reader),
      };
    case KIND['acknowledge-loss']:
      return { type: 'acknowledge-loss', group: group(), lossGeneration: reader.varint() };
    case KIND['begin-restart']:
      return { type: 'begin-restart', ...readRestart(reader) };
    case KIND['end-restart']:
      return { type: 'end-restart', member: readMember(reader) };
    default:
      return readReshapeCommand(reader, kind);
  }
}

function writeRestart(writer: ByteWriter, { member, graceMs }: PlannedRestart): void {
  writeMember(writer, member);
  writer.varint(graceMs);
}

function readRestart(reader: ByteReader): PlannedRestart {
  return { member: readMember(reader), graceMs: reader.varint() };
}

function readSuccessions(reader: ByteReader): readonly Succession[] {
  return readList(reader, () => ({ member: readMember(reader), successor: readIncarnation(reader) }));
}

function writeDeclaration(writer: ByteWriter, declaration: AttributedDeclaration): void {
  writer.varint(declaration.group).varint(declaration.position).varint(declaration.epoch);
  writeMember(writer, declaration.learner);
  writer.varint(declaration.joinIndex);
  writeMember(writer, declaration.by);
}

function readDeclaration(reader: ByteReader): AttributedDeclaration {
  return {
    group: reader.varint(),
    position: reader.varint(),
    epoch: reader.varint(),
    learner: readMember(reader),
    joinIndex: reader.varint(),
    by: readMember(reader),
  };
}

function writeMembers(writer: ByteWriter, members: readonly GroupMember[]): void {
  writeList(writer, members, (member) => writeMember(writer, member));
}

function readMembers(reader: ByteReader): readonly GroupMember[] {
  return readList(reader, () => readMember(reader));
}

function writeNumbers(writer: ByteWriter, numbers: readonly number[]): void {
  writeList(writer, numbers, (number) => writer.varint(number));
}

function readNumbers(reader: ByteReader): readonly number[] {
  return readList(reader, () => reader.varint());
}

function writeTexts(writer: ByteWriter, nodeIds: readonly NodeId[]): void {
  writeList(writer, nodeIds, (nodeId) => writeText(writer, nodeId));
}

function readNodeIds(reader: ByteReader): readonly NodeId[] {
  return readList(reader, () => readNodeId(reader));
}
