/**
 * This module encodes the changes that a source of a migration sends to one partition of the target. Integers are
 * varints unless a size is given.
 *
 *   put      := 1 record                                  replaces the record with that key, or that run and number
 *   delete   := 2 key                                     removes only the first record of the key
 *   drop     := 3 tag of the origin key(4 bytes) run first number(4 bytes) count
 *   expiring := 4 is negative(1 byte) bytes               a change in the fragments and buckets that have a TTL
 *   note     := 5 name bytes
 *   clock    := 6 time
 *   use      := 7 is protected(1 byte) credit(1 byte)     of the record in the next put, from cluster version 13 on
 *   override := 8 expiry time                             of the record in the last put, from cluster version 15 on
 */
import { ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { fromLatin1, toLatin1 } from '../../../base/bytes.js';
import { isHead, isNumbered, type RecordView } from '../segments/record.js';
import { write48 } from '../../../protocol/codecs/field-bytes.js';

const KIND = { put: 1, delete: 2, drop: 3, expiring: 4, note: 5, clock: 6, use: 7, override: 8 } as const;
/** The sizes of the fields that end a record's header (segments/record.ts). */
const TIME_BYTES = 6;
const VERSION_BYTES = 6;
const NUMBER_BYTES = 4;

/** The numbered records `from` to `from + count - 1` of one value. */
export interface PartRange {
  readonly originTag: number;
  readonly run: number;
  readonly from: number;
  readonly count: number;
}

/** See reclaim/key-use.ts. */
export interface RecordUse {
  readonly isProtected: boolean;
  readonly credit: number;
}

export class BatchWriter {
  private readonly writer = new ByteWriter();

  get isEmpty(): boolean {
    return this.writer.length === 0;
  }

  /**
   * Copies the record that starts at `offset`.
   * @param run The run that a head, fragment or bucket has in the target.
   * @param clockOffsetMs It is subtracted from the expiry time, because the target's log has no clock offset.
   * @param isOverridden Whether the view's expiry time is not that in its bytes (I150).
   */
  put(view: RecordView, offset: number, run: number, clockOffsetMs: number, isOverridden = false): void {
    this.putRecord(view, offset, run, isOverridden ? 0 : clockOffsetMs);
    if (isOverridden) this.writer.uint8(KIND.override).varint(view.expiresAtMs && shifted(view, clockOffsetMs));
  }

  private putRecord(view: RecordView, offset: number, run: number, clockOffsetMs: number): void {
    const { writer } = this;
    writer.uint8(KIND.put).lengthAndBytes(view.bytes.subarray(offset, offset + view.sizeBytes));
    const isShifted = view.expiresAtMs > 0 && clockOffsetMs !== 0;
    if (run === 0 && !isShifted) return;
    const copy = writer.written();
    const shift = writer.length - view.sizeBytes - offset;
    if (isShifted) write48(copy, view.keyStart + shift - TIME_BYTES, shifted(view, clockOffsetMs));
    if (isHead(view.kind)) write48(copy, view.keyEnd + shift, run);
    else if (isNumbered(view.kind)) write48(copy, view.keyStart + shift - NUMBER_BYTES - VERSION_BYTES, run);
  }

  use({ isProtected, credit }: RecordUse): void {
    this.writer.uint8(KIND.use).uint8(Number(isProtected)).uint8(credit);
  }

  delete(key: Uint8Array): void {
    this.writer.uint8(KIND.delete).lengthAndBytes(key);
  }

  drop({ originTag, run, from, count }: PartRange): void {
    this.writer.uint8(KIND.drop).int32(originTag).varint(run).int32(from).varint(count);
  }

  expiring(bytes: number): void {
    if (bytes === 0) return;
    this.writer.uint8(KIND.expiring).uint8(bytes < 0 ? 1 : 0);
    this.writer.varint(Math.abs(bytes));
  }

  note(name: string, bytes: Uint8Array): void {
    this.writer.uint8(KIND.note).lengthAndBytes(fromLatin1(name)).lengthAndBytes(bytes);
  }

  clock(timeMs: number): void {
    this.writer.uint8(KIND.clock).varint(timeMs);
  }

  /** Returns the changes since the last call, which are borrowed until the next change. */
  take(): Uint8Array {
    const batch = this.writer.written();
    this.writer.clear();
    return batch;
  }
}

function shifted({ expiresAtMs }: RecordView, clockOffsetMs: number): number {
  return Math.max(1, expiresAtMs - clockOffsetMs);
}

/** The arguments are views of the batch. */
export interface BatchVisitor {
  put(record: Uint8Array, use?: RecordUse, override?: number): void;
  delete(key: Uint8Array): void;
  drop(parts: PartRange): void;
  expiring(bytes: number): void;
  note(name: string, bytes: Uint8Array): void;
  clock(timeMs: number): void;
}

/** @throws MalformedBytes */
export function visitBatch(batch: Uint8Array, visitor: BatchVisitor): void {
  for (const reader = new ByteReader(batch); reader.remaining > 0;) {
    const kind = reader.uint8();
    if (kind === KIND.put) visitor.put(reader.lengthAndBytes(), undefined, readOverride(reader));
    else if (kind === KIND.use) {
      const use = { isProtected: reader.uint8() === 1, credit: reader.uint8() };
      if (reader.uint8() !== KIND.put) throw new MalformedBytes('a migrated use without its record');
      visitor.put(reader.lengthAndBytes(), use, readOverride(reader));
    } else if (kind === KIND.delete) visitor.delete(reader.lengthAndBytes());
    else if (kind === KIND.drop)
      visitor.drop({ originTag: reader.int32(), run: reader.varint(), from: reader.int32(), count: reader.varint() });
    else if (kind === KIND.expiring) visitor.expiring((reader.uint8() === 0 ? 1 : -1) * reader.varint());
    else if (kind === KIND.note) visitor.note(toLatin1(reader.lengthAndBytes()), reader.lengthAndBytes());
    else if (kind === KIND.clock) visitor.clock(reader.varint());
    else throw new MalformedBytes(`a migrated change of unknown kind ${kind}`);
  }
}

function readOverride(reader: ByteReader): number | undefined {
  if (reader.peek() !== KIND.override) return undefined;
  reader.uint8();
  return reader.varint();
}
