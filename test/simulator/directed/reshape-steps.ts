/** Provides the clusters and steps that the scenarios of a reshape share (docs/internals/reshaping.md). */
import type { Code } from '../../../src/core/cluster/code-layout.js';
import type { Parameters } from '../scenario/parameters.js';
import type { WorkloadParameters } from '../scenario/workload-parameters.js';
import type { Director } from './director.js';

export const NARROW: Code = { k: 2, m: 1 };
export const WIDE: Code = { k: 3, m: 2 };

/** Adds clients of every kind, whose histories are checked. */
export function withClients(parameters: Parameters, changes: Partial<WorkloadParameters> = {}): Parameters {
  const workload: WorkloadParameters = {
    ...parameters.workload,
    clients: 3,
    keys: 40,
    preloads: true,
    maxThinkMs: 20,
    maxValueBytes: 2_000,
    largeOneIn: 2,
    timeoutMs: 3_000,
    maxRetries: 2,
    readPercent: 40,
    writes: { set: 4, append: 1, delete: 1, incr: 1 },
    conditionPercent: 20,
    expiringPercent: 8,
    keyPairsPercent: 5,
    getOrSetPercent: 5,
    hashesPercent: 20,
    databasesPercent: 5,
    queueWorkers: 1,
    nearReaders: 1,
    transactionClients: 2,
    ...changes,
  };
  return { ...parameters, workload };
}

export async function untilReshaped(sim: Director): Promise<void> {
  await sim.until('the reshape ends', () => sim.ecc.map.reshape === undefined);
}

export async function reshape(sim: Director, code: Code, groups: number): Promise<void> {
  await sim.ecc.reshapes.begin(code, groups);
  await untilReshaped(sim);
  const { k, m } = sim.ecc.map;
  sim.expect('the cluster has the new shape', [{ k, m }, sim.ecc.map.groups.length], [code, groups]);
}
