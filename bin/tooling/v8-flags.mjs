/** V8 flags that save CPU time in test workers and simulator runs. The nodes that tests start keep their defaults. */

/** Tests create much garbage, and the cores are too busy for parallel collection. */
const COLLECTOR = ['--min-semi-space-size=32', '--max-semi-space-size=32', '--single-threaded-gc'];

/**
 * Node 20 has no mid-tier compiler, and most code here runs too briefly to repay the optimizing one, so that starts
 * later and inlines less. Later versions have no --interrupt-budget.
 */
const COMPILER = process.versions.node.startsWith('20.')
  ? ['--interrupt-budget=500000', '--max-inlined-bytecode-size-cumulative=200']
  : [];

export const V8_FLAGS = [...COLLECTOR, ...COMPILER];
