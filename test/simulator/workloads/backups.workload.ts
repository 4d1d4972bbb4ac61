/**
 * Takes backups while a client increments counters in several partitions. A backup has whole transactions, and is one
 * moment if it says so (I47). To the history, it is a read of every key.
 */
import { isInternalError } from '../../../src/base/errors.js';
import { stringsIn } from '../../support/memory-spool.js';
import { historyKeys } from '../history-operations.js';
import { outcomeOf, type SimRedisClient } from '../redis/redis-client.js';
import { takeBackup } from '../take-backup.js';
import type { WorkloadRun } from './workload-run.js';
import type { Workload } from './workload.js';

export const BACKUPS: Workload = {
  name: 'backups',
  cannotBear: ['the Map store'],
  partners: ['pipelines'],
  covers: [],
  start(run) {
    const client = run.redisClient();
    const maxStepMs = run.prng.pick([1, 10, 150]);
    let rounds = 0;
    const round = (): Promise<boolean> => backUp(run, client, `backup${rounds++}:`, maxStepMs);
    run.loop(round, run.prng.pick([100, 1_000]));
    return () => run.until('no backup succeeds', round);
  },
};

/** Returns whether the backup has succeeded. */
async function backUp(run: WorkloadRun, client: SimRedisClient, prefix: string, maxStepMs: number): Promise<boolean> {
  const { world, prng, fail } = run;
  const { history, time } = world;
  const wasDisturbed = world.disturbances.fromNow();
  const names = ['first', 'second', 'left', 'right'].map((name) => prefix + name);
  const [first = '', second = '', left = '', right = ''] = names;
  const state = { isTaken: false, acknowledged: 0 };
  const write = async (): Promise<void> => {
    if (outcomeOf(await client.ask('INCR', first)) !== 'done') return;
    state.acknowledged++;
    await client.ask('INCR', second);
    await client.send([['MULTI'], ['INCR', left], ['INCR', right], ['EXEC']]);
  };
  await write();
  const { acknowledged } = state;
  const writing = (async (): Promise<void> => {
    for (; !state.isTaken; await run.pause(prng.between(1, 10 + maxStepMs))) await write();
  })();

  const reads = historyKeys(world.parameters.workload).map((key) => {
    return { key, call: history.invoke('backup', { key, input: { type: 'get' } }, time.nowMs) };
  });
  const delay = (): Promise<void> => run.pause(prng.between(0, maxStepMs));
  const capture = await takeBackup(world, prng, delay).catch((error: unknown) => {
    if (isInternalError(error)) throw error;
  });
  state.isTaken = true;
  const values = capture && stringsIn(capture);
  for (const { key, call } of reads) {
    if (values === undefined) call.notDone(time.nowMs);
    else call.done({ type: 'get', value: values[key] ?? null }, time.nowMs);
  }
  if (capture !== undefined && !wasDisturbed(prefix)) {
    const counts = names.map((name) => Number(values?.[name] ?? 0));
    const [firsts = 0, seconds = 0, lefts, rights] = counts;
    const details = `${prefix} ${counts.join(', ')}`;
    if (firsts < acknowledged) fail('I47: a backup has the acknowledged writes', details);
    if (lefts !== rights) fail('I47: a backup has whole transactions', details);
    if (capture.moment === 'cluster' && firsts < seconds) fail('I47: a backup is one moment', details);
    world.reach.count('backups checked');
  }
  await writing;
  await client.ask('DEL', ...names);
  return capture !== undefined;
}
