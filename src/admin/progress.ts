/** Shows a progress bar for long work on stderr, only if it is a terminal. */
import type { Params, SingleBar } from 'cli-progress';

export interface Progress {
  /**
   * @param done The amount completed, in the unit of the total.
   * @param note The text after the bar.
   */
  update(done: number, note: string): void;
  stop(): void;
}

/**
 * Options that leave nothing to restore if a signal terminates the command: the cursor stays visible, and cli-progress
 * truncates lines to the terminal width.
 */
export const TERMINAL_OPTIONS = { hideCursor: false, linewrap: true } as const;

/** The candidate bar lengths. The longest that leaves space for the text is used. */
const BAR_LENGTHS = [40, 20, 10, 0];

/** Formats a progress line for cli-progress, whose own format would truncate the text after the bar. */
export function progressLine(
  _: unknown,
  { progress, maxWidth }: Pick<Params, 'progress' | 'maxWidth'>,
  { name = '', note }: { readonly name?: string; readonly note: string },
): string {
  const words = `${Math.floor(progress * 100)}% | ${note}`;
  // Text in the last column may wrap.
  const maxColumns = maxWidth - 1;
  const length = BAR_LENGTHS.find((each) => joined(name, '='.repeat(each), words).length <= maxColumns) ?? 0;
  const done = Math.round(progress * length);
  const line = joined(name, '='.repeat(done) + '-'.repeat(length - done), words);
  return line.length <= maxColumns ? line : `${line.slice(0, maxColumns - 1)}…`;
}

const joined = (...parts: readonly string[]): string => parts.filter((part) => part !== '').join(' ');

export const SILENT: Progress = { update: () => undefined, stop: () => undefined };

/** @param total Undefined if unknown. No bar is shown in that case, or without a terminal. */
export async function startProgress(total: number | undefined, shown: boolean): Promise<Progress> {
  if (total === undefined) return SILENT;
  return (await progressFactory(shown))(total);
}

/** Returns a function that starts a bar synchronously, for showing several bars in sequence. */
export async function progressFactory(shown: boolean): Promise<(total: number) => Progress> {
  if (!shown || !process.stderr.isTTY) return () => SILENT;
  const { default: cliProgress } = await import('cli-progress');
  return (total) => {
    if (total === 0) return SILENT;
    const bar: SingleBar = new cliProgress.SingleBar({
      format: progressLine,
      stream: process.stderr,
      ...TERMINAL_OPTIONS,
      clearOnComplete: true,
      stopOnComplete: false,
    });
    bar.start(total, 0, { note: '' });
    return {
      update: (done, note) => bar.update(Math.min(done, total), { note }),
      stop: () => bar.stop(),
    };
  };
}
