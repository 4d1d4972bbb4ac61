import { setTimeout as sleep } from 'node:timers/promises';
import { Args, Flags } from '@oclif/core';
import { DcacheError } from '../../../base/errors.js';
import { PERSIST_CHOICE } from '../../../core/cluster/membership/members.js';
import { callNode } from '../../../net/grpc/cluster-client.js';
import type { ClusterReport } from '../../../service/reports/cluster-report.js';
import { diskProblems, parityShortage } from '../../../service/reports/status/disks.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { callCluster } from '../../../admin/call-cluster.js';
import { fetchReport } from '../../../admin/report-source.js';

const MEANINGS: Readonly<Record<string, string>> = {
  stop: 'nodes write their values to disk at shutdown and load them at startup',
  off: 'values are in memory only, and are lost when all nodes stop',
  everysec:
    'a journal keeps every write through crashes, and is flushed once per second: a power failure may lose that second',
  always: 'every write is on disk before it is acknowledged',
  mixed: 'nodes have different settings; set one for the whole cluster',
};

const RECHECK_MS = 200;

export default class ClusterPersist extends BaseCommand {
  static override summary = 'Show or change when nodes write their values to disk';
  static override description =
    'ecc mode only. The setting applies to all nodes immediately, is permanent, and overrides their ' +
    '--persist. With everysec and always, the command returns when all live nodes have their values on disk.';
  static override examples = ['<%= config.bin %> cluster persist', '<%= config.bin %> cluster persist always'];
  static override args = { setting: Args.string({ description: PERSIST_CHOICE }) };
  static override flags = {
    ...connectionFlags,
    force: Flags.boolean({ description: 'choose stop or off even if the parity does not fit in memory' }),
  };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(ClusterPersist);
    const wanted = args.setting?.toLowerCase();
    if ((wanted === 'stop' || wanted === 'off') && !flags.force) {
      const shortage = parityShortage(await fetchReport(flags));
      const remedy = 'raise the memory limit first, or add --force, which evicts keys or refuses growth';
      if (shortage !== undefined) throw new DcacheError('STORE_FULL', `${shortage}: ${remedy}`);
    }
    if (wanted !== undefined) {
      await callCluster(flags, (address, timeoutMs, dialer) =>
        callNode(address, 'setPersist', { persist: wanted }, timeoutMs, dialer),
      );
      if (wanted === 'everysec' || wanted === 'always') await this.untilSaved(wanted, () => fetchReport(flags));
      return this.print(wanted);
    }
    const { nodes } = await fetchReport(flags);
    const settings = nodes.flatMap(({ ecc }) => (ecc === undefined ? [] : (ecc.persistence?.persist ?? 'off')));
    const result = this.print(new Set(settings).size > 1 ? 'mixed' : (settings[0] ?? 'always'));
    const unsaved = nodes.filter(({ ecc }) => (ecc?.persistence?.unsavedGroups ?? 0) > 0).map(({ nodeId }) => nodeId);
    if (unsaved.length > 0)
      this.log(`the setting is not effective yet: some values are not on the disk of ${unsaved.join(', ')}`);
    return result;
  }

  private async untilSaved(persist: string, fetch: () => Promise<ClusterReport>): Promise<void> {
    for (;;) {
      const report = await fetch();
      const disks = report.nodes.flatMap(({ ecc }) => ecc?.persistence ?? []);
      if (disks.every((disk) => disk.persist === persist && disk.unsavedGroups === 0)) return;
      if (disks.some(({ failure }) => failure !== '')) {
        throw new DcacheError('DISK_FULL', `the setting was changed, but ${diskProblems(report).join('; ')}`);
      }
      await sleep(RECHECK_MS);
    }
  }

  private print(persist: string): object {
    this.log(`${persist}: ${MEANINGS[persist] ?? 'a setting of a newer release'}`);
    return { persist };
  }
}
