/** Tests how a cluster of the last release without a default journal gets one. */
import { expect, test } from 'vitest';
import { setAll } from '../process/ecc-scenario.js';
import { readAll } from '../process/harness.js';
import { ECC_OF_THREE, withRelease } from './release-scenario.js';
import { needsReleases, RELEASES } from './releases.js';

const OLD = RELEASES.filter(({ release }) => release === '0.11.0');
const KEYS = Array.from({ length: 300 }, (_, i) => `key:${i}`);

test.each(OLD)(
  'a cluster of $release gets its journal once all disks have room',
  { ...needsReleases(OLD), timeout: 300_000 },
  (old) =>
    withRelease(old, ECC_OF_THREE, async (scenario) => {
      const persistence = async (): Promise<string> => (await scenario.cli(['cluster', 'persist'])).stdout;
      // No disk has room for the journal of such a node.
      await scenario.startAll({ 'max-memory': '10000gb' });
      await scenario.untilFullyRedundant();
      await setAll(
        scenario,
        scenario.client(),
        KEYS.map((key) => [key, key]),
      );
      for (const id of scenario.founders) {
        await scenario.replace(id, 'this build');
        await scenario.untilReady(id);
      }
      const lack = /has no journal yet.*the disk of n1, n2, n3 has .* free, and needs/s;
      await scenario.until('the status names the lack', async () =>
        lack.test((await scenario.cli(['cluster', 'status'])).stdout),
      );
      expect((await scenario.cli(['doctor', '--endpoints', scenario.planOf('n1').client])).stdout).toContain(
        'has no journal yet',
      );
      expect(await persistence()).toMatch(/^stop:/);

      expect((await scenario.cli(['cluster', 'config', 'maxmemory', '100mb'])).exitCode).toBe(0);
      await scenario.until('the journals have all values', async () => /^everysec:[^\n]*\n$/.test(await persistence()));
      await scenario.killAll();
      await scenario.startAllUpgraded();
      expect(await readAll(scenario, scenario.client(), KEYS)).toEqual(KEYS);
      expect(await persistence()).toMatch(/^everysec:/);
    }),
);
