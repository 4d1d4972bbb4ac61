/** Sets how thorough the tests are. `npm test` chooses the run, and naming specific tests counts as `all`. */
const RUN = process.env.TEST_RUN ?? 'short';

export const IS_SHORT_RUN = RUN === 'short';

/** Whether tests use all their seeds and random cases. Plain `npm test` and the gate use the first of them. */
export const IS_EXHAUSTIVE = RUN === 'all';

/** Returns how many runs of a property to try: all or a quarter. */
export const runs = (all: number): number => (IS_EXHAUSTIVE ? all : Math.ceil(all / 4));
