/**
 * Handles compressed values in the log of raft mode. The leader compresses with the dictionary that it knows as open,
 * which an earlier log entry may have replaced. What is stored depends only on the position in the log, so that
 * replicas agree (I22).
 */
import { dictionaryOf, type ValueCompressor } from '../../compression/value-compressor.js';
import { originalValue } from '../compression/blocks.js';
import { usesOnly } from '../compression/recompression.js';
import type { Rewrite } from '../compression/record-compression.js';
import type { Rejection } from '../../../protocol/replies.js';
import type { KeyWrite } from '../../../protocol/requests.js';
import type { LoggedWrite } from './logged-writes.js';

type SetRequest = Extract<KeyWrite, { readonly type: 'set' }>;
type Piece = Extract<LoggedWrite, { readonly type: 'piece' }>;
type CompressibleWrite = Extract<KeyWrite, { readonly type: 'set' | 'transaction' }>;

/**
 * The rejection of a value compressed with a dropped dictionary, because its leader was far behind in applying the log.
 */
const DICTIONARY_DROPPED: Rejection = {
  type: 'rejected',
  code: 'OVERLOADED',
  message:
    'the value was compressed with an obsolete dictionary, because the leader had fallen behind; nothing was ' +
    'changed, send it again',
};

export class LoggedCompression {
  private readonly compressor: ValueCompressor | undefined;
  /** The number of the dictionary that values are compressed with from this log position on, or 0 if none. */
  private open = 0;
  /**
   * The dictionaries not yet dropped at this log position. The compressor may know more, or forget them at a different time
   * than other nodes.
   */
  private known: ReadonlySet<number> = new Set();

  constructor(compressor: ValueCompressor | undefined) {
    this.compressor = compressor;
  }

  setDictionaries(open: number, known: ReadonlySet<number>): void {
    this.open = open;
    this.known = known;
  }

  /**
   * Returns the write to decide. Values compressed with a closed dictionary are decompressed, so that none is stored
   * after the closing.
   */
  asDecided(write: CompressibleWrite): KeyWrite | Rejection {
    const sets = write.type === 'set' ? [write] : write.requests.filter((part) => part.type === 'set');
    const dictionaryNumbers = sets
      .filter(({ isCompressed }) => isCompressed === true)
      .map(({ value }) => dictionaryOf(value, 0));
    if (dictionaryNumbers.every((number) => number === this.open)) return write;
    if (!dictionaryNumbers.every((number) => this.known.has(number))) return DICTIONARY_DROPPED;
    if (write.type === 'set') return this.asStored(write);
    return { ...write, requests: write.requests.map((part) => (part.type === 'set' ? this.asStored(part) : part)) };
  }

  /** Works like `asDecided`, for a piece of an upload. */
  pieceAsDecided(piece: Piece): Piece | Rejection {
    const { isCompressed, ...plain } = piece;
    const number = dictionaryOf(piece.bytes, 0);
    if (isCompressed !== true || number === this.open) return piece;
    if (this.compressor === undefined || !this.known.has(number)) return DICTIONARY_DROPPED;
    return { ...plain, bytes: originalValue(this.compressor, piece.bytes) };
  }

  /** Returns whether a value may be repacked in this form. */
  accepts({ isCompressed, value }: Extract<LoggedWrite, { readonly type: 'repack' }>): boolean {
    return !isCompressed || dictionaryOf(value, 0) === this.open;
  }

  acceptsRewrite(rewrite: Rewrite): boolean {
    return usesOnly(rewrite, this.open);
  }

  private asStored(set: SetRequest): SetRequest {
    const { compressor } = this;
    if (set.isCompressed !== true || compressor === undefined || dictionaryOf(set.value, 0) === this.open) return set;
    const { isCompressed: _packed, ...plain } = {
      ...set,
      value: originalValue(compressor, set.value),
    };
    return plain;
  }
}
