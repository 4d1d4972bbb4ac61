/** Shows several stacked progress bars on stderr, only if it is a terminal. */
import type { MultiBar, SingleBar } from 'cli-progress';
import { TERMINAL_OPTIONS, progressLine } from './progress.js';

export interface ProgressBars {
  /**
   * Shows or updates the named bar.
   * @param percent 0..100
   * @param note The text after the bar.
   */
  update(name: string, percent: number, note: string): void;
  /** Removes the named bar. */
  remove(name: string): void;
  /** Prints a line above the bars. */
  log(line: string): void;
  stop(): void;
}

/** Starts the bars, or returns undefined without a terminal. */
export async function startBars(): Promise<ProgressBars | undefined> {
  if (!process.stderr.isTTY) return undefined;
  const { default: cliProgress } = await import('cli-progress');
  const all: MultiBar = new cliProgress.MultiBar({
    format: progressLine,
    stream: process.stderr,
    ...TERMINAL_OPTIONS,
    clearOnComplete: true,
    stopOnComplete: false,
    // The caller handles Ctrl-C.
    gracefulExit: false,
  });
  const bars = new Map<string, SingleBar>();
  return {
    update: (name, percent, note) => {
      const bar = bars.get(name);
      if (bar === undefined) bars.set(name, all.create(100, percent, { name, note }));
      else bar.update(percent, { name, note });
    },
    remove: (name) => {
      const bar = bars.get(name);
      bars.delete(name);
      if (bar !== undefined) all.remove(bar);
    },
    log: (line) => all.log(`${line}\n`),
    stop: () => {
      // Pending messages are printed with the next redraw.
      all.update();
      all.stop();
    },
  };
}
