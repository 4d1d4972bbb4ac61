/**
 * Tests what Redis clients observe when a primary is killed with requests in flight. No write is lost or applied twice,
 * no read is stale, and no blocked command is interrupted.
 */
import { expect, test } from 'vitest';
import { asDcacheError } from '../../src/base/errors.js';
import { untilRedundant } from '../process/ecc-scenario.js';
import { runScenario, SCENARIO_TIMEOUT_MS, type Scenario } from '../process/harness.js';
import { Load } from '../process/load/load.js';
import { RedisSocket } from '../support/redis-socket.js';
import { RedisCache } from './redis-cache.js';
import { SHAPES } from './redis-cluster.js';

const LANES_PER_CLIENT = 4;
const COUNTERS = 5;
const LISTS = 12;

/** Increments a key until it is stopped, and counts the outcomes. */
class IncrementLoad {
  done = 0;
  unknown = 0;
  private stopped = false;
  private readonly lanes: Promise<void>[];

  constructor(clients: readonly RedisCache[]) {
    this.lanes = clients.flatMap((client) => Array.from({ length: LANES_PER_CLIENT }, (_, i) => this.count(client, i)));
  }

  async stop(): Promise<void> {
    this.stopped = true;
    await Promise.all(this.lanes);
  }

  private async count(client: RedisCache, lane: number): Promise<void> {
    for (let i = lane; !this.stopped; i++) {
      try {
        await client.increment(`counter ${i % COUNTERS}`);
        this.done++;
      } catch (error) {
        const { code, outcome } = asDcacheError(error);
        if (outcome === 'unknown') this.unknown++;
        if (code === 'UNREACHABLE') return;
      }
    }
  }
}

/** Returns the node whose failure triggers the most work: the Raft leader, which in ecc mode also leads partitions. */
async function victimOf(scenario: Scenario, isEcc: boolean): Promise<string> {
  if (isEcc) await untilRedundant(scenario);
  return scenario.leader();
}

/**
 * Blocks a client on each of enough lists that every node leads some. Resolves with a function that pushes to them and
 * expects all clients to be served.
 */
async function waitAt(scenario: Scenario, id: string): Promise<() => Promise<void>> {
  const open = (): Promise<RedisSocket> => RedisSocket.open(scenario.planOf(id).redis);
  const [pusher, ...workers] = await Promise.all([open(), ...Array.from({ length: LISTS }, open)]);
  for (const [i, worker] of workers.entries()) worker.send(`BLPOP jobs${i} 0\r\n`);
  await scenario.until('all wait', async () =>
    (await pusher.ask('INFO', 'clients')).includes(`blocked_clients:${LISTS}`),
  );
  return async () => {
    for (const [i, worker] of workers.entries()) {
      await scenario.until('a job is pushed', async () =>
        (await pusher.ask('RPUSH', `jobs${i}`, 'work')).startsWith(':'),
      );
      expect(await worker.reply()).toMatch(/^\*2\r\n[^]*work\r\n$/);
      worker.close();
    }
    pusher.close();
  };
}

test.each(SHAPES)('in %s', { timeout: SCENARIO_TIMEOUT_MS }, async (_, shape) => {
  await runScenario(async (scenario) => {
    await scenario.startAll();
    const victim = await victimOf(scenario, shape.mode === 'ecc');
    // By default a client resends a write after a lost connection, which the victim's clients must not do.
    const noRetries = { autoResendUnfulfilledCommands: false, retryStrategy: () => null };
    const survivors = scenario.founders.filter((id) => id !== victim);
    const [first = expect.fail('a node is left'), ...others] = [
      ...survivors.map((id) => new RedisCache(scenario.planOf(id).redis)),
      new RedisCache(scenario.planOf(victim).redis, noRetries),
    ];
    const clients = [first, ...others];
    try {
      const serveWaiting = await waitAt(scenario, survivors[0] ?? '');
      const load = new Load(first, ...others);
      const increments = new IncrementLoad(clients);
      await load.untilWritten(300);
      await scenario.node(victim).kill();
      await load.untilWritten(300);
      const atLeast = increments.done + 100;
      await scenario.until('increments continue', () => increments.done >= atLeast);
      await increments.stop();
      // The library's client waits if a busy machine briefly loses another node.
      const reader = scenario.client(...survivors);
      await load.settle(reader);
      await serveWaiting();

      const values = await Promise.all(Array.from({ length: COUNTERS }, (__, i) => reader.get(`counter ${i}`)));
      const total = values.reduce((sum, value) => sum + Number(value), 0);
      expect(total).toBeGreaterThanOrEqual(increments.done);
      expect(total).toBeLessThanOrEqual(increments.done + increments.unknown);
    } finally {
      for (const client of clients) client.close();
    }
  }, shape);
});
