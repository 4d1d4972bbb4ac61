/**
 * Tests the availability and data of a cluster in ecc mode when nodes are killed with -9, and what it takes for them to
 * rejoin.
 */
import { expect } from 'vitest';
import { eccScenario, primaryOf, setAll, untilRedundant } from './ecc-scenario.js';
import { readAll, type Scenario } from './harness.js';
import { Contention } from './load/contention.js';
import { Load } from './load/load.js';

async function sentence(scenario: Scenario): Promise<string> {
  const { stdout } = await scenario.cli(['cluster', 'status']);
  return stdout;
}

/** A busy machine may keep a node from answering in time for one status. */
function untilReported(scenario: Scenario, text: string): Promise<unknown> {
  return scenario.until(`the status reports "${text}"`, async () => (await sentence(scenario)).includes(text));
}

eccScenario('any two nodes may be killed, come back empty, and then any other two', async (scenario) => {
  await scenario.startAll();
  await untilRedundant(scenario);
  const keys = Array.from({ length: 1_500 }, (_, i) => `kept ${i}`);
  const value = (key: string): string => `${key} ${'x'.repeat(key.length * 60)}`;
  await setAll(
    scenario,
    scenario.client(),
    keys.map((key) => [key, value(key)] as const),
  );
  const expectAllFrom = async (...ids: string[]): Promise<void> => {
    for (const id of ids) expect(await readAll(scenario, scenario.client(id), keys)).toEqual(keys.map(value));
  };
  const load = new Load(scenario.client(), scenario.client('n3'));
  await load.untilWritten(500);

  await Promise.all(['n1', 'n2'].map((id) => scenario.node(id).kill()));
  await expectAllFrom('n3', 'n4', 'n5');
  await load.untilWritten(500);
  await untilReported(scenario, 'no further node may fail');

  await Promise.all(['n1', 'n2'].map((id) => scenario.start(id)));
  await untilRedundant(scenario, 'n3');
  await untilReported(scenario, 'RS(3,2): serving; 2 more nodes may fail');
  await load.untilWritten(500);

  await Promise.all(['n3', 'n5'].map((id) => scenario.node(id).kill()));
  await load.untilWritten(500);
  await load.settle(scenario.client('n1', 'n2', 'n4'));
  await expectAllFrom('n1');
});

eccScenario(
  'when a node dies that leads Raft and partitions, one order explains what all clients saw',
  async (scenario) => {
    await scenario.startAll();
    const report = await untilRedundant(scenario);
    const leader = await scenario.leader();
    const others = scenario.founders.filter((id) => id !== leader);
    expect(Array.from({ length: 200 }, (_, i) => primaryOf(report, `key ${i}`))).toContain(leader);
    const load = new Load(scenario.client());
    const contention = new Contention(
      7,
      scenario.client(),
      scenario.client(...others),
      scenario.client(leader, ...others),
    );
    await load.untilWritten(500);

    await scenario.node(leader).kill();
    await load.untilWritten(500);
    expect(others).toContain(await scenario.leader(...others));

    await scenario.start(leader);
    await untilRedundant(scenario, others[0]);
    await load.untilWritten(500);
    await contention.settle(501);
    await load.settle(scenario.client());
  },
);
