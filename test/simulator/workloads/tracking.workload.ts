/**
 * Keeps a client-side cache with CLIENT TRACKING, while another client changes the keys. Once the cluster has healed,
 * every copy that is still cached must be current, so no invalidation was lost without the connection.
 */
import { decodeReply, scalarsOf } from '../../support/redis-replies.js';
import { NO_REPLY, outcomeOf } from '../redis/redis-client.js';
import type { Workload } from './workload.js';

export const TRACKING: Workload = {
  name: 'tracking',
  cannotBear: ['the Map store'],
  covers: [],
  start(run) {
    const { prng, world } = run;
    const keys = Array.from({ length: prng.pick([4, 40]) }, (_, i) => `tracked ${i}`);
    const options = prng.pick([[], [], ['BCAST', 'PREFIX', 'tracked']]);
    /** The replies to GET. A key whose read is under way has none. */
    const copies = new Map<string, string | undefined>();
    let isTracking = false;
    const onPush = (push: string): void => {
      const [, ...names] = scalarsOf(decodeReply(`*${push.slice(1)}`));
      for (const name of names)
        if (name === null) copies.clear();
        else copies.delete(String(name));
      world.reach.count('invalidations received');
    };
    const onClosed = (): void => {
      isTracking = false;
      copies.clear();
    };
    const [reader, writer] = [run.redisClient({ onPush, onClosed, timeoutMs: 12_000 }), run.redisClient()];
    let writes = 0;

    run.loop(async () => {
      if (!isTracking) {
        const replies = await reader.send([
          ['HELLO', '3'],
          ['CLIENT', 'TRACKING', 'ON', ...options],
        ]);
        isTracking = reader.isConnected && replies.every((reply) => !reply.startsWith('-'));
        return;
      }
      const key = prng.pick(keys);
      if (copies.has(key)) return;
      copies.set(key, undefined);
      const reply = await reader.ask('GET', key);
      if (outcomeOf(reply) !== 'done') copies.delete(key);
      else if (copies.has(key)) copies.set(key, reply);
    });
    run.loop(() => {
      const [key, value] = [prng.pick(keys), `${writes++}`];
      const commands = [
        ['SET', key, value],
        ['SET', key, value, 'PX', '200'],
        ['APPEND', key, value],
        ['DEL', key],
        ['MSET', key, value, prng.pick(keys), value],
      ];
      return writer.send([prng.pick(commands)]);
    }, 2 * run.thinkMs);

    return () =>
      run.until('a cached copy is stale, and no invalidation comes', async () => {
        const cached = [...copies];
        const replies = await writer.send(cached.map(([key]) => ['GET', key]));
        return cached.every(([key, copy], i) => {
          const reply = replies[i] ?? NO_REPLY;
          return (
            !copies.has(key) || (outcomeOf(reply) === 'done' && decodeReply(reply) === decodeReply(copy ?? NO_REPLY))
          );
        });
      });
  },
};
