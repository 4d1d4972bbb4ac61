/** A progress bar for long work, on stderr, and only where a person looks at it. */
import type { Params, SingleBar } from 'cli-progress';

export interface Progress {
  /** @param done of the total, in whatever unit that is. @param note shown behind the bar. */
  update(done: number, note: string): void;
  stop(): void;
}

/** Nothing has to be put right when a signal ends the command: the cursor stays, and lines are cut to the width by cli-progress. */
export const LEAVES_TERMINAL_ALONE = { hideCursor: false, linewrap: true } as const;

/** Of the bar, the longest that leaves room for the words. */
const BAR_LENGTHS = [40, 20, 10, 0];

/** How cli-progress is to draw a bar, which would cut what stands behind it. */
export function progressLine(
  _: unknown,
  { progress, maxWidth }: Pick<Params, 'progress' | 'maxWidth'>,
  { name = '', note }: { readonly name?: string; readonly note: string },
): string {
  const words = `${Math.floor(progress * 100)}% | ${note}`;
  // What fills the last column may wrap.
  const room = maxWidth - 1;
  const length = BAR_LENGTHS.find((each) => joined(name, '='.repeat(each), words).length <= room) ?? 0;
  const done = Math.round(progress * length);
  const line = joined(name, '='.repeat(done) + '-'.repeat(length - done), words);
  return line.length <= room ? line : `${line.slice(0, room - 1)}…`;
}

const joined = (...parts: readonly string[]): string => parts.filter((part) => part !== '').join(' ');

export const SILENT: Progress = { update: () => undefined, stop: () => undefined };

/** @param total undefined when nobody knows, and then nothing is shown; neither without a terminal. */
export async function startProgress(total: number | undefined, shown: boolean): Promise<Progress> {
  if (total === undefined) return SILENT;
  return (await progressMaker(shown))(total);
}

/** For several bars, one after the other: starts each without waiting. */
export async function progressMaker(shown: boolean): Promise<(total: number) => Progress> {
  if (!shown || !process.stderr.isTTY) return () => SILENT;
  const { default: cliProgress } = await import('cli-progress');
  return (total) => {
    if (total === 0) return SILENT;
    const bar: SingleBar = new cliProgress.SingleBar({
      format: progressLine,
      stream: process.stderr,
      ...LEAVES_TERMINAL_ALONE,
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
