/** Handles a command's stdout and stderr, which may be closed or full. */
import { cannotWrite } from './output-file.js';

let failure: NodeJS.ErrnoException | undefined;

/** Installs the error handlers. Call it once, before anything is written. */
export function watchOutput(): void {
  // A node must outlive the reader of its log, and there is nowhere else to report this error.
  process.stderr.on('error', () => undefined);
  // oclif's own listener throws an uncatchable error.
  process.stdout.removeAllListeners('error');
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    failure ??= error;
  });
}

/**
 * Returns whether stdout's reader is gone, as when `head` has read its lines. A command that only displays may then
 * stop; one that makes changes continues.
 */
export function isStdoutClosed(): boolean {
  return failure !== undefined;
}

/** Resolves when stdout is flushed or its reader is gone. Rejects if it cannot be written. */
export async function outputWritten(): Promise<void> {
  await new Promise((resolve) => process.stdout.write('', resolve));
  // EIO means that the terminal has been closed.
  const isGone = failure?.code === 'EPIPE' || (failure?.code === 'EIO' && process.stdout.isTTY);
  if (failure !== undefined && !isGone) throw cannotWrite('the output', failure);
}

/**
 * Returns the line width of the terminal, or Infinity if stdout is not a terminal, so that programs get the full
 * output.
 */
export function terminalWidth(): number {
  return process.stdout.isTTY && process.stdout.columns > 0 ? process.stdout.columns : Infinity;
}

/** Writes text and resolves when stdout can accept more. `outputWritten` reports any failure. */
export function writeStdout(text: string): Promise<void> {
  return new Promise((resolve) => process.stdout.write(text, () => resolve()));
}
