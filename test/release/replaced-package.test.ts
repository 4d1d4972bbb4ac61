/**
 * Tests an in-place upgrade on one machine. The package is replaced under running nodes, which then restart one by one.
 */
import { join } from 'node:path';
import { Client, credentials } from '@grpc/grpc-js';
import { beforeAll, expect, test } from 'vitest';
import { NEWEST_CLUSTER_VERSION } from '../../src/core/cluster/cluster-version.js';
import { takeDefaultPorts, useDefaultLayout } from '../process/default-ports.js';
import { RS_3_2 } from '../process/ecc-scenario.js';
import { Load } from '../process/load/load.js';
import type { Child } from '../support/child.js';
import { Installation, packedFiles } from './installation.js';
import { withRelease, withThisBuild, type ReleaseScenario } from './release-scenario.js';
import { NEEDS_RELEASES, SUPPORTED_RELEASES } from './releases.js';

// Beside a cluster under load, this would take several times as long.
beforeAll(() => packedFiles());
beforeAll(takeDefaultPorts);

const KEYS = Array.from({ length: 2_000 }, (_, i) => `kept ${i}`);
const VALUES = KEYS.map((key) => `${key} `.repeat(100));

/** Runs `dcache cluster start`, by default of this build, and writes values. */
async function startInstalled(
  scenario: ReleaseScenario,
  source?: string,
): Promise<{ readonly installed: Installation; readonly cluster: Child }> {
  useDefaultLayout(scenario, 5);
  const installed = new Installation(join(scenario.folder, 'lib/dcache'));
  await installed.install(source);
  // Compressed values would not fill any segment.
  const flags = source === undefined ? ['--compression', 'off'] : [];
  const cluster = scenario.spawn('cluster start', ['cluster', 'start', ...flags], {}, installed.program);
  await cluster.waitForOutput('Logs: ');
  await scenario.client().mset(KEYS.map((key, i) => [key, VALUES[i] ?? '']));
  return { installed, cluster };
}

test.each(SUPPORTED_RELEASES)(
  'from $release: npm install, then cluster restart, under load',
  NEEDS_RELEASES,
  async (old) => {
    await withRelease(old, RS_3_2, async (scenario) => {
      const { installed, cluster } = await startInstalled(scenario, old.folder);
      const load = new Load(scenario.client());
      await load.untilWritten(300);

      await installed.install();
      const restart = scenario.spawn('cluster restart', ['cluster', 'restart'], {}, installed.program);
      expect(await restart.exited, restart.tail).toEqual({ exitCode: 0, signal: null });

      await load.untilWritten(300);
      await load.settle(scenario.client());
      expect(await scenario.client().mget(KEYS)).toEqual(VALUES);
      await scenario.until('the cluster version is upgraded', async () => {
        return (await scenario.status('n1'))?.clusterVersion === NEWEST_CLUSTER_VERSION;
      });
      // The cluster version proves nothing if the release already had the newest one.
      expect((await scenario.untilServing()).nodes.map(({ version }) => version)).not.toContain(old.release);
      cluster.signal('SIGINT');
      expect(await cluster.exited).toEqual({ exitCode: 0, signal: null });
    });
  },
);

/** The answer to a probe of grpc.health.v1. */
function checkHealth(address: string): Promise<Buffer | undefined> {
  const client = new Client(address, credentials.createInsecure());
  const same = (bytes: Buffer): Buffer => bytes;
  return new Promise<Buffer | undefined>((resolve, reject) => {
    client.makeUnaryRequest('/grpc.health.v1.Health/Check', same, same, Buffer.alloc(0), (error, answer) => {
      client.close();
      if (error === null) resolve(answer);
      else reject(error);
    });
  });
}

test('a running cluster keeps working while the files of its package are missing', async () => {
  await withThisBuild(RS_3_2, async (scenario) => {
    const { installed, cluster } = await startInstalled(scenario);
    const client = scenario.client();
    // Enough for sealed segments, which have to be rebuilt below.
    const large = Array.from({ length: 60 }, (_, i): [string, string] => [`large ${i}`, `${i} `.repeat(200_000)]);
    await client.mset(large);
    await scenario.untilReady('n1', 'n2', 'n3', 'n4', 'n5');
    const { nodes } = await scenario.untilServing();
    await installed.remove();

    const { http, client: address } = scenario.planOf('n1');
    expect((await fetch(`http://${http}/metrics`)).status).toBe(200);
    // status: SERVING
    expect(await checkHealth(address)).toEqual(Buffer.from([8, 1]));
    for (const { pid } of nodes.slice(3)) process.kill(pid, 'SIGKILL');
    const values = await client.mget(large.map(([key]) => key));
    expect(values.every((value, i) => value === large[i]?.[1])).toBe(true);
    expect(await client.mget(KEYS)).toEqual(VALUES);

    cluster.signal('SIGINT');
    expect(await cluster.exited).toEqual({ exitCode: 0, signal: null });
  });
});
