/** Tests that users of the library notice no failure of the node that it talks to. */
import { expect, onTestFinished, test } from 'vitest';
import { LIMITS } from '../../src/base/limits.js';
import { DcacheClient } from '../../src/client/client.js';
import { isRedundant, ProcessCluster } from '../support/process-cluster.js';
import { MAX_WAIT_MS } from '../support/until.js';

/** Runs one round, counted from 0, and checks its results. */
type Workload = (round: number) => Promise<void>;

function workloadsOf(client: DcacheClient, key: string): Workload[] {
  return [
    async (round) => {
      const steps = [1, 2, 3, 4];
      const counts = await Promise.all(steps.map(() => client.increment(key)));
      expect(counts.map(Number)).toEqual(steps.map((step) => steps.length * round + step));
    },
    async (round) => {
      const results = await client.transaction().increment(`{${key}t}n`).append(`{${key}t}log`, 'x').execute();
      expect(results).toEqual([BigInt(round + 1), round + 1]);
      expect(await client.get(`{${key}t}n`)).toBe(`${round + 1}`);
    },
    async (round) => expect(await client.get(`${key} missing ${round}`)).toBeUndefined(),
    async (round) => expect(await client.getOrSet(`${key} ${round}`, () => key)).toBe(key),
  ];
}

test.for([
  ['ecc', 'SIGKILL'],
  ['ecc', 'SIGSTOP'],
  ['raft', 'SIGKILL'],
  ['raft', 'SIGSTOP'],
] as const)('in %s mode, each write applies once and in order across %s', async ([mode, signal]) => {
  const cluster = await ProcessCluster.start({ mode, nodes: 3 });
  onTestFinished(() => cluster.stop());
  if (mode === 'ecc') await cluster.until('it is redundant', async () => isRedundant(await cluster.untilServing()));
  const victim = await cluster.leader();
  const options = { endpoints: [cluster.planOf(victim).client], timeoutMs: MAX_WAIT_MS };
  const [plain, near] = [new DcacheClient(options), new DcacheClient({ ...options, nearCache: '1mb' })];
  const large = 'x'.repeat(LIMITS.largeValueBytes + 1);
  const workloads: Workload[] = [
    ...['a', 'b', 'c', 'd'].flatMap((key) => [...workloadsOf(plain, key), ...workloadsOf(near, `near ${key}`)]),
    async () => {
      const results = await Promise.all([plain.set('large', large, { nx: true }), plain.delete('large')]);
      expect(results).toMatchObject([{ applied: true }, true]);
    },
  ];
  let isRunning = true;
  const errors: unknown[] = [];
  const workers = workloads.map((run) => ({ run, rounds: 0 }));
  const running = workers.map(async (worker) => {
    for (; isRunning && errors.length === 0; worker.rounds++)
      await worker.run(worker.rounds).catch((error: unknown) => errors.push(error));
  });
  const untilAllAdvance = async (): Promise<void> => {
    const goals = workers.map((worker) => ({ worker, goal: worker.rounds + 10 }));
    await cluster.until(
      'all advance',
      () => errors.length > 0 || goals.every(({ worker, goal }) => worker.rounds > goal),
    );
  };

  await untilAllAdvance();
  cluster.node(victim).signal(signal);
  await untilAllAdvance();
  if (signal === 'SIGSTOP') {
    // The node now reads the originals of the writes that were retried.
    cluster.node(victim).signal('SIGCONT');
    await cluster.untilServing();
    await untilAllAdvance();
  }
  isRunning = false;
  await Promise.all(running);
  await Promise.all([plain.close(), near.close()]);
  expect(errors).toEqual([]);
});
