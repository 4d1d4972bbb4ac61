import { Flags } from '@oclif/core';
import { parseDuration, splitEndpoints } from '../../../admin/connection.js';
import { credentialsOf } from '../../../admin/credentials.js';
import { DcacheError } from '../../../base/errors.js';
import { resolveShape, type ClusterShape } from '../../../bench/cluster/shape.js';
import type { RunReport } from '../../../bench/report/run-report.js';
import type { RunPlan } from '../../../bench/run/run-benchmark.js';
import { describeStep, planFaults, type FaultStep } from '../../../bench/workload/fault-schedule.js';
import type { ClientCredentials } from '../../../net/security/client-dialer.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { clientsFlag, loadOf, workloadFlags, workloadOf } from '../../flags/bench-flags.js';
import { codeFlags } from '../../flags/node-flags.js';
import { checkOutput, replaceFiles } from '../../output/output-file.js';
import type { Progress } from '../../../base/progress-bar.js';
import { progressFactory } from '../../output/progress.js';
import { runTables } from '../../tables/bench-tables.js';

const DEFAULT_WINDOW_MS = 1_000;
const MIN_WINDOW_MS = 100;

const faultFlag = (description: string, helpValue: string) =>
  Flags.string({ description, helpValue, multiple: true, multipleNonGreedy: true, default: () => Promise.resolve([]) });

export default class BenchRun extends BaseCommand {
  static override summary = 'Benchmark a cluster under a workload, optionally with scheduled faults';
  static override description =
    'Runs against an existing cluster, whose other keys are not touched, or with --spawn against a temporary ' +
    'one. Loads the keys, warms up, and measures. --output saves all measurements as JSON, for scripts and ' +
    'for `bench report`.';
  static override examples = [
    '<%= config.bin %> bench run --workload ycsb-b --clients 128',
    '<%= config.bin %> bench run --spawn ecc --k 3 --m 2 --workload forerunner-a --output ecc.json',
    '<%= config.bin %> bench run --spawn ecc --rate 5000 --duration 30s --kill n2@10s --restart n2@15s',
    '<%= config.bin %> bench run --spawn raft --nodes 3 --pause n3@5s+3s --cut n1-n2@10s+4s',
  ];
  static override flags = {
    ...workloadFlags,
    ...connectionFlags,
    spawn: Flags.string({
      description: 'start a temporary cluster in this mode, on free local ports',
      env: 'DCACHE_SPAWN',
      helpValue: 'ecc|raft',
    }),
    nodes: Flags.integer({ description: 'with --spawn: its number of nodes', env: 'DCACHE_NODES' }),
    ...codeFlags,
    ...clientsFlag,
    rate: Flags.integer({
      description:
        'open loop: send this many requests per second regardless of replies; latency is measured from the scheduled time',
      env: 'DCACHE_RATE',
      helpValue: 'PER-SECOND',
    }),
    duration: Flags.string({
      description: 'duration of the measurement',
      env: 'DCACHE_DURATION',
      default: '30s',
      helpValue: 'TIME',
    }),
    'warm-up': Flags.string({
      description: 'duration of the unmeasured load before the measurement',
      env: 'DCACHE_WARM_UP',
      default: '5s',
      helpValue: 'TIME',
    }),
    window: Flags.string({
      description: 'interval of the time series [default: 1s]',
      env: 'DCACHE_WINDOW',
      helpValue: 'TIME',
    }),
    kill: faultFlag('with --spawn: kill a node with kill -9; repeatable', 'NODE@TIME'),
    restart: faultFlag('with --spawn: restart a killed node', 'NODE@TIME'),
    pause: faultFlag('with --spawn: pause a node for a while, as if its machine hung', 'NODE@TIME+TIME'),
    cut: faultFlag('with --spawn: partition two nodes from each other for a while', 'NODE-NODE@TIME+TIME'),
    output: Flags.string({
      char: 'o',
      description: 'write the report to this file',
      env: 'DCACHE_OUTPUT',
      helpValue: 'FILE',
    }),
    keep: Flags.boolean({
      description: 'do not delete the keys from an existing cluster afterwards',
      env: 'DCACHE_KEEP',
    }),
  };

  async run(): Promise<RunReport> {
    const { flags } = await this.parse(BenchRun);
    if (flags.spawn !== undefined && this.argv.some(isEndpoints))
      throw new DcacheError('INVALID_ARGUMENT', '--endpoints and --spawn are mutually exclusive');
    const shape = this.shapeOf(flags);
    const durationMs = parseDuration('duration', flags.duration);
    const windowMs =
      flags.window === undefined ? Math.min(DEFAULT_WINDOW_MS, durationMs) : parseDuration('window', flags.window);
    if (durationMs < MIN_WINDOW_MS)
      throw new DcacheError(
        'INVALID_ARGUMENT',
        `--duration is ${durationMs} ms; it must be at least ${MIN_WINDOW_MS} ms`,
      );
    if (windowMs < MIN_WINDOW_MS || windowMs > durationMs)
      throw new DcacheError(
        'INVALID_ARGUMENT',
        `--window is ${windowMs} ms; it must be from ${MIN_WINDOW_MS} ms to --duration, ${durationMs} ms`,
      );
    const plan: RunPlan = {
      workload: workloadOf(flags),
      load: loadOf(flags),
      warmUpMs: parseDuration('warm-up', flags['warm-up']),
      durationMs,
      windowMs,
      timeoutMs: parseDuration('timeout', flags.timeout),
      seed: flags.seed,
      faults: this.faultsOf(flags, shape, durationMs),
      keep: flags.keep,
      command: this.argv.length === 0 ? 'bench run' : `bench run ${this.argv.join(' ')}`,
      dcacheVersion: this.config.version,
    };
    if (flags.output !== undefined) checkOutput(flags.output);
    const report = await this.measure(shape, splitEndpoints(flags.endpoints), credentialsOf(flags), plan);
    this.log(runTables(report));
    if (flags.output !== undefined) {
      replaceFiles({ path: flags.output, content: `${JSON.stringify(report, null, 2)}\n`, mode: 'ordinary' });
      this.log(`\nThe report is in ${flags.output}`);
    }
    return report;
  }

  /** Returns undefined if the benchmark targets a running cluster. */
  private shapeOf(flags: {
    readonly spawn?: string | undefined;
    readonly nodes?: number | undefined;
    readonly k?: number | undefined;
    readonly m?: number | undefined;
  }): ClusterShape | undefined {
    if (flags.spawn !== undefined)
      return resolveShape({ mode: flags.spawn, nodes: flags.nodes, k: flags.k, m: flags.m });
    for (const flag of ['nodes', 'k', 'm'] as const) {
      if (flags[flag] !== undefined)
        throw new DcacheError('INVALID_ARGUMENT', `--${flag} applies only to a temporary cluster; add --spawn`);
    }
    return undefined;
  }

  private faultsOf(
    flags: { readonly kill: string[]; readonly restart: string[]; readonly pause: string[]; readonly cut: string[] },
    shape: ClusterShape | undefined,
    durationMs: number,
  ): FaultStep[] {
    const given = (['kill', 'restart', 'pause', 'cut'] as const).find((flag) => flags[flag].length > 0);
    if (given !== undefined && shape === undefined)
      throw new DcacheError(
        'INVALID_ARGUMENT',
        `--${given} applies only to nodes that this command starts; add --spawn`,
      );
    return planFaults(
      flags,
      Array.from({ length: shape?.nodes ?? 0 }, (_, i) => `n${i + 1}`),
      durationMs,
    );
  }

  /** Loads the benchmark modules lazily, so that `dcache kv get` does not pay for them. */
  private async measure(
    shape: ClusterShape | undefined,
    endpoints: readonly string[],
    credentials: ClientCredentials,
    plan: RunPlan,
  ): Promise<RunReport> {
    const { untilStopped } = await import('../../../bench/run/stop-signals.js');
    const { spawnTarget, runningTarget } = await import('../../../bench/run/run-target.js');
    const { runBenchmark } = await import('../../../bench/run/run-benchmark.js');
    const shown = !this.jsonEnabled();
    const printProgress = (line: string): void => void (shown && process.stderr.write(`${line}\n`));
    return untilStopped(async (signal) => {
      const proxied = plan.faults.some(({ type }) => type === 'cut');
      if (shape !== undefined) printProgress(`starting ${shape.nodes} nodes`);
      const target =
        shape === undefined
          ? await runningTarget(endpoints, credentials)
          : await spawnTarget(shape, { proxied, signal });
      const progress = new PhaseProgress(shown, await progressFactory(shown));
      try {
        return await runBenchmark(
          target,
          plan,
          {
            onProgress: (...at) => progress.update(...at),
            onFault: (step) => progress.print(`${(step.atMs / 1000).toFixed(1)} s: ${describeStep(step)}`),
            onRecovered: ({ nodeId, restartedAtMs, wholeAtMs }) =>
              progress.print(
                `${((wholeAtMs ?? 0) / 1000).toFixed(1)} s: fully redundant again, ` +
                  `${(((wholeAtMs ?? 0) - restartedAtMs) / 1000).toFixed(1)} s after the restart of ${nodeId}`,
              ),
          },
          signal,
        );
      } finally {
        progress.stop();
        await target.stop();
      }
    });
  }
}

/** Shows a progress bar for the run's current phase on a terminal. Otherwise it prints only one line per event. */
class PhaseProgress {
  private readonly shown: boolean;
  private readonly start: (total: number) => Progress;
  private phase: string | undefined;
  private bar: Progress | undefined;
  private readonly events: string[] = [];

  constructor(shown: boolean, start: (total: number) => Progress) {
    this.shown = shown;
    this.start = start;
  }

  update(phase: 'load' | 'measure', done: number, total: number, note: string): void {
    if (phase !== this.phase) {
      this.phase = phase;
      this.bar?.stop();
      if (this.shown) process.stderr.write(phase === 'load' ? `loading ${total} keys\n` : `measuring\n`);
      this.bar = this.start(total);
    }
    const last = this.events.at(-1);
    this.bar?.update(done, last === undefined ? note : `${note} | ${last}`);
  }

  print(line: string): void {
    this.events.push(line);
    if (this.shown && !process.stderr.isTTY) process.stderr.write(`${line}\n`);
  }

  stop(): void {
    this.phase = undefined;
    this.bar?.stop();
  }
}

const isEndpoints = (arg: string): boolean => arg === '-e' || /^--endpoints(=|$)/.test(arg);
