/**
 * Reads a switch for tests. With the value `1`, a node sends every Redis command on keys as a staged batch, whatever its
 * size, and divides batches into tiny steps. With the value `steps` it does only the latter.
 */
import { PIECE_SIZES, type PieceSizes } from '../../actors/data/piece-sizes.js';
export const STAGE_EVERYTHING_VARIABLE = 'DCACHE_TEST_STAGE_EVERYTHING';

export function stagesEverything(): boolean {
  return process.env[STAGE_EVERYTHING_VARIABLE] === '1';
}

export function pieceSizesOfNode(): PieceSizes {
  const hasTinySteps = stagesEverything() || process.env[STAGE_EVERYTHING_VARIABLE] === 'steps';
  return hasTinySteps ? { ...PIECE_SIZES, stepItems: 2, stepBytes: 1024 } : PIECE_SIZES;
}
