/** Flushes all keys a few times. To the history, a flush is a delete of every key. */
import { HASH_KEYS, historyKeysOf } from '../hashes.js';
import { historyKeys } from '../history-operations.js';
import { outcomeOf } from '../redis/redis-client.js';
import type { Workload } from './workload.js';

/** A node has given up on a request by then. */
const IN_DOUBT_MS = 12_000;

export const FLUSHES: Workload = {
  name: 'flushes',
  cannotBear: [],
  causes: ['flushes'],
  covers: ['request flush', 'ecc command clear', 'ecc command discard'],
  start(run) {
    const { world, prng } = run;
    const { history, time, parameters } = world;
    const client = run.redisClient();
    const keys = [...historyKeys(parameters.workload), ...HASH_KEYS.flatMap(historyKeysOf)];
    const touchKeys = (): Promise<unknown> =>
      Promise.all(world.clients.map((each) => each.perform(each.drawOperation())));
    run.loop(
      async () => {
        await touchKeys();
        const endDisturbance = world.disturbances.begin();
        const calls = keys.map((key) => history.invoke('flush', { key, input: { type: 'delete' } }, time.nowMs));
        const outcome = outcomeOf(await client.ask('FLUSHALL', ...prng.pick([[], ['SYNC'], ['ASYNC']])));
        for (const call of calls) {
          if (outcome === 'done') call.done({ type: 'delete' }, time.nowMs);
          else call[outcome === 'unknown' ? 'unknown' : 'notDone'](time.nowMs);
        }
        if (outcome === 'unknown') time.after(IN_DOUBT_MS, endDisturbance);
        else endDisturbance();
        await touchKeys();
      },
      prng.pick([600, 2_000, 4_000]),
    );
    return undefined;
  },
};
