/**
 * Scales down the sizes of large values for the simulator. Small values are split as a real node splits the largest, so
 * that few bytes make many pieces.
 */
import type { PieceSizes } from '../../src/actors/data/piece-sizes.js';

export const SIM_PIECES: PieceSizes = {
  largeValueBytes: 300,
  pieceBytes: 2_000,
  maxInFlightBytes: 6_000,
  stepItems: 2,
  stepBytes: 500,
};
