/**
 * Tests that nodes added to a cluster in ecc mode receive their share of it, and that removed nodes hand theirs over.
 */
import { expect } from 'vitest';
import { eccScene, positionsByNode, setAll, untilRedundant } from './ecc-scene.js';

const KEYS = Array.from({ length: 300 }, (_, i) => `fruit:${i}`);

eccScene(
  'an added node takes over positions while the others serve, and any node may fail afterwards',
  async (scene) => {
    await scene.startAll();
    const client = scene.client(...scene.founders);
    await setAll(
      scene,
      client,
      KEYS.map((key) => [key, `${key} before`]),
    );

    await scene.plan('n4');
    expect(await scene.cli(['cluster', 'add', 'n4'])).toMatchObject({ exitCode: 0 });
    await scene.start('n4');
    await scene.until('n4 has its share', async () => {
      await client.mset(KEYS.slice(0, 10).map((key) => [key, `${key} meanwhile`]));
      const report = await scene.status('n1');
      return report !== undefined && positionsByNode(report).get('n4') === 9;
    });
    expect([...positionsByNode(await untilRedundant(scene)).values()]).toEqual([9, 9, 9, 9]);

    await setAll(
      scene,
      client,
      KEYS.slice(0, 10).map((key) => [key, `${key} after`]),
    );
    await scene.node('n2').kill();
    const read = await scene.until('everything is read without n2', () => client.mget(KEYS).catch(() => undefined));
    expect(read).toEqual(KEYS.map((key, i) => `${key} ${i < 10 ? 'after' : 'before'}`));
  },
  { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } },
);

eccScene(
  'a node is removed even if no other node can be asked, and that is reported as done',
  async (scene) => {
    await scene.startAll();
    await untilRedundant(scene);
    const { client } = scene.planOf('n4');
    const { exitCode, stdout, stderr } = await scene.cli(['cluster', 'remove', 'n4', '--endpoints', client]);
    expect([exitCode, stdout], stderr).toEqual([0, expect.stringContaining('n4 is no longer a member')]);
    expect(stdout).toContain('its shards have moved to other nodes: redundancy is intact');
    const report = await untilRedundant(scene);
    expect(report.nodes.map(({ nodeId }) => nodeId)).toEqual(['n1', 'n2', 'n3']);
    expect([...positionsByNode(report).keys()].sort()).toEqual(['n1', 'n2', 'n3']);
  },
  { mode: 'ecc', nodes: 4, code: { k: 2, m: 1 } },
);
