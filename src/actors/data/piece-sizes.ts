/** Defines how large values are split into pieces, in both modes. Simulations use smaller sizes. */
import { LIMITS } from '../../base/limits.js';

export interface PieceSizes {
  /** Values larger than this are split into pieces. */
  readonly largeValueBytes: number;
  readonly pieceBytes: number;
  readonly maxInFlightBytes: number;
}

export const PIECE_SIZES: PieceSizes = {
  largeValueBytes: LIMITS.largeValueBytes,
  pieceBytes: LIMITS.valuePieceBytes,
  maxInFlightBytes: LIMITS.maxPieceBytesUnderWay,
};
