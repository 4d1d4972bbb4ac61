import { DcacheError } from '../../../base/errors.js';
import { stopCluster } from '../../../net/grpc/cluster-client.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { callCluster } from '../../../admin/call-cluster.js';
import { fetchReport } from '../../../admin/report-source.js';

export default class ClusterStop extends BaseCommand {
  static override summary = 'Stop all nodes together, so that they restart with their values';
  static override description =
    'The nodes skip the handover, so in ecc mode the values survive even if m disks do not. The command ' +
    'returns when all nodes have begun to stop; each then writes its values and exits with code 0. If a ' +
    'supervisor restarts the nodes on every exit, stop them through the supervisor instead.';
  static override examples = ['<%= config.bin %> cluster stop'];
  static override flags = connectionFlags;

  async run(): Promise<object> {
    const { flags } = await this.parse(ClusterStop);
    const { nodes } = await fetchReport(flags);
    const unreached = await callCluster(flags, (address, timeoutMs, dialer) =>
      stopCluster(address, '', timeoutMs, dialer),
    );
    const stopping = nodes.map(({ nodeId }) => nodeId).filter((nodeId) => !unreached.includes(nodeId));
    const running = nodes.filter(({ nodeId, up }) => up && unreached.includes(nodeId)).map(({ nodeId }) => nodeId);
    const writes = nodes.some(({ ecc }) => (ecc?.persistence?.persist ?? 'off') !== 'off');
    this.log(`stopping: ${stopping.join(', ')}${writes ? '; each node exits after writing its values' : ''}`);
    if (running.length > 0) {
      throw new DcacheError(
        'UNREACHABLE',
        `no reply from ${running.join(', ')}: stop any node that is still running with SIGTERM`,
      );
    }
    return { stopping, down: unreached };
  }
}
