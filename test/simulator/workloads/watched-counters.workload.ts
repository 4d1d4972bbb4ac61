/**
 * Lets clients increment counters with WATCH, GET and MULTI. No two transactions may succeed with the same value. Another
 * counter changes only together with a guard that is deleted again, so it cannot change under a WATCH of the guard (I180).
 */
import { appliedVersion, featuresOf } from '../../../src/base/features.js';
import { decodeReply } from '../../support/redis-replies.js';
import { itemsOf } from '../redis/redis-client.js';
import type { Workload } from './workload.js';
import type { WorkloadRun } from './workload-run.js';

const CLIENTS = 3;

export const WATCHED_COUNTERS: Workload = {
  name: 'watched counters',
  cannotBear: ['the Map store'],
  covers: [],
  start(run) {
    const { prng, world } = run;
    const wasDisturbed = world.disturbances.fromNow();
    const written = new Set<string>();
    for (let i = 0; i < CLIENTS; i++) {
      const client = run.redisClient();
      run.loop(async () => {
        const key = `watched${prng.below(2)}`;
        const [, watched, read = '-'] = await client.send([['UNWATCH'], ['WATCH', key], ['GET', key]]);
        // A new connection would not watch the key.
        if (watched !== '+OK\r\n' || read.startsWith('-') || !client.isConnected) return;
        const value = String(Number(decodeReply(read)) + 1);
        const other = prng.chance(1, 2) ? [['INCR', `watched beside ${prng.below(4)}`]] : [];
        const replies = await client.send([['MULTI'], ['SET', key, value], ...other, ['EXEC']]);
        if (!/^\*[12]/.test(replies.at(-1) ?? '')) return;
        if (written.has(key + value) && !wasDisturbed(key))
          run.fail('WATCH sees every change', `${key} is set to ${value} twice`);
        written.add(key + value);
      });
    }
    startGuardedCounter(run);
    return undefined;
  },
};

function startGuardedCounter(run: WorkloadRun): void {
  const { prng, world } = run;
  const wasDisturbed = world.disturbances.fromNow();
  const [guard, counter] = prng.pick<[string, string]>([
    ['watched guard', 'watched count'],
    ['{watched} guard', '{watched} count'],
  ]);
  const [writer, watcher] = [run.redisClient(), run.redisClient()];
  run.loop(() => {
    const [create, remove] = [
      [['MULTI'], ['SET', guard, '1'], ['INCR', counter]],
      ['DEL', guard],
    ];
    return writer.send(prng.chance(1, 2) ? [...create, ['EXEC'], remove] : [...create, remove, ['EXEC']]);
  });
  run.loop(async () => {
    const isSupported = world.nodes.every(({ proc }) => featuresOf(appliedVersion(proc?.view)).watchedMisses);
    const [, watched, before = '-'] = await watcher.send([['UNWATCH'], ['WATCH', guard], ['GET', counter]]);
    await run.pause(prng.between(0, run.thinkMs));
    if (!isSupported || watched !== '+OK\r\n' || !before.startsWith('$') || !watcher.isConnected) return;
    const write = prng.chance(2, 3) ? [['SET', prng.pick(['watched result', '{watched} result']), '1']] : [];
    const reply = (await watcher.send([['MULTI'], ['GET', counter], ...write, ['EXEC']])).at(-1) ?? '';
    if (!/^\*[12]/.test(reply)) return;
    const [after = '-'] = itemsOf(reply);
    if (after.startsWith('$') && after !== before && !wasDisturbed(counter) && !wasDisturbed(guard))
      run.fail('WATCH sees a key that is created and deleted', `${counter} went from ${before} to ${after}`);
  });
}
