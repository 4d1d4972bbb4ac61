/** Tests that users can be added to the data directories of an earlier release, and survive a restart. */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { RAFT_OF_THREE, withRelease } from './release-scene.js';
import { RELEASES } from './releases.js';

describe.each(RELEASES)('of $release', (old) => {
  test('three raft nodes accept users, and keep them in their snapshots', async () => {
    await withRelease(old, RAFT_OF_THREE, async (scene) => {
      const stopAll = async (): Promise<void> => {
        for (const id of scene.founders) scene.node(id).signal('SIGTERM');
        await Promise.all(scene.founders.map((id) => scene.node(id).ended));
      };
      const flags = { 'snapshot-bytes': '100000', 'cluster-secret-file': 'secret' };
      const startAll = async (): Promise<void> => {
        await Promise.all(scene.founders.map((id) => scene.start(id, flags)));
        await scene.untilServing();
      };
      await scene.startAll({ 'snapshot-bytes': '100000' });
      await scene.client().set('key', 'value');
      await stopAll();

      writeFileSync(join(scene.folder, 'secret'), randomBytes(32).toString('hex'));
      scene.commandsOf = 'this build';
      for (const id of scene.founders) scene.choose(id, 'this build');
      await startAll();
      await scene.until('the cluster can have users', async () => {
        return (await scene.cli(['user', 'set', 'default', '--role', 'admin', '--no-password'])).exitCode === 0;
      });
      const users = await scene.cli(['user', 'list', '--json']);
      expect(JSON.parse(users.stdout)).toMatchObject({ users: [{ name: 'default', role: 'admin' }] });
      // By then the log has been compacted past the command that created the user.
      await scene.client().mset(Array.from({ length: 5_000 }, (_, i) => [`key ${i}`, 'x'.repeat(100)]));
      await stopAll();

      await startAll();
      for (const id of scene.founders) expect(scene.node(id).stderr).toContain('state restored from a snapshot');
      expect(await scene.cli(['user', 'list', '--json'])).toEqual(users);
      expect(await scene.client().get('key')).toBe('value');
    });
  });
});
