/** Re-exports the free-port helpers, which live in src/ because the benchmark tool needs them too. */
export { freePorts, isFree } from '../../src/bench/cluster/free-ports.js';
