/** Tests that no data is lost when the nodes of one zone fail together. */
import { expect } from 'vitest';
import { eccScenario, positionsByNode, setAll, untilRedundant } from './ecc-scenario.js';

const KEYS = Array.from({ length: 300 }, (_, i) => `fruit:${i}`);
const ZONES = { n1: 'rack-1', n2: 'rack-1', n3: 'rack-2', n4: 'rack-2', n5: 'rack-3', n6: 'rack-3' } as const;

eccScenario(
  'a whole zone may be lost, though it has more nodes than may fail otherwise',
  async (scenario) => {
    await scenario.plan(...scenario.founders);
    await Promise.all(Object.entries(ZONES).map(([id, zone]) => scenario.start(id, { zone })));
    await scenario.untilServing();
    await scenario.until('the cluster tolerates one zone failure', async () => {
      const { stdout } = await scenario.cli(['cluster', 'status', '--json']);
      return (JSON.parse(stdout) as { readonly zonesMayFail?: number }).zonesMayFail === 1;
    });
    const report = await untilRedundant(scenario);
    const share = (report.map?.groups.length ?? 0) / 2;
    expect([...positionsByNode(report).values()]).toEqual(Object.keys(ZONES).map(() => share));
    expect((await scenario.cli(['cluster', 'status'])).stdout).toContain('1 more node may fail, or 1 whole zone');

    const client = scenario.client();
    const entries = KEYS.map((key) => [key, `${key} is there`] as const);
    await setAll(scenario, client, entries);
    await Promise.all([scenario.node('n3').kill(), scenario.node('n4').kill()]);
    const read = await scenario.until('all keys are readable without rack-2', () =>
      client.mget(KEYS).catch(() => undefined),
    );
    expect(read).toEqual(entries.map(([, value]) => value));
    await setAll(scenario, client, entries);
  },
  { mode: 'ecc', nodes: 6, code: { k: 2, m: 1 } },
);
