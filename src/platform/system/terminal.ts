/** Handles the terminal from which the process was started, if any, which may disappear before the process exits. */
import { closeSync } from 'node:fs';
import { isatty } from 'node:tty';

const STDIO_FDS = [0, 1, 2] as const;
const onTerminal = STDIO_FDS.filter((fd) => isatty(fd));

/**
 * The signals that ask this process to stop. SIGHUP counts only if a standard stream is a terminal: `nohup` detaches
 * all three from the terminal and ignores the signal, but Node resets that disposition at startup.
 */
export const STOP_SIGNALS: readonly NodeJS.Signals[] =
  onTerminal.length > 0 ? ['SIGINT', 'SIGTERM', 'SIGHUP'] : ['SIGINT', 'SIGTERM'];

/** Call this once, before anything else. */
export function watchTerminal(): void {
  if (onTerminal.length === 0) {
    process.on('SIGHUP', () => undefined);
    return;
  }
  process.once('exit', () => {
    // Node restores the terminal's mode at exit, and aborts if the terminal is gone, unless the descriptor is closed.
    for (const fd of onTerminal) if (!isatty(fd)) closeSync(fd);
  });
}
