/**
 * Tests that a stopped node exits even if unresponsive clients, such as a frozen application or a vanished browser,
 * still hold connections to it.
 */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Child } from '../support/child.js';
import type { ClusterShape } from '../support/process-cluster.js';
import { playScene, SCENE_TIMEOUT_MS } from './harness.js';
import { makeCertificates, shows } from './tls-scene.js';

const ECC: ClusterShape = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } };
const FROZEN_CLIENT = join(import.meta.dirname, 'frozen-client.mjs');

test.each(['plain text', 'TLS'])('whichever port they are to, in %s', { timeout: SCENE_TIMEOUT_MS }, (speech) =>
  playScene(async (scene) => {
    const isSafe = speech === 'TLS';
    if (isSafe) await makeCertificates(scene);
    await scene.plan('n1', 'n2', 'n3');
    const node = await scene.start('n1', isSafe ? shows('n1') : {});
    const { id, ...ports } = scene.planOf('n1');
    const env: Record<string, string> = isSafe ? { HOLD_CA: 'tls/ca.pem' } : {};
    const client = new Child(`client of ${id}`, [FROZEN_CLIENT, ...Object.values(ports)], { cwd: scene.folder, env });
    try {
      await client.waitForOutput('holds them');
      client.signal('SIGSTOP');
      node.signal('SIGTERM');
      await scene.until('the node has ended', () => !node.running);
      expect(await node.ended).toEqual({ exitCode: 0, signal: null });
    } finally {
      await client.kill();
    }
  }, ECC),
);
