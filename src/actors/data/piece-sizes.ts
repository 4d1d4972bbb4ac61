/** Defines how large values and staged batches are split into pieces, in both modes. Simulations use smaller sizes. */
import { LIMITS } from '../../base/limits.js';
import type { StepSizes } from '../../core/store/staged/plan-batch.js';

export interface PieceSizes extends StepSizes {
  readonly maxInFlightBytes: number;
}

export const PIECE_SIZES: PieceSizes = {
  largeValueBytes: LIMITS.largeValueBytes,
  pieceBytes: LIMITS.valuePieceBytes,
  maxInFlightBytes: LIMITS.maxPieceBytesInFlight,
  stepItems: 256,
  stepBytes: 128 * 1024,
};
