/** Tests that this build reads the values that earlier releases compressed with LZ4, and converts them to Zstandard. */
import { describe, expect, test } from 'vitest';
import { fillCompressed, untilConverted } from './contents.js';
import { ECC_OF_THREE, RAFT_OF_THREE, withRelease } from './release-scenario.js';
import { isAtLeast, NEEDS_RELEASES, RELEASES } from './releases.js';

const WITH_LZ4 = RELEASES.filter((release) => isAtLeast(release, '0.2.0') && !isAtLeast(release, '0.5.0'));

describe.each(WITH_LZ4)('of $release, with LZ4 values', NEEDS_RELEASES, (old) => {
  // Release 0.2.0 writes no values to disk in ecc mode.
  const shapes = isAtLeast(old, '0.3.0') ? [RAFT_OF_THREE, ECC_OF_THREE] : [RAFT_OF_THREE];
  test.each(shapes)('three $mode nodes read and convert them', (shape) =>
    withRelease(old, shape, async (scenario) => {
      await scenario.startAll({ compression: 'on', 'snapshot-bytes': '1000000' });
      await scenario.untilReady(...scenario.founders);
      const expectIntact = await fillCompressed(scenario);
      if (shape.mode === 'raft') await scenario.killAll();
      else expect((await scenario.cli(['cluster', 'stop'])).exitCode).toBe(0);
      await Promise.all(scenario.founders.map((id) => scenario.node(id).exited));

      await scenario.startAllUpgraded();
      await expectIntact();
      await untilConverted(scenario);
      await expectIntact();
    }),
  );
});
