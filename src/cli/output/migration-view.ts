/** Shows the state of a migration on stderr: in one line on a terminal, and otherwise as a log. */
import { formatBytes } from '../../base/amounts.js';
import type { OmissionReport } from '../../base/omission-report.js';
import { progressLine, RateEstimate } from './progress.js';
import type { Status } from '../../transfer/migrate/replication.js';

const REDRAW_MS = 200;
const LOG_MS = 10_000;
const CLEAR_LINE = '\r\x1b[K';

export class MigrationView {
  private readonly totalKeys: number | undefined;
  private readonly rate: RateEstimate | undefined;
  private shown = { phase: '', atMs: 0 };
  private wasInSync = false;
  private shownOmissions = '';

  constructor(totalKeys: number | undefined) {
    this.totalKeys = totalKeys;
    this.rate = totalKeys === undefined ? undefined : new RateEstimate(totalKeys, 'keys');
  }

  show(status: Status, leftOut: OmissionReport): void {
    const { isTTY, columns } = process.stderr;
    const { phase } = status;
    const atMs = performance.now();
    const rate = status.phase === 'loading' ? this.rate?.update(status.keys, atMs) : undefined;
    if (phase === this.shown.phase && atMs - this.shown.atMs < (isTTY ? REDRAW_MS : LOG_MS)) return;
    this.shown = { phase, atMs };
    if (phase === 'in sync') this.showOmissions(leftOut);
    if (phase === 'in sync' && !this.wasInSync) {
      const caveat = this.shownOmissions === '' ? '' : ', except for the data above';
      this.note(`Ready for the cut-over${caveat}: stop the writers, press Ctrl-C here, and then switch the clients.`);
    }
    if (phase === 'in sync' || phase === 'loading') this.wasInSync = phase === 'in sync';
    let text = rate ? `${textOf(status)}, ${rate}` : textOf(status);
    const maxWidth = columns || 80;
    if (isTTY && status.phase === 'loading' && this.totalKeys)
      text = progressLine(undefined, { progress: Math.min(1, status.keys / this.totalKeys), maxWidth }, { note: text });
    process.stderr.write(isTTY ? CLEAR_LINE + text.slice(0, maxWidth - 1) : `${text}\n`);
  }

  /** Repeats the report when it names something new, but not when only its counts grow. */
  private showOmissions(leftOut: OmissionReport): void {
    const text = leftOut.lines().join('\n');
    const withoutCounts = text.replaceAll(/\d+/g, '');
    if (text !== '' && withoutCounts !== this.shownOmissions) this.note(text);
    this.shownOmissions = withoutCounts;
  }

  note(text: string): void {
    this.clear();
    process.stderr.write(`${text}\n`);
  }

  clear(): void {
    if (process.stderr.isTTY) process.stderr.write(CLEAR_LINE);
  }
}

function textOf(status: Status): string {
  if (status.phase === 'loading') return `loading the snapshot: ${status.keys} keys`;
  const stale = status.staleKeys === 0 ? '' : `, ${status.staleKeys} keys to copy again`;
  return `${status.phase}: lag ${status.lagMs} ms, ${formatBytes(status.lagBytes)}${stale}`;
}
