/** Adds nodes or workers to the running cluster. They must become members, and positions move to them. */
import { eccOf } from '../ecc/ecc-mode.js';
import { admit } from '../readmission.js';
import type { Workload } from './workload.js';

/** Each machine gets a second worker, so larger clusters would take too long. */
const MAX_MACHINES_WITH_WORKERS = 4;

export const JOINS: Workload = {
  name: 'joins',
  cannotBear: ['raft mode'],
  partners: ['pipelines'],
  covers: [],
  prepare(parameters, draw) {
    const { nodes, ecc } = parameters;
    const hasWorkers = nodes <= MAX_MACHINES_WITH_WORKERS && ecc?.zones === 1 && draw.percent('workers join', 40);
    const count = hasWorkers ? nodes : draw.one('joining nodes', 1, 1, 2);
    const joiners = { count, as: hasWorkers ? 'workers' : 'nodes' } as const;
    return { ...parameters, nodes: nodes + count, ecc: ecc && { ...ecc, joiners } };
  },
  start(run) {
    const { world, prng } = run;
    const { joiners } = world.parameters.ecc ?? {};
    const waiting = joiners?.as === 'nodes' ? world.nodes.slice(-joiners.count) : [];
    const admitNext = async (): Promise<void> => {
      const node = eccOf(world).map.groups.length > 0 ? waiting.shift() : undefined;
      if (node !== undefined) await admit(world, node);
    };
    run.loop(admitNext, prng.pick([500, 2_000]));
    return () => run.until('the cluster has no groups', () => admitNext().then(() => waiting.length === 0));
  },
};
