/** Stdout and stderr of a command, which may be closed or full. */
import { cannotWrite } from './output-file.js';

let failure: NodeJS.ErrnoException | undefined;

/** To be called once, before anything is written. */
export function watchOutput(): void {
  // A node outlives whoever reads its log, and an error that nobody listens to would end it. There is no other place to say so.
  process.stderr.on('error', () => undefined);
  // oclif listens as well, and throws where nobody can catch it.
  process.stdout.removeAllListeners('error');
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    failure ??= error;
  });
}

/** Whether whoever read stdout is gone, as `head` when it has its lines. What is only shown may end then; what changes something goes on. */
export function isStdoutClosed(): boolean {
  return failure !== undefined;
}

/** Resolves when stdout has taken everything, or nobody reads it any more. Rejects when it cannot be written. */
export async function outputWritten(): Promise<void> {
  await new Promise((resolve) => process.stdout.write('', resolve));
  // EIO: of a terminal, that it has been closed.
  const isGone = failure?.code === 'EPIPE' || (failure?.code === 'EIO' && process.stdout.isTTY);
  if (failure !== undefined && !isGone) throw cannotWrite('the output', failure);
}

/** Characters of a line where a person reads it; programs get all. */
export function terminalWidth(): number {
  return process.stdout.isTTY && process.stdout.columns > 0 ? process.stdout.columns : Infinity;
}

/** Resolves when stdout has room for more. `outputWritten` reports a failure. */
export function writeStdout(text: string): Promise<void> {
  return new Promise((resolve) => process.stdout.write(text, () => resolve()));
}
