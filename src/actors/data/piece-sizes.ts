/** How large values are cut, in both modes; smaller in simulations. */
import { LIMITS } from '../../base/limits.js';

export interface PieceSizes {
  /** A value above this goes in pieces. */
  readonly largeValueBytes: number;
  readonly pieceBytes: number;
  readonly maxInFlightBytes: number;
}

export const PIECE_SIZES: PieceSizes = {
  largeValueBytes: LIMITS.largeValueBytes,
  pieceBytes: LIMITS.valuePieceBytes,
  maxInFlightBytes: LIMITS.maxPieceBytesUnderWay,
};
