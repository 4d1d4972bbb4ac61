/**
 * Tests that this build reads every entry from the data directories of an earlier release, after a clean shutdown or a
 * crash.
 */
import { describe, expect, test } from 'vitest';
import { COLLECTIONS, dump, expectSame, fill, send, withReadableStream } from './contents.js';
import { isAtLeast, NEEDS_RELEASES, RELEASES, SUPPORTED_RELEASES } from './releases.js';
import { ECC_OF_THREE, RAFT_OF_THREE, withRelease } from './release-scenario.js';

describe.each(RELEASES)('of $release', NEEDS_RELEASES, (old) => {
  // The tests with all data types kill the nodes of later releases.
  const signals: NodeJS.Signals[] = isAtLeast(old, '0.3.0') ? ['SIGTERM'] : ['SIGTERM', 'SIGKILL'];
  test.each(signals)('three raft nodes that were stopped by %s', async (signal) => {
    await withRelease(old, RAFT_OF_THREE, async (scenario) => {
      await scenario.startAll({ 'snapshot-bytes': '1000000' });
      await fill(scenario);
      scenario.commandsOf = 'old release';
      const before = await dump(scenario);
      expect(before.entries.size).toBeGreaterThan(2_700);
      await Promise.all(
        scenario.founders.map(async (id) => {
          scenario.node(id).signal(signal);
          await scenario.node(id).exited;
        }),
      );

      for (const id of scenario.founders) scenario.choose(id, 'this build');
      await Promise.all(scenario.founders.map((id) => scenario.start(id)));
      await scenario.untilServing();
      expectSame(await dump(scenario), before);
    });
  });
});

// Earlier releases have no collections, and write no values to disk in ecc mode.
describe.each(RELEASES.filter((release) => isAtLeast(release, '0.3.0')))(
  'of $release, with all data types',
  NEEDS_RELEASES,
  (old) => {
    test.each([
      { name: 'ecc nodes after a stop', shape: ECC_OF_THREE, flags: {}, signal: 'SIGTERM' },
      {
        name: 'ecc nodes with journals after a kill',
        shape: ECC_OF_THREE,
        flags: { persist: 'always' },
        signal: 'SIGKILL',
      },
      {
        name: 'raft nodes after a kill',
        shape: RAFT_OF_THREE,
        flags: { 'snapshot-bytes': '1000000' },
        signal: 'SIGKILL',
      },
    ] as const)('three $name', async ({ shape, flags, signal }) => {
      await withRelease(old, shape, async (scenario) => {
        const reads = COLLECTIONS.map(([, read]) => read);
        await scenario.startAll(flags);
        await scenario.untilReady(...scenario.founders);
        await send(
          scenario,
          COLLECTIONS.map(([write]) => write),
        );
        await fill(scenario);
        scenario.commandsOf = 'old release';
        const [before, collections] = [await dump(scenario), await send(scenario, reads)];
        expect(before.entries.size).toBeGreaterThan(2_700);
        if (signal === 'SIGTERM') expect((await scenario.cli(['cluster', 'stop'])).exitCode).toBe(0);
        else for (const id of scenario.founders) scenario.node(id).signal(signal);
        await Promise.all(scenario.founders.map((id) => scenario.node(id).exited));

        for (const id of scenario.founders) scenario.choose(id, 'this build');
        await Promise.all(scenario.founders.map((id) => scenario.start(id, flags)));
        await scenario.untilReady(...scenario.founders);
        expectSame(await dump(scenario), withReadableStream(before));
        expect(await send(scenario, reads)).toEqual(collections);

        if (!SUPPORTED_RELEASES.includes(old)) return;
        // A rollback by way of a dump needs the earlier release to read what this build writes.
        const { stdout: input } = await scenario.cli(['kv', 'dump', 'key 1']);
        expect(input).toContain('endsAtMs');
        const { stdout: stream } = await scenario.cli(['kv', 'dump', 'stream']);
        scenario.commandsOf = 'old release';
        expect(await scenario.cli(['kv', 'load', '-'], { input: stream })).toMatchObject({ exitCode: 0 });
        expect(await send(scenario, reads)).toEqual(collections);
        expect(await scenario.cli(['kv', 'load', '-'], { input })).toMatchObject({ exitCode: 0 });
      });
    });
  },
);
