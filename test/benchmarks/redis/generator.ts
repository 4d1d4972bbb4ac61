/**
 * The load generator for all systems. It runs in a separate process, so that its CPU time is accounted separately. That
 * process is the benchmark's own program, started with `GENERATOR` as its only argument.
 */
import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { runLap, type Lap, type LapResult } from './lap.js';

const GENERATOR = '--generator';

type Answer =
  | { readonly type: 'result'; readonly result: LapResult }
  | { readonly type: 'failure'; readonly message: string };

/** Runs in the generator process, and executes the requested laps until the benchmark disconnects. */
function serveLaps(): void {
  const answer = (message: Answer): void => void process.send?.(message);
  process.on('message', (lap) => {
    runLap(lap as Lap).then(
      (result) => answer({ type: 'result', result }),
      (error: unknown) => answer({ type: 'failure', message: error instanceof Error ? error.message : String(error) }),
    );
  });
  process.on('disconnect', () => process.exit());
}

/** The entry point of a benchmark file, which also serves as the generator's. It exits with 2 for invalid flags. */
export async function runBenchmark<Flags>(
  readFlags: () => Flags,
  main: (flags: Flags) => Promise<void>,
): Promise<void> {
  if (process.argv[2] === GENERATOR) return serveLaps();
  let exitCode = 2;
  try {
    const flags = readFlags();
    exitCode = 1;
    await main(flags);
  } catch (error) {
    process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`);
    process.exitCode = exitCode;
  }
}

/** The benchmark's handle to the generator process. */
export class Generator {
  private readonly child: ChildProcess;

  /** @param program the benchmark's own file */
  constructor(program: string) {
    // Detached: Ctrl-C reaches the whole terminal group, and the benchmark stops the generator itself.
    this.child = fork(program, [GENERATOR], { detached: true });
  }

  /** Runs one lap at a time. Rejects with the lap's error, or with the signal's reason. */
  async run(lap: Lap, signal: AbortSignal): Promise<LapResult> {
    const controller = new AbortController();
    const until = { signal: AbortSignal.any([signal, controller.signal]) };
    const answered = once(this.child, 'message', until);
    const exited = once(this.child, 'exit', until).then(() => {
      throw new Error('the generator has ended');
    });
    this.child.send(lap);
    try {
      const [answer] = (await Promise.race([answered, exited])) as [Answer];
      if (answer.type === 'failure') throw new Error(answer.message);
      return answer.result;
    } catch (error) {
      signal.throwIfAborted();
      throw error;
    } finally {
      controller.abort(); // removes the listeners
    }
  }

  stop(): Promise<void> {
    return stopChild(this.child);
  }
}

/** Idempotent. */
async function stopChild(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const exited = once(child, 'exit');
  child.kill('SIGKILL');
  await exited;
}
