/** Tests repeated signals and forced exits. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect } from 'vitest';
import type { Child } from '../support/child.js';
import { retryTransient } from '../support/retry-transient.js';
import { isAlive, takeDefaultPorts, useDefaultLayout } from './default-ports.js';
import { eccScene, untilRedundant } from './ecc-scene.js';
import { readAll, type Scene } from './harness.js';

const RS_2_1 = { mode: 'ecc', nodes: 3, code: { k: 2, m: 1 } } as const;
const KEYS = Array.from({ length: 300 }, (_, i) => `key:${i}`);

beforeAll(takeDefaultPorts);

/** Both signals are pending when the process continues, however slow the machine is. */
function signalTwice(child: Child): void {
  for (const signal of ['SIGSTOP', 'SIGINT', 'SIGTERM', 'SIGCONT'] as const) child.signal(signal);
}

/** Repeats the signal until it has forced something, because those within a second count as one. */
async function signalUntil(scene: Scene, child: Child, isForced: () => boolean): Promise<void> {
  await scene.until(`${child.name} is forced to stop`, () => {
    if (isForced()) return true;
    child.signal('SIGTERM');
    return false;
  });
}

eccScene(
  'nodes that get a signal twice write their values, and a node that is forced to exit says that it has not',
  async (scene) => {
    await scene.startAll();
    await untilRedundant(scene);
    await retryTransient(() => scene.client().mset(KEYS.map((key) => [key, key])));
    for (const id of scene.founders) signalTwice(scene.node(id));
    for (const id of scene.founders) {
      expect(await scene.node(id).ended).toEqual({ exitCode: 0, signal: null });
      expect(scene.node(id).output).not.toContain('without having written');
    }

    await Promise.all(scene.founders.map((id) => scene.start(id)));
    await untilRedundant(scene);
    expect(await readAll(scene, scene.client(), KEYS)).toEqual(KEYS);

    // Without n3 the cluster cannot spare n1, which therefore waits before it stops.
    await scene.node('n3').kill();
    await scene.until('n3 is out of sync', async () => {
      const positions = (await scene.status('n1'))?.map?.groups.flatMap((group) => group.positions);
      return positions?.every(({ holder, state }) => holder !== 'n3' || state !== 'in-sync');
    });
    await signalUntil(scene, scene.node('n1'), () => !scene.node('n1').running);
    expect(await scene.node('n1').ended).toEqual({ exitCode: null, signal: 'SIGTERM' });
    expect(scene.node('n1').output).toContain('n1 exits without having written its values');
  },
  RS_2_1,
);

eccScene(
  '`cluster start` keeps the values when it gets a signal twice, and exits with 6 when it has to kill a node',
  async (scene) => {
    useDefaultLayout(scene, 3);
    const start = async (): Promise<Child> => {
      const cluster = scene.spawn('cluster start', ['cluster', 'start', '--nodes', '3']);
      await cluster.waitForOutput('The cluster is running.');
      return cluster;
    };
    const first = await start();
    await retryTransient(() => scene.client().mset(KEYS.map((key) => [key, key])));
    signalTwice(first);
    expect(await first.ended).toEqual({ exitCode: 0, signal: null });

    const second = await start();
    expect(await readAll(scene, scene.client(), KEYS)).toEqual(KEYS);
    const { nodes } = await scene.untilServing();
    for (const { pid } of nodes) process.kill(pid, 'SIGSTOP');
    await signalUntil(scene, second, () => !nodes.some(({ pid }) => isAlive(pid)));
    expect(await second.ended).toEqual({ exitCode: 6, signal: null });
    expect(second.stderr).toMatch(/not all nodes have written their values: .*n1 was killed by SIGKILL/);
    expect(second.stdout).not.toMatch(/^stopped$/m);
  },
  RS_2_1,
);

eccScene(
  '`cluster start` passes its flags on, and uses their secret to restart a cluster that has users',
  async (scene) => {
    useDefaultLayout(scene, 1);
    const file = join(scene.folder, 'secret');
    writeFileSync(file, '0123456789abcdef'.repeat(4), { mode: 0o600 });
    const secret = ['--cluster-secret-file', file];
    const args = ['cluster', 'start', '--mode', 'raft', '--nodes', '1', '--max-memory', '64mb', ...secret];
    const first = scene.spawn('cluster start', args);
    await first.waitForOutput('memory limit: 64.0 MiB');
    const addUser = ['user', 'set', 'ops', '--role', 'admin', '--new-password-file', file, ...secret];
    await scene.until('the user exists', async () => (await scene.spawn('user set', addUser).ended).exitCode === 0);
    first.signal('SIGTERM');
    await first.ended;
    const second = scene.spawn('cluster start', args);
    await second.waitForOutput('The cluster is running.');
    second.signal('SIGTERM');
    expect(await second.ended).toEqual({ exitCode: 0, signal: null });
  },
  RS_2_1,
);
