/** Tests the guarantees of a graceful shutdown (SIGTERM) in ecc mode. */
import { expect } from 'vitest';
import { retryTransient } from '../support/retry-transient.js';
import { eccScenario, untilRedundant } from './ecc-scenario.js';
import { Load } from './load/load.js';

eccScenario('a node stopped under load drains, exits with 0, and no write is lost or unknown', async (scenario) => {
  await scenario.startAll();
  await untilRedundant(scenario);
  const load = new Load(scenario.client());
  await load.untilWritten(1_000);
  const leader = await scenario.leader();
  const follower = scenario.founders.find((id) => id !== leader) ?? '';

  for (const id of [follower, leader]) {
    const node = scenario.node(id);
    node.signal('SIGTERM');
    expect(await node.exited, node.tail).toEqual({ exitCode: 0, signal: null });
    await load.untilWritten(500);
  }
  const others = scenario.founders.filter((id) => id !== leader && id !== follower);
  await load.settle(scenario.client(...others));
  expect(load.failures).toEqual([]);
});

eccScenario(
  'a node that is removed under load hands over first: nothing fails, and nothing is missing',
  async (scenario) => {
    await scenario.startAll();
    await untilRedundant(scenario);
    const leader = await scenario.leader();
    const victim = scenario.founders.find((id) => id !== leader) ?? '';
    const others = scenario.founders.filter((id) => id !== victim);
    const load = new Load(scenario.client(...others));
    await load.untilWritten(500);

    const { exitCode, stdout } = await scenario.cli(['cluster', 'remove', victim]);
    expect([exitCode, stdout]).toEqual([0, expect.stringContaining('its shards have moved to other nodes:')]);
    // About a quarter of all, depending on what rebalancing has moved.
    expect(stdout).toMatch(/handing over the [1-9]\d? partitions for which it is primary/);
    await load.untilWritten(200);
    await untilRedundant(scenario, leader);
    await scenario.node(victim).kill();
    await load.settle(scenario.client(...others));
    expect(load.failures).toEqual([]);
  },
  { mode: 'ecc', nodes: 4, code: { k: 2, m: 1 } },
);

eccScenario(
  'each node that is stopped as soon as the previous one serves again waits until that is in sync, so no value is lost',
  async (scenario) => {
    // The rate is so low that the others would be stopped long before it finishes.
    await scenario.startAll({ 'recovery-rate': '2mb', compression: 'off' });
    await untilRedundant(scenario);
    const client = scenario.client();
    const keys = Array.from({ length: 400 }, (_, i) => `value:${i}`);
    const valueOf = (key: string): string => key.padEnd(60_000, '.');
    for (const key of keys) await retryTransient(() => client.set(key, valueOf(key)));

    for (const id of ['n3', 'n2']) {
      scenario.node(id).signal('SIGTERM');
      expect((await scenario.node(id).exited).exitCode).toBe(0);
      await scenario.start(id);
    }
    for (const key of keys) expect(await client.get(key), key).toBe(valueOf(key));
  },
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
);
