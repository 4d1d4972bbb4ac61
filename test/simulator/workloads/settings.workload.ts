/** Changes the memory limit, the eviction policy and other live settings. The checkers of memory watch the effects. */
import type { Prng } from '../../../src/base/prng.js';
import type { RegistryEntry } from '../../../src/core/cluster/membership/registry.js';
import { POLICIES } from '../../../src/core/store/reclaim/eviction-policy.js';
import { changeSettings } from '../administrator.js';
import type { World } from '../world.js';
import type { Workload } from './workload.js';

export const SETTINGS: Workload = {
  name: 'live settings',
  cannotBear: ['the Map store'],
  causes: ['memory limits', 'eviction'],
  covers: [],
  start(run) {
    const { world, prng } = run;
    run.loop(() => changeSettings(world, drawEntries(world, prng)), prng.pick([200, 1_000]));
    // The last limit may be below the data, and the other workloads need to write.
    const last: readonly RegistryEntry[] = [
      ['config:maxmemory', '0'],
      ['config:min-replicas-to-write', '0'],
    ];
    return () => run.until('the settings do not change', () => changeSettings(world, last));
  },
};

function drawEntries(world: World, prng: Prng): readonly RegistryEntry[] {
  const { minLimitBytes, maxMinReplicas } = world.mode;
  const choices: readonly (readonly [string, readonly (string | number)[]])[] = [
    ['maxmemory', ['', 0, minLimitBytes, minLimitBytes, minLimitBytes + 128 * 1024, 2 * minLimitBytes]],
    ['maxmemory-policy', POLICIES],
    ['min-replicas-to-write', [0, prng.between(0, maxMinReplicas)]],
    ['protect-collections', ['yes', 'no', 'no']],
    ['use-memory-slack', ['', 'yes']],
    ['reuse-holes', ['yes', 'yes', 'no']],
  ];
  return choices.filter(() => prng.chance(1, 3)).map(([name, all]) => [`config:${name}`, String(prng.pick(all))]);
}
