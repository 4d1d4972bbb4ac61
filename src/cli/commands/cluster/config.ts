import { Args, Flags } from '@oclif/core';
import type { Connection } from '../../../admin/connection.js';
import { asDcacheError, DcacheError } from '../../../base/errors.js';
import { callNode } from '../../../net/grpc/cluster-client.js';
import { LIVE_SETTINGS } from '../../../service/live-settings.js';
import { summarizeSettings } from '../../../service/reports/status/settings.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { callCluster } from '../../../admin/call-cluster.js';
import { fetchCaughtUpReport } from '../../../admin/report-source.js';

const NAME_WIDTH = Math.max(...LIVE_SETTINGS.map(({ length }) => length));

export default class ClusterConfig extends BaseCommand {
  static override summary = 'Show or change the settings of a running cluster';
  static override description =
    'A change applies to all nodes, outlives restarts, and overrides their flags until it is reset. ' +
    'CONFIG SET changes the same settings.';
  static override examples = [
    '<%= config.bin %> cluster config',
    '<%= config.bin %> cluster config maxmemory 2gb',
    '<%= config.bin %> cluster config maxmemory-policy allkeys-lru',
    '<%= config.bin %> cluster config maxmemory --reset',
  ];
  static override args = {
    name: Args.string({ description: 'the setting', options: [...LIVE_SETTINGS] }),
    value: Args.string({ description: 'its new value' }),
  };
  static override flags = {
    ...connectionFlags,
    reset: Flags.boolean({ description: "return the setting to each node's own value" }),
  };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(ClusterConfig);
    const { name, value } = args;
    if (value === '') throw new DcacheError('INVALID_ARGUMENT', 'the value is empty; --reset removes a setting');
    if (flags.reset && (name === undefined || value !== undefined))
      throw new DcacheError('INVALID_ARGUMENT', '--reset takes the name of a setting, and no value');
    if (name !== undefined && (flags.reset || value !== undefined)) {
      await change(flags, name, value ?? '');
    }
    const shown = summarizeSettings(await fetchCaughtUpReport(flags)).filter(
      (each) => each.name === (name ?? each.name),
    );
    if (shown.length === 0)
      throw new DcacheError('INVALID_ARGUMENT', 'no running node reports the setting; see `dcache cluster status`');
    for (const each of shown)
      this.log(
        `${each.name.padEnd(NAME_WIDTH)}  ${each.text}${each.source === 'cluster' ? ' (set for the cluster)' : ''}`,
      );
    return { settings: shown.map((each) => ({ name: each.name, source: each.source, values: each.values })) };
  }
}

/** During an upgrade, the node that is asked may not know a setting that others do. */
async function change(flags: Connection, name: string, value: string): Promise<void> {
  const changeAt = (endpoints: string): Promise<unknown> =>
    callCluster({ ...flags, endpoints }, (address, ...rest) =>
      callNode(address, 'changeSettings', { changes: { [name]: value } }, ...rest),
    );
  try {
    await changeAt(flags.endpoints);
  } catch (error) {
    if (asDcacheError(error).code !== 'INVALID_ARGUMENT') throw error;
    const { nodes, up } = await fetchCaughtUpReport(flags);
    const newer = nodes.filter(({ settings }) => settings?.values[name] !== undefined);
    if (newer.length === 0 || newer.length === up) throw error;
    await changeAt(newer.map(({ clientAddress }) => clientAddress).join());
  }
}
