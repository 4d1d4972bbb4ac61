/** Tests the guarantees of a graceful shutdown (SIGTERM) in ecc mode. */
import { expect } from 'vitest';
import { retryTransient } from '../support/retry-transient.js';
import { eccScene, untilRedundant } from './ecc-scene.js';
import { Load } from './load/load.js';

eccScene('a node stopped under load drains, exits with 0, and no write is lost or unknown', async (scene) => {
  await scene.startAll();
  await untilRedundant(scene);
  const load = new Load(scene.client());
  await load.untilWritten(1_000);
  const leader = await scene.leader();
  const follower = scene.founders.find((id) => id !== leader) ?? '';

  for (const id of [follower, leader]) {
    const node = scene.node(id);
    node.signal('SIGTERM');
    expect(await node.ended, node.tail).toEqual({ exitCode: 0, signal: null });
    await load.untilWritten(500);
  }
  const others = scene.founders.filter((id) => id !== leader && id !== follower);
  await load.settle(scene.client(...others));
  expect(load.failures).toEqual([]);
});

eccScene(
  'a node that is removed under load hands over first: nothing fails, and nothing is missing',
  async (scene) => {
    await scene.startAll();
    await untilRedundant(scene);
    const leader = await scene.leader();
    const taken = scene.founders.find((id) => id !== leader) ?? '';
    const others = scene.founders.filter((id) => id !== taken);
    const load = new Load(scene.client(...others));
    await load.untilWritten(500);

    const { exitCode, stdout } = await scene.cli(['cluster', 'remove', taken]);
    expect([exitCode, stdout]).toEqual([0, expect.stringContaining('its shards have moved to other nodes:')]);
    // About a quarter of all, depending on what rebalancing has moved.
    expect(stdout).toMatch(/handing over the [1-9]\d? partitions for which it is primary/);
    await load.untilWritten(200);
    await untilRedundant(scene, leader);
    await scene.node(taken).kill();
    await load.settle(scene.client(...others));
    expect(load.failures).toEqual([]);
  },
  { mode: 'ecc', nodes: 4, code: { k: 2, m: 1 } },
);

eccScene(
  'each node that is stopped as soon as the previous one serves again waits until that is in sync, so no value is lost',
  async (scene) => {
    // The rate is so low that the others would be stopped long before it finishes.
    await scene.startAll({ 'recovery-rate': '2mb' });
    await untilRedundant(scene);
    const client = scene.client();
    const keys = Array.from({ length: 400 }, (_, i) => `value:${i}`);
    const valueOf = (key: string): string => key.padEnd(60_000, '.');
    for (const key of keys) await retryTransient(() => client.set(key, valueOf(key)));

    for (const id of ['n3', 'n2']) {
      scene.node(id).signal('SIGTERM');
      expect((await scene.node(id).ended).exitCode).toBe(0);
      await scene.start(id);
    }
    for (const key of keys) expect(await client.get(key), key).toBe(valueOf(key));
  },
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
);
