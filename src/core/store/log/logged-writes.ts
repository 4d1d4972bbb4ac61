/**
 * This module defines the writes in the log of raft mode. A large value takes several of them: first its pieces in
 * order, one per log entry and invisible to readers, and then the write that it belongs to, which is decided when it is
 * applied and makes the value visible. No entry is therefore large, and small writes proceed in between.
 *
 * From cluster version 9 on, a write with large collection elements is uploaded too. Its pieces have an empty key and
 * hold the encoded write, which an `execute` then applies.
 *
 * A piece that does not follow its predecessor is ignored, and its proposer resends it. A finish with missing pieces
 * does nothing.
 *
 * An upload is identified by a number that its proposer never reuses. All entries of an upload have the same term. When
 * an entry of a later term is applied, unfinished uploads are dropped, because none of them can continue. A leader that
 * abandons an upload logs a `drop`.
 */
import type { Rewrite } from '../compression/record-compression.js';
import type { Rejection } from '../../../protocol/replies.js';
import type { WriteRequest } from '../../../protocol/requests.js';
import type { PlannedPiece } from '../staged/pieces.js';

/** The requests that carry a value. */
export type ValueWrite = Extract<WriteRequest, { type: 'set' | 'append' | 'overwrite' }>;

/** The writes of a staged batch, from cluster version 10 on (staged/logged-batches.ts). */
export type BatchWrite = { readonly batch: string } & (
  | { readonly type: 'stage'; readonly piece: PlannedPiece }
  | { readonly type: 'resolve'; readonly commits: boolean }
  /** Executes the next step of a resolved batch. */
  | {
      readonly type: 'step';
      /** Selects the keys that are deleted instead of written. It comes from a verdict, and is not logged (I166). */
      readonly drops?: (key: Uint8Array) => boolean;
    }
);

export type LoggedWrite =
  | WriteRequest
  | BatchWrite
  | {
      readonly type: 'piece';
      readonly upload: number;
      readonly key: Uint8Array;
      /** The size of the whole value, for which there must be space. */
      readonly totalBytes: number;
      /** The offset of the piece in the value. */
      readonly at: number;
      readonly bytes: Uint8Array;
      /** The bytes are packed blocks, from cluster version 13 on (compression/blocks.ts). */
      readonly isCompressed?: true;
    }
  /** `write` has an empty value and takes its value from the upload. */
  | { readonly type: 'finish'; readonly upload: number; readonly totalBytes: number; readonly write: ValueWrite }
  | { readonly type: 'execute'; readonly upload: number }
  | { readonly type: 'drop'; readonly upload: number }
  /** From cluster version 10 on (compression/rewrite.ts). */
  | ({ readonly type: 'rewrite' } & Rewrite)
  /** The predecessor of `rewrite`, in the logs of earlier releases. It applies if the string still has that version. */
  | {
      readonly type: 'repack';
      readonly key: Uint8Array;
      readonly version: number;
      readonly value: Uint8Array;
      readonly isCompressed: boolean;
    };

/** The most that the encoding of a rewrite adds to one form. */
const FORM_OVERHEAD_BYTES = 12;

/** Returns the bytes of key and value, counted as requestBytes does. */
export function loggedKeyAndValueBytes(write: Exclude<LoggedWrite, WriteRequest>): number {
  switch (write.type) {
    case 'piece':
      return write.key.length + write.bytes.length;
    case 'finish':
      return write.write.key.length;
    case 'repack':
      return write.key.length + write.value.length;
    case 'rewrite':
      return write.records.reduce(
        (sum, { forms }) => forms.reduce((total, { bytes }) => total + bytes.length + FORM_OVERHEAD_BYTES, sum),
        write.key.length,
      );
    case 'stage':
      return write.piece.bytes.length;
    case 'resolve':
    case 'step':
    case 'execute':
    case 'drop':
      return 0;
  }
}

/** The rejection of a finish whose pieces were dropped before it was decided. */
export const UPLOAD_GONE: Rejection = {
  type: 'rejected',
  code: 'OVERLOADED',
  message: 'the upload was discarded by a flush or a leader change; nothing was changed, send the value again',
};
