/** Scans all primaries at the Redis Cluster port while their slots move (I76 d). */
import { describe, expect, test } from 'vitest';
import { untilRedundant } from '../process/ecc-scenario.js';
import { runScenario, SCENARIO_TIMEOUT_MS, type Scenario } from '../process/harness.js';
import { lastReply, pipeline } from '../support/redis-replies.js';
import { RedisSocket } from '../support/redis-socket.js';
import { SHAPES } from './redis-cluster.js';

const KEYS = Array.from({ length: 600 }, (_, i) => `key:${i}`).sort();

async function using<Result>(address: string, work: (socket: RedisSocket) => Promise<Result>): Promise<Result> {
  const socket = await RedisSocket.open(address);
  return work(socket).finally(() => socket.close());
}

/** Returns the addresses of the primaries, as a client learns them from that node. */
async function primariesAt(scenario: Scenario, id: string): Promise<string[]> {
  const ranges = await using(scenario.planOf(id).redisCluster, (socket) => lastReply(socket, 'CLUSTER SLOTS'));
  return [...new Set((ranges as [number, number, [string, number]][]).map(([, , [host, port]]) => `${host}:${port}`))];
}

/** Each page uses a new connection, which tells the node nothing about the earlier ones. */
async function scan(address: string, from = '0', pages = Infinity): Promise<{ cursor: string; keys: string[] }> {
  const keys: string[] = [];
  let [cursor, left] = [from, pages];
  do {
    const page = await using(address, (socket) => lastReply(socket, `SCAN ${cursor} COUNT 40`));
    const [next, found] = page as [string, string[]];
    cursor = next;
    keys.push(...found);
  } while (cursor !== '0' && --left > 0);
  return { cursor, keys };
}

const keysIn = (scans: readonly { keys: string[] }[]): string[] => scans.flatMap(({ keys }) => keys).sort();

describe.each(SHAPES)('in %s', (_, shape) => {
  test('a scan of the listed primaries misses no key when they change', { timeout: SCENARIO_TIMEOUT_MS }, () =>
    runScenario(async (scenario) => {
      await scenario.startAll();
      if (shape.mode === 'ecc') await untilRedundant(scenario);
      const victim = await scenario.leader();
      const [survivor = '', other = ''] = scenario.founders.filter((id) => id !== victim);
      const sets = KEYS.map((key) => `SET ${key} v`);
      await using(scenario.planOf(survivor).redis, (socket) => pipeline(socket, sets));
      const scanAll = (addresses: string[]): Promise<{ keys: string[] }[]> =>
        Promise.all(addresses.map((address) => scan(address)));
      expect(keysIn(await scanAll(await primariesAt(scenario, survivor)))).toEqual(KEYS);

      const { redisCluster: victimAddress } = scenario.planOf(victim);
      await scenario.node(victim).kill();
      await scenario.untilServing(survivor, other);
      await scenario.until('the survivors serve every key', async () => {
        const size = await using(scenario.planOf(survivor).redis, (socket) => lastReply(socket, 'DBSIZE'));
        return size === KEYS.length && !(await primariesAt(scenario, survivor)).includes(victimAddress);
      });
      const listed = await primariesAt(scenario, survivor);
      const begun = await Promise.all(listed.map((address) => scan(address, '0', 1)));

      await scenario.start(victim);
      await scenario.untilServing();
      if (shape.mode === 'ecc') await untilRedundant(scenario);
      else await using(scenario.planOf(survivor).sentinel, (socket) => lastReply(socket, 'SENTINEL FAILOVER mymaster'));
      await scenario.until('slots have moved to a node that the client has not listed', async () =>
        (await primariesAt(scenario, survivor)).some((address) => !listed.includes(address)),
      );

      const continued = await Promise.all(listed.map((address, i) => scan(address, begun[i]?.cursor)));
      expect([...new Set(keysIn([...begun, ...continued]))]).toEqual(KEYS);
      expect([...new Set(keysIn(await scanAll(listed)))], 'a scan that starts after the move').toEqual(KEYS);
    }, shape),
  );
});
