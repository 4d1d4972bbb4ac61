/** Tests migration to TLS and certificate rotation under load. */
import { expect, test } from 'vitest';
import type { DcacheClient } from '../../src/client/client.js';
import type { ClusterShape, NodeFlags } from '../support/process-cluster.js';
import { untilRedundant } from './ecc-scene.js';
import { playScene, SCENE_TIMEOUT_MS } from './harness.js';
import { makeCertificates, shows } from './tls-scene.js';

const ECC: ClusterShape = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } };

/** Writes until it is stopped. Resolves with the number of writes, and rejects if one fails. */
function writing(client: DcacheClient): () => Promise<number> {
  let isContinued = true;
  const done = (async () => {
    let count = 0;
    for (; isContinued; count++) await client.set(`key ${count % 50}`, String(count));
    return count;
  })();
  done.catch(() => undefined);
  return () => {
    isContinued = false;
    return done;
  };
}

test(
  'a cluster changes from plain text to TLS node by node, without a failed request',
  { timeout: SCENE_TIMEOUT_MS },
  () =>
    playScene(async (scene) => {
      await scene.startAll();
      const stop = writing(scene.client());
      await makeCertificates(scene);
      const { credentials } = scene;
      const replace = async (id: string, flags: NodeFlags): Promise<void> => {
        scene.node(id).signal('SIGTERM');
        await scene.node(id).ended;
        await scene.start(id, flags);
        await untilRedundant(scene, id);
      };
      scene.credentials = {};
      for (const id of scene.founders) await replace(id, { ...shows(id), 'tls-mode': 'prefer' });
      const count = await stop();
      expect(count).toBeGreaterThan(0);

      // From here on clients can use TLS, and they must once the last node requires it.
      scene.credentials = credentials;
      const stopSafe = writing(scene.client());
      for (const id of scene.founders) await replace(id, shows(id));
      expect(await stopSafe()).toBeGreaterThan(0);
    }, ECC),
);

test('new certificates are taken under load, and end no connection', { timeout: SCENE_TIMEOUT_MS }, () =>
  playScene(async (scene) => {
    await makeCertificates(scene);
    await scene.plan('n1', 'n2', 'n3');
    await Promise.all(['n1', 'n2', 'n3'].map((id) => scene.start(id, shows(id))));
    await scene.untilServing();
    const stop = writing(scene.client());
    await makeCertificates(scene, '--renew', '--days', '30');
    await Promise.all(scene.founders.map((id) => scene.node(id).waitForOutput('certificates reloaded')));
    expect((await scene.untilServing()).up).toBe(3);
    expect(await stop()).toBeGreaterThan(0);
    for (const id of scene.founders)
      expect(scene.node(id).stderr).not.toMatch(/data link was|cluster view changed.*"up":2/);
  }, ECC),
);
