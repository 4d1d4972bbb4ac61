/** Shows a progress bar for long work on stderr, only if it is a terminal. */
import type { Params, SingleBar } from 'cli-progress';
import { amount, formatBytes, formatDuration } from '../../base/amounts.js';
import { type Progress, type ProgressUnit, SILENT } from '../../base/progress-bar.js';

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

/** The rate is that of this recent period, so that a slow start or a stall does not distort it for long. */
const RATE_WINDOW_MS = 10_000;
/** The time between two samples, and before the first estimate. */
const SAMPLE_MS = 1_000;

/** Estimates the rate of some work and the time that remains. */
export class RateEstimate {
  private readonly total: number;
  private readonly unit: ProgressUnit;
  /** The oldest comes first. Only that one may be older than the window. */
  private samples: { readonly done: number; readonly atMs: number }[] = [];
  private text = '';

  constructor(total: number, unit: ProgressUnit) {
    this.total = total;
    this.unit = unit;
  }

  /** Returns a text such as "85.0 MiB/s, 2 min left", which is empty at first. Work that restarts is measured anew. */
  update(done: number, atMs: number): string {
    const last = this.samples.at(-1);
    if (last === undefined || done < last.done) {
      this.samples = [{ done, atMs }];
      return (this.text = '');
    }
    if (atMs - last.atMs < SAMPLE_MS) return this.text;
    this.samples.push({ done, atMs });
    while (atMs - (this.samples[1]?.atMs ?? atMs) >= RATE_WINDOW_MS) this.samples.shift();
    const [first = last] = this.samples;
    const perSecond = (1000 * (done - first.done)) / (atMs - first.atMs);
    const rate = this.unit === 'bytes' ? formatBytes(Math.round(perSecond)) : `${amount(perSecond)} keys`;
    const leftSeconds = Math.ceil(Math.max(0, this.total - done) / perSecond);
    return (this.text = perSecond === 0 ? `${rate}/s` : `${rate}/s, ${formatDuration(1000 * leftSeconds)} left`);
  }
}

/** @param total Undefined if unknown. No bar is shown in that case, or without a terminal. */
export async function startProgress(total: number | undefined, shown: boolean, unit?: ProgressUnit): Promise<Progress> {
  if (total === undefined) return SILENT;
  return (await progressFactory(shown))(total, unit);
}

/** Returns a function that starts a bar synchronously, for showing several bars in sequence. */
export async function progressFactory(shown: boolean): Promise<(total: number, unit?: ProgressUnit) => Progress> {
  if (!shown || !process.stderr.isTTY) return () => SILENT;
  const { default: cliProgress } = await import('cli-progress');
  return (total, unit) => {
    if (total === 0) return SILENT;
    const bar: SingleBar = new cliProgress.SingleBar({
      format: progressLine,
      stream: process.stderr,
      ...TERMINAL_OPTIONS,
      clearOnComplete: true,
      stopOnComplete: false,
    });
    const estimate = unit && new RateEstimate(total, unit);
    bar.start(total, 0, { note: '' });
    return {
      update: (done, note) => {
        const rate = estimate?.update(done, performance.now()) ?? '';
        bar.update(Math.min(done, total), { note: rate === '' ? note : `${note}, ${rate}` });
      },
      stop: () => bar.stop(),
    };
  };
}
