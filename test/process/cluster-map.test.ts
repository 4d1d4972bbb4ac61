/** Tests `cluster map` on a cluster in ecc mode. */
import { expect } from 'vitest';
import { eccScenario, untilRedundant } from './ecc-scenario.js';

eccScenario(
  'cluster map shows groups, positions, epochs and primaries, for people and for programs',
  async (scenario) => {
    await scenario.startAll();
    await untilRedundant(scenario);

    const { exitCode, stdout } = await scenario.cli(['cluster', 'map']);
    expect(exitCode).toBe(0);
    expect(stdout).toMatch(/RS\(3,2\): 20 groups, 60 partitions\W+map index \d+/);
    expect(stdout).toMatch(/^ *group +epoch +data 0 +data 1 +data 2 +parity +parity *$/m);
    expect(stdout.split('\n').filter((line) => /^ *\d+ +\d+( +n\d){5}/.test(line))).toHaveLength(20);

    interface MapJson {
      readonly groups: readonly {
        readonly epoch: number;
        readonly positions: readonly { readonly holder: string }[];
      }[];
    }
    // On a busy machine it may change between two polls.
    const json = await scenario.until("the JSON output matches the library's map", async () => {
      const reported = JSON.parse((await scenario.cli(['cluster', 'map', '--json'])).stdout) as MapJson;
      const groups = (await untilRedundant(scenario)).map?.groups ?? [];
      return groups.every(({ epoch }, i) => reported.groups[i]?.epoch === epoch) && reported;
    });
    expect(json).toMatchObject({ mode: 'ecc', k: 3, m: 2, groups: { length: 20 } });
    for (const { epoch } of json.groups) expect(epoch).toBeGreaterThanOrEqual(1);
    const holders = json.groups.map(({ positions }) => positions.map(({ holder }) => holder).join(' '));
    expect(holders[0]).toBe('n1 n2 n3 n4 n5');
    expect(holders[4]).toBe('n5 n1 n2 n3 n4');
  },
);
