import { asDcacheError } from '../../base/errors.js';
import { fetchActivity } from '../../net/grpc/cluster-client.js';
import { handleInterrupt } from '../../platform/system/stop-signals.js';
import { GLOSSARY } from '../../service/reports/status/glossary.js';
import { RECENT_MS, overviewOf, type Overview } from '../../service/reports/status/overview.js';
import { BaseCommand, connectionFlags } from '../base-command.js';
import { callCluster } from '../../admin/call-cluster.js';
import { withConnectionFlags } from '../hints/connection-hints.js';
import { isStdoutClosed, terminalWidth } from '../output/output.js';
import { reportSource, type ReportSource } from '../../admin/report-source.js';
import { COLUMNS, overviewTables } from '../tables/overview-tables.js';

const PERIOD_MS = 2_000;
/** Clears the screen and moves the cursor to the top left. */
const CLEAR = '\u001b[2J\u001b[H';
const LINES = 40;
const CTRL_C = '\u0003';

export default class Top extends BaseCommand {
  static override summary = 'Show live throughput, latency, hot keys and problems';
  static override description = [
    'On a terminal it refreshes every two seconds, until q or Ctrl-C; to a file or pipe, and with --json, it ' +
      'prints once. The HTTP port of each node serves the same data as a web dashboard.',
    ...COLUMNS.map((word) => `${word}: ${GLOSSARY[word]}`),
  ].join('\n\n');
  static override examples = ['<%= config.bin %> top', '<%= config.bin %> top --json'];
  static override flags = { ...connectionFlags };

  async run(): Promise<Overview | undefined> {
    const { flags } = await this.parse(Top);
    const source = reportSource(flags);
    const read = (): Promise<Overview> => this.read(source, flags);
    if (this.jsonEnabled() || !process.stdout.isTTY) {
      const overview = await read();
      this.log(overviewTables(overview, terminalWidth(), LINES));
      return overview;
    }
    await this.watch(read);
    return undefined;
  }

  private async read(source: ReportSource, flags: Parameters<typeof callCluster>[0]): Promise<Overview> {
    const [report, activity] = await Promise.all([
      source.fetch(),
      callCluster(flags, (address, timeoutMs, dialer) => fetchActivity(address, RECENT_MS, timeoutMs, dialer)),
    ]);
    return overviewOf(report, activity, Date.now(), withConnectionFlags);
  }

  /** An unreachable cluster is displayed and is not an error. */
  private async watch(read: () => Promise<Overview>): Promise<void> {
    const leave = untilQuit();
    for (let left = false; !left && !isStdoutClosed();) {
      const shown = await read().then(
        (overview) => overviewTables(overview, terminalWidth(), process.stdout.rows - 2),
        (error: unknown) => withConnectionFlags(asDcacheError(error).message),
      );
      process.stdout.write(`${CLEAR}${shown}\nPress q to quit\n`);
      left = await Promise.race([leave, new Promise<false>((resolve) => setTimeout(resolve, PERIOD_MS, false))]);
    }
    if (process.stdin.isTTY) process.stdin.setRawMode(false);
    process.stdin.pause();
  }
}

/** Resolves when the operator types q or Ctrl-C. */
function untilQuit(): Promise<true> {
  if (process.stdin.isTTY) process.stdin.setRawMode(true);
  return new Promise((resolve) => {
    handleInterrupt(() => resolve(true));
    process.stdin.on('data', (typed) => {
      if (['q', 'Q', CTRL_C].includes(typed.toString())) resolve(true);
    });
  });
}
