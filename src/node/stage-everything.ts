/** Reads the test-only switch that runs every Redis command on keys as a staged batch, whatever its size. */
export const STAGE_EVERYTHING_VARIABLE = 'DCACHE_TEST_STAGE_EVERYTHING';

export function stagesEverything(): boolean {
  return process.env[STAGE_EVERYTHING_VARIABLE] === '1';
}
