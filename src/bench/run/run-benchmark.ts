/**
 * Performs one `dcache bench run`: loads the keys, warms up, measures and assembles the report. Meanwhile it injects
 * faults and samples the nodes.
 */
import { asDcacheError, DcacheError } from '../../base/errors.js';
import { committedIn, isFullyRedundant } from '../../core/cluster/redundancy.js';
import type { ClusterReport } from '../../service/reports/cluster-report.js';
import { closedLoop, openLoop, type SendOne, type Span } from '../measure/load.js';
import { NodeSampler } from '../measure/node-sampler.js';
import { RunRecorder } from '../measure/run-recorder.js';
import {
  type FaultRecord,
  type LoadDescription,
  type Recovery,
  RUN_SCHEMA,
  RUN_SCHEMA_VERSION,
  type RunReport,
} from '../report/run-report.js';
import { KEY_BYTES, keyOf, Values } from '../workload/entries.js';
import { type FaultStep, nodesOf } from '../workload/fault-schedule.js';
import { KeySpace, RequestStream } from '../workload/request-stream.js';
import type { Workload } from '../workload/workloads.js';
import { DcacheConnection } from './cache-connection.js';
import { describeMachine } from './machine.js';
import { settledMemory } from './memory-figures.js';
import { execute, inBatches } from './requests.js';
import type { RunTarget } from './run-target.js';
import { pause } from './stop-signals.js';

export interface RunPlan {
  readonly workload: Workload;
  readonly load: LoadDescription;
  readonly warmUpMs: number;
  readonly durationMs: number;
  readonly windowMs: number;
  readonly timeoutMs: number;
  readonly seed: number;
  readonly faults: readonly FaultStep[];
  /** Whether to leave the keys in a cluster that was not started for the run. */
  readonly keep: boolean;
  readonly command: string;
  readonly dcacheVersion: string;
}

/** Progress callbacks for an observer of the run. */
export interface RunEvents {
  /** Reports `done` of `total`, in keys while loading and in ms, including the warm-up, while measuring. */
  readonly onProgress: (phase: 'load' | 'measure', done: number, total: number, note: string) => void;
  readonly onFault: (step: FaultStep) => void;
  readonly onRecovered: (recovery: Recovery) => void;
}

/** Keeps a client whose requests fail immediately from spinning. */
const PAUSE_AFTER_FAILURE_MS = 10;
const PROGRESS_MS = 200;

/**
 * Runs the benchmark. Rejects with the signal's reason on abort, and removes the keys from an existing cluster in that
 * case too.
 */
export async function runBenchmark(
  target: RunTarget,
  plan: RunPlan,
  events: RunEvents,
  signal: AbortSignal,
): Promise<RunReport> {
  const startedAt = new Date().toISOString();
  const { workload } = plan;
  const { valueBytes } = workload;
  const machine = describeMachine(target.pids(await target.report()).size > 0);
  const connection = new DcacheConnection(target.endpoints, plan.timeoutMs, target.credentials);
  const keys = new KeySpace(workload.keys);
  const values = new Values(valueBytes);
  try {
    const base = target.description.kind === 'running' ? await target.report() : undefined;
    await loadKeys(connection, workload, values, {
      signal,
      onProgress: (done) => events.onProgress('load', done, workload.keys, ''),
    });
    const memory = await settledMemory(target, { entries: keys.size, valueBytes }, base, signal);
    const measured = await measure(target, plan, events, { connection, keys, values }, signal);
    const memoryAfter = await settledMemory(target, { entries: keys.size, valueBytes }, base, signal);
    return {
      schema: RUN_SCHEMA,
      version: RUN_SCHEMA_VERSION,
      startedAt,
      command: plan.command,
      dcacheVersion: plan.dcacheVersion,
      machine,
      target: target.description,
      workload: {
        name: workload.name,
        mix: workload.mix,
        distribution: workload.distribution,
        keys: workload.keys,
        keyBytes: KEY_BYTES,
        valueBytes,
        seed: plan.seed,
      },
      load: plan.load,
      warmUpMs: plan.warmUpMs,
      durationMs: plan.durationMs,
      windowMs: plan.windowMs,
      ...measured,
      memory,
      memoryAfter,
    };
  } finally {
    if (target.description.kind === 'running' && !plan.keep) await removeKeys(connection, keys.reserved);
    await connection.close();
  }
}

/** Loads the keys. Each key has a single writer during loading, so writes are safe to retry. */
async function loadKeys(
  { client }: DcacheConnection,
  workload: Workload,
  values: Values,
  options: Parameters<typeof inBatches>[2],
): Promise<void> {
  await inBatches(workload.keys, KEY_BYTES + workload.valueBytes, options, (numbers) =>
    client.mset(numbers.map((n) => [keyOf(n), values.of(n)] as const)),
  );
}

async function removeKeys({ client }: DcacheConnection, count: number): Promise<void> {
  await inBatches(count, KEY_BYTES, {}, (numbers) => client.mdel(numbers.map(keyOf)));
}

interface MeasureDeps {
  readonly connection: DcacheConnection;
  readonly keys: KeySpace;
  readonly values: Values;
}

type Measured = Pick<
  RunReport,
  | 'total'
  | 'byOperation'
  | 'timeline'
  | 'longestStallMs'
  | 'longestStallAtMs'
  | 'nodes'
  | 'driver'
  | 'faults'
  | 'recoveries'
>;

async function measure(
  target: RunTarget,
  plan: RunPlan,
  events: RunEvents,
  { connection, keys, values }: MeasureDeps,
  signal: AbortSignal,
): Promise<Measured> {
  const startsAtMs = performance.now();
  const beginsAtMs = startsAtMs + plan.warmUpMs;
  const recorder = new RunRecorder({ beginsAtMs, durationMs: plan.durationMs, windowMs: plan.windowMs });
  const stream = new RequestStream(plan.workload, keys, plan.seed);
  const send: SendOne = async (dueMs) => {
    const request = stream.next();
    try {
      const missing = await execute(connection, request, values, keys);
      recorder.answered(request.type, dueMs, performance.now(), missing);
    } catch (error) {
      recorder.failed(request.type, dueMs, performance.now(), asDcacheError(error).code);
      await new Promise((resolve) => setTimeout(resolve, PAUSE_AFTER_FAILURE_MS));
    }
  };
  const finished = new AbortController();
  const whileMeasuring = AbortSignal.any([signal, finished.signal]);
  const sampler = new NodeSampler({
    nodeIds: target.nodeIds,
    intervalMs: plan.windowMs,
    proxied: target.description.proxied,
    beginsAtMs,
    report: () => target.report(),
    pids: (report) => target.pids(report),
  });
  const faults = new FaultRunner(target, beginsAtMs, events);
  const runningFaults = unlessAborted(faults.run(plan.faults, whileMeasuring), finished.signal);
  const progress = setInterval(() => {
    const nowMs = performance.now();
    const { answered = 0, failed = 0, p50Ms = 0, p99Ms = 0 } = recorder.newest(nowMs) ?? {};
    const rate = Math.round((answered * 1000) / plan.windowMs).toLocaleString('en');
    const failures = failed === 0 ? '' : ` | ${failed} failed`;
    const figures = `${rate}/s | p50 ${p50Ms.toFixed(1)} ms | p99 ${p99Ms.toFixed(1)} ms${failures}`;
    const note = nowMs < beginsAtMs ? 'warming up' : figures;
    events.onProgress('measure', nowMs - startsAtMs, plan.warmUpMs + plan.durationMs, note);
  }, PROGRESS_MS);
  try {
    // A fault that cannot be carried out ends the run.
    await Promise.race([
      drive(plan.load, startsAtMs, { endsAtMs: beginsAtMs + plan.durationMs, signal: whileMeasuring }, send),
      failureOf(runningFaults),
    ]);
    signal.throwIfAborted();
  } finally {
    clearInterval(progress);
    finished.abort(new DcacheError('CANCELLED', 'the run is over'));
    await sampler.stop();
  }
  await runningFaults;
  const { nodes, driver } = sampler;
  return {
    ...recorder.figures(),
    nodes,
    driver: { samples: driver },
    faults: faults.faults,
    recoveries: faults.recoveries,
  };
}

function drive(load: LoadDescription, startsAtMs: number, span: Span, send: SendOne): Promise<void> {
  return load.type === 'closed'
    ? closedLoop(load.clients, span, send)
    : openLoop(load.perSecond, startsAtMs, span, send);
}

/**
 * Awaits `work` and ignores its failure once `finished` is aborted, since work still in progress then was abandoned on
 * purpose.
 */
async function unlessAborted(work: Promise<void>, finished: AbortSignal): Promise<void> {
  try {
    await work;
  } catch (error) {
    if (!finished.aborted) throw error;
  }
}

/** Returns a promise that rejects when `work` does and never resolves. */
function failureOf(work: Promise<void>): Promise<never> {
  return new Promise((_, reject) => void work.catch(reject));
}

const POLL_MS = 200;

interface FaultEvents {
  readonly onFault: (step: FaultStep) => void;
  readonly onRecovered: (recovery: Recovery) => void;
}

/**
 * Injects planned faults on schedule, and measures how long the cluster takes to become fully redundant after a
 * restart.
 */
class FaultRunner {
  readonly faults: FaultRecord[] = [];
  private readonly recovered: Recovery[] = [];
  private readonly target: RunTarget;
  private readonly measureStartMs: number;
  private readonly events: FaultEvents;

  /** @param measureStartMs The start of the measured phase, on the `performance` clock. */
  constructor(target: RunTarget, measureStartMs: number, events: FaultEvents) {
    this.target = target;
    this.measureStartMs = measureStartMs;
    this.events = events;
  }

  get recoveries(): readonly Recovery[] {
    return this.recovered;
  }

  /** Resolves when the last step has run and either every restarted node is back in sync or `signal` is aborted. */
  async run(steps: readonly FaultStep[], signal: AbortSignal): Promise<void> {
    const watches: Promise<void>[] = [];
    for (const step of steps) {
      await pause(Math.max(0, this.measureStartMs + step.atMs - performance.now()), signal);
      const atMs = this.now();
      await this.target.execute?.(step);
      this.faults.push({ type: step.type, nodes: nodesOf(step), plannedAtMs: step.atMs, atMs });
      this.events.onFault(step);
      if (step.type === 'restart') watches.push(this.watch(step.nodeId, signal));
    }
    await Promise.all(watches);
  }

  private now(): number {
    return Math.round(performance.now() - this.measureStartMs);
  }

  private async watch(nodeId: string, signal: AbortSignal): Promise<void> {
    const index = this.recovered.length;
    const recovery: Recovery = { nodeId, restartedAtMs: this.now(), wholeAtMs: null };
    this.recovered.push(recovery);
    let before: ClusterReport | undefined;
    while (!signal.aborted) {
      await pause(POLL_MS, signal);
      const report = await this.target.report();
      if (report !== undefined && before !== undefined && isFullyRedundant(report, committedIn(before))) {
        const done = { ...recovery, wholeAtMs: this.now() };
        this.recovered[index] = done;
        this.events.onRecovered(done);
        return;
      }
      before = report;
    }
  }
}
