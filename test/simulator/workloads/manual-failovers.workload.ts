/** Asks for failovers as `SENTINEL FAILOVER` does. discovery-checker.ts checks the directories. */
import type { Workload } from './workload.js';

export const MANUAL_FAILOVERS: Workload = {
  name: 'manual failovers',
  cannotBear: [],
  covers: [],
  start({ world: { discovery } }) {
    discovery.startFailovers();
    return () => Promise.resolve(discovery.stopFailovers());
  },
};
