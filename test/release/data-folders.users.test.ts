/** Tests that users can be added to the data directories of an earlier release, and survive a restart. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { RAFT_OF_THREE, withRelease } from './release-scenario.js';
import { NEEDS_RELEASES, RELEASES } from './releases.js';

describe.each(RELEASES)('of $release', NEEDS_RELEASES, (old) => {
  test('three raft nodes accept users, and keep them in their snapshots', async () => {
    await withRelease(old, RAFT_OF_THREE, async (scenario) => {
      const stopAll = async (): Promise<void> => {
        for (const id of scenario.founders) scenario.node(id).signal('SIGTERM');
        await Promise.all(scenario.founders.map((id) => scenario.node(id).exited));
      };
      const flags = { 'snapshot-bytes': '100000', 'cluster-secret-file': 'secret' };
      const startAll = async (): Promise<void> => {
        await Promise.all(scenario.founders.map((id) => scenario.start(id, flags)));
        await scenario.untilServing();
      };
      await scenario.startAll({ 'snapshot-bytes': '100000' });
      await scenario.client().set('key', 'value');
      await stopAll();

      writeFileSync(join(scenario.folder, 'secret'), randomBytes(32).toString('hex'));
      for (const id of scenario.founders) scenario.choose(id, 'this build');
      await startAll();
      await scenario.until('the cluster supports users', async () => {
        return (await scenario.cli(['user', 'set', 'default', '--role', 'admin', '--no-password'])).exitCode === 0;
      });
      const users = await scenario.cli(['user', 'list', '--json']);
      expect(JSON.parse(users.stdout)).toMatchObject({ users: [{ name: 'default', role: 'admin' }] });
      await scenario.client().mset(Array.from({ length: 5_000 }, (_, i) => [`key ${i}`, 'x'.repeat(100)]));
      // The first snapshot covers the command that created the user.
      await scenario.until('every node has taken or received a snapshot', () =>
        scenario.founders.every((id) => /snapshot taken|restored from a snapshot/.test(scenario.node(id).stderr)),
      );
      await stopAll();

      await startAll();
      for (const id of scenario.founders) await scenario.node(id).waitForOutput('state restored from a snapshot');
      expect(await scenario.cli(['user', 'list', '--json'])).toEqual(users);
      expect(await scenario.client().get('key')).toBe('value');
    });
  });
});
