/**
 * Sets how thorough the tests are. Plain `npm test` must be short, so it uses a subset of the seeds and runs. `--gate`,
 * `--all` and naming specific tests use all of them, except that the gate takes one share of the simulator's seeds.
 */
export const IS_EXHAUSTIVE = process.env.TEST_ALL === '1';

/** The rotating share of the gate, counted from 1. It is undefined in other runs. */
export const GATE_SHARE = process.env.TEST_SHARE === undefined ? undefined : Number(process.env.TEST_SHARE);

/** Returns how many runs of a property to try: a quarter of them in plain `npm test`. */
export const runs = (all: number): number => (IS_EXHAUSTIVE ? all : Math.ceil(all / 4));
