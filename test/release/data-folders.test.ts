/**
 * Tests that this build reads every entry from the data directories of an earlier release, after a clean shutdown or a
 * crash.
 */
import { describe, expect, test } from 'vitest';
import { COLLECTIONS, dump, expectSame, fill, send } from './contents.js';
import { isAtLeast, RELEASES } from './releases.js';
import { ECC_OF_THREE, RAFT_OF_THREE, withRelease } from './release-scene.js';

describe.each(RELEASES)('of $release', (old) => {
  test.each(['SIGTERM', 'SIGKILL'] as const)('three raft nodes that ended by %s', async (signal) => {
    await withRelease(old, RAFT_OF_THREE, async (scene) => {
      await scene.startAll({ 'snapshot-bytes': '1000000' });
      await fill(scene);
      scene.commandsOf = 'old release';
      const then = await dump(scene);
      expect(then.entries.size).toBeGreaterThan(2_700);
      await Promise.all(
        scene.founders.map(async (id) => {
          scene.node(id).signal(signal);
          await scene.node(id).ended;
        }),
      );

      scene.commandsOf = 'this build';
      for (const id of scene.founders) scene.choose(id, 'this build');
      await Promise.all(scene.founders.map((id) => scene.start(id)));
      await scene.untilServing();
      expectSame(await dump(scene), then);
    });
  });
});

// Earlier releases have no collections, and write no values to disk in ecc mode.
describe.each(RELEASES.filter((release) => isAtLeast(release, '0.3.0')))('of $release, with all data types', (old) => {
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
    await withRelease(old, shape, async (scene) => {
      const reads = COLLECTIONS.map(([, read]) => read);
      await scene.startAll(flags);
      await scene.untilReady(...scene.founders);
      await send(
        scene,
        COLLECTIONS.map(([write]) => write),
      );
      await fill(scene);
      scene.commandsOf = 'old release';
      const [then, collections] = [await dump(scene), await send(scene, reads)];
      if (signal === 'SIGTERM') expect((await scene.cli(['cluster', 'stop'])).exitCode).toBe(0);
      else for (const id of scene.founders) scene.node(id).signal(signal);
      await Promise.all(scene.founders.map((id) => scene.node(id).ended));

      scene.commandsOf = 'this build';
      for (const id of scene.founders) scene.choose(id, 'this build');
      await Promise.all(scene.founders.map((id) => scene.start(id, flags)));
      await scene.untilReady(...scene.founders);
      // This build adds a readable form to the fields that release 0.3.0 wrote for a stream.
      const streamJson: unknown = expect.objectContaining({ entries: [{ id: '1-1', fields: ['a', 'b'] }] });
      const entries = new Map(then.entries).set('stream', { streamJson, ...then.entries.get('stream') });
      expectSame(await dump(scene), { ...then, entries });
      expect(await send(scene, reads)).toEqual(collections);

      // A rollback by way of a dump needs the earlier release to read what this build writes.
      const { stdout: input } = await scene.cli(['kv', 'dump', 'key 1']);
      expect(input).toContain('endsAtMs');
      const { stdout: stream } = await scene.cli(['kv', 'dump', 'stream']);
      scene.commandsOf = 'old release';
      expect(await scene.cli(['kv', 'load', '-'], { input: stream })).toMatchObject({ exitCode: 0 });
      expect(await send(scene, reads)).toEqual(collections);
      expect(await scene.cli(['kv', 'load', '-'], { input })).toMatchObject({ exitCode: 0 });
    });
  });
});
