/**
 * This module describes what a store knows of the use of its segments, for another member or for an image (I100 c).
 *
 *   list := count(varint) (number(varint) serial(varint) isProtected(1 byte) age(varint) touched(length, bytes))*
 */
import { type ByteReader, readList } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { EMPTY_BYTES } from '../../../base/bytes.js';
import type { Segment } from '../segments/segment.js';
import type { SegmentTable } from '../segments/segment-table.js';

/** An upper bound on the encoded size of a segment's numbers. */
const FIXED_BYTES = 32;

export interface SegmentUse {
  readonly number: number;
  readonly serial: number;
  readonly isProtected: boolean;
  /** The time since `Segment.usedAt`. Each node has its own clock, but they advance at similar rates. */
  readonly age: number;
  /** The segment's touched bits, which are borrowed. It may be empty. */
  readonly touched: Uint8Array;
}

export function useOf({ clock }: SegmentTable, segment: Segment, withCounts: boolean): SegmentUse {
  const { number, serial, isProtected, usedAt, touchedShare, touched } = segment;
  const age = Math.max(0, Math.round(clock.openings - usedAt));
  return { number, serial, isProtected, age, touched: withCounts && touchedShare > 0 ? touched : EMPTY_BYTES };
}

/** Ignores the segments that the table does not have. It lowers no count, so it may be late or repeated. */
export function adoptUse(table: SegmentTable, list: readonly SegmentUse[], withCounts: boolean): void {
  for (const { number, serial, isProtected, age, touched } of list) {
    const segment = table.maybe(number);
    if (segment?.serial !== serial) continue;
    table.setAge(segment, isProtected ? 'move' : 'write', table.clock.openings - age);
    if (withCounts) table.addTouched(segment, touched);
  }
}

export function useBytes(list: readonly SegmentUse[]): number {
  return list.reduce((sum, { touched }) => sum + FIXED_BYTES + touched.length, 0);
}

export function writeUse(writer: ByteWriter, list: readonly SegmentUse[]): void {
  writer.varint(list.length);
  for (const use of list) writeSegmentUse(writer, use);
}

export function writeSegmentUse(writer: ByteWriter, { number, serial, isProtected, age, touched }: SegmentUse): void {
  writer.varint(number).varint(serial).uint8(Number(isProtected)).varint(age).lengthAndBytes(touched);
}

/** @throws MalformedBytes */
export function readUse(reader: ByteReader): readonly SegmentUse[] {
  return readList(reader, () => readSegmentUse(reader));
}

export function readSegmentUse(reader: ByteReader): SegmentUse {
  return {
    number: reader.varint(),
    serial: reader.varint(),
    isProtected: reader.uint8() === 1,
    age: reader.varint(),
    touched: reader.lengthAndBytes(),
  };
}
