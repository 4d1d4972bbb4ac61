/** The terminal that a process was started from, if it was: it may be gone before the process is. */
import { closeSync } from 'node:fs';
import { isatty } from 'node:tty';

const STANDARD = [0, 1, 2] as const;
const onTerminal = STANDARD.filter((fd) => isatty(fd));

/**
 * The signals that ask this process to stop. A hang-up (SIGHUP) does only where input or output is a terminal: `nohup` takes all three away
 * from it and has the signal ignored, which Node undoes as it starts.
 */
export const STOP_SIGNALS: readonly NodeJS.Signals[] =
  onTerminal.length > 0 ? ['SIGINT', 'SIGTERM', 'SIGHUP'] : ['SIGINT', 'SIGTERM'];

/** To be called once, before anything else is done. */
export function watchTerminal(): void {
  if (onTerminal.length === 0) {
    process.on('SIGHUP', () => undefined);
    return;
  }
  process.once('exit', () => {
    // Node gives a terminal back as it was, and aborts where that is gone, unless the descriptor is closed.
    for (const fd of onTerminal) if (!isatty(fd)) closeSync(fd);
  });
}
