/** Measures the main thread once per round, for the detection of slow nodes (docs/internals/slow-nodes.md). */
import type { Vitals } from '../../core/cluster/health/health-messages.js';
import { ROUND_MS } from '../../core/cluster/health/node-health.js';

export interface VitalsMeterDeps {
  readonly nowMs: () => number;
  /** These two return totals since the start of the process. */
  readonly cpuTimeMs: () => number;
  readonly requests: () => number;
  readonly takeFlushMs: () => number | undefined;
  readonly report: (vitals: Vitals) => void;
}

export class VitalsMeter {
  private readonly deps: VitalsMeterDeps;
  private start: { readonly atMs: number; readonly cpuMs: number; readonly requests: number };
  private lagMs = 0;

  constructor(deps: VitalsMeterDeps) {
    this.deps = deps;
    this.start = this.totals();
  }

  /** Receives the delay of a timer that fires several times per round. */
  onTimer(delayMs: number): void {
    const { start, deps } = this;
    const lagMs = (this.lagMs = Math.max(this.lagMs, delayMs));
    // Rounds end at fixed times, so that irregular timers do not lengthen them on average.
    if (Math.round(deps.nowMs() / ROUND_MS) === Math.round(start.atMs / ROUND_MS)) return;
    const end = this.totals();
    [this.start, this.lagMs] = [end, 0];
    const cpuMs = (1000 * (end.cpuMs - start.cpuMs)) / (end.atMs - start.atMs);
    deps.report({ lagMs, cpuMs, flushMs: deps.takeFlushMs(), hasRequests: end.requests !== start.requests });
  }

  private totals(): VitalsMeter['start'] {
    return { atMs: this.deps.nowMs(), cpuMs: this.deps.cpuTimeMs(), requests: this.deps.requests() };
  }
}
