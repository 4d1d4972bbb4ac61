/** Repeats a cycle of administrative operations, such as reshapes, while faults are injected. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { NodeProcess } from '../../src/bench/cluster/node-process.js';
import type { Code } from '../../src/core/cluster/code-layout.js';
import type { Timeline } from './timeline.js';
import { VerdictError } from './verdict.js';

const DCACHE = fileURLToPath(new URL('../../bin/dcache', import.meta.url));
/** Some commands refuse to begin while a node is down. */
const RETRY_MS = 1_500;

export interface Operation {
  readonly kind: string;
  /** The idle time that follows the operation. */
  readonly restMs: number;
  readonly perform: (routine: Routine) => Promise<void>;
}

/** Receives the output of a failed command, and returns whether its purpose has been achieved nevertheless. */
export type OnRefusal = (output: string, routine: Routine) => Promise<boolean>;

export interface RoutineDeps {
  readonly endpoints: readonly string[];
  readonly timeline: Timeline;
  readonly logDir: string;
  readonly logLine: (line: string) => void;
}

export function reshape({ k, m }: Code, onRefusal?: OnRefusal): Operation {
  const args = ['cluster', 'reshape', '--k', `${k}`, '--m', `${m}`, '--yes'];
  return { kind: 'reshape', restMs: 0, perform: (routine) => routine.dcache(args, onRefusal) };
}

export class Routine {
  /** The kinds of the operations that have finished, in order. */
  readonly finished: string[] = [];
  private readonly deps: RoutineDeps;
  private readonly stopping = new AbortController();
  private readonly done: Promise<void>;
  private command: NodeProcess | undefined;
  private kind = '';
  private isFinishing = false;
  private failure: { readonly error: unknown } | undefined;

  constructor(cycle: readonly Operation[], deps: RoutineDeps) {
    this.deps = deps;
    this.done = this.run(cycle).catch((error: unknown) => {
      if (!this.stopping.signal.aborted) this.failure = { error };
    });
  }

  /** Throws the error that has ended the routine, if there is one. */
  check(): void {
    if (this.failure !== undefined) throw this.failure.error;
  }

  /** Waits for the operation in progress, and for one of each kind. They must complete once the faults are over. */
  async finish(boundMs: number): Promise<void> {
    this.isFinishing = true;
    const timer = setTimeout(() => void this.stop(), boundMs);
    await this.done;
    clearTimeout(timer);
    this.check();
    if (this.stopping.signal.aborted)
      throw new VerdictError(
        'stuck',
        `a ${this.kind} has not finished within ${boundMs / 1000} s:\n${this.command?.tail()}`,
      );
  }

  async stop(): Promise<void> {
    this.stopping.abort();
    if (this.command?.running === true) await this.command.kill();
    await this.done;
  }

  /** Repeats a command until it succeeds. */
  async dcache(args: readonly string[], onRefusal?: OnRefusal): Promise<void> {
    const { endpoints, logDir, logLine } = this.deps;
    const logFile = join(logDir, `${this.kind}.log`);
    for (;;) {
      this.stopping.signal.throwIfAborted();
      rmSync(logFile, { force: true });
      const words = [process.execPath, DCACHE, ...args, '--endpoints', endpoints.join()];
      const command = new NodeProcess(this.kind, words, logFile);
      this.command = command;
      const how = await command.exited;
      if (command.exitCode === 0) return logLine(`dcache ${args.join(' ')}: done`);
      const output = command.tail().replaceAll(/\s+/g, ' ');
      logLine(`dcache ${args.join(' ')} ${how}: ${output}`);
      if ((await onRefusal?.(output, this)) === true) return;
      await sleep(RETRY_MS);
    }
  }

  /** Polls for a condition. Rejects if the routine is stopped. */
  async until(condition: () => boolean | Promise<boolean>): Promise<void> {
    while (!(await condition())) await sleep(500, undefined, { signal: this.stopping.signal });
  }

  private async run(cycle: readonly Operation[]): Promise<void> {
    for (;;) {
      for (const { kind, restMs, perform } of cycle) {
        this.kind = kind;
        const episode = this.deps.timeline.begin(kind, kind, [], performance.now());
        await perform(this);
        episode.untilMs = performance.now();
        this.finished.push(kind);
        await this.until(() => this.isFinishing || performance.now() >= episode.untilMs + restMs);
        if (this.isFinishing && cycle.every((operation) => this.finished.includes(operation.kind))) return;
      }
    }
  }
}
