/** A cluster of real processes, with the figures that the resident memory benchmark reads from outside: /proc and /metrics. */
import { residentBytesOf } from '../../../src/bench/measure/proc.js';
import { isRedundant, type NodeFlags } from '../../support/process-cluster.js';
import { eccShape, type Code } from '../ecc/shapes.js';
import { BenchCluster } from '../shared/bench-cluster.js';

const CONNECTIONS = 4;
const PEAK_SAMPLE_MS = 20;
const HEALTHY_DEADLINE_MS = 30 * 60_000;

export interface ClusterPlan {
  readonly code: Code;
  readonly flags: NodeFlags;
  /** The `bin/dcache` of another build. */
  readonly program: string | undefined;
  /** Whether clients connect to every node, or to the first node only. */
  readonly spread: boolean;
}

export interface NodeMemory {
  readonly nodeId: string;
  readonly residentBytes: number;
  /** The series of `dcache_store_bytes`, by their label. */
  readonly storeBytesFor: Readonly<Record<string, number>>;
  /** Resident memory that the store does not account for. */
  readonly outsideBytes: number;
}

export class MeasuredCluster {
  readonly processes: BenchCluster;
  private readonly plan: ClusterPlan;

  constructor(plan: ClusterPlan) {
    this.plan = plan;
    this.processes = new BenchCluster({ ...eccShape(plan.code), program: plan.program });
  }

  async start(signal: AbortSignal): Promise<void> {
    await this.processes.startAll(this.plan.flags);
    await this.untilHealthy(signal);
  }

  /** The address of each client connection. Only running nodes are used. */
  get addresses(): readonly string[] {
    const { processes } = this;
    const running = processes.founders.filter((id) => processes.node(id).running);
    const ids = this.plan.spread ? running : Array.from({ length: CONNECTIONS }, () => 'n1');
    return ids.map((id) => processes.planOf(id).redis);
  }

  /** Waits until every shard of every group is in sync. */
  async untilHealthy(signal: AbortSignal): Promise<void> {
    const { processes } = this;
    await processes.untilServing();
    const isHealthy = async (): Promise<boolean> => {
      signal.throwIfAborted();
      const report = await processes.status('n1');
      return report !== undefined && isRedundant(report);
    };
    await processes.until('every shard is in sync', isHealthy, HEALTHY_DEADLINE_MS);
  }

  /** Rejects if a node has exited, because the sum would then be too low. */
  memory(): Promise<readonly NodeMemory[]> {
    return Promise.all(this.processes.founders.map((nodeId) => this.memoryOf(nodeId)));
  }

  private async memoryOf(nodeId: string): Promise<NodeMemory> {
    const node = this.processes.node(nodeId);
    if (!node.running) throw new Error(`${nodeId} has exited:\n${node.tail}`);
    const residentBytes = residentBytesOf([node.pid]);
    const metrics = await this.processes.metrics(nodeId);
    const series = [...metrics.matchAll(/^dcache_store_bytes\{for="(\w+)"\} (\S+)$/gm)];
    const parts = series.map(([, part = '', bytes]) => [part, Number(bytes)] as const);
    const storeBytes = parts.reduce((sum, [, bytes]) => sum + bytes, 0);
    return {
      nodeId,
      residentBytes,
      storeBytesFor: Object.fromEntries(parts),
      outsideBytes: residentBytes - storeBytes,
    };
  }
}

/** Runs `work`, and returns its result with the highest total resident memory that the processes had at one time. */
export async function withPeak<T>(pids: () => readonly number[], work: () => Promise<T>): Promise<[T, number]> {
  let peakBytes = 0;
  const sample = (): void => {
    peakBytes = Math.max(peakBytes, residentBytesOf(pids()));
  };
  const timer = setInterval(sample, PEAK_SAMPLE_MS);
  try {
    sample();
    const result = await work();
    sample();
    return [result, peakBytes];
  } finally {
    clearInterval(timer);
  }
}
