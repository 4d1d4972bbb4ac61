/** Measures how long the nodes wait for a CPU, which tells an overloaded machine from a stalled cluster (Linux only). */
import { readFileSync } from 'node:fs';

const SAMPLE_MS = 250;

export class Starvation {
  /** The sum, over all samples, of the longest time that this process or a node's main thread was kept waiting. */
  totalMs = 0;
  private readonly samples: { readonly atMs: number; readonly totalMs: number }[] = [];
  private readonly timer: NodeJS.Timeout;

  constructor(pids: () => Iterable<number>) {
    let before = new Map<number, number>();
    let sampledAtMs = performance.now();
    this.timer = setInterval(() => {
      const now = new Map([...pids()].map((pid) => [pid, runQueueMs(pid)]));
      const lateMs = performance.now() - sampledAtMs - SAMPLE_MS;
      this.totalMs += Math.max(0, lateMs, ...[...now].map(([pid, ms]) => ms - (before.get(pid) ?? ms)));
      [before, sampledAtMs] = [now, performance.now()];
      this.samples.push({ atMs: sampledAtMs, totalMs: this.totalMs });
    }, SAMPLE_MS);
  }

  since(startMs: number): number {
    return this.totalMs - (this.samples.findLast(({ atMs }) => atMs <= startMs)?.totalMs ?? 0);
  }

  stop(): void {
    clearInterval(this.timer);
  }
}

function runQueueMs(pid: number): number {
  try {
    return Number(readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')[1]) / 1e6;
  } catch {
    return 0; // The process has exited, or the kernel keeps no such statistics. Neither excuses anything.
  }
}
