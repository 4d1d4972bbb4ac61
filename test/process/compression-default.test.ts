/** Tests whether real clusters compress when no flag says so. */
import { expect } from 'vitest';
import { RedisSocket } from '../support/redis-socket.js';
import { eccScenario } from './ecc-scenario.js';
import { readAll, scenario, type Scenario } from './harness.js';

const KEYS = Array.from({ length: 1_500 }, (_, i) => `session:${i}`);
const valueOf = (key: string): string => JSON.stringify({ key, text: 'the same words in every value '.repeat(40) });

async function expectSetting(scenario: Scenario, value: 'on' | 'off', ids = scenario.founders): Promise<void> {
  for (const id of ids) {
    const socket = await RedisSocket.open(scenario.planOf(id).redis);
    await scenario.until(`compression is ${value} at ${id}`, async () =>
      (await socket.ask('CONFIG', 'GET', 'compression')).endsWith(`\r\n${value}\r\n`),
    );
    socket.close();
  }
}

scenario('a new cluster compresses without flags, and a reset returns to that', async (scenario) => {
  await scenario.startAll();
  const client = scenario.client();
  await client.mset(KEYS.map((key) => [key, valueOf(key)]));
  await scenario.until('values are compressed', async () =>
    (await scenario.cli(['cluster', 'status'])).stdout.includes('of values were stored as'),
  );
  expect(await readAll(scenario, client, KEYS)).toEqual(KEYS.map(valueOf));

  const config = async (argument: string): Promise<unknown> =>
    JSON.parse((await scenario.cli(['cluster', 'config', 'compression', argument, '--json'])).stdout);
  expect(await config('off')).toMatchObject({ settings: [{ source: 'cluster', values: { n1: 'off' } }] });
  expect(await config('--reset')).toMatchObject({ settings: [{ source: 'node', values: { n1: 'on' } }] });
});

eccScenario(
  'one node with --persist off keeps compression off on all nodes, until it runs without that flag',
  async (scenario) => {
    await scenario.plan(...scenario.founders);
    await Promise.all([scenario.start('n1'), scenario.start('n2'), scenario.start('n3', { persist: 'off' })]);
    await scenario.untilServing();
    await expectSetting(scenario, 'off');
    await scenario.node('n3').kill();
    await expectSetting(scenario, 'off', ['n1', 'n2']);
    await scenario.start('n3');
    await expectSetting(scenario, 'on');
  },
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
);
