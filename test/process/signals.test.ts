/** Tests repeated signals and forced exits. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect } from 'vitest';
import type { Child } from '../support/child.js';
import { retryTransient } from '../support/retry-transient.js';
import { isAlive, takeDefaultPorts, useDefaultLayout } from './default-ports.js';
import { eccScenario, untilRedundant } from './ecc-scenario.js';
import { readAll, type Scenario } from './harness.js';

const RS_2_1 = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } } as const;
const KEYS = Array.from({ length: 300 }, (_, i) => `key:${i}`);

beforeAll(takeDefaultPorts);

/** Both signals are pending when the process continues, however slow the machine is. */
function signalTwice(child: Child): void {
  for (const signal of ['SIGSTOP', 'SIGINT', 'SIGTERM', 'SIGCONT'] as const) child.signal(signal);
}

/** Repeats the signal until it has forced something, because those within a second count as one. */
async function signalUntil(scenario: Scenario, child: Child, isForced: () => boolean): Promise<void> {
  await scenario.until(`${child.name} is forced to stop`, () => {
    if (isForced()) return true;
    child.signal('SIGTERM');
    return false;
  });
}

eccScenario(
  'nodes that get a signal twice write their values, and a node that is forced to exit says that it has not',
  async (scenario) => {
    await scenario.startAll({ persist: 'stop' });
    await untilRedundant(scenario);
    await retryTransient(() => scenario.client().mset(KEYS.map((key) => [key, key])));
    for (const id of scenario.founders) signalTwice(scenario.node(id));
    for (const id of scenario.founders) {
      expect(await scenario.node(id).exited).toEqual({ exitCode: 0, signal: null });
      expect(scenario.node(id).output).not.toContain('without having written');
    }

    await Promise.all(scenario.founders.map((id) => scenario.start(id)));
    await untilRedundant(scenario);
    expect(await readAll(scenario, scenario.client(), KEYS)).toEqual(KEYS);

    // Without n3 the cluster cannot spare n1, which therefore waits before it stops.
    await scenario.node('n3').kill();
    await scenario.until('n3 is out of sync', async () => {
      const positions = (await scenario.status('n1'))?.map?.groups.flatMap((group) => group.positions);
      return positions?.every(({ holder, state }) => holder !== 'n3' || state !== 'in-sync');
    });
    await signalUntil(scenario, scenario.node('n1'), () => !scenario.node('n1').running);
    expect(await scenario.node('n1').exited).toEqual({ exitCode: null, signal: 'SIGTERM' });
    expect(scenario.node('n1').output).toContain('n1 exits without having written its values');
  },
  RS_2_1,
);

eccScenario(
  '`cluster start` keeps the values when it gets a signal twice, and exits with 6 when it has to kill a node',
  async (scenario) => {
    useDefaultLayout(scenario, 3);
    const start = async (): Promise<Child> => {
      const cluster = scenario.spawn('cluster start', ['cluster', 'start', '--nodes', '3'], {
        env: { DCACHE_PERSIST: 'stop' },
      });
      await cluster.waitForOutput('The cluster is running.');
      return cluster;
    };
    const first = await start();
    await retryTransient(() => scenario.client().mset(KEYS.map((key) => [key, key])));
    signalTwice(first);
    expect(await first.exited).toEqual({ exitCode: 0, signal: null });

    const second = await start();
    expect(await readAll(scenario, scenario.client(), KEYS)).toEqual(KEYS);
    const { nodes } = await scenario.untilServing();
    for (const { pid } of nodes) process.kill(pid, 'SIGSTOP');
    await signalUntil(scenario, second, () => !nodes.some(({ pid }) => isAlive(pid)));
    expect(await second.exited).toEqual({ exitCode: 6, signal: null });
    expect(second.stderr).toMatch(/not all nodes have written their values: .*n1 was killed by SIGKILL/);
    expect(second.stdout).not.toMatch(/^stopped$/m);
  },
  RS_2_1,
);

eccScenario(
  '`cluster start` passes its flags on, and uses their secret to restart a cluster that has users',
  async (scenario) => {
    useDefaultLayout(scenario, 1);
    const file = join(scenario.folder, 'secret');
    writeFileSync(file, '0123456789abcdef'.repeat(4), { mode: 0o600 });
    const secret = ['--cluster-secret-file', file];
    const args = ['cluster', 'start', '--mode', 'raft', '--nodes', '1', '--max-memory', '64mb', ...secret];
    const first = scenario.spawn('cluster start', args);
    await first.waitForOutput('memory limit: 64.0 MiB');
    const addUser = ['user', 'set', 'ops', '--role', 'admin', '--new-password-file', file, ...secret];
    await scenario.until(
      'the user exists',
      async () => (await scenario.spawn('user set', addUser).exited).exitCode === 0,
    );
    first.signal('SIGTERM');
    await first.exited;
    const second = scenario.spawn('cluster start', args);
    await second.waitForOutput('The cluster is running.');
    second.signal('SIGTERM');
    expect(await second.exited).toEqual({ exitCode: 0, signal: null });
  },
  RS_2_1,
);
