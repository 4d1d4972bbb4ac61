/**
 * Tests that a stopped node exits even if unresponsive clients, such as a frozen application or a vanished browser,
 * still hold connections to it.
 */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Child } from '../support/child.js';
import type { ClusterShape } from '../support/process-cluster.js';
import { runScenario, SCENARIO_TIMEOUT_MS } from './harness.js';
import { makeCertificates, shows } from './tls-scenario.js';

const ECC: ClusterShape = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } };
const FROZEN_CLIENT = join(import.meta.dirname, 'frozen-client.mjs');

test.each(['plain text', 'TLS'])('on any port, in %s', { timeout: SCENARIO_TIMEOUT_MS }, (transport) =>
  runScenario(async (scenario) => {
    const isTls = transport === 'TLS';
    if (isTls) await makeCertificates(scenario);
    await scenario.plan('n1', 'n2', 'n3');
    const node = await scenario.start('n1', isTls ? shows('n1') : {});
    const { id, ...ports } = scenario.planOf('n1');
    const env: Record<string, string> = isTls ? { HOLD_CA: 'tls/ca.pem' } : {};
    const client = new Child(`client of ${id}`, [FROZEN_CLIENT, ...Object.values(ports)], {
      cwd: scenario.folder,
      env,
    });
    try {
      await client.waitForOutput('holds them');
      client.signal('SIGSTOP');
      node.signal('SIGTERM');
      await scenario.until('the node has exited', () => !node.running);
      expect(await node.exited).toEqual({ exitCode: 0, signal: null });
    } finally {
      await client.kill();
    }
  }, ECC),
);
