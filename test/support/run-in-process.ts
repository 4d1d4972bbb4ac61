/**
 * Runs a `dcache` command inside the test process, which takes a tenth of the time of a separate process. Use it to
 * test a command's output and effects. Pipes, shells, signals and closed streams need real processes (child.ts).
 */
import type { EventEmitter } from 'node:events';
import { Readable } from 'node:stream';
import { format } from 'node:util';
import { requireBuild } from './dist.js';
import { DCACHE } from './process-cluster.js';

export interface CommandOptions {
  /** Added to the environment, from which the caller's DCACHE_ variables are removed. */
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
  /** What is piped in. */
  readonly input?: string | Buffer | Readable;
}

export interface CommandResult {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

const ROOT = new URL('../../', import.meta.url);

/** Returns a function that removes the listeners which were added since this call. */
function snapshotListeners(emitter: EventEmitter): () => void {
  const before = new Set(emitter.eventNames().flatMap((name) => emitter.rawListeners(name)));
  return () => {
    for (const name of emitter.eventNames()) {
      for (const listener of emitter.rawListeners(name) as (() => void)[]) {
        if (!before.has(listener)) emitter.off(name, listener);
      }
    }
  };
}

/** Replaces a property with `value` until the returned function is called. */
function replace(target: object, name: string, value: unknown): () => void {
  const before = Object.getOwnPropertyDescriptor(target, name);
  Object.defineProperty(target, name, { configurable: true, enumerable: true, writable: true, value });
  return () => {
    if (before === undefined) Reflect.deleteProperty(target, name);
    else Object.defineProperty(target, name, before);
  };
}

/** Captures the writes to stdout or stderr. */
class CapturedOutput {
  private readonly parts: Buffer[] = [];

  readonly write = (chunk: string | Uint8Array, ...rest: unknown[]): boolean => {
    this.parts.push(Buffer.from(chunk as string));
    const done = rest.find((each): each is () => void => typeof each === 'function');
    if (done !== undefined) setImmediate(done);
    return true;
  };

  /** What the console writes. */
  readonly line = (...output: unknown[]): void => void this.write(`${format(...output)}\n`);

  toString(): string {
    return Buffer.concat(this.parts).toString();
  }
}

async function run(args: readonly string[], { env = {}, cwd, input = '' }: CommandOptions): Promise<CommandResult> {
  const { main } = (await import(new URL('bundle/cli/main.js', ROOT).href)) as {
    readonly main: (argv: readonly string[], rootUrl: string) => Promise<void>;
  };
  const inherited = Object.entries(process.env).filter(([variable]) => !variable.startsWith('DCACHE_'));
  const folder = process.cwd();
  const [stdout, stderr] = [new CapturedOutput(), new CapturedOutput()];
  const restorers = [
    ...[process, process.stdout, process.stderr].map(snapshotListeners),
    replace(process, 'argv', [process.execPath, DCACHE, ...args]),
    replace(process, 'env', { ...Object.fromEntries(inherited), ...env }),
    replace(process, 'stdin', input instanceof Readable ? input : Readable.from([Buffer.from(input)])),
    replace(process.stdout, 'write', stdout.write),
    replace(process.stderr, 'write', stderr.write),
    // oclif writes through the console, and vitest has one of its own.
    replace(console, 'log', stdout.line),
    replace(console, 'error', stderr.line),
  ];
  process.chdir(cwd ?? folder);
  process.exitCode = undefined;
  try {
    await main(args, ROOT.href);
  } finally {
    for (const restore of restorers) restore();
    process.chdir(folder);
  }
  const exitCode = Number(process.exitCode ?? 0);
  process.exitCode = undefined;
  return { exitCode, stdout: stdout.toString(), stderr: stderr.toString() };
}

/** Commands replace process-wide state, so they run one at a time. */
let last: Promise<unknown> = Promise.resolve();

export function runInProcess(args: readonly string[], options: CommandOptions = {}): Promise<CommandResult> {
  requireBuild();
  const result = last.then(() => run(args, options));
  last = result.catch(() => undefined);
  return result;
}
