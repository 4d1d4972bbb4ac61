/** Wraps a process that a benchmark starts. Its output goes to a file, and it is killed when this process exits. */
import { spawn, type ChildProcess } from 'node:child_process';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { DcacheError } from '../../base/errors.js';

/** The running child processes. They are killed however this process exits. */
const living = new Set<ChildProcess>();
process.once('exit', () => {
  for (const child of living) child.kill('SIGKILL');
});

const TAIL_LINES = 5;
/** A process in an uninterruptible system call survives SIGKILL. */
const KILL_MS = 30_000;

export interface NodeProcessOptions {
  /**
   * Gives the process an IPC channel, through which a dcache node detects that this process has died, even by `kill
   * -9`.
   */
  readonly withChannel?: boolean;
  /** Variables added to the environment. All of the caller's DCACHE_ variables are removed from it. */
  readonly env?: Readonly<Record<string, string>>;
}

export class NodeProcess {
  readonly name: string;
  readonly logFile: string;
  /** Resolves with a description of how the process exited. Never rejects. */
  readonly exited: Promise<string>;
  private readonly child: ChildProcess;
  private exitDescription: string | undefined;

  constructor(
    name: string,
    command: readonly string[],
    logFile: string,
    { withChannel = false, env = {} }: NodeProcessOptions = {},
  ) {
    this.name = name;
    this.logFile = logFile;
    const log = openSync(logFile, 'a');
    const [program = '', ...args] = command;
    const inherited = Object.entries(process.env).filter(([variable]) => !variable.startsWith('DCACHE_'));
    const child = spawn(program, args, {
      stdio: withChannel ? ['ignore', log, log, 'ipc'] : ['ignore', log, log],
      // Ctrl-C reaches the whole process group, but this process stops its children itself.
      detached: true,
      env: { ...Object.fromEntries(inherited), ...env },
    });
    closeSync(log);
    this.child = child;
    living.add(child);
    this.exited = new Promise((resolve) => {
      const onExit = (description: string): void => {
        living.delete(child);
        this.exitDescription ??= description;
        resolve(this.exitDescription);
      };
      child.once('exit', (code, signal) =>
        onExit(signal === null ? `exited with code ${code}` : `was killed by ${signal}`),
      );
      child.once('error', (error) => onExit(`could not be started: ${error.message}`));
    });
  }

  /** The process id, or 0 if the process could not be started. */
  get pid(): number {
    return this.child.pid ?? 0;
  }

  get running(): boolean {
    return this.exitDescription === undefined;
  }

  /** The exit code, or null if the process is still running or was terminated by a signal. */
  get exitCode(): number | null {
    return this.child.exitCode;
  }

  signal(signal: NodeJS.Signals): void {
    this.child.kill(signal);
  }

  /** Kills the process immediately with SIGKILL. Rejects if it does not exit. */
  async kill(): Promise<void> {
    this.child.kill('SIGKILL');
    await Promise.race([this.exited, delay(KILL_MS, undefined, { ref: false })]);
    if (!this.running) return;
    this.child.unref();
    throw new DcacheError('INTERNAL', `${this.name} (pid ${this.pid}) has not exited after SIGKILL`);
  }

  /** Returns the last lines of the process's output, except for debug lines. */
  tail(): string {
    const lines = readFileSync(this.logFile, 'utf8').trimEnd().split('\n');
    return lines
      .filter((line) => !line.startsWith('{"level":"debug"'))
      .slice(-TAIL_LINES)
      .join('\n');
  }
}
