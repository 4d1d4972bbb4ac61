/**
 * This module encodes a SegmentKvStore's state as a stream of length-prefixed frames: first the store's own frame, then
 * those of the segments (snapshot-frames.ts).
 *
 *   snapshot := frame*          frame := length(4 bytes, little-endian) bytes
 *   first    := format(1 byte) founded(1 byte) seedLow(varint) seedHigh(varint) lastVersion(varint) count(varint) upload*
 *               clockOffsetMs(varint, from format 3 on) (count(varint) batch*, from format 4 on)
 *               (count(varint) chunk of the completion table(length, bytes)*, in format 5)
 *   batch    := id(length, bytes) position count(varint)        its pieces follow the first frame, one in each
 *   upload   := number(varint) refused(1 byte, 0: no) (key version(varint) fragments(varint) bytes(varint) taken(varint) | message)
 *             | number(varint) 255(1 byte) size(varint) bytes          an encoded write, from cluster version 9 on
 */
import { ByteReader, MalformedBytes, readByteStrings } from '../../../base/byte-reader.js';
import { ByteWriter, writeByteStrings } from '../../../base/byte-writer.js';
import { fromLatin1, toLatin1 } from '../../../base/bytes.js';
import { CompletionTable } from '../completions/completion-table.js';
import { type HashSeed, SipKeyHash } from '../index/key-hash.js';
import { bufferForWrite, type UploadState } from '../log/uploads.js';
import type { Rejection } from '../../../protocol/replies.js';
import type { SegmentStore } from '../segments/segment-store.js';
import { LoggedBatch } from '../staged/logged-batches.js';
import type { StoreRestore, StoreSnapshot } from '../store.js';
import { SnapshotLoader, type StoreSnapshot as SegmentSnapshot } from './snapshot.js';

const FORMAT = 2;
/** The format for a store with a clock offset, which needs cluster version 7. Other stores do not use it. */
const FORMAT_WITH_OFFSET = 3;
/** The format for a store with staged batches, which need cluster version 10. */
const FORMAT_WITH_BATCHES = 4;
/** The format for a store with completion records, which need cluster version 11. */
const FORMAT_WITH_COMPLETIONS = 5;
const LENGTH_BYTES = 4;
const ENCODED_WRITE = 255;
/** The refusal codes. Their indexes are stored on disk, so the list may only be appended to. */
const REFUSALS: readonly Rejection['code'][] = [
  'STORE_FULL',
  'KEY_TOO_LARGE',
  'VALUE_TOO_LARGE',
  'INVALID_ARGUMENT',
  'OVERLOADED',
];
/**
 * The maximum frame size. The largest frame is a first one with the encoded writes that are being uploaded, of which
 * there are at most two.
 */
const MAX_FRAME_BYTES = 128 * 1024 * 1024;

/**
 * A piece holds several segments only while the store has already released them, and is then at most this size plus one
 * segment.
 */
const JOINED_BYTES = 2 * 1024 * 1024;

/** The state of a SegmentKvStore in addition to its segments. */
export interface KvState {
  readonly seed: HashSeed;
  readonly founded: boolean;
  readonly lastVersion: number;
  readonly clockOffsetMs: number;
  /** The large values that are being uploaded. */
  readonly uploads: readonly UploadState[];
  readonly batches: Map<string, LoggedBatch>;
  readonly completions: CompletionTable;
}

export class SegmentKvSnapshot implements StoreSnapshot {
  private readonly first: Uint8Array;
  private readonly staged: Uint8Array[];
  private readonly segments: SegmentSnapshot;

  /** Takes ownership of `segments`, which this snapshot releases. */
  constructor(state: KvState, segments: SegmentSnapshot) {
    this.first = encodeState(state);
    this.staged = [...state.batches.values()].flatMap(({ pieces }) => [...pieces.values()]);
    this.segments = segments;
  }

  *pieces(): Iterable<Uint8Array> {
    yield withLengths([this.first]);
    for (const piece of this.staged) yield withLengths([piece]);
    let frames: Uint8Array[] = [];
    let bytes = 0;
    for (const frame of this.segments.frames()) {
      frames.push(frame);
      bytes += frame.length;
      // The store may release several segments between two pieces.
      if (this.segments.pinsReleasedSegment && bytes < JOINED_BYTES) continue;
      yield withLengths(frames);
      frames = [];
      bytes = 0;
    }
    if (frames.length > 0) yield withLengths(frames);
  }

  release(): void {
    this.segments.release();
  }
}

export interface RestoreDeps {
  /** Returns an empty store with this seed. */
  newStore(seed: HashSeed): SegmentStore;
  /** Replaces the previous store with the restored one. */
  replace(state: KvState, store: SegmentStore): void;
}

interface UnreadBatch {
  readonly batch: LoggedBatch;
  readonly pieceCount: number;
}

export class SegmentKvRestore implements StoreRestore {
  private readonly deps: RestoreDeps;
  private readonly frames = new FrameReader((frame) => this.onFrame(frame));
  /** The batches whose pieces come next. */
  private readonly unread: UnreadBatch[] = [];
  private pending:
    | { readonly state: KvState; readonly store: SegmentStore; readonly loader: SnapshotLoader }
    | undefined;

  constructor(deps: RestoreDeps) {
    this.deps = deps;
  }

  write(piece: Uint8Array): void {
    this.abortOnError(() => this.frames.take(piece));
  }

  finish(): void {
    this.abortOnError(() => {
      if (this.pending === undefined || !this.frames.isWhole) throw new MalformedBytes('the snapshot ends too early');
      const { loader, state, store } = this.pending;
      loader.finish();
      this.pending = undefined;
      this.deps.replace(state, store);
    });
  }

  abort(): void {
    this.pending?.store.dispose();
    this.pending = undefined;
  }

  private onFrame(frame: Uint8Array): void {
    const [unread] = this.unread;
    if (unread !== undefined) {
      unread.batch.add(frame);
      if (unread.batch.pieces.size >= unread.pieceCount) this.unread.shift();
      return;
    }
    if (this.pending !== undefined) {
      this.pending.loader.accept(frame);
      return;
    }
    const state = decodeState(frame, this.unread);
    const store = this.deps.newStore(state.seed);
    this.pending = { state, store, loader: new SnapshotLoader(store) };
  }

  /** Discards everything loaded so far if the snapshot turns out to be unusable. */
  private abortOnError(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.abort();
      throw error;
    }
  }
}

/** Reassembles frames from pieces that may be split anywhere. */
class FrameReader {
  private readonly onFrame: (frame: Uint8Array) => void;
  private readonly length = new Uint8Array(LENGTH_BYTES);
  private part: Uint8Array = this.length;
  private used = 0;

  /** @param onFrame Takes ownership of each frame. */
  constructor(onFrame: (frame: Uint8Array) => void) {
    this.onFrame = onFrame;
  }

  /** Whether the pieces so far end on a frame boundary. */
  get isWhole(): boolean {
    return this.part === this.length && this.used === 0;
  }

  /** Copies `piece`. */
  take(piece: Uint8Array): void {
    for (let at = 0; at < piece.length;) {
      const count = Math.min(piece.length - at, this.part.length - this.used);
      this.part.set(piece.subarray(at, at + count), this.used);
      this.used += count;
      at += count;
      if (this.used === this.part.length) this.onPart(this.part);
    }
  }

  private onPart(part: Uint8Array): void {
    this.used = 0;
    if (part === this.length) {
      const frameBytes = new DataView(part.buffer).getUint32(0, true);
      if (frameBytes === 0 || frameBytes > MAX_FRAME_BYTES) throw new MalformedBytes(`a frame of ${frameBytes} bytes`);
      this.part = new Uint8Array(frameBytes);
      return;
    }
    this.part = this.length;
    this.onFrame(part);
  }
}

function withLengths(frames: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(frames.reduce((sum, { length }) => sum + LENGTH_BYTES + length, 0));
  const view = new DataView(bytes.buffer);
  let at = 0;
  for (const frame of frames) {
    view.setUint32(at, frame.length, true);
    bytes.set(frame, at + LENGTH_BYTES);
    at += LENGTH_BYTES + frame.length;
  }
  return bytes;
}

function encodeState({
  seed,
  founded,
  lastVersion,
  clockOffsetMs,
  uploads,
  batches,
  completions,
}: KvState): Uint8Array {
  const chunks = completions.encode();
  const older = batches.size > 0 ? FORMAT_WITH_BATCHES : clockOffsetMs > 0 ? FORMAT_WITH_OFFSET : FORMAT;
  const format = chunks.length > 0 ? FORMAT_WITH_COMPLETIONS : older;
  const writer = new ByteWriter().uint8(format).uint8(founded ? 1 : 0);
  writer.varint(seed.low >>> 0).varint(seed.high >>> 0).varint(lastVersion).varint(uploads.length); // prettier-ignore
  for (const state of uploads) {
    writer.varint(state.upload);
    if ('refusal' in state) {
      writer
        .uint8(1 + REFUSALS.indexOf(state.refusal.code))
        .lengthAndBytes(new TextEncoder().encode(state.refusal.message));
    } else if ('encoded' in state) {
      writer
        .uint8(ENCODED_WRITE)
        .varint(state.encoded.length)
        .lengthAndBytes(state.encoded.subarray(0, state.filledBytes));
    } else {
      const { key, version, count, valueBytes, fragmentBytes } = state.run;
      writer.uint8(0).lengthAndBytes(key).varint(version).varint(count).varint(valueBytes).varint(fragmentBytes);
    }
  }
  if (format >= FORMAT_WITH_OFFSET) writer.varint(clockOffsetMs);
  if (format >= FORMAT_WITH_BATCHES) writer.varint(batches.size);
  for (const [id, batch] of batches)
    batch.writePosition(writer.lengthAndBytes(fromLatin1(id))).varint(batch.pieces.size);
  if (format === FORMAT_WITH_COMPLETIONS) writeByteStrings(writer, chunks);
  return writer.finishView();
}

function decodeUploads(reader: ByteReader, seed: HashSeed): UploadState[] {
  const hash = new SipKeyHash(seed);
  const count = reader.varint();
  const uploads: UploadState[] = [];
  for (let i = 0; i < count; i++) {
    const upload = reader.varint();
    const refused = reader.uint8();
    if (refused === ENCODED_WRITE) {
      const [totalBytes, filled] = [reader.varint(), reader.lengthAndBytes()];
      const encoded = bufferForWrite(totalBytes, filled.length);
      encoded.set(filled);
      uploads.push({ upload, encoded, filledBytes: filled.length });
      continue;
    }
    if (refused > 0) {
      const code = REFUSALS[refused - 1];
      if (code === undefined) throw new MalformedBytes(`an upload refused for unknown reason ${refused}`);
      uploads.push({
        upload,
        refusal: { type: 'rejected', code, message: new TextDecoder().decode(reader.lengthAndBytes()) },
      });
      continue;
    }
    const key = reader.lengthAndBytes().slice();
    const tag = hash.keyTag(key, 0, key.length);
    const version = reader.varint();
    const fragments = reader.varint();
    const valueBytes = reader.varint();
    const fragmentBytes = reader.varint();
    uploads.push({ upload, run: { key, tag, version, count: fragments, valueBytes, fragmentBytes } });
  }
  return uploads;
}

/** @param unread Receives the batches, which have no pieces yet. */
function decodeState(frame: Uint8Array, unread: UnreadBatch[]): KvState {
  const reader = new ByteReader(frame);
  const format = reader.uint8();
  if (format < FORMAT || format > FORMAT_WITH_COMPLETIONS) {
    throw new MalformedBytes(
      `store snapshot of format ${format}, this version reads ${FORMAT} to ${FORMAT_WITH_COMPLETIONS}`,
    );
  }
  const founded = reader.uint8() === 1;
  const seed = { low: reader.varint() | 0, high: reader.varint() | 0 };
  const lastVersion = reader.varint();
  const uploads = decodeUploads(reader, seed);
  const clockOffsetMs = format >= FORMAT_WITH_OFFSET ? reader.varint() : 0;
  const batches = new Map<string, LoggedBatch>();
  for (let left = format >= FORMAT_WITH_BATCHES ? reader.varint() : 0; left > 0; left--) {
    const [id, batch] = [toLatin1(reader.lengthAndBytes()), new LoggedBatch().readPosition(reader)];
    batches.set(id, batch);
    unread.push({ batch, pieceCount: reader.varint() });
  }
  const completions = new CompletionTable();
  if (format === FORMAT_WITH_COMPLETIONS) for (const chunk of readByteStrings(reader)) completions.apply(chunk);
  reader.end();
  return { seed, founded, lastVersion, clockOffsetMs, uploads, batches, completions };
}
