import { BaseCommand, connectionFlags } from '../../base-command.js';
import { fetchReport } from '../../../admin/report-source.js';
import { mapTable } from '../../tables/map-table.js';

export default class ClusterMap extends BaseCommand {
  static override summary = 'Show the shard placement and the primary of each partition';
  static override description =
    'ecc mode only. Shows the groups, their epochs, the node at each shard position, whether it is in sync, ' +
    'and the primary of each partition, from the newest map that a live node has applied.';
  static override examples = ['<%= config.bin %> cluster map', '<%= config.bin %> cluster map --json'];
  static override flags = connectionFlags;

  async run(): Promise<object> {
    const { flags } = await this.parse(ClusterMap);
    const report = await fetchReport(flags);
    this.printNotice(mapTable(report));
    return { mode: report.mode, ...report.map };
  }
}
