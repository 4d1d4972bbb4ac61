/**
 * Encodes a log entry: the changes that one request made to a partition's store, as location commands, and the store's
 * counters afterwards. Integers are varints; tags, locations and checksums take 4 bytes.
 *
 *   entry    header command*
 *   header   time, keys, bytes with an expiry, large values; if keys have been flushed: 8 version; if other databases have keys:
 *            9 the count of each; if the time is ahead of the wall clock: 10 clock offset; if notes change:
 *            11 count (name, 0 | reserved bytes + 1, bytes)*
 *   open     1 segment, head
 *   put      2 to, tag, superseded records, adopted records, record
 *   move     3 to, from, tag, record; 12 instead of 3 if the record is renewed, from cluster version 13 on
 *   remove   4 reason, version of the fragments or 0, records
 *   seal     5 segment, length, checksum, serial
 *   release  6 segment, checksum, bytes; 13 instead of 6 if the bytes are sparse (sparse-segment.ts), from version 14 on
 *   lose     7 segment, checksum, bytes of live records, records (of size 0)
 *   clear    14 index of the entry; from cluster version 14 on, like the next
 *   discard  15 segment, checksum
 *   override 16 location, expiry time, the override before plus 1 or 0 for none; from cluster version 15 on, like the next two
 *   plug     17 its operands (plug-codec.ts)
 *   drop     18 segment
 *   due      19 segment, time or 0 for never; from cluster version 16 on
 *
 * Superseded and removed records carry their tag and size, because a member that has folded a segment cannot read them
 * from it. `adopted`, the fragments' version and the override before are needed only to roll an entry back (recorded-store.ts).
 */
import { appended, NO_ITEMS } from '../../../base/short-lists.js';
import { type BufferPool, withoutRecycling } from '../../../base/buffer-pool.js';
import { ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import { ByteWriter } from '../../../base/byte-writer.js';
import { toLatin1 } from '../../../base/bytes.js';
import { LIMITS } from '../../../base/limits.js';
import { DATABASES, type OtherDbCounts, NO_OTHER_DB_KEYS } from '../../../protocol/databases.js';
import { MAX_OVERRIDE_GROWTH_BYTES, OVERRIDE_BYTES } from '../../store/segments/expiry-overrides.js';
import { type Location, type SegmentLayout, segmentOf, UNIT_BYTES } from '../../store/segments/layout.js';
import type { RemoveReason } from '../../store/segments/location-commands.js';
import { RecordRefs } from '../../store/segments/record.js';
import { type Head, segmentCharge } from '../../store/segments/segment.js';
import type { SegmentStore } from '../../store/segments/segment-store.js';
import { changeCost, type NoteChange } from '../notes.js';
import { type LoggedPlug, readPlug, writePlug } from './plug-codec.js';
import { MovedRecords, readSparseSegment } from './sparse-segment.js';

/** The store's counters after the entry, from which a new primary continues. */
export interface EntryHeader {
  readonly timeMs: number;
  /** How far `timeMs` is ahead of the wall clock (store/log/log-clock.ts). It is encoded only if it is not 0. */
  readonly clockOffsetMs: number;
  readonly keys: number;
  readonly expiringBytes: number;
  readonly largeValues: number;
  /** Keys whose value has a lower version have been flushed. 0 means that none has. */
  readonly liveFrom: number;
  /** The part of `keys` that belongs to each of the databases 1 to 15. */
  readonly otherDbKeys: OtherDbCounts;
  /** The notes that the entry changes, from cluster version 9 on. The header of an image or transfer has all notes. */
  readonly notes?: readonly NoteChange[] | undefined;
}

/** Receives the commands of an entry in order. All arguments are borrowed for the call. */
export interface EntryVisitor {
  open(segment: number, head: Head): void;
  /** `adopted` lists the fragments that this record, if it is a head, makes visible. */
  put(to: Location, tag: number, supersedes: RecordRefs, record: Uint8Array, adopted: RecordRefs): void;
  move(to: Location, from: Location, tag: number, record: Uint8Array, isRenewed?: boolean): void;
  /** `fragmentsOf` is the records' version if they are fragments that never got a head, and otherwise 0. */
  remove(records: RecordRefs, reason: RemoveReason, fragmentsOf: number): void;
  /** Changes the expiry time of a record in place (I150). `before` is the override that it had, if any. */
  override(location: Location, expiresAtMs: number, before: number | undefined): void;
  seal(segment: number, length: number, checksum: number, serial: number): void;
  release(segment: number, checksum: number, bytes: Uint8Array): void;
  /**
   * No node has the segment's bytes any more. `records` are all the records that the index had in it, and `liveBytes`
   * is their size.
   */
  lose(segment: number, checksum: number, liveBytes: number, records: RecordRefs): void;
  /** Removes all records, except fragments without a head. `index` is that of the entry. */
  clear(index: number): void;
  /** Releases a segment that no member has in a parity shard any more, so that its bytes are not needed (I147). */
  discard(segment: number, checksum: number): void;
  /** Moves records into the holes of a sealed segment (I156). Only the words of the delta are borrowed. */
  plug(plug: LoggedPlug): void;
  /** Frees an open segment that has no live records. */
  drop(segment: number): void;
  /** No live record of the segment is due for expiry before `dueMs`, which may be Infinity (I160). */
  setDue(segment: number, dueMs: number): void;
}

export const EMPTY_HEADER: EntryHeader = {
  timeMs: 0,
  clockOffsetMs: 0,
  keys: 0,
  expiringBytes: 0,
  largeValues: 0,
  liveFrom: 0,
  otherDbKeys: NO_OTHER_DB_KEYS,
};

const OPEN = 1;
const PUT = 2;
const MOVE = 3;
const REMOVE = 4;
const SEAL = 5;
const RELEASE = 6;
const LOSE = 7;
const RENEW = 12;
const SPARSE_RELEASE = 13;
const CLEAR = 14;
const DISCARD = 15;
const OVERRIDE = 16;
const PLUG = 17;
const DROP = 18;
const DUE = 19;
/** The markers of the optional header fields. */
const LIVE_FROM = 8;
const OTHER_DB_KEYS = 9;
const CLOCK_OFFSET = 10;
const NOTES = 11;
const HEADS: readonly Head[] = ['write', 'move'];
const REASONS: readonly RemoveReason[] = ['delete', 'expire', 'evict'];

/** Returns the header that an entry would have now. */
export function headerOf(store: SegmentStore): EntryHeader {
  const { clockMs, clockOffsetMs } = store;
  const { keyCount: keys, expiringBytes, largeValues, otherDbKeys } = store.values;
  const { liveFrom } = store.partition;
  return { timeMs: clockMs, clockOffsetMs, keys, expiringBytes, largeValues, liveFrom, otherDbKeys };
}

export function encodeHeader(header: EntryHeader): Uint8Array {
  return writeHeader(new ByteWriter(32), header).finish();
}

function writeHeader(writer: ByteWriter, header: EntryHeader, notes = header.notes): ByteWriter {
  const { timeMs, clockOffsetMs, keys, expiringBytes, largeValues, liveFrom, otherDbKeys } = header;
  writer.varint(timeMs).varint(keys).varint(expiringBytes).varint(largeValues);
  if (liveFrom > 0) writer.uint8(LIVE_FROM).varint(liveFrom);
  if (otherDbKeys.length > 0) {
    writer.uint8(OTHER_DB_KEYS);
    for (const count of otherDbKeys) writer.varint(count);
  }
  if (clockOffsetMs > 0) writer.uint8(CLOCK_OFFSET).varint(clockOffsetMs);
  if (notes !== undefined && notes.length > 0) writeNotes(writer, notes);
  return writer;
}

function writeNotes(writer: ByteWriter, notes: readonly NoteChange[]): void {
  writer.uint8(NOTES).varint(notes.length);
  for (const [name, note] of notes) {
    writer.varint(name.length);
    for (let i = 0; i < name.length; i++) writer.uint8(name.charCodeAt(i));
    writer.varint(note === undefined ? 0 : note.reservedBytes + 1);
    if (note !== undefined) writer.lengthAndBytes(note.bytes);
  }
}

function readNotes(reader: ByteReader): readonly NoteChange[] | undefined {
  let notes: readonly NoteChange[] | undefined;
  for (let left = readOptional(reader, NOTES); left > 0; left--) {
    const length = reader.varint();
    // Nearly every entry has the note of completions, whose name is not worth a view.
    const name = length === 1 ? String.fromCharCode(reader.uint8()) : toLatin1(reader.raw(length));
    const reservedBytes = reader.varint() - 1;
    notes = appended(notes ?? NO_ITEMS, [
      name,
      reservedBytes < 0 ? undefined : { reservedBytes, bytes: reader.lengthAndBytes() },
    ]);
  }
  return notes;
}

/** Reads the header of an entry, or a standalone header. Its notes are views of `bytes`. */
export function decodeHeader(bytes: Uint8Array): EntryHeader {
  return readHeader(new ByteReader(bytes));
}

function readHeader(reader: ByteReader): EntryHeader {
  const timeMs = reader.varint();
  const keys = reader.varint();
  const expiringBytes = reader.varint();
  const largeValues = reader.varint();
  const next = reader.peek() ?? 0;
  const hasRareFields = next >= LIVE_FROM && next <= CLOCK_OFFSET;
  return {
    timeMs,
    keys,
    expiringBytes,
    largeValues,
    liveFrom: hasRareFields ? readOptional(reader, LIVE_FROM) : 0,
    otherDbKeys: hasRareFields ? readOtherDbKeys(reader) : NO_OTHER_DB_KEYS,
    clockOffsetMs: hasRareFields ? readOptional(reader, CLOCK_OFFSET) : 0,
    notes: readNotes(reader),
  };
}

function readOptional(reader: ByteReader, field: number): number {
  if (reader.peek() !== field) return 0;
  reader.uint8();
  return reader.varint();
}

function readOtherDbKeys(reader: ByteReader): OtherDbCounts {
  if (reader.peek() !== OTHER_DB_KEYS) return NO_OTHER_DB_KEYS;
  reader.uint8();
  const counts: number[] = [];
  while (counts.length < DATABASES - 1) counts.push(reader.varint());
  return counts;
}

/** Collects the commands of one entry. Copies all arguments. */
export class EntryWriter implements EntryVisitor {
  /** It borrows its large buffers, or each partition would keep the megabyte that releasing a segment takes. */
  private readonly writer: ByteWriter;
  private readonly header = new ByteWriter(32);
  private readonly buffers: BufferPool;
  private readonly moved = new MovedRecords();

  constructor(buffers = withoutRecycling()) {
    this.buffers = buffers;
    this.writer = new ByteWriter(4096, buffers);
  }

  /** The encoded size of the commands so far. */
  get length(): number {
    return this.writer.length;
  }

  /** Prepares for commands with records of about this size. */
  reserve(bytes: number): void {
    if (bytes > 2 * LIMITS.maxEntryBytes) this.writer.reserve(bytes);
  }

  open(segment: number, head: Head): void {
    this.writer.uint8(OPEN).varint(segment).uint8(HEADS.indexOf(head));
  }

  put(to: Location, tag: number, supersedes: RecordRefs, record: Uint8Array, adopted: RecordRefs): void {
    this.writer.uint8(PUT).int32(to).int32(tag);
    this.refs(supersedes);
    this.refs(adopted);
    this.writer.lengthAndBytes(record);
  }

  move(to: Location, from: Location, tag: number, record: Uint8Array, isRenewed = false): void {
    this.writer
      .uint8(isRenewed ? RENEW : MOVE)
      .int32(to)
      .int32(from)
      .int32(tag)
      .lengthAndBytes(record);
    this.moved.add(from, this.writer.length - record.length, record.length);
  }

  remove(records: RecordRefs, reason: RemoveReason, fragmentsOf: number): void {
    this.writer.uint8(REMOVE).uint8(REASONS.indexOf(reason)).varint(fragmentsOf);
    this.refs(records);
  }

  override(location: Location, expiresAtMs: number, before: number | undefined): void {
    this.writer
      .uint8(OVERRIDE)
      .int32(location)
      .varint(expiresAtMs)
      .varint((before ?? -1) + 1);
  }

  seal(segment: number, length: number, checksum: number, serial: number): void {
    this.writer.uint8(SEAL).varint(segment).varint(length).int32(checksum).varint(serial);
  }

  /** A release refers to the moves out of its segment that precede it (I146). */
  release(segment: number, checksum: number, bytes: Uint8Array): void {
    const isSparse = this.moved.segment === segment;
    this.writer
      .uint8(isSparse ? SPARSE_RELEASE : RELEASE)
      .varint(segment)
      .int32(checksum);
    if (isSparse) this.moved.write(this.writer, bytes);
    else this.writer.lengthAndBytes(bytes);
  }

  lose(segment: number, checksum: number, liveBytes: number, records: RecordRefs): void {
    this.writer.uint8(LOSE).varint(segment).int32(checksum).varint(liveBytes);
    this.refs(records);
  }

  clear(index: number): void {
    this.writer.uint8(CLEAR).varint(index);
  }

  discard(segment: number, checksum: number): void {
    this.writer.uint8(DISCARD).varint(segment).int32(checksum);
  }

  plug(plug: LoggedPlug): void {
    // The successor may have other bytes where the moved records were.
    if (this.moved.segment === plug.target) this.moved.clear();
    writePlug(this.writer.uint8(PLUG), plug);
  }

  drop(segment: number): void {
    this.writer.uint8(DROP).varint(segment);
  }

  setDue(segment: number, dueMs: number): void {
    this.writer
      .uint8(DUE)
      .varint(segment)
      .varint(dueMs === Infinity ? 0 : dueMs);
  }

  /** Returns the entry, which the caller then owns, and empties the writer. */
  finish(header: EntryHeader, notes = header.notes): Uint8Array {
    const { length } = writeHeader(this.header, header, notes);
    if (this.moved.segment !== 0) this.moved.clear();
    // The buffer of a very large entry is handed over, so that it is neither copied nor retained.
    if (this.writer.length > 2 * LIMITS.maxEntryBytes)
      return this.header.moveTo(this.writer.skip(length).finishView().copyWithin(length, 0), 0);
    const entry = this.header.moveTo(this.buffers.take(length + this.writer.length), 0);
    this.header.reset();
    this.writer.moveTo(entry, length);
    this.writer.reset();
    return entry;
  }

  /** Returns the first `keptBytes` of the commands, without a header, and borrowed. Only `reset` may follow. */
  commands(keptBytes: number): Uint8Array {
    this.writer.clear(keptBytes);
    return this.writer.written();
  }

  reset(): void {
    this.writer.reset();
  }

  private refs(refs: RecordRefs): void {
    this.writer.varint(refs.count);
    for (let i = 0; i < refs.count; i++) {
      this.writer
        .int32(refs.tag(i))
        .int32(refs.location(i))
        .varint(refs.sizeBytes(i) / UNIT_BYTES);
    }
  }
}

/**
 * Reusable lists that are lent to visitors. A caller that visits many entries keeps one instance, and its visitors must
 * not visit another entry.
 */
export class VisitLists {
  readonly refs = new RecordRefs();
  readonly adopted = new RecordRefs();
}

/**
 * Calls `visitor` for each of the entry's commands that it has a method for. Returns the header.
 * @throws MalformedBytes
 */
export function visitEntry(
  bytes: Uint8Array,
  visitor: Partial<EntryVisitor>,
  { refs, adopted } = new VisitLists(),
): EntryHeader {
  const reader = new ByteReader(bytes);
  const header = readHeader(reader);
  while (reader.remaining > 0) visitCommand(reader, bytes, visitor, refs, adopted);
  return header;
}

/** Works like `visitEntry`, for commands without a header. */
export function visitCommands(bytes: Uint8Array, visitor: Partial<EntryVisitor>): void {
  const reader = new ByteReader(bytes);
  const { refs, adopted } = new VisitLists();
  while (reader.remaining > 0) visitCommand(reader, bytes, visitor, refs, adopted);
}

function visitCommand(
  reader: ByteReader,
  entry: Uint8Array,
  visitor: Partial<EntryVisitor>,
  refs: RecordRefs,
  adopted: RecordRefs,
): void {
  const kind = reader.uint8();
  switch (kind) {
    case OPEN: {
      const segment = reader.varint();
      const head = oneOf(HEADS, reader.uint8());
      visitor.open?.(segment, head);
      return;
    }
    case PUT: {
      const to = reader.int32();
      const tag = reader.int32();
      readRefs(reader, refs);
      readRefs(reader, adopted);
      const record = reader.lengthAndBytes();
      visitor.put?.(to, tag, refs, record, adopted);
      return;
    }
    case MOVE:
    case RENEW: {
      const [to, from, tag] = [reader.int32(), reader.int32(), reader.int32()];
      const record = reader.lengthAndBytes();
      visitor.move?.(to, from, tag, record, kind === RENEW);
      return;
    }
    case REMOVE: {
      const reason = oneOf(REASONS, reader.uint8());
      const fragmentsOf = reader.varint();
      readRefs(reader, refs);
      visitor.remove?.(refs, reason, fragmentsOf);
      return;
    }
    case OVERRIDE: {
      const location = reader.int32();
      const expiresAtMs = reader.varint();
      const before = reader.varint() - 1;
      visitor.override?.(location, expiresAtMs, before < 0 ? undefined : before);
      return;
    }
    case SEAL: {
      const [segment, length, checksum, serial] = [reader.varint(), reader.varint(), reader.int32(), reader.varint()];
      visitor.seal?.(segment, length, checksum, serial);
      return;
    }
    case RELEASE:
    case SPARSE_RELEASE: {
      const [segment, checksum] = [reader.varint(), reader.int32()];
      const bytes =
        kind === RELEASE ? reader.lengthAndBytes() : readSparseSegment(reader, entry, visitor.release !== undefined);
      visitor.release?.(segment, checksum, bytes);
      return;
    }
    case LOSE: {
      const [segment, checksum, liveBytes] = [reader.varint(), reader.int32(), reader.varint()];
      readRefs(reader, refs);
      visitor.lose?.(segment, checksum, liveBytes, refs);
      return;
    }
    case CLEAR: {
      const index = reader.varint();
      visitor.clear?.(index);
      return;
    }
    case DISCARD: {
      const [segment, checksum] = [reader.varint(), reader.int32()];
      visitor.discard?.(segment, checksum);
      return;
    }
    case PLUG: {
      const plug = readPlug(reader, visitor.plug !== undefined);
      if (plug !== undefined) visitor.plug?.(plug);
      return;
    }
    case DROP: {
      const segment = reader.varint();
      visitor.drop?.(segment);
      return;
    }
    case DUE: {
      const [segment, dueMs] = [reader.varint(), reader.varint() || Infinity];
      visitor.setDue?.(segment, dueMs);
      return;
    }
    default:
      throw new MalformedBytes(`${kind} is no location command`);
  }
}

function readRefs(reader: ByteReader, refs: RecordRefs): void {
  refs.clear();
  for (let left = reader.varint(); left > 0; left--) {
    refs.add(reader.int32(), reader.int32(), reader.varint() * UNIT_BYTES);
  }
}

function oneOf<T>(list: readonly T[], index: number): T {
  const found = list[index];
  if (found === undefined) throw new MalformedBytes(`${index} is beyond a list of ${list.length}`);
  return found;
}

/** The memory overhead of the objects of one log entry. */
export const LOG_ENTRY_BYTES = 256;
/** The memory cost of an index entry, including the pages that it may require. */
export const INDEX_ENTRY_BYTES = 24;

/**
 * Prices the overrides of one entry. A table is never larger than its overrides by more than one step of growth, which is
 * therefore charged once for all records that cleaning moves into a segment.
 */
export class OverrideCosts {
  private lastSegment = 0;

  next(location: Location, before: number | undefined): number {
    if (before !== undefined) return 0;
    const isSameTable = segmentOf(location) === this.lastSegment;
    this.lastSegment = segmentOf(location);
    return OVERRIDE_BYTES + (isSameTable ? 0 : MAX_OVERRIDE_GROWTH_BYTES);
  }
}

/**
 * Returns an upper bound on the memory that a log entry costs a member once accepted. It depends only on the entry's
 * bytes, so that a primary and the members that have granted it memory count identically (`MemoryGrant`).
 *
 * An opened segment is charged its full size immediately, although it grows in steps. That covers whatever happens to
 * it later: when it is sealed, a parity shard replaces its raw bytes.
 * @throws MalformedBytes
 */
export function costOfEntry(bytes: Uint8Array, layout: SegmentLayout): number {
  let cost = bytes.length + LOG_ENTRY_BYTES;
  let overrides: OverrideCosts | undefined;
  const { notes } = visitEntry(bytes, {
    open: (segment) => (cost += segmentCharge(layout.sizeBytes(segment))),
    put: () => (cost += INDEX_ENTRY_BYTES),
    override: (location, _expiresAtMs, before) => (cost += (overrides ??= new OverrideCosts()).next(location, before)),
  });
  if (notes !== undefined) for (const change of notes) cost += changeCost(change);
  return cost;
}
