/** Tests that a cluster of an earlier release can be reshaped after an upgrade. */
import { describe, expect, test } from 'vitest';
import { COLLECTIONS, dump, expectSame, fill, send } from './contents.js';
import { ECC_OF_THREE, withRelease } from './release-scenario.js';
import { isAtLeast, NEEDS_RELEASES, RELEASES } from './releases.js';

describe.each(RELEASES.filter((old) => isAtLeast(old, '0.4.0')))('of $release', NEEDS_RELEASES, (old) => {
  test('three nodes with RS(2,1) grow to five with RS(3,2), and then survive two founders', async () => {
    await withRelease(old, ECC_OF_THREE, async (scenario) => {
      const run = async (...args: string[]): Promise<void> => {
        const { exitCode, stdout, stderr } = await scenario.cli(args);
        expect(exitCode, `${stdout}${stderr}`).toBe(0);
      };
      const reads = COLLECTIONS.map(([, read]) => read);
      await scenario.startAll();
      await scenario.untilReady(...scenario.founders);
      await send(
        scenario,
        COLLECTIONS.map(([write]) => write),
      );
      await fill(scenario);
      await scenario.upgradeAfterStop();
      const [before, collections] = [await dump(scenario), await send(scenario, reads)];
      for (const id of ['n4', 'n5']) await run('cluster', 'add', id);
      await scenario.plan('n4', 'n5');
      for (const id of ['n4', 'n5']) scenario.choose(id, 'this build');
      await Promise.all([scenario.start('n4'), scenario.start('n5')]);
      await scenario.untilServing();
      await run('cluster', 'reshape', '--k', '3', '--m', '2', '--yes');

      // The founders keep their flags.
      await scenario.replace('n3', 'this build');
      await scenario.untilFullyRedundant();
      await Promise.all([scenario.node('n2').kill(), scenario.node('n3').kill()]);
      await scenario.untilServing('n1', 'n4', 'n5');
      expectSame(await dump(scenario), before);
      expect(await send(scenario, reads)).toEqual(collections);
    });
  });
});
