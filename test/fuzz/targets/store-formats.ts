/**
 * Fuzz targets for the formats that the data side reads: log entries of both modes, snapshots, cursors, and the records
 * of the data directory.
 */
import assert from 'node:assert/strict';
import fc from 'fast-check';
import { MalformedBytes } from '../../../src/base/byte-reader.js';
import { ByteWriter } from '../../../src/base/byte-writer.js';
import { concatBytes } from '../../../src/base/bytes.js';
import { UndecodableValue } from '../../../src/core/compression/undecodable-value.js';
import { uncompressedLength } from '../../../src/core/compression/value-compressor.js';
import { EntryWriter, visitEntry, type EntryVisitor } from '../../../src/core/replication/codecs/entry-codec.js';
import {
  finishFrame,
  FRAME_HEAD_BYTES,
  framesIn as journalFramesIn,
  recordsIn,
} from '../../../src/core/replication/codecs/journal-codec.js';
import { NO_OTHER_DB_KEYS } from '../../../src/protocol/databases.js';
import { SipKeyHash } from '../../../src/core/store/index/key-hash.js';
import type { LoggedWrite } from '../../../src/core/store/log/logged-writes.js';
import { decodeWriteBatch, encodeWriteBatch } from '../../../src/core/store/log/write-batch.js';
import { decodeInteger, encodeInteger } from '../../../src/protocol/number-values.js';
import { decodePosition, encodePosition } from '../../../src/core/store/scan/scan-cursor.js';
import { hashBytes } from '../../../src/core/store/segments/byte-hash.js';
import { locationAt, SPAN_BYTES } from '../../../src/core/store/segments/layout.js';
import { RecordRefs } from '../../../src/core/store/segments/record.js';
import { restoreSegment } from '../../../src/core/store/segments/restore-segments.js';
import type { SegmentStore } from '../../../src/core/store/segments/segment-store.js';
import { copyOfSegment } from '../../../src/core/store/segments/segment-image.js';
import { SlabPool } from '../../../src/core/store/segments/slab-pool.js';
import { cutSnapshot, SnapshotLoader } from '../../../src/core/store/snapshot/snapshot.js';
import {
  decodeFrame,
  encodeHeader,
  encodeSegment,
  type StoreFrame,
} from '../../../src/core/store/snapshot/snapshot-frames.js';
import { crc32c } from '../../../src/platform/disk/crc32c.js';
import * as records from '../../../src/platform/disk/lmdb/records.js';
import { openCursor, sealCursor } from '../../../src/service/sealed-cursor.js';
import { CLUSTER } from '../../core/cluster/some-members.js';
import { entry, snapshotAt } from '../../core/raft/raft-log-contract.js';
import { someImage, someRecords } from '../../core/replication/some-images.js';
import { patterned, SEED, SMALL_LAYOUT, smallStore } from '../../core/store/store-fixture.js';
import { newCompressor, openDictionary } from '../../support/compression.js';
import { fileOf, imageIn } from '../../support/images.js';
import { someKey, someValue, someWrite } from '../../support/request-arbitraries.js';
import type { Target } from '../target.js';
import { formatTarget, isError, isMalformed } from './formats.js';

/** The journal reader never throws, but reports how much is intact. */
const TORN = new Error('torn');
const HASH = new SipKeyHash(SEED);

const upload = fc.nat();
const totalBytes = fc.nat();
const someRewrittenRecord = fc.record({
  number: fc.option(fc.integer(), { nil: undefined }),
  forms: fc.array(fc.record({ bytes: someValue, isCompressed: fc.boolean() }), { minLength: 1, maxLength: 3 }),
});
const someLoggedWrite: fc.Arbitrary<LoggedWrite> = fc.oneof(
  someWrite,
  fc.record({ type: fc.constant('piece' as const), upload, totalBytes, at: fc.nat(), key: someKey, bytes: someValue }),
  fc.record({ type: fc.constant('drop' as const), upload }),
  fc.record({
    type: fc.constant('rewrite' as const),
    key: someKey,
    records: fc.array(someRewrittenRecord, { maxLength: 3 }),
  }),
  fc
    .tuple(upload, totalBytes, someKey, someValue)
    .map(([name, total, key, value]): LoggedWrite => ({ type: 'finish', upload: name, totalBytes: total, write: { type: 'append', key, value } })), // prettier-ignore
);
const someBatch = fc.record({
  timeMs: fc.nat(),
  memoryRules: fc.constantFrom(undefined, { maxBytes: 1_000_000, policy: 'lru' as const }, { maxBytes: Infinity, policy: 'noeviction' as const }), // prettier-ignore
  readMarks: fc.array(fc.integer({ min: -(2 ** 31), max: 2 ** 31 - 1 }), { maxLength: 4 }).map((tags) => tags.map((tag) => tag & 0x7fffffff)), // prettier-ignore
  writes: fc.array(someLoggedWrite, { maxLength: 5 }),
});

/** Records copies of all visitor calls, in order. */
function visitorCalls(bytes: Uint8Array): unknown[] {
  const reported: unknown[] = [];
  const copy = (value: unknown): unknown => {
    if (value instanceof RecordRefs)
      return Array.from({ length: value.count }, (_, i) => [value.tag(i), value.location(i), value.sizeBytes(i)]);
    return value instanceof Uint8Array ? value.slice() : value;
  };
  const record =
    (name: string) =>
    (...args: readonly unknown[]): void =>
      void reported.push([name, ...args.map(copy)]);
  const visitor: EntryVisitor = {
    open: record('open'),
    put: record('put'),
    move: record('move'),
    remove: record('remove'),
    override: record('override'),
    seal: record('seal'),
    release: record('release'),
    lose: record('lose'),
    clear: record('clear'),
    discard: record('discard'),
    plug: (plug) => void reported.push(['plug', { ...plug, words: [...plug.words] }]),
    drop: record('drop'),
    setDue: record('setDue'),
  };
  reported.push(visitEntry(bytes, visitor));
  return reported;
}

function rewritten(bytes: Uint8Array): Uint8Array {
  const writer = new EntryWriter();
  return writer.finish(visitEntry(bytes, writer));
}

const someEntry = fc
  .array(
    fc.record({ kind: fc.nat(11), segment: fc.nat(500), word: fc.integer(), bytes: fc.uint8Array({ maxLength: 30 }) }),
    { maxLength: 5 },
  )
  .map((commands) => {
    const writer = new EntryWriter();
    const refs = new RecordRefs();
    for (const { kind, segment, word, bytes } of commands) {
      refs.clear();
      if (segment % 2 === 1) refs.add(word, word, 64);
      if (kind === 0) writer.open(segment, 'write');
      if (kind === 1) writer.put(word, word, refs, bytes, refs);
      if (kind === 2) writer.move(word, word, word, bytes);
      if (kind === 3) writer.remove(refs, 'expire', segment);
      if (kind === 4) writer.seal(segment, segment * 4, word, segment);
      if (kind === 5) writer.release(segment, word, bytes);
      if (kind === 6) writer.lose(segment, word, segment, refs);
      if (kind === 7) writer.clear(segment);
      if (kind === 8) writer.discard(segment, word);
      if (kind === 10) writer.override(word, segment, segment % 3 === 0 ? undefined : segment - 1);
      if (kind === 11) writer.setDue(segment, segment % 2 === 0 ? Infinity : segment);
      if (kind === 9) {
        writer.move(word, locationAt(segment + 1, 4), word, bytes);
        writer.release(segment + 1, word, Uint8Array.of(1, 2, 3, 4, ...bytes, 5));
      }
    }
    return writer.finish({
      timeMs: 1_000,
      keys: 5,
      expiringBytes: 0,
      largeValues: 1,
      clockOffsetMs: 3_600_000,
      liveFrom: 3,
      otherDbKeys: NO_OTHER_DB_KEYS,
    });
  });

/** With values of many lengths, of which some expire. */
const STORE = ((): SegmentStore => {
  const store = smallStore({ maxBytes: 1_000_000 });
  for (let i = 0; i < 60; i++) {
    store.set(Buffer.from(`key-${i}`), patterned(i * 9, i), i + 1, 1_000, i % 3 === 0 ? 5_000 : 0);
  }
  return store;
})();
const FRAMES = [...cutSnapshot(STORE).frames()];
const IMAGE = copyOfSegment(STORE.partition.table.get(1));

/** Prefixes each frame with its length, as in a file. */
const SNAPSHOT = concatBytes(FRAMES.flatMap((frame) => [lengthOf(frame), frame]));

function lengthOf(frame: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(4);
  new DataView(bytes.buffer).setUint32(0, frame.length);
  return bytes;
}

function* framesIn(file: Uint8Array): Generator<Uint8Array> {
  const view = new DataView(file.buffer, file.byteOffset, file.length);
  for (let at = 0; at + 4 <= file.length;) {
    const length = view.getUint32(at);
    yield file.slice(at + 4, at + 4 + length);
    at += 4 + length;
  }
}

/** Repairs the checksum of a frame, if it has one. */
function fixFrameChecksum(frame: Uint8Array): void {
  const end = (frame.length & -4) - 4;
  if (end < 4) return;
  new DataView(frame.buffer, frame.byteOffset).setInt32(end, hashBytes(frame.slice(0, end), end, 1), true);
}

/** Creates a target for a record of the data directory, which starts with its checksum. */
function recordTarget<T>(
  name: string,
  key: Uint8Array,
  value: fc.Arbitrary<T>,
  encode: (value: T) => Buffer,
  decode: (bytes: Buffer) => T,
): Target {
  return formatTarget({
    name: `record of the ${name}`,
    group: 'store',
    some: value,
    encode,
    decode: (bytes) => decode(Buffer.from(bytes)),
    fixChecksums: (bytes) => {
      if (bytes.length < 4) return;
      new DataView(bytes.buffer, bytes.byteOffset).setUint32(0, crc32c(bytes.subarray(4), crc32c(key)));
    },
    refusal: (error) => error instanceof records.DamagedRecord,
  });
}

const index = fc.nat();
const ENTRY_KEY = records.entryKey(9);

const COMPRESSOR = newCompressor();
const DICTIONARY = 'what the values have in common';
COMPRESSOR.take([{ number: 1, bytes: Buffer.from(DICTIONARY), isZstandard: false }], 1);
openDictionary(COMPRESSOR, 2, DICTIONARY);

/** The input lacks the dictionary number, because an unknown one is refused at once. */
function compressedValueTarget(name: string, dictionary: number, corpus: fc.Arbitrary<Uint8Array>): Target {
  const read = (input: Uint8Array): void => {
    const stored = concatBytes([Uint8Array.of(dictionary), input]);
    assert.equal(COMPRESSOR.decompress(stored, 0, stored.length).length, uncompressedLength(stored, 0));
  };
  return { name, group: 'store', corpus, read, isRefusal: (error) => error instanceof UndecodableValue };
}

const someZstandardValue = fc
  .lorem({ maxCount: 300 })
  .map((text) => COMPRESSOR.compress(Buffer.from(`${DICTIONARY} ${text} `.repeat(4)), Infinity)!.subarray(1));

export const STORE_TARGETS: readonly Target[] = [
  compressedValueTarget('LZ4 value', 1, fc.constant(Uint8Array.of(15, 0x24, 120, 121, 8, 0, 0x50, 1, 2, 3, 4, 5))),
  compressedValueTarget('Zstandard value', 2, someZstandardValue),
  formatTarget({
    name: 'write batch',
    group: 'store',
    some: someBatch,
    encode: encodeWriteBatch,
    decode: decodeWriteBatch,
  }),
  {
    name: 'partition entry',
    group: 'store',
    corpus: someEntry,
    read: (bytes) => assert.deepEqual(visitorCalls(rewritten(bytes)), visitorCalls(bytes)),
    isRefusal: isMalformed,
  },
  {
    name: 'snapshot',
    group: 'store',
    corpus: fc.constant(SNAPSHOT),
    read: (file) => {
      const loader = new SnapshotLoader(smallStore({ maxBytes: 1_000_000 }));
      for (const frame of framesIn(file)) loader.accept(frame);
      loader.finish();
    },
    isRefusal: isError('DATA_CORRUPT', 'WRONG_CLUSTER'),
  },
  formatTarget<StoreFrame>({
    name: 'snapshot frame',
    group: 'store',
    some: fc.constantFrom(...FRAMES).map((frame) => decodeFrame(frame, HASH)),
    encode: (frame) => (frame.type === 'header' ? encodeHeader(frame.header, HASH) : encodeSegment(frame.image)),
    decode: (frame) => decodeFrame(frame, HASH),
    fixChecksums: fixFrameChecksum,
    refusal: isError('DATA_CORRUPT', 'WRONG_CLUSTER'),
  }),
  {
    // A learner receives open segments without a checksum.
    name: 'records of a segment',
    group: 'store',
    corpus: fc.constant(IMAGE.bytes),
    read: (bytes) => {
      const aligned = bytes.slice(0, Math.min(bytes.length & -4, SMALL_LAYOUT.sizeBytes(1)));
      // The enclosing message checks that there are no more bits than the segment has spans.
      const live = IMAGE.live.slice(0, Math.ceil(aligned.length / (SPAN_BYTES * 32)) * 4);
      const image = { ...IMAGE, bytes: aligned, live, touched: live };
      if (!restoreSegment(smallStore().partition, image)) throw new MalformedBytes('the segment is not taken');
    },
    isRefusal: isMalformed,
  },
  {
    name: 'file of values',
    group: 'store',
    corpus: fc.constant(fileOf(someImage())),
    read: (file) => void imageIn(file, { pool: new SlabPool(), layout: SMALL_LAYOUT }),
    isRefusal: isMalformed,
  },
  {
    name: 'records of a journal',
    group: 'store',
    corpus: fc.constant(someRecords()),
    read: (payload) => void Array.from(recordsIn(payload)),
    isRefusal: isMalformed,
  },
  {
    name: 'file of a journal',
    group: 'store',
    corpus: fc.constant(finishFrame(new ByteWriter().skip(FRAME_HEAD_BYTES).raw(someRecords()), 1, 0)),
    read: (file) => {
      if (journalFramesIn(1, Uint8Array.from(file)).intactBytes < file.length) throw TORN;
    },
    isRefusal: (error) => error === TORN,
  },
  formatTarget({
    name: 'position of a scan',
    group: 'store',
    some: fc.record({ tag: fc.integer({ min: -(2 ** 31), max: 2 ** 31 - 1 }), after: someKey }),
    encode: encodePosition,
    decode: decodePosition,
  }),
  formatTarget({
    name: 'cursor',
    group: 'store',
    some: someKey,
    encode: (inner) => sealCursor(inner, CLUSTER, new Uint8Array(0)),
    decode: (cursor) => openCursor(cursor, CLUSTER, new Uint8Array(0)),
    refusal: isError('INVALID_ARGUMENT'),
  }),
  formatTarget({
    name: 'integer value',
    group: 'store',
    some: fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }),
    encode: encodeInteger,
    decode: decodeInteger,
  }),
  recordTarget('entry', ENTRY_KEY, fc.nat(30).map((bytes) => entry(9, 2, bytes)), (value) => records.encodeEntry(ENTRY_KEY, value), (bytes) => records.decodeEntry(ENTRY_KEY, bytes)), // prettier-ignore
  recordTarget('format', records.KEYS.format, fc.nat(9), records.encodeFormat, records.decodeFormat),
  recordTarget('beginning', records.KEYS.base, fc.record({ index, term: index }), records.encodeBase, records.decodeBase), // prettier-ignore
  recordTarget('journal', records.KEYS.journal, fc.record({ id: index, fileBytes: index }), records.encodeRound, records.decodeRound), // prettier-ignore
  recordTarget('hard state', records.KEYS.hardState, fc.record({ term: index, vote: index, commit: index }), records.encodeHardState, records.decodeHardState), // prettier-ignore
  recordTarget('snapshot', records.KEYS.snapshot, fc.tuple(index, index).map(([at, term]) => snapshotAt(at, term)), records.encodeSnapshot, records.decodeSnapshot), // prettier-ignore
];
