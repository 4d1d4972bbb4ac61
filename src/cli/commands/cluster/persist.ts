import { Args } from '@oclif/core';
import { setPersist } from '../../../adapters/grpc/cluster-client.js';
import { askCluster } from '../../ask-cluster.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { fetchReport } from '../../report-source.js';

const MEANINGS: Readonly<Record<string, string>> = {
  stop: 'nodes write their values when they are stopped, and come back with them',
  off: 'values are in memory only, and gone when all nodes are stopped',
  always: 'in raft mode every write is on disk before it is answered',
  mixed: 'some nodes write their values when they are stopped, others do not; give stop or off for all',
};

export default class ClusterPersist extends BaseCommand {
  static override summary = 'Show or change whether nodes write their values when they are stopped';
  static override description =
    'For all nodes of ecc mode, at once and for good: from then on it counts instead of their --persist.';
  static override examples = ['<%= config.bin %> cluster persist', '<%= config.bin %> cluster persist off'];
  static override args = { setting: Args.string({ description: 'stop or off' }) };
  static override flags = connectionFlags;

  async run(): Promise<object> {
    const { args, flags } = await this.parse(ClusterPersist);
    const wanted = args.setting?.toLowerCase();
    if (wanted !== undefined) {
      await askCluster(flags, (address, timeoutMs, dialer) => setPersist(address, wanted, timeoutMs, dialer));
      return this.tell(wanted);
    }
    const { nodes } = await fetchReport(flags);
    const settings = nodes.flatMap(({ ecc }) => (ecc === undefined ? [] : (ecc.persistence?.persist ?? 'off')));
    return this.tell(new Set(settings).size > 1 ? 'mixed' : (settings[0] ?? 'always'));
  }

  private tell(persist: string): object {
    this.log(`${persist}: ${MEANINGS[persist] ?? 'a setting of a later release'}`);
    return { persist };
  }
}
