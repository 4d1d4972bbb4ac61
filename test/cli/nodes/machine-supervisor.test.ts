import { expect, test, vi } from 'vitest';
import { EXIT_CANNOT_START, EXIT_DATA, EXIT_OK, EXIT_RESTART } from '../../../src/base/errors.js';
import { MachineSupervisor } from '../../../src/cli/nodes/machine-supervisor.js';
import type { NodeExit, Supervision } from '../../../src/cli/nodes/supervised-node.js';
import type { StopReason } from '../../../src/cli/nodes/worker-channel.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

class FakeWorker {
  supervision: Supervision | undefined;
  readonly stop = vi.fn();
  readonly kill = vi.fn();
  readonly send = vi.fn();
  private end: (exit: NodeExit) => void = () => undefined;
  readonly exited = new Promise<NodeExit>((resolve) => (this.end = resolve));

  /** Returns the supervisor's reply. */
  report(problem = ''): unknown {
    this.supervision?.onMessage?.({ type: 'readiness', problem });
    return this.send.mock.lastCall?.[0];
  }

  beginStop(reason: StopReason): void {
    this.supervision?.onMessage?.({ type: 'stopping', reason });
  }

  /** Returns the delay of the restart. */
  exit(code: number | null): number | undefined {
    const exit = { code, how: 'exited' };
    const delayMs = this.supervision?.restartAfterMs(exit);
    if (delayMs === undefined) this.end(exit);
    return delayMs;
  }
}

function machine(hasStarted = true) {
  const [first, second, scheduler] = [new FakeWorker(), new FakeWorker(), new VirtualScheduler()];
  const supervisor = new MachineSupervisor({
    nodeIds: ['n1', 'n1-w2'],
    spawn: (nodeId, supervision) => Object.assign(nodeId === 'n1' ? first : second, { supervision }),
    scheduler,
    print: () => undefined,
    onStarted: () => undefined,
  });
  if (hasStarted) for (const worker of [first, second]) worker.report();
  return { first, second, scheduler, supervisor, finished: supervisor.finished() };
}

test('a worker that cannot start stops the machine with its exit code', async () => {
  const { first, second, scheduler, finished } = machine(false);
  second.exit(EXIT_CANNOT_START);
  await scheduler.settle();
  expect(first.stop).toHaveBeenCalled();
  first.exit(EXIT_OK);
  expect(await finished).toBe(EXIT_CANNOT_START);
});

test('a crashed worker restarts with a backoff, which a long run resets', async () => {
  const { second, scheduler } = machine();
  expect([second.exit(null), second.exit(null), second.exit(EXIT_CANNOT_START)]).toEqual([250, 500, 1_000]);
  await scheduler.advance(60_000);
  expect(second.exit(null)).toBe(250);
});

test('the machine is not ready while a worker is down, behind or silent', async () => {
  const { first, second, scheduler } = machine();
  second.exit(null);
  expect(first.report()).toEqual({ problem: 'worker n1-w2 is not ready: it exited' });
  second.report('it resyncs');
  expect(first.report()).toEqual({ problem: 'worker n1-w2 is not ready: it resyncs' });
  second.report();
  expect(first.report()).toEqual({ problem: '' });
  await scheduler.advance(6_000);
  expect(first.report()).toEqual({ problem: 'worker n1-w2 does not respond' });
});

test('a signal to one worker stops all, and an unclean exit is reported', async () => {
  const { first, second, finished } = machine();
  second.beginStop('signal');
  expect(first.stop).toHaveBeenCalled();
  second.exit(EXIT_OK);
  first.exit(null);
  expect(await finished).toBe(EXIT_DATA);
});

test.each([false, true])('a restart of the first worker covers all, unless a signal follows: %s', async (isStopped) => {
  const { first, second, supervisor, finished } = machine();
  first.beginStop('restart');
  expect(second.stop).toHaveBeenCalled();
  if (isStopped) supervisor.stop();
  first.exit(EXIT_RESTART);
  second.exit(EXIT_OK);
  expect(await finished).toBe(isStopped ? EXIT_OK : EXIT_RESTART);
});

test('an additional worker restarts alone', () => {
  const { first, second } = machine();
  second.beginStop('restart');
  expect(second.exit(EXIT_RESTART)).toBe(0);
  expect(first.stop).not.toHaveBeenCalled();
});

test('`cluster stop` gets time to reach every worker, so that none hands over', async () => {
  const { first, second, scheduler } = machine();
  second.beginStop('cluster-stop');
  second.exit(EXIT_OK);
  await scheduler.advance(1_000);
  expect(first.stop).not.toHaveBeenCalled();
  await scheduler.advance(5_000);
  expect(first.stop).toHaveBeenCalled();
});
