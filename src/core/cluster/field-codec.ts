/**
 * This module encodes the fields that the formats of the cluster module share. Every reader throws MalformedBytes on
 * invalid input.
 */
import { MalformedBytes, type ByteReader, readText } from '../../base/byte-reader.js';
import type { ByteWriter } from '../../base/byte-writer.js';
import { isIncarnation, isNodeId, type Incarnation, type NodeId } from '../../base/ids.js';
import type { GroupMember } from './map/cluster-map.js';

const encoder = new TextEncoder();

export function writeText(writer: ByteWriter, text: string): void {
  writer.lengthAndBytes(encoder.encode(text));
}

export function readNodeId(reader: ByteReader): NodeId {
  const text = readText(reader);
  if (!isNodeId(text)) throw new MalformedBytes('not a node id');
  return text;
}

export function readIncarnation(reader: ByteReader): Incarnation {
  const number = reader.varint();
  if (!isIncarnation(number)) throw new MalformedBytes('not an incarnation');
  return number;
}

export function writeMember(writer: ByteWriter, { nodeId, incarnation }: GroupMember): void {
  writeText(writer, nodeId);
  writer.varint(incarnation);
}

export function readMember(reader: ByteReader): GroupMember {
  return { nodeId: readNodeId(reader), incarnation: readIncarnation(reader) };
}

/** Reads a byte that must be 0 or 1. */
export function readFlag(reader: ByteReader, what: string): boolean {
  const flag = reader.uint8();
  if (flag > 1) throw new MalformedBytes(`${what} is ${flag}, neither 0 nor 1`);
  return flag === 1;
}

/** Writes the length of the list, followed by its items. */
export function writeList<T>(writer: ByteWriter, list: readonly T[], write: (item: T) => void): void {
  writer.varint(list.length);
  for (const item of list) write(item);
}

/** @param newest The newest supported format; `oldest` by default. */
export function readFormat(reader: ByteReader, what: string, oldest: number, newest = oldest): number {
  const format = reader.uint8();
  if (format >= oldest && format <= newest) return format;
  const known = newest === oldest ? `${newest}` : `${oldest} to ${newest}`;
  throw new MalformedBytes(`${what} of format ${format}, this version reads ${known}`);
}
