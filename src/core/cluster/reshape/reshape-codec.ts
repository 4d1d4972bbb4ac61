/**
 * This module encodes the parts of the cluster map and the map commands that belong to reshapes (map-codec.ts).
 *
 *   history   := version nextGroupId partitionCount* (group lossGeneration)*
 *   share     := id layout index count (0 | movedBelow)                        for each group
 *   reshape   := 0 | 1 shape shape isCancelled(1 byte) aborts migration
 *   shape     := layout k m (holder*)*
 *   migration := 0 | 1 target phase(1 byte) step fences
 */
import { assert, assertNever } from '../../../base/assert.js';
import { readList, type ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { readFlag, readMember, readNodeId, writeList, writeMember, writeText } from '../field-codec.js';
import {
  type ClusterMap,
  type Group,
  type Migration,
  MIGRATION_PHASES,
  type Reshape,
  type ReshapeHistory,
  type Shape,
} from '../map/cluster-map.js';
import type { ReshapeCommand } from '../map/map-commands.js';

export const RESHAPE_KINDS = {
  'begin-reshape': 36,
  'cancel-reshape': 37,
  'begin-migration': 38,
  'advance-migration': 39,
  'abort-migration': 40,
  'switch-slots': 41,
} as const;
/** It is written from cluster version 11 on. */
export const BEGIN_MIGRATION_WITH_ABSENT = 42;

export function writeReshapes(writer: ByteWriter, { groups, reshape }: ClusterMap, history: ReshapeHistory): void {
  writer.varint(history.version).varint(history.nextGroupId);
  writeList(writer, history.partitionCounts, (count) => writer.varint(count));
  writeList(writer, history.droppedLosses, ({ group, lossGeneration }) => writer.varint(group).varint(lossGeneration));
  for (const { id, share, movedBelow = 0 } of groups) {
    assert(share !== undefined, 'the first reshape gives every group its share');
    writer.varint(id).varint(share.layout).varint(share.index).varint(share.count).varint(movedBelow);
  }
  writer.uint8(reshape === undefined ? 0 : 1);
  if (reshape === undefined) return;
  for (const shape of [reshape.from, reshape.to]) writeCodeAndHolders(writer.varint(shape.layout), shape);
  const { isCancelled, aborts, migration } = reshape;
  writer.uint8(isCancelled ? 1 : 0).varint(aborts);
  writer.uint8(migration === undefined ? 0 : 1);
  if (migration === undefined) return;
  writer.varint(migration.target).uint8(MIGRATION_PHASES.indexOf(migration.phase));
  writer.varint(migration.step).varint(migration.fences);
}

/** Returns `map` with what `writeReshapes` has written about it. */
export function readReshapes(reader: ByteReader, map: ClusterMap): ClusterMap {
  const history = {
    version: reader.varint(),
    nextGroupId: reader.varint(),
    partitionCounts: readList(reader, () => reader.varint()),
    droppedLosses: readList(reader, () => ({ group: reader.varint(), lossGeneration: reader.varint() })),
  };
  const groups = map.groups.map((group): Group => {
    const id = reader.varint();
    const share = { layout: reader.varint(), index: reader.varint(), count: reader.varint() };
    const movedBelow = reader.varint();
    return { ...group, id, share, ...(movedBelow > 0 && { movedBelow }) };
  });
  return { ...map, groups, history, ...(readFlag(reader, 'reshape') && { reshape: readReshape(reader) }) };
}

function readReshape(reader: ByteReader): Reshape {
  const shape = (): Shape => ({ layout: reader.varint(), ...readCodeAndHolders(reader) });
  const reshape = { from: shape(), to: shape(), isCancelled: readFlag(reader, 'isCancelled'), aborts: reader.varint() };
  if (!readFlag(reader, 'migration')) return reshape;
  const migration = {
    target: reader.varint(),
    phase: readPhase(reader),
    step: reader.varint(),
    fences: reader.varint(),
  };
  return { ...reshape, migration };
}

export function writeReshapeCommand(writer: ByteWriter, command: ReshapeCommand): void {
  switch (command.type) {
    case 'begin-reshape':
      return writeCodeAndHolders(writer.varint(command.version), command);
    case 'cancel-reshape':
      return void writer.varint(command.layout);
    case 'begin-migration':
      writer.varint(command.target).varint(command.layout);
      writeList(writer, command.members, (member) => writeMember(writer, member));
      if (command.absent !== undefined) writeList(writer, command.absent, (nodeId) => writeText(writer, nodeId));
      return;
    case 'advance-migration':
      return void writer.varint(command.target).varint(command.step).uint8(MIGRATION_PHASES.indexOf(command.phase));
    case 'abort-migration':
      return void writer.varint(command.target);
    case 'switch-slots':
      return void writer.varint(command.target).varint(command.step);
    default:
      return assertNever(command, 'reshape command');
  }
}

/** @throws MalformedBytes, also for an unknown kind. */
export function readReshapeCommand(reader: ByteReader, kind: number): ReshapeCommand {
  switch (kind) {
    case RESHAPE_KINDS['begin-reshape']:
      return { type: 'begin-reshape', version: reader.varint(), ...readCodeAndHolders(reader) };
    case RESHAPE_KINDS['cancel-reshape']:
      return { type: 'cancel-reshape', layout: reader.varint() };
    case RESHAPE_KINDS['begin-migration']:
    case BEGIN_MIGRATION_WITH_ABSENT: {
      const named = { target: reader.varint(), layout: reader.varint() };
      const command = {
        type: 'begin-migration',
        ...named,
        members: readList(reader, () => readMember(reader)),
      } as const;
      if (kind !== BEGIN_MIGRATION_WITH_ABSENT) return command;
      return { ...command, absent: readList(reader, () => readNodeId(reader)) };
    }
    case RESHAPE_KINDS['advance-migration']:
      return { type: 'advance-migration', target: reader.varint(), step: reader.varint(), phase: readPhase(reader) };
    case RESHAPE_KINDS['abort-migration']:
      return { type: 'abort-migration', target: reader.varint() };
    case RESHAPE_KINDS['switch-slots']:
      return { type: 'switch-slots', target: reader.varint(), step: reader.varint() };
    default:
      throw new MalformedBytes(`map command of unknown kind ${kind}`);
  }
}

function writeCodeAndHolders(writer: ByteWriter, { k, m, holders }: Omit<Shape, 'layout'>): void {
  writer.varint(k).varint(m);
  writeList(writer, holders, (nodeIds) => writeList(writer, nodeIds, (nodeId) => writeText(writer, nodeId)));
}

function readCodeAndHolders(reader: ByteReader): Omit<Shape, 'layout'> {
  const code = { k: reader.varint(), m: reader.varint() };
  return { ...code, holders: readList(reader, () => readList(reader, () => readNodeId(reader))) };
}

function readPhase(reader: ByteReader): Migration['phase'] {
  const phase = MIGRATION_PHASES[reader.uint8()];
  if (phase === undefined) throw new MalformedBytes('an unknown phase of a migration');
  return phase;
}
