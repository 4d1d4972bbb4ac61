import { Args } from '@oclif/core';
import { addNode } from '../../../net/grpc/cluster-client.js';
import { hostPlaceholderNote } from '../../../service/reports/status/start-command.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { callCluster } from '../../call-cluster.js';
import { joinCommand } from '../../hints/start-command.js';
import { fetchReport } from '../../report-source.js';

export default class ClusterAdd extends BaseCommand {
  static override summary = 'Allow a new node to join the cluster';
  static override description =
    'The node joins when it is started: it catches up as a learner and is promoted to voter automatically. A ' +
    'member that has lost its data directory needs no `add`; it rejoins under its old id.';
  static override examples = ['<%= config.bin %> cluster add n4'];
  static override args = { node: Args.string({ description: 'id of the new node', required: true }) };
  static override flags = connectionFlags;

  async run(): Promise<object> {
    const { args, flags } = await this.parse(ClusterAdd);
    await callCluster(flags, (address, timeoutMs, dialer) => addNode(address, args.node, timeoutMs, dialer));
    const command = joinCommand(args.node, await fetchReport(flags));
    this.printNotice(`${args.node} may join; start it${hostPlaceholderNote(command)}: ${command}`);
    return { node: args.node, expected: true, command };
  }
}
