/** Tests that no data is lost when the nodes of one zone fail together. */
import { expect } from 'vitest';
import { eccScene, positionsByNode, setAll, untilRedundant } from './ecc-scene.js';

const KEYS = Array.from({ length: 300 }, (_, i) => `fruit:${i}`);
const ZONES = { n1: 'rack-1', n2: 'rack-1', n3: 'rack-2', n4: 'rack-2', n5: 'rack-3', n6: 'rack-3' } as const;

eccScene(
  'a whole zone may be lost, though it has more nodes than may fail otherwise',
  async (scene) => {
    await scene.plan(...scene.founders);
    await Promise.all(Object.entries(ZONES).map(([id, zone]) => scene.start(id, { zone })));
    await scene.untilServing();
    await scene.until('one zone may fail', async () => {
      const { stdout } = await scene.cli(['cluster', 'status', '--json']);
      return (JSON.parse(stdout) as { readonly zonesMayFail?: number }).zonesMayFail === 1;
    });
    const report = await untilRedundant(scene);
    const share = (report.map?.groups.length ?? 0) / 2;
    expect([...positionsByNode(report).values()]).toEqual(Object.keys(ZONES).map(() => share));
    expect((await scene.cli(['cluster', 'status'])).stdout).toContain('1 more node may fail, or 1 whole zone');

    const client = scene.client();
    const entries = KEYS.map((key) => [key, `${key} is there`] as const);
    await setAll(scene, client, entries);
    await Promise.all([scene.node('n3').kill(), scene.node('n4').kill()]);
    const read = await scene.until('everything is read without rack-2', () => client.mget(KEYS).catch(() => undefined));
    expect(read).toEqual(entries.map(([, value]) => value));
    await setAll(scene, client, entries);
  },
  { mode: 'ecc', nodes: 6, code: { k: 2, m: 1 } },
);
