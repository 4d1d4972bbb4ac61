import { Flags } from '@oclif/core';
import { callCluster } from '../../../admin/call-cluster.js';
import { parseDuration } from '../../../admin/connection.js';
import { fetchReport } from '../../../admin/report-source.js';
import { DcacheError } from '../../../base/errors.js';
import { checkSave, stopCluster } from '../../../net/grpc/cluster-client.js';
import { MAX_STOP_WAIT_MS, requireSavable, unsavedError } from '../../../service/stop-safety.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { defaultWaitMs } from '../../nodes/rolling-restart.js';

export default class ClusterStop extends BaseCommand {
  static override summary = 'Stop all nodes together, so that they restart with their values';
  static override description =
    'The nodes skip the handover, so in ecc mode the values survive even if m disks do not. No node is stopped ' +
    'unless all running nodes can write their values. The command then waits for them, and exits with code 0 only ' +
    'if all have saved. If a supervisor restarts the nodes on every exit, stop them through the supervisor instead.';
  static override examples = ['<%= config.bin %> cluster stop', '<%= config.bin %> cluster stop --force'];
  static override flags = {
    ...connectionFlags,
    force: Flags.boolean({ description: 'stop even if some nodes cannot write their values, which may be lost' }),
    wait: Flags.string({
      description:
        'how long to wait for the nodes to save, like 90s or 10m; by default 10m plus 96s per GiB on the largest machine',
      env: 'DCACHE_WAIT',
      helpValue: 'TIME',
    }),
  };

  async run(): Promise<object> {
    const { flags } = await this.parse(ClusterStop);
    const givenWaitMs = flags.wait === undefined ? undefined : parseDuration('wait', flags.wait);
    const report = await fetchReport(flags);
    const waitMs = Math.min(Math.ceil(givenWaitMs ?? defaultWaitMs(report)), MAX_STOP_WAIT_MS);
    const running = report.nodes.filter(({ up }) => up);
    if (!flags.force) {
      const checks = await callCluster(flags, (address, timeoutMs, dialer) =>
        checkSave(address, false, timeoutMs, dialer),
      );
      requireSavable(checks);
    }

    const writes = running.some(({ ecc }) => (ecc?.persistence?.persist ?? 'off') !== 'off');
    const effect = writes ? '; each node exits after writing its values' : '';
    this.log(`stopping: ${running.map(({ nodeId }) => nodeId).join(', ')}${effect}`);
    // The check is done, and a second one could refuse what has been announced.
    const request = { clusterId: '', force: true, waitMs };
    const { unreached, outcomes } = await callCluster(flags, (address, timeoutMs, dialer) =>
      stopCluster(address, request, timeoutMs, dialer),
    );

    const stopping = report.nodes.map(({ nodeId }) => nodeId).filter((nodeId) => !unreached.includes(nodeId));
    const saved = outcomes.flatMap(({ nodeId, state }) => (state === 'saved' ? nodeId : [])).sort();
    const unconfirmed = stopping.filter((id) => !outcomes.some(({ nodeId }) => nodeId === id));
    if (saved.length > 0) this.log(`${writes ? 'saved and stopped' : 'stopped'}: ${saved.join(', ')}`);
    if (writes && unconfirmed.length > 0) {
      this.log(
        `not confirmed, because the command did not wait: ${unconfirmed.join(', ')}; ` +
          'each exits with code 0 if it has saved',
      );
    }
    const silent = running.map(({ nodeId }) => nodeId).filter((nodeId) => unreached.includes(nodeId));
    const unsaved = unsavedError(outcomes);
    if (silent.length > 0) {
      const message = `no reply from ${silent.join(', ')}: stop any node that is still running with SIGTERM`;
      throw new DcacheError(unsaved?.code ?? 'UNREACHABLE', unsaved ? `${unsaved.message}\n${message}` : message);
    }
    if (unsaved !== undefined) throw unsaved;
    return { stopping, down: unreached, saved, unconfirmed };
  }
}
