/**
 * Pushes elements at the Redis port, for which other clients block. Each is delivered at most once, and none is lost
 * except with a pop whose outcome is unknown.
 */
import { decodeReply, scalarsOf } from '../../support/redis-replies.js';
import { outcomeOf } from '../redis/redis-client.js';
import type { Workload } from './workload.js';

const LISTS = ['popped a', 'popped b'];
const CONSUMERS = 3;

export const BLOCKING_POPS: Workload = {
  name: 'blocking pops',
  cannotBear: ['the Map store'],
  covers: [],
  start(run) {
    const { prng, world, fail } = run;
    const wasDisturbed = world.disturbances.fromNow();
    const [pushed, refused, delivered] = [new Set<string>(), new Set<string>(), new Set<string>()];
    let [count, popsInDoubt] = [0, 0];
    const onPopped = (reply: string): boolean => {
      if (outcomeOf(reply) === 'unknown') popsInDoubt++;
      const element = reply.startsWith('*2') ? String(scalarsOf(decodeReply(reply))[1]) : undefined;
      if (element === undefined) return false;
      if (delivered.has(element) && !wasDisturbed('popped')) fail('an element is delivered once', element);
      delivered.add(element);
      return true;
    };
    const producer = run.redisClient();
    run.loop(async () => {
      const elements = Array.from({ length: prng.pick([1, 1, 3]) }, () => `element ${count++}`);
      const outcome = outcomeOf(await producer.ask('RPUSH', prng.pick(LISTS), ...elements));
      if (outcome !== 'unknown') for (const element of elements) (outcome === 'done' ? pushed : refused).add(element);
    }, 4 * run.thinkMs);
    for (let i = 0; i < CONSUMERS; i++) {
      const client = run.redisClient({ timeoutMs: 12_000 });
      const lists = prng.pick([LISTS, LISTS, [prng.pick(LISTS)]]);
      run.loop(async () => onPopped(await client.ask('BLPOP', ...lists, prng.pick(['0.05', '1']))));
    }
    return async () => {
      const client = run.redisClient({ timeoutMs: 12_000 });
      await run.until('the lists do not drain', async () => {
        let reply: string;
        while (onPopped((reply = await client.ask('BLPOP', ...LISTS, '0.01'))));
        return reply === '*-1\r\n';
      });
      const lost = [...pushed].filter((element) => !delivered.has(element));
      if (lost.length > popsInDoubt && !wasDisturbed('popped')) fail('no pushed element is lost', lost.join());
      for (const element of refused) if (delivered.has(element)) fail('a refused write has no effect', element);
    };
  },
};
