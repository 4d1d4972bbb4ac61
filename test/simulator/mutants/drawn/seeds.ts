/** Defines the random runs of a round, and their order. */
import { drawParameters, type Parameters } from '../../scenario/parameters.js';

/** Most of the mutated code runs only in ecc mode. This number is prime to those that select features by seed. */
const RAFT_EVERY = 7;

export function parametersOf(seed: number): Parameters {
  return drawParameters(seed, seed % RAFT_EVERY === 0 ? 'raft' : 'ecc');
}

/** Returns the seeds from 1 to `count`, cheapest first, because most failures are narrowed down on the first few. */
export function seedsByCost(count: number): readonly number[] {
  const costs = Array.from({ length: count }, (_, i) => {
    const { nodes, ecc, safetyMs, workload } = parametersOf(i + 1);
    return { seed: i + 1, cost: nodes * (ecc?.groupsPerNode ?? 1) * safetyMs * Math.sqrt(workload.names.length) };
  });
  return costs.sort((a, b) => a.cost - b.cost).map(({ seed }) => seed);
}
