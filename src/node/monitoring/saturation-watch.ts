/** Samples the main thread's work queue for the metrics and for the node's report. */
import type { Metrics } from '../../base/metrics.js';
import { type Scheduler, untilNext } from '../../base/scheduling/scheduler.js';
import type { WorkQueue } from '../../base/scheduling/work-queue.js';
import type { SaturationReport } from '../../service/reports/cluster-report.js';

const SAMPLE_MS = 1_000;
/** A report covers the time since the oldest of this many samples. */
const SAMPLES = 4;
/** A node is saturated if work has waited for this share of that time. */
const MIN_SHARE = 0.5;

type Totals = Pick<WorkQueue, 'saturatedMs' | 'commandMs'>;

export class SaturationWatch {
  private readonly work: Totals & Pick<WorkQueue, 'length'>;
  private readonly metrics: Metrics;
  private readonly scheduler: Pick<Scheduler, 'nowMs' | 'after'>;
  private readonly samples: (Totals & { readonly atMs: number })[] = [];
  private cancel: (() => void) | undefined;

  constructor(work: SaturationWatch['work'], metrics: Metrics, scheduler: SaturationWatch['scheduler']) {
    this.work = work;
    this.metrics = metrics;
    this.scheduler = scheduler;
    metrics.gauge('queuedTasks', {}, () => work.length);
    // A lightly loaded node queues nothing, and would otherwise lack the metric.
    metrics.counter('queuedWorkTime', { command: 'get' }).add(0);
  }

  start(): void {
    const { work, metrics, samples, scheduler } = this;
    const [last, atMs] = [samples.at(-1), scheduler.nowMs()];
    metrics.counter('saturatedTime', {}).add((work.saturatedMs - (last?.saturatedMs ?? 0)) / 1000);
    for (const [command, ms] of this.commandMsSince(last))
      metrics.counter('queuedWorkTime', { command }).add(ms / 1000);
    samples.push({ atMs, saturatedMs: work.saturatedMs, commandMs: new Map(work.commandMs) });
    if (samples.length > SAMPLES) samples.shift();
    this.cancel = scheduler.after(untilNext(SAMPLE_MS, atMs), () => this.start());
  }

  stop(): void {
    this.cancel?.();
  }

  /** Undefined unless the node is saturated. */
  get report(): SaturationReport | undefined {
    const oldest = this.samples.at(-SAMPLES);
    if (oldest === undefined) return undefined;
    const share = (this.work.saturatedMs - oldest.saturatedMs) / (this.scheduler.nowMs() - oldest.atMs);
    const commands = this.commandMsSince(oldest).sort(([, a], [, b]) => b - a);
    const [command = '', ms = 0] = commands[0] ?? [];
    if (share < MIN_SHARE || ms === 0) return undefined;
    // The queue adds a wait only when an iteration ends, so the first one may have begun before the sample.
    return { share: Math.min(1, share), command, commandShare: ms / commands.reduce((sum, [, one]) => sum + one, 0) };
  }

  private commandMsSince(sample: Totals | undefined): [command: string, ms: number][] {
    return [...this.work.commandMs].map(([command, ms]) => [command, ms - (sample?.commandMs.get(command) ?? 0)]);
  }
}
