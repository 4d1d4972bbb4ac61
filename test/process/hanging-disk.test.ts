/** Tests a disk that stops responding without an error. */
import { expect, test } from 'vitest';
import { HangingDisks } from '../support/hanging-disk.js';
import { NEEDS_LINUX } from '../support/requirements.js';
import { agreedMaster, masterAt } from '../support/sentinel-queries.js';
import { setAll, untilRedundant } from './ecc-scenario.js';
import { runScenario, readAll, type Scenario, SCENARIO_TIMEOUT_MS } from './harness.js';

const KEYS = Array.from({ length: 100 }, (_, i) => `key:${i}`);

async function isReady(scenario: Scenario, id: string): Promise<boolean> {
  return (await fetch(`http://${scenario.planOf(id).http}/readyz`)).ok;
}

// Preloading a library needs Linux.
test.each([
  { mode: 'ecc', flags: { persist: 'always' } },
  { mode: 'ecc', flags: {} },
  { mode: 'raft', flags: {} },
] as const)(
  'in $mode mode with $flags a leader whose disk hangs steps down with the reason, the others serve, and it rejoins when the disk recovers',
  { ...NEEDS_LINUX, timeout: SCENARIO_TIMEOUT_MS },
  ({ mode, flags }) =>
    runScenario(
      async (scenario) => {
        const disks = new HangingDisks(scenario.folder);
        scenario.environmentOf = (id) => disks.environmentOf(id);
        await scenario.startAll(flags);
        if (mode === 'ecc') await untilRedundant(scenario);
        const faulty = await scenario.leader();
        const healthy = scenario.founders.filter((id) => id !== faulty);
        const client = scenario.client(...healthy);
        disks.hang(faulty);
        await setAll(
          scenario,
          client,
          KEYS.map((key) => [key, 'written meanwhile']),
        );
        await scenario.node(faulty).waitForOutput(`the disk of ${faulty} hangs`);
        expect(await isReady(scenario, faulty)).toBe(false);
        for (const id of healthy) await scenario.until(`${id} is ready`, () => isReady(scenario, id));
        await agreedMaster(scenario, healthy);
        await scenario.until(
          `${faulty} no longer reports itself as leader`,
          async () => (await masterAt(scenario, faulty, 'mymaster')) !== faulty,
        );

        disks.recover(faulty);
        await scenario.until(`${faulty} is ready again`, () => isReady(scenario, faulty));
        expect(new Set(await readAll(scenario, scenario.client(faulty), KEYS))).toEqual(new Set(['written meanwhile']));
      },
      { mode, nodes: 3 },
    ),
);
