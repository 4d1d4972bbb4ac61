/**
 * Tests what Redis clients observe when a primary is killed with requests in flight. No write is lost or applied twice,
 * no read is stale, and no blocked command is interrupted.
 */
import { expect, test } from 'vitest';
import { asDcacheError } from '../../src/base/errors.js';
import { untilRedundant } from '../process/ecc-scene.js';
import { playScene, SCENE_TIMEOUT_MS, type Scene } from '../process/harness.js';
import { Load } from '../process/load/load.js';
import { RedisSocket } from '../support/redis-socket.js';
import { RedisCache } from './redis-cache.js';
import { SHAPES } from './redis-cluster.js';

const LANES_PER_CLIENT = 4;
const COUNTERS = 5;
const LISTS = 12;

/** Increments that go on until they are stopped, and what was said of them. */
class Counting {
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

/** A node whose death sets off the most: it leads, and in ecc mode its partitions as well. */
async function victimOf(scene: Scene, isEcc: boolean): Promise<string> {
  if (isEcc) await untilRedundant(scene);
  return scene.leader();
}

/** Has a client wait for each of so many lists that any node leads some. Resolves with what pushes to them, and expects all to be served. */
async function waitAt(scene: Scene, id: string): Promise<() => Promise<void>> {
  const open = (): Promise<RedisSocket> => RedisSocket.open(scene.planOf(id).redis);
  const [pusher, ...workers] = await Promise.all([open(), ...Array.from({ length: LISTS }, open)]);
  for (const [i, worker] of workers.entries()) worker.send(`BLPOP jobs${i} 0\r\n`);
  await scene.until('all wait', async () => (await pusher.ask('INFO', 'clients')).includes(`blocked_clients:${LISTS}`));
  return async () => {
    for (const [i, worker] of workers.entries()) {
      await scene.until('a job is pushed', async () => (await pusher.ask('RPUSH', `jobs${i}`, 'work')).startsWith(':'));
      expect(await worker.reply()).toMatch(/^\*2\r\n[^]*work\r\n$/);
      worker.close();
    }
    pusher.close();
  };
}

test.each(SHAPES)('in %s', { timeout: SCENE_TIMEOUT_MS }, async (_, shape) => {
  await playScene(async (scene) => {
    await scene.startAll();
    const victim = await victimOf(scene, shape.mode === 'ecc');
    // With its defaults a client sends a write again whose connection is lost: those of the victim must not.
    const once = { autoResendUnfulfilledCommands: false, retryStrategy: () => null };
    const survivors = scene.founders.filter((id) => id !== victim);
    const [first = expect.fail('somebody is left'), ...others] = [
      ...survivors.map((id) => new RedisCache(scene.planOf(id).redis)),
      new RedisCache(scene.planOf(victim).redis, once),
    ];
    const clients = [first, ...others];
    try {
      const serveWaiting = await waitAt(scene, survivors[0] ?? '');
      const load = new Load(first, ...others);
      const counting = new Counting(clients);
      await load.untilWritten(300);
      await scene.node(victim).kill();
      await load.untilWritten(300);
      const atLeast = counting.done + 100;
      await scene.until('increments go on', () => counting.done >= atLeast);
      await counting.stop();
      // The client of the library waits where a busy machine loses one more node for a moment.
      const reader = scene.client(...survivors);
      await load.settle(reader);
      await serveWaiting();

      const values = await Promise.all(Array.from({ length: COUNTERS }, (__, i) => reader.get(`counter ${i}`)));
      const total = values.reduce((sum, value) => sum + Number(value), 0);
      expect(total).toBeGreaterThanOrEqual(counting.done);
      expect(total).toBeLessThanOrEqual(counting.done + counting.unknown);
    } finally {
      for (const client of clients) client.close();
    }
  }, shape);
});
