/** Tests migration to TLS and certificate rotation under load. */
import { expect, test } from 'vitest';
import type { DcacheClient } from '../../src/client/client.js';
import type { ClusterShape, NodeFlags } from '../support/process-cluster.js';
import { untilRedundant } from './ecc-scenario.js';
import { runScenario, SCENARIO_TIMEOUT_MS } from './harness.js';
import { makeCertificates, shows } from './tls-scenario.js';

const ECC: ClusterShape = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } };

/** Writes until it is stopped. Resolves with the number of writes, and rejects if one fails. */
function startWriting(client: DcacheClient): () => Promise<number> {
  let isRunning = true;
  const done = (async () => {
    let count = 0;
    for (; isRunning; count++) await client.set(`key ${count % 50}`, String(count));
    return count;
  })();
  done.catch(() => undefined);
  return () => {
    isRunning = false;
    return done;
  };
}

test(
  'a cluster migrates from plaintext to TLS node by node, without a failed request',
  { timeout: SCENARIO_TIMEOUT_MS },
  () =>
    runScenario(async (scenario) => {
      await scenario.startAll();
      const stop = startWriting(scenario.client());
      await makeCertificates(scenario);
      const { credentials } = scenario;
      const replace = async (id: string, flags: NodeFlags): Promise<void> => {
        scenario.node(id).signal('SIGTERM');
        await scenario.node(id).exited;
        await scenario.start(id, flags);
        await untilRedundant(scenario, id);
      };
      scenario.credentials = {};
      for (const id of scenario.founders) await replace(id, { ...shows(id), 'tls-mode': 'prefer' });
      const count = await stop();
      expect(count).toBeGreaterThan(0);

      // From here on clients can use TLS, and they must once the last node requires it.
      scenario.credentials = credentials;
      const stopTlsWriter = startWriting(scenario.client());
      for (const id of scenario.founders) await replace(id, shows(id));
      expect(await stopTlsWriter()).toBeGreaterThan(0);
    }, ECC),
);

test('new certificates are reloaded under load, and close no connection', { timeout: SCENARIO_TIMEOUT_MS }, () =>
  runScenario(async (scenario) => {
    await makeCertificates(scenario);
    await scenario.plan('n1', 'n2', 'n3');
    await Promise.all(['n1', 'n2', 'n3'].map((id) => scenario.start(id, shows(id))));
    await scenario.untilServing();
    const stop = startWriting(scenario.client());
    await makeCertificates(scenario, '--renew', '--days', '30');
    await Promise.all(scenario.founders.map((id) => scenario.node(id).waitForOutput('certificates reloaded')));
    expect((await scenario.untilServing()).up).toBe(3);
    expect(await stop()).toBeGreaterThan(0);
    for (const id of scenario.founders)
      expect(scenario.node(id).stderr).not.toMatch(/data link was|cluster view changed.*"up":2/);
  }, ECC),
);
