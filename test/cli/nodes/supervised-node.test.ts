/** Tests what supervised nodes inherit, and what happens to frozen ones. The processes are real, and the clock is virtual. */
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { HeartbeatWatchdog } from '../../../src/cli/nodes/heartbeat-pipe.js';
import { sharedEnvironment, SupervisedNode, type Supervision } from '../../../src/cli/nodes/supervised-node.js';
import { NEEDS_LINUX } from '../../support/requirements.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

test('the variables of a single node, as in the Docker image, are not passed to all', () => {
  const image = {
    DCACHE_LISTEN: '0.0.0.0:7101',
    DCACHE_CONTROL_LISTEN: '0.0.0.0:7201',
    DCACHE_HTTP_LISTEN: '0.0.0.0:7401',
  };
  const service = { DCACHE_ID: 'n1', DCACHE_PEERS: 'n1=n1:7201,n2=n2:7201', DCACHE_ADVERTISE_HOST: 'n1' };
  const shared = { PATH: '/bin', DCACHE_LOG_FORMAT: 'json', DCACHE_MAX_MEMORY: '1gb', DCACHE_REDIS_LISTEN: 'off' };
  expect(sharedEnvironment({ ...image, ...service, ...shared })).toEqual(shared);
});

function supervise(flags: readonly string[], supervision: Partial<Supervision> = {}) {
  const scheduler = new VirtualScheduler();
  let onReply: () => void = () => undefined;
  const node = new SupervisedNode(
    { nodeId: 'n1', flags, environment: {}, logFile: '' },
    { restartAfterMs: () => undefined, onMessage: () => onReply(), ...supervision },
    { scheduler, program: fileURLToPath(new URL('./fake-node.mjs', import.meta.url)) },
  );
  onTestFinished(() => node.kill());
  /** Resolves with whether the process answers. After two round trips, its heartbeat has been read too. */
  const responds = async (): Promise<boolean> => {
    for (let trip = 0; trip < 2; trip++) {
      const reply = new Promise<true>((resolve) => (onReply = () => resolve(true)));
      node.send({ problem: '' });
      if ((await Promise.race([reply, node.exited])) !== true) return false;
    }
    return true;
  };
  return { node, scheduler, responds };
}

describe('a frozen node', NEEDS_LINUX, () => {
  const KILLED = { code: null, how: 'did not respond and was killed by SIGKILL' };

  test('is killed and replaced', async () => {
    const exits: unknown[] = [];
    const restartAfterMs = (exit: unknown): number => (exits.push(exit), 0);
    const { node, scheduler, responds } = supervise([], { frozenAfterMs: 15_000, restartAfterMs });
    const { pid } = node;
    await responds();
    await scheduler.advance(14_000);
    expect(await responds()).toBe(true);
    await scheduler.advance(1_000);
    await expect.poll(() => node.pid, { timeout: 30_000 }).not.toBe(pid);
    expect([exits, await responds()]).toEqual([[KILLED], true]);
  });

  test('is killed if it never starts', async () => {
    const { node, scheduler } = supervise(['--hangs-on-start']);
    await scheduler.advance(60_000);
    expect(await node.exited).toEqual(KILLED);
  });

  test('is not killed by default, until it has to stop', async () => {
    const { node, scheduler, responds } = supervise(['--hangs-on-stop']);
    await responds();
    await scheduler.advance(120_000);
    expect(await responds()).toBe(true);
    node.stop();
    await scheduler.advance(60_000);
    expect(await node.exited).toEqual(KILLED);
  });

  test('stops cleanly if it was only paused', async () => {
    const { node, responds } = supervise([], { frozenAfterMs: 15_000 });
    await responds();
    process.kill(node.pid ?? expect.fail('it has no pid'), 'SIGSTOP');
    node.stop();
    expect(await node.exited).toMatchObject({ code: 0 });
  });

  test('is not confused with a slow one that sends heartbeats', async () => {
    const scheduler = new VirtualScheduler();
    let reports = 0;
    const watchdog = new HeartbeatWatchdog(
      scheduler,
      () => 2_000,
      () => reports++,
    );
    for (let beat = 0; beat < 10; beat++) {
      await scheduler.advance(1_500);
      watchdog.reset();
    }
    expect(reports).toBe(0);
    await scheduler.advance(10_000);
    expect(reports).toBe(1);
  });
});
