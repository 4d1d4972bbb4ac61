import { Flags } from '@oclif/core';
import { asDcacheError, EXIT_DATA } from '../../../base/errors.js';
import type { ClusterReport } from '../../../reports/cluster-report.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { isStdoutClosed, stdoutDrained } from '../../output/output.js';
import { reaching } from '../../hints/connection-hints.js';
import { reportSource, type ReportSource } from '../../report-source.js';
import { faultToleranceOf, reportsLoss } from '../../../reports/status/cluster-state.js';
import { statusTable } from '../../tables/status-table.js';
import { handleInterrupt } from '../../../system/stop-signals.js';

const WATCH_MS = 1_000;
/** Clears the screen and puts the cursor in its corner. */
const CLEAR = '\u001b[2J\u001b[H';

export default class ClusterStatus extends BaseCommand {
  static override summary = 'Show the nodes of a cluster and whether it serves';
  static override description =
    'A terminal gets the columns that it has room for, with --wide all. With --watch again every second, until Ctrl-C; with --json one report a line. Exit code 6 while a group is lost, or a declared loss is not acknowledged.';
  static override examples = [
    '<%= config.bin %> cluster status',
    '<%= config.bin %> cluster status --wide',
    '<%= config.bin %> cluster status --watch',
    '<%= config.bin %> cluster status --json',
  ];
  static override flags = {
    ...connectionFlags,
    wide: Flags.boolean({ description: 'show all columns, however narrow the terminal is', env: 'DCACHE_WIDE' }),
    watch: Flags.boolean({ char: 'w', description: 'show it again every second', env: 'DCACHE_WATCH' }),
  };

  async run(): Promise<object | undefined> {
    const { flags } = await this.parse(ClusterStatus);
    const source = reportSource(flags);
    const inWords = (report: ClusterReport): string =>
      reaching(statusTable(report, flags.wide ? Infinity : stdoutDrained()));
    if (flags.watch) return this.watch(source, inWords);
    const report = await source.fetch();
    this.log(inWords(report));
    if (reportsLoss(report)) process.exitCode = EXIT_DATA;
    return { ...report, ...faultToleranceOf(report) };
  }

  /** Until Ctrl-C, or until nobody reads it. A cluster that does not answer is part of the show. */
  private async watch(source: ReportSource, inWords: (report: ClusterReport) => string): Promise<undefined> {
    handleInterrupt(() => process.exit(0));
    while (!isStdoutClosed()) {
      const shown = await source.fetch().then(
        (report) => (this.jsonEnabled() ? JSON.stringify({ ...report, ...faultToleranceOf(report) }) : inWords(report)),
        (error: unknown) => {
          const { code, message } = asDcacheError(error);
          return this.jsonEnabled() ? JSON.stringify({ error: { code, message } }) : reaching(message);
        },
      );
      const clear = process.stdout.isTTY && !this.jsonEnabled() ? CLEAR : '';
      process.stdout.write(`${clear}${shown}\n`);
      await new Promise((resolve) => setTimeout(resolve, WATCH_MS));
    }
    return undefined;
  }
}
