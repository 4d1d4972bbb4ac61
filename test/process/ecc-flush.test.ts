/** Flushes a full cache with real processes, beside 500 writers and while a node is down (I23 and I147). */
import { expect } from 'vitest';
import { noise } from '../support/noise.js';
import { RedisSocket } from '../support/redis-socket.js';
import { eccScenario, untilRedundant } from './ecc-scenario.js';
import { readAll, type Scenario } from './harness.js';

const WRITERS = 500;
const WRITES_AFTER_FLUSH = 2;

const valueOf = (key: string): string => noise(key, 2_000).toString('hex');

/** The acknowledged keys of the writes that ended before the flush was sent, and of those that began after its reply. */
interface Written {
  readonly before: string[];
  readonly after: string[];
}

async function expectFlushed(scenario: Scenario, nodeId: string, { before, after }: Written): Promise<void> {
  const client = scenario.client(nodeId);
  for (let first = 0; first < before.length; first += 1_000)
    expect((await readAll(scenario, client, before.slice(first, first + 1_000))).filter(Boolean)).toEqual([]);
  expect(await readAll(scenario, client, after)).toEqual(after.map(valueOf));
}

eccScenario(
  'a flush of an evicting cache keeps the writes behind it, also on the node that was down',
  async (scenario) => {
    await scenario.startAll({ compression: 'off', 'max-memory': '32mb', eviction: 'lru' });
    await untilRedundant(scenario);
    const open = (): Promise<RedisSocket> => RedisSocket.open(scenario.planOf('n1').redis);
    const [admin, ...sockets] = await Promise.all([open(), ...Array.from({ length: WRITERS }, open)]);
    const written: Written = { before: [], after: [] };
    let phase: 'before' | 'flushing' | 'after' = 'before';
    const write = async (socket: RedisSocket, writer: number): Promise<void> => {
      for (let i = 0, left = WRITES_AFTER_FLUSH; left > 0; i++) {
        const [key, began] = [`${writer}:${i}`, phase];
        const reply = await socket.ask('SET', key, valueOf(key));
        if (reply !== '+OK\r\n') expect(reply).toMatch(/^-(TRYAGAIN|CLUSTERDOWN|OOM)/);
        else if (phase === 'before') written.before.push(key);
        else if (began === 'after' && left-- > 0) written.after.push(key);
      }
    };
    const flush = async (): Promise<void> => {
      await scenario.until('keys are evicted', async () => /evicted_keys:[1-9]/.test(await admin.ask('INFO', 'stats')));
      await scenario.node('n5').kill();
      const count = written.before.length;
      await scenario.until('all writers have continued', () => written.before.length > count + 4 * WRITERS);
      phase = 'flushing';
      await scenario.until('the flush succeeds', async () => (await admin.ask('FLUSHALL')) === '+OK\r\n');
      phase = 'after';
    };
    await Promise.all([flush(), ...sockets.map(write)]).finally(() => {
      for (const socket of [admin, ...sockets]) socket.close();
    });
    await expectFlushed(scenario, 'n2', written);

    await scenario.start('n5');
    await untilRedundant(scenario);
    await Promise.all(['n1', 'n2'].map((id) => scenario.node(id).kill()));
    await expectFlushed(scenario, 'n5', written);
  },
);
