/**
 * Sets how thorough the tests are. `npm test` runs on every change and must be short, so it uses a subset of the seeds
 * and runs, and one integration test of each kind. `npm test -- --all`, or naming specific tests, runs all of them.
 */
export const TRIES_ALL = process.env.TEST_ALL === '1';

/** Runs of a property, or seeds of a simulation: a quarter of them at every change. */
export const runs = (all: number): number => (TRIES_ALL ? all : Math.ceil(all / 4));
