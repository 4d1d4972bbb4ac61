/**
 * Holds one store's part of a staged batch, in either mode, and turns its pieces into writes
 * (docs/internals/staged-batches.md, I52). Replicas in raft mode decide by this module, so it is part of the format.
 */
import { ByteReader } from '../../../base/byte-reader.js';
import type { ByteWriter } from '../../../base/byte-writer.js';
import { bytesEqual, concatBytes } from '../../../base/bytes.js';
import { type Effects, readEffects, readOneOf } from '../log/effects.js';
import type { Rejection, WriteReply } from '../../../protocol/replies.js';
import { type HashChange, isWrite, type KeyRequest, type KeyWrite } from '../../../protocol/requests.js';
import type { SegmentStore } from '../segments/segment-store.js';
import { decodePiece, type Piece } from './pieces.js';
import { restoreTtl } from './suspended-ttls.js';

/** `prepared` means that the last piece is staged. The indexes are stored on disk. */
const STATES = ['staging', 'prepared', 'committed', 'aborted'] as const;
const MAX_ABORTED_PIECES = 16;

export interface BatchStep extends Pick<Effects, 'writes' | 'events'> {
  /** If not empty, the parts of the value of the only write. */
  readonly value: readonly Uint8Array[];
  /** The number of pieces that the step uses up, and their share of the growth. */
  readonly pieceCount: number;
  readonly reservedBytes: number;
}

export class StagedBatch {
  /** Callers only read these three fields. `pieces` has the numbers from `first` on, without gaps. */
  state: (typeof STATES)[number] = 'staging';
  first = 0;
  readonly pieces = new Map<number, Uint8Array>();

  /** Reverses `writePosition`. The caller adds the pieces. */
  readPosition(reader: ByteReader): this {
    this.state = readOneOf(reader, STATES);
    this.first = reader.varint();
    return this;
  }

  writePosition(writer: ByteWriter): ByteWriter {
    return writer.uint8(STATES.indexOf(this.state)).varint(this.first);
  }

  get nextNumber(): number {
    return this.first + this.pieces.size;
  }

  get isResolved(): boolean {
    return this.state === 'committed' || this.state === 'aborted';
  }

  accepts(number: number): boolean {
    return this.state === 'staging' && number === this.nextNumber;
  }

  /** Takes ownership of the bytes. */
  add(bytes: Uint8Array, isLast = false): void {
    this.pieces.set(this.nextNumber, bytes);
    if (isLast) this.state = 'prepared';
  }

  /** The first outcome is final. A batch that has lost its last piece in a power failure can only be aborted. */
  resolve(commits: boolean): void {
    if (!this.isResolved) this.state = commits && this.state === 'prepared' ? 'committed' : 'aborted';
  }

  /** The database that must be flushed before the next step, if any. */
  get nextCleared(): number | undefined {
    const piece = this.state === 'committed' ? this.pieces.get(this.first) : undefined;
    return piece && decodePiece(piece).clears;
  }

  /** Returns the next step of a resolved batch that has pieces. Its bytes are views of them. */
  nextStep(decode: (bytes: Uint8Array) => Piece = decodePiece): BatchStep {
    const taken: Piece[] = [];
    const commits = this.state === 'committed';
    for (const bytes of this.pieces.values()) {
      const piece = commits ? decode(bytes) : decodePiece(bytes);
      taken.push(piece);
      if (commits ? piece.kind === 'step' : piece.suspended.length > 0 || taken.length === MAX_ABORTED_PIECES) break;
    }
    const used = { pieceCount: taken.length, reservedBytes: taken.reduce((sum, each) => sum + each.reservedBytes, 0) };
    if (!commits)
      return { ...used, writes: taken.flatMap(({ suspended }) => suspended.map(restoreTtl)), events: [], value: [] };
    const parts = taken.filter(({ kind }) => kind !== 'value').map(({ data }) => data);
    const { writes, events } = readEffects(new ByteReader((parts.length === 1 && parts[0]) || concatBytes(parts)));
    return { ...used, writes, events, value: taken.filter(({ kind }) => kind === 'value').map(({ data }) => data) };
  }

  onApplied({ pieceCount }: BatchStep): void {
    for (let left = pieceCount; left > 0; left--) this.pieces.delete(this.first++);
  }
}

/** Joins consecutive parts of a change to one collection, so that each of its buckets is written once. */
export function joinEdits(writes: readonly KeyRequest[]): readonly KeyRequest[] {
  const joined: KeyRequest[] = [];
  for (const write of writes) {
    const last = joined.at(-1);
    const edit = write.type === 'change-hash' && write.change.type === 'edit' ? write.change : undefined;
    const before = edit && last?.type === 'change-hash' && bytesEqual(last.key, write.key) ? last.change : undefined;
    let change: HashChange | undefined;
    if (edit !== undefined && before?.type === 'edit')
      change = { ...before, fields: before.fields.concat(edit.fields), names: before.names.concat(edit.names) };
    else if (edit?.names.length === 0 && before?.type === 'set')
      change = { ...before, fields: before.fields.concat(edit.fields) };
    if (change === undefined) joined.push(write);
    else joined[joined.length - 1] = { type: 'change-hash', key: write.key, change };
  }
  return joined;
}

/**
 * Executes writes of a batch. A store rejects one only if it has run out of segment numbers. That key is then deleted,
 * like an evicted one, so that no half-written value remains.
 * @returns The last rejection, if any.
 */
export function executeStaged(
  store: SegmentStore,
  writes: readonly KeyRequest[],
  execute: (write: KeyWrite) => WriteReply,
): Rejection | undefined {
  let rejection: Rejection | undefined;
  store.hashes.asOneRequest(writes.length, () => {
    for (const write of writes) {
      // A patch must not recreate an evicted string from zeros (I54 a).
      if (!isWrite(write) || (write.type === 'overwrite' && store.lookUp(write.key, store.clockMs) !== 'hit')) continue;
      const reply = execute(write);
      if (reply.type !== 'rejected') continue;
      rejection = reply;
      store.delete(write.key, store.clockMs);
    }
  });
  return rejection;
}
