/**
 * Reshapes the cluster back and forth while faults are injected, with `dcache cluster reshape`. Both codes tolerate the
 * faults that the nemesis allows.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { NodeProcess } from '../../src/bench/cluster/node-process.js';
import type { Code } from '../../src/core/cluster/code-layout.js';
import { VerdictError } from './verdict.js';

const DCACHE = fileURLToPath(new URL('../../bin/dcache', import.meta.url));
/** The command refuses to begin while a node is down. */
const RETRY_MS = 1_000;

export interface ReshaperDeps {
  readonly endpoints: readonly string[];
  /** The cluster's code, and the other one. */
  readonly codes: readonly [Code, Code];
  readonly logDir: string;
  readonly logLine: (line: string) => void;
}

export class Reshaper {
  /** The number of reshapes that have finished. */
  finished = 0;
  private readonly deps: ReshaperDeps;
  private command: NodeProcess | undefined;
  private state: 'running' | 'finishing' | 'stopped' = 'running';
  private readonly done: Promise<void>;

  constructor(deps: ReshaperDeps) {
    this.deps = deps;
    this.done = this.run();
  }

  /** Waits for the reshape in progress, which must complete once the faults are over. */
  async finish(boundMs: number): Promise<void> {
    this.state = 'finishing';
    const timer = setTimeout(() => void this.stop(), boundMs);
    const before = this.finished;
    await this.done;
    clearTimeout(timer);
    if (this.finished === before)
      throw new VerdictError(
        'stuck',
        `a reshape has not finished within ${boundMs / 1000} s:\n${this.command?.tail()}`,
      );
  }

  async stop(): Promise<void> {
    this.state = 'stopped';
    if (this.command?.running === true) await this.command.kill();
    await this.done;
  }

  private async run(): Promise<void> {
    const { endpoints, codes, logDir, logLine } = this.deps;
    while (this.state !== 'stopped') {
      const { k, m } = codes[this.finished % 2 === 0 ? 1 : 0];
      const args = ['cluster', 'reshape', '--k', `${k}`, '--m', `${m}`, '--yes', '--endpoints', endpoints.join()];
      this.command = new NodeProcess(
        'cluster reshape',
        [process.execPath, DCACHE, ...args],
        join(logDir, 'reshape.log'),
      );
      await this.command.exited;
      if (this.command.exitCode !== 0) {
        await sleep(RETRY_MS);
        continue;
      }
      this.finished++;
      logLine(`reshaped to RS(${k},${m})`);
      if (this.state === 'finishing') return;
    }
  }
}
