/**
 * Removes nodes from the running cluster, leaves them out for a while, and admits them again with empty disks. A removal
 * counts against the fault tolerance, so it waits until the faults allow one. Once it is confirmed, the node must be
 * neither a member nor a voter, and must soon be in no group.
 */
import { inSyncMember } from '../../../src/core/cluster/map/cluster-map.js';
import { eccOf } from '../ecc/ecc-mode.js';
import { mayLoseDisk } from '../fault-kinds.js';
import type { SimNode } from '../node.js';
import { readmit } from '../readmission.js';
import type { WorkloadRun } from './workload-run.js';
import type { Workload } from './workload.js';

export const REMOVALS: Workload = {
  name: 'removals',
  cannotBear: [],
  causes: ['node removed and admitted again'],
  partners: ['pipelines'],
  covers: [],
  start(run) {
    run.loop(() => maybeRemove(run, run.prng.pick(run.world.nodes)), run.prng.pick([500, 2_000]));
    return undefined;
  },
};

async function maybeRemove(run: WorkloadRun, node: SimNode): Promise<void> {
  const { world, prng } = run;
  const ecc = world.parameters.mode === 'ecc' ? eccOf(world) : undefined;
  const raftId = node.disk.identity()?.raftId;
  if (raftId === undefined || node.beingReplaced || !mayLoseDisk(world, node) || ecc?.oracle.mayLose([node]) === false)
    return;
  ecc?.oracle.markCrashing(node);
  node.beingReplaced = node.hasBeenRemoved = true;
  await readmit(world, node, async () => {
    const { voters, learners } = world.invariants.configurationBefore(Infinity);
    if ([...voters, ...learners].includes(raftId)) run.fail('a removed node is no member', node.host);
    const isInGroup = (): boolean => ecc?.map.groups.some((group) => inSyncMember(group, node.host)) === true;
    const untilMs = world.time.nowMs + prng.between(0, 1_500);
    await run.until(
      `${node.host} stays in a group after its removal`,
      () => world.time.nowMs >= untilMs && !isInGroup(),
    );
    world.reach.count('nodes removed');
  });
  node.beingReplaced = false;
}
