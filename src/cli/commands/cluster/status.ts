import { Flags } from '@oclif/core';
import { asDcacheError, EXIT_DATA, EXIT_NEGATIVE, EXIT_OK, EXIT_UNAVAILABLE } from '../../../base/errors.js';
import { handleInterrupt } from '../../../platform/system/stop-signals.js';
import type { ClusterReport } from '../../../service/reports/cluster-report.js';
import { faultToleranceOf, reportsLoss } from '../../../service/reports/status/cluster-state.js';
import { healthOf } from '../../../service/reports/status/health.js';
import { waysOut } from '../../../service/reports/status/internal-errors.js';
import { layoutSummaryOf } from '../../../service/reports/status/layout.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { withConnectionFlags } from '../../hints/connection-hints.js';
import { isStdoutClosed, terminalWidth } from '../../output/output.js';
import { reportSource, type ReportSource } from '../../../admin/report-source.js';
import { statusTable } from '../../tables/status-table.js';

const CHECK_CODES = { HEALTHY: EXIT_OK, DEGRADED: EXIT_NEGATIVE, UNAVAILABLE: EXIT_UNAVAILABLE } as const;
const WATCH_MS = 1_000;
/** Clears the screen and moves the cursor to the top left. */
const CLEAR = '\u001b[2J\u001b[H';

export default class ClusterStatus extends BaseCommand {
  static override summary = 'Show the health of the cluster and its nodes';
  static override description =
    'The state is HEALTHY, DEGRADED or UNAVAILABLE. A terminal shows the columns that fit; --wide shows all. ' +
    '--watch refreshes every second until Ctrl-C; with --json it prints one report per line. The exit code ' +
    'is 6 while a group is lost or a declared loss is unacknowledged.';
  static override examples = [
    '<%= config.bin %> cluster status',
    '<%= config.bin %> cluster status --wide',
    '<%= config.bin %> cluster status --watch',
    '<%= config.bin %> cluster status --json',
  ];
  static override flags = {
    ...connectionFlags,
    wide: Flags.boolean({
      description: 'show the latencies and all columns, regardless of the terminal width',
      env: 'DCACHE_WIDE',
    }),
    check: Flags.boolean({ description: 'exit with 1 if DEGRADED, and with 3 if UNAVAILABLE', exclusive: ['watch'] }),
    watch: Flags.boolean({ char: 'w', description: 'refresh every second', env: 'DCACHE_WATCH' }),
  };

  async run(): Promise<object | undefined> {
    const { flags } = await this.parse(ClusterStatus);
    const source = reportSource(flags);
    const formatReport = (report: ClusterReport): string =>
      withConnectionFlags(statusTable(report, flags.wide ? Infinity : terminalWidth(), flags.wide));
    if (flags.watch) return this.watch(source, formatReport);
    const report = await source.fetch();
    this.log(formatReport(report));
    if (reportsLoss(report)) process.exitCode = EXIT_DATA;
    else if (flags.check) process.exitCode = CHECK_CODES[healthOf(report)];
    return toJson(report);
  }

  /** Runs until Ctrl-C or until stdout is closed. An unreachable cluster is displayed and is not an error. */
  private async watch(source: ReportSource, formatReport: (report: ClusterReport) => string): Promise<undefined> {
    handleInterrupt(() => process.exit(0));
    while (!isStdoutClosed()) {
      const shown = await source.fetch().then(
        (report) => (this.jsonEnabled() ? JSON.stringify(toJson(report)) : formatReport(report)),
        (error: unknown) => {
          const { code, message } = asDcacheError(error);
          return this.jsonEnabled() ? JSON.stringify({ error: { code, message } }) : withConnectionFlags(message);
        },
      );
      const clear = process.stdout.isTTY && !this.jsonEnabled() ? CLEAR : '';
      process.stdout.write(`${clear}${shown}\n`);
      await new Promise((resolve) => setTimeout(resolve, WATCH_MS));
    }
    return undefined;
  }
}

function toJson(report: ClusterReport): object {
  const containment = report.containment && {
    ...report.containment,
    stoppedPartitions: report.containment.stoppedPartitions.map((each) => ({
      ...each,
      waysOut: waysOut(report, each),
    })),
  };
  const summary = { ...faultToleranceOf(report), layout: layoutSummaryOf(report), health: healthOf(report) };
  return { ...report, containment, ...summary };
}
