/**
 * Changes the erasure code and the number of groups, and sometimes goes back. ecc/invariants/migration-checker.ts
 * watches each migration. A reshape that waits for memory must finish once the limit is lifted.
 */
import { atLeader, changeSettings, reportDefect } from '../administrator.js';
import { eccOf } from '../ecc/ecc-mode.js';
import { codesFor } from '../scenario/ecc-parameters.js';
import { conditionsOf } from './conditions.js';
import type { Workload } from './workload.js';

const PATIENCE_MS = 5_000;

export const RESHAPES: Workload = {
  name: 'reshapes',
  weight: 2,
  cannotBear: ['raft mode'],
  partners: ['pipelines'],
  covers: [],
  start(run) {
    const { world, prng } = run;
    const ecc = eccOf(world);
    if (prng.chance(3, 5)) ecc.reshapes.stallFirstFence();
    const reshape = async (): Promise<void> => {
      const members = ecc.reshapes.hosts.length;
      if (world.leader() === undefined || ecc.map.groups.length === 0) return;
      const code = prng.pick(codesFor(Math.min(members, 7), members > 2 ? 1 : 0));
      const cancel = ecc.map.reshape !== undefined;
      if (cancel && !prng.chance(1, 6)) return;
      // The leader's own plan reserves memory for segments of the real sizes, and never has few groups.
      if (prng.chance(2, 3))
        return cancel ? ecc.reshapes.cancel() : ecc.reshapes.begin(code, prng.pick([1, 2, members, members]));
      const request = { ...(!cancel && code), cancel, dryRun: false, minReplicas: 0 };
      await atLeader(world, async (control) => void (await control.reshape(request))).catch((error: unknown) =>
        reportDefect(world, error),
      );
    };
    // No migration begins while a group lacks a member, so the first request comes early.
    run.loop(reshape, 1_000);
    return async () => {
      // A request may still be in the Raft log. It is decided once a later entry is committed.
      await run.until('the Raft log commits nothing', () => changeSettings(world, []));
      const liftAtMs = world.time.nowMs + PATIENCE_MS;
      let hasLimit = conditionsOf(world.parameters).includes('memory limits');
      await run.until('the reshape does not end', async () => {
        if (hasLimit && world.time.nowMs > liftAtMs)
          hasLimit = !(await changeSettings(world, [['config:maxmemory', '0']]));
        return ecc.map.reshape === undefined;
      });
    };
  },
};
