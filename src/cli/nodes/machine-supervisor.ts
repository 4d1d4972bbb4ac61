/**
 * Decides what happens to the workers of one machine, from their start until all have exited.
 *
 * - A worker that fails before its first start is complete stops the machine. After that, it is restarted with backoff.
 *   A frozen worker is killed (supervised-node.ts), which counts as a failure.
 * - A signal to the supervisor or to any worker stops all workers, and so does a restart request to the first one.
 * - The machine is ready while every worker is.
 */
import { Backoff } from '../../base/backoff.js';
import { EXIT_CANNOT_START, EXIT_DATA, EXIT_OK, EXIT_RESTART } from '../../base/errors.js';
import type { Scheduler } from '../../base/scheduling/scheduler.js';
import type { NodeExit, Supervision, SupervisedNode } from './supervised-node.js';
import { REPORT_EVERY_MS, type StopReason, type WorkerMessage } from './worker-channel.js';

/** The delays of restarts. A worker that has run for the longest one starts over with the shortest. */
const BACKOFF = { initialDelayMs: 250, maxDelayMs: 30_000 };
const SILENT_AFTER_MS = 10 * REPORT_EVERY_MS;
/** `cluster stop` reaches each worker directly. One that it has missed is stopped after this long. */
const CLUSTER_STOP_MS = 5_000;

type WorkerProcess = Pick<SupervisedNode, 'exited' | 'stop' | 'kill' | 'send'>;

export interface MachineSupervisorDeps {
  /** The workers' ids, beginning with the first worker. */
  readonly nodeIds: readonly string[];
  readonly spawn: (nodeId: string, supervision: Supervision) => WorkerProcess;
  readonly scheduler: Pick<Scheduler, 'nowMs' | 'after'>;
  readonly print: (line: string) => void;
  /** Called once, when every worker has started. */
  readonly onStarted: () => void;
}

interface Worker {
  readonly nodeId: string;
  readonly process: WorkerProcess;
  /** Why the worker is not ready, or empty if it is. */
  problem: string;
  /** Undefined until the worker has started for the first time. */
  heardAtMs: number | undefined;
  spawnedAtMs: number;
  readonly backoff: Backoff;
}

export class MachineSupervisor {
  private readonly deps: MachineSupervisorDeps;
  private readonly workers: readonly Worker[];
  private reason: StopReason | undefined;
  /** The exit code of the first worker that did not start, or did not stop cleanly. */
  private failure: number | undefined;
  private cancelStop: (() => void) | undefined;

  constructor(deps: MachineSupervisorDeps) {
    this.deps = deps;
    this.workers = deps.nodeIds.map((nodeId) => {
      const process = deps.spawn(nodeId, {
        restartAfterMs: (exit) => this.restartAfterMs(worker, exit),
        onMessage: (message) => this.onMessage(worker, message),
      });
      const times = { heardAtMs: undefined, spawnedAtMs: deps.scheduler.nowMs(), backoff: new Backoff(BACKOFF) };
      const worker: Worker = { nodeId, process, problem: 'it is starting', ...times };
      return worker;
    });
  }

  /** Resolves with the machine's exit code once all workers have exited. EXIT_RESTART asks for a new start. */
  async finished(): Promise<number> {
    await Promise.all(this.workers.map(async (worker) => this.onFinalExit(worker, await worker.process.exited)));
    this.cancelStop?.();
    return this.reason === 'restart' ? EXIT_RESTART : (this.failure ?? EXIT_OK);
  }

  /** Stops all workers gracefully. This overrides a restart in progress. */
  stop(): void {
    this.reason = 'signal';
    this.stopWorkers();
  }

  kill(): void {
    this.reason = 'signal';
    for (const { process } of this.workers) process.kill();
  }

  private stopWorkers(): void {
    for (const { process } of this.workers) process.stop();
  }

  private onMessage(worker: Worker, message: WorkerMessage): void {
    if (message.type === 'stopping') return this.onStopping(worker, message.reason);
    const isFirstReport = worker.heardAtMs === undefined;
    worker.heardAtMs = this.deps.scheduler.nowMs();
    worker.problem = message.problem;
    if (isFirstReport && this.workers.every(({ heardAtMs }) => heardAtMs !== undefined)) this.deps.onStarted();
    worker.process.send({ problem: this.siblingProblem(worker) });
  }

  private siblingProblem(requester: Worker): string {
    for (const { nodeId, problem, heardAtMs = 0 } of this.workers.filter((worker) => worker !== requester)) {
      if (problem !== '') return `worker ${nodeId} is not ready: ${problem}`;
      if (this.deps.scheduler.nowMs() - heardAtMs > SILENT_AFTER_MS) return `worker ${nodeId} does not respond`;
    }
    return '';
  }

  private onStopping(worker: Worker, reason: StopReason): void {
    worker.problem = 'it is stopping';
    const restartsAlone = reason === 'restart' && worker !== this.workers[0];
    if (restartsAlone || this.reason !== undefined) return;
    this.reason = reason;
    if (reason === 'cluster-stop')
      this.cancelStop = this.deps.scheduler.after(CLUSTER_STOP_MS, () => this.stopWorkers());
    else this.stopWorkers();
  }

  private restartAfterMs(worker: Worker, { code, how }: NodeExit): number | undefined {
    worker.problem = `it ${how}`;
    if (this.reason !== undefined || worker.heardAtMs === undefined || code === EXIT_OK) return undefined;
    if (code === EXIT_RESTART) return 0;
    const nowMs = this.deps.scheduler.nowMs();
    if (nowMs - worker.spawnedAtMs >= BACKOFF.maxDelayMs) worker.backoff.reset();
    const delayMs = worker.backoff.next();
    worker.spawnedAtMs = nowMs + delayMs;
    this.deps.print(`worker ${worker.nodeId} ${how}; it restarts in ${delayMs} ms`);
    return delayMs;
  }

  private onFinalExit({ nodeId, heardAtMs }: Worker, { code, how }: NodeExit): void {
    if (code !== EXIT_OK && code !== EXIT_RESTART) {
      this.failure ??= code ?? (heardAtMs === undefined ? EXIT_CANNOT_START : EXIT_DATA);
      this.deps.print(`worker ${nodeId} ${how}${this.reason === undefined ? '; stopping the other workers' : ''}`);
    }
    if (this.reason === undefined) this.stop();
  }
}
