/**
 * Tests that nodes added to a cluster in ecc mode receive their share of it, and that removed nodes hand theirs over.
 */
import { expect } from 'vitest';
import { eccScenario, positionsByNode, setAll, untilRedundant } from './ecc-scenario.js';

const KEYS = Array.from({ length: 300 }, (_, i) => `fruit:${i}`);

eccScenario(
  'an added node takes over positions while the others serve, and any node may fail afterwards',
  async (scenario) => {
    await scenario.startAll();
    const client = scenario.client(...scenario.founders);
    await setAll(
      scenario,
      client,
      KEYS.map((key) => [key, `${key} before`]),
    );

    await scenario.plan('n4');
    expect(await scenario.cli(['cluster', 'add', 'n4'])).toMatchObject({ exitCode: 0 });
    await scenario.start('n4');
    await scenario.until('n4 has its share', async () => {
      await client.mset(KEYS.slice(0, 10).map((key) => [key, `${key} meanwhile`]));
      const report = await scenario.status('n1');
      return report !== undefined && positionsByNode(report).get('n4') === 9;
    });
    expect([...positionsByNode(await untilRedundant(scenario)).values()]).toEqual([9, 9, 9, 9]);

    await setAll(
      scenario,
      client,
      KEYS.slice(0, 10).map((key) => [key, `${key} after`]),
    );
    await scenario.node('n2').kill();
    const read = await scenario.until('all keys are readable without n2', () =>
      client.mget(KEYS).catch(() => undefined),
    );
    expect(read).toEqual(KEYS.map((key, i) => `${key} ${i < 10 ? 'after' : 'before'}`));
  },
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
);

eccScenario(
  'a node is removed even if no other node can be asked, and that is reported as done',
  async (scenario) => {
    await scenario.startAll();
    await untilRedundant(scenario);
    const { client } = scenario.planOf('n4');
    const { exitCode, stdout, stderr } = await scenario.cli(['cluster', 'remove', 'n4', '--endpoints', client]);
    expect([exitCode, stdout], stderr).toEqual([0, expect.stringContaining('n4 is no longer a member')]);
    expect(stdout).toContain('its shards have moved to other nodes: redundancy is intact');
    const report = await untilRedundant(scenario);
    expect(report.nodes.map(({ nodeId }) => nodeId)).toEqual(['n1', 'n2', 'n3']);
    expect([...positionsByNode(report).keys()].sort()).toEqual(['n1', 'n2', 'n3']);
  },
  { mode: 'ecc', nodes: 4, code: { k: 2, m: 1 } },
);
