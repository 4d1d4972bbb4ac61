import { stopCluster } from '../../../grpc/cluster-client.js';
import { DcacheError } from '../../../base/errors.js';
import { askCluster } from '../../ask-cluster.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { fetchReport } from '../../report-source.js';

export default class ClusterStop extends BaseCommand {
  static override summary = 'Stop all nodes together, so that they come back with their values';
  static override description =
    'No node hands anything over, so in ecc mode the values are back even if m disks are not. It returns when all nodes have begun to stop; each then writes its values and ends with exit code 0. Where something starts them again whenever they end, stop them with that instead.';
  static override examples = ['<%= config.bin %> cluster stop'];
  static override flags = connectionFlags;

  async run(): Promise<object> {
    const { flags } = await this.parse(ClusterStop);
    const { nodes } = await fetchReport(flags);
    const unreached = await askCluster(flags, (address, timeoutMs, dialer) =>
      stopCluster(address, '', timeoutMs, dialer),
    );
    const stopping = nodes.map(({ nodeId }) => nodeId).filter((nodeId) => !unreached.includes(nodeId));
    const running = nodes.filter(({ nodeId, up }) => up && unreached.includes(nodeId)).map(({ nodeId }) => nodeId);
    const writes = nodes.some(({ ecc }) => (ecc?.persistence?.persist ?? 'off') !== 'off');
    this.log(
      `stopping: ${stopping.join(', ')}${writes ? '; each writes its values, and its process ends when it has' : ''}`,
    );
    if (running.length > 0) {
      throw new DcacheError('UNREACHABLE', `no answer from ${running.join(', ')}: stop what still runs with SIGTERM`);
    }
    return { stopping, down: unreached };
  }
}
