import { dialerOf } from '../../../admin/credentials.js';
import { asDcacheError, EXIT_DATA, EXIT_UNAVAILABLE } from '../../../base/errors.js';
import { hasRejoined } from '../../../core/cluster/redundancy.js';
import { scrubNode } from '../../../net/grpc/scrub-client.js';
import type { NodeReport } from '../../../service/reports/cluster-report.js';
import type { ScrubProgress } from '../../../service/scrub-run.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { startProgress } from '../../output/progress.js';
import { fetchReport } from '../../../admin/report-source.js';
import { scrubTable, totalOf, verdictOf, type ScrubbedNode } from '../../tables/scrub-table.js';

/** The total of the progress bar. */
const PROGRESS_TOTAL = 1_000;

export default class ClusterScrub extends BaseCommand {
  static override summary = 'Verify all data on the nodes, and repair corruption';
  static override description =
    'ecc mode only. Each node verifies its segments against their checksums and its parity shards against ' +
    'the segments that they encode; corrupt data is rebuilt from the other nodes. Nodes also scrub in the ' +
    'background, throttled, every --scrub-interval. Exit code 0: all data is intact or repaired; 6: some ' +
    'data could not be repaired; 3: some data could not be checked, or a node is down. With --json it prints ' +
    'one event per line.';
  static override examples = ['<%= config.bin %> cluster scrub', '<%= config.bin %> cluster scrub --json'];
  static override flags = connectionFlags;

  async run(): Promise<object> {
    const { flags } = await this.parse(ClusterScrub);
    const dialer = dialerOf(flags);
    const report = await fetchReport(flags);
    const { nodes } = report;
    const bar = await startProgress(PROGRESS_TOTAL, !this.jsonEnabled());
    const progressByNode = new Map<string, ScrubProgress>();
    const show = (nodeId: string, progress: ScrubProgress): void => {
      this.print({ event: 'progress', node: nodeId, ...progress });
      progressByNode.set(nodeId, progress);
      const { stripes, stripesDone, shards } = totalOf([...progressByNode.values()]);
      bar.update(stripes === 0 ? 0 : (PROGRESS_TOTAL * stripesDone) / stripes, `${shards} shards`);
    };
    const scrubOne = async (node: NodeReport): Promise<ScrubbedNode> => {
      const { nodeId, up, clientAddress } = node;
      if (!up) return { nodeId, problem: 'it is down' };
      try {
        const progress = await scrubNode(clientAddress, (partial) => show(nodeId, partial), dialer);
        this.print({ event: 'done', node: nodeId, ...progress });
        return hasRejoined(report, node)
          ? { nodeId, progress }
          : { nodeId, progress, problem: 'it is not in sync yet' };
      } catch (error) {
        const failure = asDcacheError(error);
        // This applies to the whole cluster, which has nothing to scrub.
        if (failure.code === 'INVALID_ARGUMENT') throw failure;
        this.print({ event: 'failed', node: nodeId, code: failure.code, message: failure.message });
        return { nodeId, problem: failure.message };
      }
    };
    let scrubbed: ScrubbedNode[];
    try {
      scrubbed = await Promise.all(nodes.map(scrubOne));
    } finally {
      bar.stop();
    }
    const total = totalOf(scrubbed.flatMap(({ progress }) => progress ?? []));
    const isWhole = total.unchecked === 0 && scrubbed.every(({ problem }) => problem === undefined);
    if (total.unmended > 0) process.exitCode = EXIT_DATA;
    else if (!isWhole) process.exitCode = EXIT_UNAVAILABLE;
    this.log(`${scrubTable(scrubbed)}\n\n${verdictOf(total, isWhole)}`);
    return { event: 'result', ...total, nodes: scrubbed };
  }

  /** With --json, writes one event per line, including the result. */
  protected override logJson(json: unknown): void {
    process.stdout.write(`${JSON.stringify(json)}\n`);
  }

  private print(event: object): void {
    if (this.jsonEnabled()) this.logJson(event);
  }
}
