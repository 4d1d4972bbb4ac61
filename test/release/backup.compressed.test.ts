/** Tests that `dcache backup` of the last release reads the compressed values of this build's nodes. */
import { Redis } from 'ioredis';
import { describe, expect, onTestFinished, test } from 'vitest';
import { contentsOf, fillWithAllTypes } from '../process/backup-contents.js';
import { fillCompressedForms, trainDictionary } from '../process/compressed-data.js';
import { ECC_OF_THREE, RAFT_OF_THREE, withRelease } from './release-scenario.js';
import { NEEDS_RELEASES, SUPPORTED_RELEASES } from './releases.js';

describe.each(SUPPORTED_RELEASES)('the command of $release', NEEDS_RELEASES, (old) => {
  test.each([RAFT_OF_THREE, ECC_OF_THREE])('backs up three $mode nodes, also while one is down', (shape) =>
    withRelease(old, shape, async (scenario) => {
      for (const id of scenario.founders) scenario.choose(id, 'this build');
      await scenario.startAll();
      await scenario.untilReady(...scenario.founders);
      const redis = new Redis(scenario.planOf('n1').redis);
      onTestFinished(() => redis.disconnect());
      await trainDictionary(scenario);
      await fillCompressedForms(scenario, redis);
      await fillWithAllTypes(redis);
      const contents = await contentsOf(redis);
      const run = async (...args: string[]): Promise<void> => {
        const { exitCode, stderr } = await scenario.cli([...args, '--endpoints', scenario.planOf('n1').client]);
        expect(exitCode, stderr).toBe(0);
      };

      scenario.commandsOf = 'old release';
      await run('backup', 'healthy.rdb', '--allow', 'metadata');
      await scenario.node('n3').kill();
      await run('backup', 'degraded.rdb', '--allow', 'metadata');
      scenario.commandsOf = 'this build';
      for (const file of ['healthy.rdb', 'degraded.rdb']) {
        await redis.flushall();
        await redis.call('FUNCTION', 'FLUSH');
        await run('restore', file);
        expect(await contentsOf(redis)).toEqual(contents);
      }
    }),
  );
});
