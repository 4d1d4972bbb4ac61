/** Wraps one child process of an integration test, with its output so far and its exit status. */
import { spawn, type ChildProcess } from 'node:child_process';
import { channel } from 'node:diagnostics_channel';
import { unplantedErrorsIn } from './logged-errors.js';
import { MAX_WAIT_MS, until } from './until.js';

export interface ExitStatus {
  /** Null when a signal ended it. */
  readonly exitCode: number | null;
  readonly signal: NodeJS.Signals | null;
}

export interface ChildOptions {
  readonly cwd: string;
  /** Added to the environment, from which the caller's DCACHE_ variables are removed. */
  readonly env?: Readonly<Record<string, string>>;
  /** What runs instead of Node. */
  readonly program?: string;
  /** Flags of Node itself. */
  readonly execArgv?: readonly string[];
  /** Written to stdin, which is closed then; without it stdin is empty. */
  readonly input?: string | Uint8Array;
}

/** unplanted-errors.ts fails the running test for each error on this channel. */
const INTERNAL_ERRORS = channel('dcache:internal-error');

/** The running children, which an aborted test run must not leave behind. */
const living = new Set<Child>();
process.once('exit', () => {
  for (const child of living) child.signal('SIGKILL');
});

/** The children that ended last, oldest first. Some tests run hundreds of commands, so the number is limited. */
const recentlyExited: Child[] = [];
const MAX_EXITED = 8;

/** Returns the children that ended last, and those that are running. */
export function recentChildren(): readonly Child[] {
  return [...recentlyExited, ...living];
}

export function clearExitedChildren(): void {
  recentlyExited.length = 0;
}

export class Child {
  readonly name: string;
  readonly exited: Promise<ExitStatus>;
  private readonly child: ChildProcess;
  private readonly parts: { readonly stdout: string[]; readonly stderr: string[] } = { stdout: [], stderr: [] };
  private exitStatus: ExitStatus | undefined;

  /** @param name for messages of failed tests. @param args of Node, the script first. */
  constructor(
    name: string,
    args: readonly string[],
    { cwd, env = {}, program = process.execPath, execArgv = [], input }: ChildOptions,
  ) {
    this.name = name;
    const inherited = Object.entries(process.env).filter(([variable]) => !variable.startsWith('DCACHE_'));
    const child = spawn(program, [...execArgv, ...args], {
      cwd,
      // Node takes a tenth of a second to read the machine's authorities; the tests have their own.
      env: { ...Object.fromEntries(inherited), NODE_EXTRA_CA_CERTS: '', ...env },
    });
    this.child = child;
    living.add(this);
    child.stdout.setEncoding('utf8').on('data', (text: string) => this.parts.stdout.push(text));
    child.stderr.setEncoding('utf8').on('data', (text: string) => this.parts.stderr.push(text));
    child.stdin.on('error', () => undefined); // a command that fails early does not read its input
    child.stdin.end(input ?? '');
    this.exited = new Promise((resolve, reject) => {
      child.once('error', reject);
      child.once('close', (exitCode, signal) => {
        living.delete(this);
        if (recentlyExited.push(this) > MAX_EXITED) recentlyExited.shift();
        this.exitStatus = { exitCode, signal };
        for (const text of unplantedErrorsIn(this.output)) INTERNAL_ERRORS.publish({ error: new Error(text) });
        resolve(this.exitStatus);
      });
    });
    this.exited.catch(() => undefined); // the exit promise reports the error
  }

  get pid(): number {
    return this.child.pid ?? 0;
  }

  get running(): boolean {
    return this.exitStatus === undefined;
  }

  get stdout(): string {
    return this.parts.stdout.join('');
  }

  get stderr(): string {
    return this.parts.stderr.join('');
  }

  /** All output, from stdout and stderr. */
  get output(): string {
    return this.stdout + this.stderr;
  }

  /** The last lines of the output, for the message of a failed test. */
  get tail(): string {
    const status =
      this.exitStatus === undefined ? 'runs' : `ended: ${this.exitStatus.exitCode ?? this.exitStatus.signal}`;
    return `--- ${this.name} (pid ${this.pid}, ${status})\n${this.output.trimEnd().split('\n').slice(-8).join('\n')}`;
  }

  signal(signal: NodeJS.Signals): void {
    this.child.kill(signal);
  }

  /** Kills the process immediately. */
  async kill(): Promise<void> {
    this.signal('SIGKILL');
    await this.exited;
  }

  /** Waits until `text` is in the output; fails at once when the process ends without it. */
  async waitForOutput(text: string, deadlineMs = MAX_WAIT_MS): Promise<void> {
    await until(
      `${this.name} prints "${text}"`,
      () => {
        if (this.output.includes(text)) return true;
        if (!this.running) throw new Error(`${this.name} ended without saying "${text}"\n${this.tail}`);
        return false;
      },
      { deadlineMs, onFailure: () => this.tail },
    );
  }
}
