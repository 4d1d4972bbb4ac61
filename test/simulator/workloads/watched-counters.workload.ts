/** Lets clients increment counters with WATCH, GET and MULTI. No two transactions may succeed with the same value. */
import { decodeReply } from '../../support/redis-replies.js';
import type { Workload } from './workload.js';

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
    return undefined;
  },
};
