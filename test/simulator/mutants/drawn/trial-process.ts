/** Runs trials in a child process, which a mutation may crash or send into an endless loop. */
import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface, type Interface } from 'node:readline';
import { Readable } from 'node:stream';
import { type Report, REPORTS, type Trial, type TrialResult } from './trial.js';

export interface TrialLimits {
  /** The longest time without a report. */
  readonly silenceMs: number;
  readonly totalMs: number;
}

export class TrialProcess {
  private readonly args: readonly string[];
  private readonly limits: TrialLimits;
  /** It is kept while trials pass, because warm code is much faster. A failure may leave its modules in any state. */
  private running: { readonly child: ChildProcess; readonly reports: Interface } | undefined;

  /** @param args The arguments of Node. */
  constructor(args: readonly string[], limits: TrialLimits) {
    this.args = args;
    this.limits = limits;
  }

  run(trial: Trial): Promise<TrialResult> {
    const { child, reports } = (this.running ??= this.start());
    const sites: Record<'reached' | 'acted', number[]> = { reached: [], acted: [] };
    return new Promise((resolve) => {
      const end = (failure: string | undefined): void => {
        clearTimeout(silence);
        clearTimeout(total);
        reports.off('line', onLine);
        child.off('close', onClose);
        if (failure !== undefined) this.stop();
        resolve({ failure, ...sites });
      };
      const onClose = (code: number | null, signal: string | null): void => end(`crash: ${signal ?? code}`);
      const onLine = (line: string): void => {
        const report = JSON.parse(line) as Report;
        silence.refresh();
        if (report.type === 'ended') end(report.failure);
        else if (report.type !== 'progress') sites[report.type].push(report.site);
      };
      const silence = setTimeout(() => end('timeout: an event does not end'), this.limits.silenceMs);
      const total = setTimeout(() => end('timeout: the run does not end'), this.limits.totalMs);
      reports.on('line', onLine);
      child.on('close', onClose);
      child.stdin?.write(`${JSON.stringify(trial)}\n`);
    });
  }

  stop(): void {
    this.running?.child.kill('SIGKILL');
    this.running = undefined;
  }

  private start(): NonNullable<TrialProcess['running']> {
    const child = spawn(process.execPath, this.args, { stdio: ['pipe', 'ignore', 'ignore', 'pipe'] });
    const input = child.stdio[REPORTS];
    if (!(input instanceof Readable)) throw new TypeError('the child has no pipe for its reports');
    return { child, reports: createInterface({ input }) };
  }
}
