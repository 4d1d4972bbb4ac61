/** Four job queues work at one healthy node, while the other nodes fail. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { committedIn, isFullyRedundant } from '../../src/core/cluster/redundancy.js';
import { isInstalled, JobProcess, type Program, PROGRAMS } from '../nemesis/programs/job-program.js';
import { type Tally, tally } from '../nemesis/programs/tally.js';
import { type ClusterShape, ProcessCluster } from '../support/process-cluster.js';
import { needs } from '../support/requirements.js';
import { until } from '../support/until.js';

const SHAPES: readonly ClusterShape[] = [
  { mode: 'raft', nodes: 5 },
  { mode: 'ecc', nodes: 3 },
];
const FAILURES = 20;
const JOBS_PER_SECOND = 5;
const DRAIN_MS = 60_000;
const HEALTHY = 'n3';
const OTHERS = ['n1', 'n2'] as const;
const OPTIONS = { ...needs('BullMQ, Celery, RQ 2 and Sidekiq', PROGRAMS.every(isInstalled)), timeout: 1_200_000 };

/** The job programs have their own process groups, so they would outlive an interrupted test. */
const started: JobProcess[] = [];
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => {
    for (const one of started) one.signal('SIGKILL');
    process.kill(process.pid, signal);
  });
}

class Queue {
  readonly program: Program;
  readonly producer: JobProcess;
  readonly workers: readonly JobProcess[];

  constructor(program: Program, port: number, folder: string) {
    const settings = { program, port, folder, jobs: 1e9, perSecond: JOBS_PER_SECOND, recovers: false };
    this.program = program;
    this.workers = [1, 2].map((number) => new JobProcess('work', `${program}-worker-${number}`, settings));
    this.producer = new JobProcess('add', `${program}-producer`, settings);
    started.push(this.producer, ...this.workers);
    for (const one of [this.producer, ...this.workers]) onTestFinished(() => one.kill());
  }

  tally(firstAfterKills = 0): Tally {
    const processed = this.workers.map((worker) => worker.jobs());
    return tally({ acknowledged: this.producer.jobs(), processed, left: [], firstAfterKills });
  }

  /** Waits until at least so many workers have finished a job that had not been acknowledged before. */
  async untilWorking(workers: number, context: string): Promise<void> {
    const next = Math.max(-1, ...this.producer.jobs()) + 1;
    await until(`${this.program} works ${context}`, () => {
      const exited = [this.producer, ...this.workers].filter(({ running }) => !running);
      expect(
        exited.map((one) => `${one.name} has exited: ${one.tail()}`),
        context,
      ).toEqual([]);
      expect(this.producer.failedAdds(), `${this.program} ${context}`).toEqual([]);
      return this.workers.length - this.tally(next).stoppedWorkers >= workers;
    });
  }

  async expectEachJobOnce(context: string): Promise<void> {
    const { program, producer, workers } = this;
    producer.stopAdding();
    expect(await producer.exited, context).toBe('exited with code 0');
    const onFailure = (): string => `${JSON.stringify(this.tally())} ${context}`;
    await until(`${program} has run every job`, () => this.tally().lost === 0, { deadlineMs: DRAIN_MS, onFailure });
    const processed = workers.flatMap((worker) => worker.jobs()).sort((a, b) => a - b);
    expect(processed, `${program} ${context}`).toEqual(producer.jobs().map((_, number) => number));
    expect(producer.failedAdds(), context).toEqual([]);
    for (const { logFile } of workers)
      expect(readFileSync(logFile, 'utf8'), logFile).not.toMatch(/outcome unknown|TRYAGAIN|CLUSTERDOWN/);
    expect(
      workers.map(({ running }) => running),
      `${program} ${context}`,
    ).toEqual([true, true]);
  }
}

/** Waits until the cluster has stopped relying on the node. */
function untilFailedOver(cluster: ProcessCluster, victim: string): Promise<boolean> {
  return cluster.until(`${victim} is replaced`, async () => {
    const report = await cluster.status(HEALTHY);
    const positions = report?.map?.groups.flatMap((group) => group.positions) ?? [];
    const hasLeader = report?.nodes.some(({ nodeId, role }) => role === 'leader' && nodeId !== victim);
    return hasLeader && positions.every(({ holder, state }) => holder !== victim || state !== 'in-sync');
  });
}

async function untilRedundant(cluster: ProcessCluster): Promise<void> {
  const index = committedIn(await cluster.until('the status is known', () => cluster.status(HEALTHY)));
  await cluster.until('the cluster is redundant', async () => isFullyRedundant(await cluster.status(HEALTHY), index));
}

/**
 * In raft mode the healthy node never stands for election, so that every failure can hit the leader. The others must
 * then be a majority without it, which takes five nodes.
 */
async function startNodes(cluster: ProcessCluster, { mode }: ClusterShape): Promise<void> {
  await cluster.plan(...cluster.founders);
  const ofHealthy = mode === 'raft' ? { 'election-ticks': '1000' } : {};
  await Promise.all(cluster.founders.map((id) => cluster.start(id, id === HEALTHY ? ofHealthy : {})));
  await cluster.untilServing();
}

for (const shape of SHAPES) {
  test(
    `${shape.mode} mode: job queues lose and repeat no job over ${FAILURES} failures of other nodes`,
    OPTIONS,
    async () => {
      const cluster = new ProcessCluster(shape);
      onTestFinished(() => cluster.stop());
      await startNodes(cluster, shape);
      const folder = mkdtempSync(join(tmpdir(), 'dcache-jobs-'));
      const port = Number(cluster.planOf(HEALTHY).redis.split(':')[1]);
      const queues = PROGRAMS.map((program) => new Queue(program, port, folder));
      const untilWorking = (workers: number, when: string): Promise<unknown> =>
        Promise.all(queues.map((queue) => queue.untilWorking(workers, `${when} (logs: ${folder})`)));
      await untilWorking(2, 'at the start');

      for (let failure = 0; failure < FAILURES; failure++) {
        await untilRedundant(cluster);
        const victim = shape.mode === 'raft' ? await cluster.leader() : OTHERS[failure % 4 < 2 ? 0 : 1];
        expect(victim).not.toBe(HEALTHY);
        const isKill = failure % 2 === 0;
        if (isKill) await cluster.node(victim).kill();
        else cluster.node(victim).signal('SIGSTOP');
        await untilFailedOver(cluster, victim);
        await untilWorking(1, `after failure ${failure + 1}, a ${isKill ? 'kill' : 'pause'} of ${victim}`);
        if (isKill) await cluster.start(victim);
        else cluster.node(victim).signal('SIGCONT');
      }

      await untilRedundant(cluster);
      await untilWorking(2, 'after all failures');
      await Promise.all(queues.map((queue) => queue.expectEachJobOnce(`(logs: ${folder})`)));
      rmSync(folder, { recursive: true });
    },
  );
}
