/** Follows a flapping node from its exclusion to its readmission, as operators and clients see it. */
import { Redis } from 'ioredis';
import { expect, onTestFinished } from 'vitest';
import { callNode } from '../../src/net/grpc/cluster-client.js';
import { eccScenario, untilRedundant } from './ecc-scenario.js';
import type { Scenario } from './harness.js';

async function pauseUntilRemoved(cluster: Scenario, id: string, asked: string): Promise<void> {
  await untilRedundant(cluster, asked);
  cluster.node(id).signal('SIGSTOP');
  await cluster.until(`${id} is out of its groups`, async () =>
    (await cluster.status(asked))?.map?.groups.every(({ positions }) =>
      positions.every(({ holder, state }) => holder !== id || state === 'out'),
    ),
  );
  cluster.node(id).signal('SIGCONT');
}

eccScenario('a flapping node is excluded and named, sends its clients away, and can be readmitted', async (cluster) => {
  await cluster.startAll();
  const leader = await cluster.leader();
  const [sick = '', other = ''] = cluster.founders.filter((id) => id !== leader);
  const get = (id: string, path: string): Promise<Response> => fetch(`http://${cluster.planOf(id).http}/${path}`);
  const run = async (...args: string[]): Promise<string> => {
    const { exitCode, stdout, stderr } = await cluster.cli([
      'cluster',
      ...args,
      '--endpoints',
      cluster.planOf(other).client,
    ]);
    return `${stdout}${stderr}exit ${exitCode}`;
  };
  const redis = new Redis(`redis://${cluster.planOf(sick).redis}`).on('error', () => undefined);
  onTestFinished(() => redis.disconnect());
  await redis.set('key', 'value');
  const firstId = await redis.client('ID');

  await pauseUntilRemoved(cluster, sick, other);
  await pauseUntilRemoved(cluster, sick, other);
  await cluster.until('its health check fails', async () =>
    (await (await get(sick, 'healthz')).text()).includes('is excluded'),
  );
  expect((await get(sick, 'livez')).status).toBe(200);
  await cluster.node(sick).waitForOutput('closing client connections: the node is excluded');
  expect(await redis.get('key')).toBe('value');
  expect(await redis.client('ID')).not.toBe(firstId);

  // Its probation cannot end while it is paused.
  cluster.node(sick).signal('SIGSTOP');
  const verdict = `${sick} .* and is excluded: it returns after`;
  expect(await run('status', '--check')).toMatch(new RegExp(`${verdict}[^]*DEGRADED[^]*exit 1`));
  expect(await run('recover', '--wait', '0s')).toMatch(new RegExp(`${verdict}[^]*exit 3`));
  expect(await (await get(other, 'metrics')).text()).toContain(`dcache_peer_suspect{peer="${sick}"`);
  await expect(callNode(cluster.planOf(other).client, 'readmitNode', { nodeId: 'n9' }, 10_000)).rejects.toThrow(
    'no node named n9',
  );
  expect(await run('recover', '--readmit', sick, '--wait', '0s')).toContain(`${sick}: readmitted`);
  await cluster.until('the status shows the readmission', async () =>
    (await run('status')).includes('an operator has readmitted it'),
  );
  cluster.node(sick).signal('SIGCONT');
  await untilRedundant(cluster, other);
  await cluster.until('it is ready', async () => (await get(sick, 'readyz')).ok);
});
