/** Defines what a worker and its supervisor (machine-supervisor.ts) tell each other, and implements the worker's end. */
import type { NodeOptions } from '../../node/config/node-options.js';

/** The variable that makes `node start` a worker. Its value is MACHINE/NUMBER/WORKERS. */
const VARIABLE = 'DCACHE_WORKER_OF';
export const REPORT_EVERY_MS = 500;

export type StopReason = 'signal' | 'cluster-stop' | 'restart';

export type WorkerMessage =
  /** The worker has started. `problem` says why it is not ready, and is empty if it is. */
  { readonly type: 'readiness'; readonly problem: string } | { readonly type: 'stopping'; readonly reason: StopReason };

/** The supervisor's reply to `readiness`. */
export interface MachineReadiness {
  /** Why one of the other workers is not ready, or empty if all are. */
  readonly problem: string;
}

export function workerEnvironment(machine: string, worker: number, workers: number): NodeJS.ProcessEnv {
  return { ...process.env, [VARIABLE]: `${machine}/${worker}/${workers}` };
}

/** Adds what the supervisor has decided, if this process is a worker. */
export function withWorkerOptions(options: NodeOptions): NodeOptions {
  const [id, worker, workers] = process.env[VARIABLE]?.split('/') ?? [];
  if (workers === undefined || process.send === undefined) return options;
  return { ...options, id, worker: Number(worker), workers: Number(workers), supervised: true };
}

export class SupervisorChannel {
  /** Why another worker of this machine is not ready, if any. */
  problem: string | undefined = 'the workers are starting';
  private timer: NodeJS.Timeout | undefined;

  /** Reports this worker's readiness until `close`. */
  open(notReady: () => string | undefined): void {
    const report = (): void => this.send({ type: 'readiness', problem: notReady() ?? '' });
    process.on('message', this.onReply);
    this.timer = setInterval(report, REPORT_EVERY_MS);
    report();
  }

  onStopping(reason: StopReason): void {
    this.close();
    this.problem = 'the worker is stopping';
    this.send({ type: 'stopping', reason });
  }

  close(): void {
    clearInterval(this.timer);
    process.off('message', this.onReply);
  }

  private readonly onReply = ({ problem }: MachineReadiness): void => {
    this.problem = problem === '' ? undefined : problem;
  };

  private send(message: WorkerMessage): void {
    // Sending fails only if the channel is closed, which stops the worker anyway.
    process.send?.(message, undefined, undefined, () => undefined);
  }
}
