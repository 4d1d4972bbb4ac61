/** Tests which subscribers receive a keyspace event. */
import { Redis } from 'ioredis';
import { expect, onTestFinished } from 'vitest';
import { waitFor } from '../support/wait-for.js';
import { eccScenario } from './ecc-scenario.js';

function connect(address: string): Redis {
  const redis = new Redis(`redis://${address}`).on('error', () => redis.disconnect());
  onTestFinished(() => redis.disconnect());
  return redis;
}

eccScenario(
  'in a new cluster, the cluster ports together deliver an event once, and other messages each',
  async (cluster) => {
    await cluster.startAll();
    const plans = cluster.founders.map((id) => cluster.planOf(id));
    const received: string[] = [];
    const count = (text: string): number => received.filter((each) => each === text).length;
    for (const plan of plans) {
      for (const port of ['redis', 'redisCluster'] as const) {
        const subscriber = connect(plan[port]).on('message', (_, text) => received.push(`${port} ${text}`));
        await subscriber.subscribe('__keyevent@0__:set', 'news');
      }
    }
    const redis = connect(cluster.planOf('n1').redis);
    await redis.config('SET', 'notify-keyspace-events', 'E$');
    await redis.set('after', 1);
    await waitFor('the plain ports have the event', () => count('redis after') === 3);
    await redis.publish('news', 'end');
    await waitFor('the cluster ports have the later message', () => count('redisCluster end') === 3);
    expect(count('redisCluster after')).toBe(1);
    await redis.config('SET', 'cluster-port-events', 'all');
    await redis.set('last', 1);
    await waitFor('all cluster ports have the event', () => count('redisCluster last') === 3);
    for (const key of ['a', 'b', 'c', 'd'])
      expect(await redis.eval("return redis.call('publish', 'news', 1)", 1, key)).toBe(6);
  },
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
);
