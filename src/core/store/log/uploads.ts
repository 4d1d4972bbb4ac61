/**
 * This module tracks, by upload number, the large values that are entering a segment store through the log of raft
 * mode. Their pieces are stored as fragments without a head, so they count towards the memory limit and are included in
 * snapshots. This module holds the remaining state needed to continue them, and is part of the replicated state.
 *
 * An encoded write is assembled outside the store instead, because a full store must accept the removal of a large member.
 *
 * An upload that cannot be stored is remembered as refused until it is finished or dropped, so that its finish gets the
 * same reply on every replica.
 */
import { ByteReader, MalformedBytes } from '../../../base/byte-reader.js';
import { DcacheError } from '../../../base/errors.js';
import type { Fnv32 } from '../../../base/fnv.js';
import { LIMITS } from '../../../base/limits.js';
import { isRejection, type KvDecisions } from '../kv-decisions.js';
import { decodeWrite } from '../operations/commands.js';
import { rejected, type Rejection, type WriteReply } from '../../../protocol/replies.js';
import type { WriteRequest } from '../../../protocol/requests.js';
import type { SegmentStore } from '../segments/segment-store.js';
import type { FragmentRun } from '../segments/values.js';
import { UPLOAD_GONE, type LoggedWrite } from './logged-writes.js';

type Logged<Type extends LoggedWrite['type']> = Extract<LoggedWrite, { type: Type }>;

export type UploadState =
  | { readonly upload: number; readonly run: FragmentRun }
  | { readonly upload: number; readonly encoded: Uint8Array; readonly filledBytes: number }
  | { readonly upload: number; readonly refusal: Rejection };

/** Allocates the buffer for an encoded write, whose size comes from a log or snapshot. */
export function bufferForWrite(totalBytes: number, filledBytes: number): Uint8Array {
  if (totalBytes > LIMITS.maxAssembledBytes || filledBytes > totalBytes)
    throw new MalformedBytes(`an uploaded write of ${totalBytes} bytes`);
  return new Uint8Array(totalBytes);
}

export class Uploads {
  private readonly states = new Map<number, UploadState>();

  /** Returns the uploads in the order in which they began. They are borrowed. */
  list(): readonly UploadState[] {
    return [...this.states.values()];
  }

  restore(states: readonly UploadState[]): void {
    this.states.clear();
    for (const state of states) this.states.set(state.upload, state);
  }

  addTo(hash: Fnv32): void {
    for (const state of this.states.values()) {
      hash.number(state.upload);
      if ('refusal' in state) hash.text(state.refusal.code);
      else if ('encoded' in state) hash.number(state.encoded.length).number(state.filledBytes);
      else hash.bytes(state.run.key).number(state.run.version).number(state.run.valueBytes);
    }
  }

  /**
   * Adds a piece, or returns a rejection. Returns undefined if the piece was stored, or does not follow its
   * predecessor.
   */
  add(
    store: SegmentStore,
    { upload, key, totalBytes, at, bytes, isCompressed }: Logged<'piece'>,
  ): Rejection | undefined {
    const known = this.states.get(upload);
    if (known !== undefined && 'refusal' in known) return known.refusal;
    if (key.length === 0) {
      const pending = known !== undefined && 'encoded' in known ? known : undefined;
      if (at !== (pending?.filledBytes ?? 0)) return undefined;
      const encoded = pending?.encoded ?? bufferForWrite(totalBytes, bytes.length);
      encoded.set(bytes, at);
      return void this.states.set(upload, { upload, encoded, filledBytes: at + bytes.length });
    }
    let run = known !== undefined && 'run' in known ? known.run : undefined;
    if (at !== (run?.valueBytes ?? 0)) return undefined;
    try {
      if (run === undefined) {
        run = store.beginRun(key, totalBytes, store.clockMs, true);
        this.states.set(upload, { upload, run });
      }
      store.allocator.admitPiece(run, bytes.length, totalBytes);
      store.addToRun(run, bytes, isCompressed);
      return undefined;
    } catch (error) {
      if (!(error instanceof DcacheError && isRejection(error.code))) throw error;
      if (run !== undefined) store.dropRun(run);
      return this.refuse(upload, rejected(error.code, error.message));
    }
  }

  finish(store: SegmentStore, decisions: KvDecisions, { upload, totalBytes, write }: Logged<'finish'>): WriteReply {
    const state = this.states.get(upload);
    this.states.delete(upload);
    if (state === undefined || 'encoded' in state) return UPLOAD_GONE;
    if ('refusal' in state) return state.refusal;
    if (state.run.valueBytes === totalBytes) return decisions.finish(state.run, write);
    store.dropRun(state.run);
    return UPLOAD_GONE;
  }

  /** Ends the upload of an encoded write. Returns the write, or undefined if pieces are missing. */
  takeWrite(store: SegmentStore, upload: number): WriteRequest | undefined {
    const state = this.states.get(upload);
    this.drop(store, upload);
    if (state === undefined || !('encoded' in state) || state.filledBytes < state.encoded.length) return undefined;
    return decodeWrite(new ByteReader(state.encoded));
  }

  drop(store: SegmentStore, upload: number): void {
    const state = this.states.get(upload);
    this.states.delete(upload);
    if (state !== undefined && 'run' in state) store.dropRun(state.run);
  }

  dropAll(store: SegmentStore): void {
    for (const upload of [...this.states.keys()]) this.drop(store, upload);
  }

  /** Refuses all uploads because the store has been replaced by an empty one. */
  onEmptied(): void {
    for (const upload of this.states.keys()) this.refuse(upload, UPLOAD_GONE);
  }

  private refuse(upload: number, refusal: Rejection): Rejection {
    this.states.set(upload, { upload, refusal });
    return refusal;
  }
}
