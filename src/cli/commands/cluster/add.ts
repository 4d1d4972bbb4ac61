import { Args, Flags } from '@oclif/core';
import { parseBytes } from '../../../base/amounts.js';
import { DcacheError } from '../../../base/errors.js';
import { quoted } from '../../../base/shell-words.js';
import { refuseNewMember } from '../../../core/cluster/membership/admission.js';
import { callNode } from '../../../net/grpc/cluster-client.js';
import { minMemoryBytes, resolveZone } from '../../../node/config/ecc-config.js';
import { invalid } from '../../../node/config/option-checks.js';
import type { ClusterReport } from '../../../service/reports/cluster-report.js';
import { forecastAddition } from '../../../service/reports/status/layout-change.js';
import { hostPlaceholderNote } from '../../../service/reports/status/start-command.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { callCluster } from '../../../admin/call-cluster.js';
import { joinCommand } from '../../hints/start-command.js';
import { fetchReport } from '../../../admin/report-source.js';
import { layoutTable } from '../../tables/layout-table.js';

export default class ClusterAdd extends BaseCommand {
  static override summary = 'Allow a new node to join the cluster';
  static override description =
    'In ecc mode it first prints the capacity and the fault tolerance before and after, for a node like the others ' +
    'unless --zone or --max-memory describe it. The node joins when it is started: it catches up as a learner, and ' +
    'gets a vote unless that would lower the tolerance of zone failures. A member that has lost its data directory ' +
    'needs no `add`; it rejoins under its old id.';
  static override examples = [
    '<%= config.bin %> cluster add n4',
    '<%= config.bin %> cluster add n7 --zone eu-1c --max-memory 8gb --dry-run',
  ];
  static override args = { node: Args.string({ description: 'id of the new node', required: true }) };
  static override flags = {
    ...connectionFlags,
    zone: Flags.string({
      description: 'zone of the new node (default: the one with the fewest nodes)',
      helpValue: 'NAME',
    }),
    'max-memory': Flags.string({ description: 'memory limit of the new node, like 8gb', helpValue: 'SIZE' }),
    'dry-run': Flags.boolean({ description: 'print the forecast and change nothing' }),
  };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(ClusterAdd);
    const { node } = args;
    const { 'max-memory': maxMemory, 'dry-run': isDryRun = false } = flags;
    const stated = flags.zone === undefined ? undefined : resolveZone(flags.zone);
    const report = await fetchReport(flags);
    if (report.mode !== 'ecc' && stated !== undefined)
      throw new DcacheError('INVALID_ARGUMENT', '--zone applies only to ecc mode; omit it');
    const limitBytes = maxMemory === undefined ? undefined : limitOf(maxMemory, report);
    if (isDryRun) {
      const refusal = refuseNewMember(node, report.nodes);
      if (refusal !== undefined) throw refusal;
    } else
      await callCluster(flags, (address, timeoutMs, dialer) =>
        callNode(address, 'addNode', { nodeId: node }, timeoutMs, dialer),
      );

    const forecast = forecastAddition(report, node, { limitBytes, zone: stated });
    if (forecast !== undefined) this.log(`${layoutTable(forecast)}\n`);
    if (forecast?.nextStep !== undefined) this.printNotice(`${forecast.nextStep}\n`);
    const zone = forecast?.machine.zone ?? stated;
    const command = withFlag(withFlag(joinCommand(node, report), 'zone', zone), 'max-memory', maxMemory);
    if (isDryRun) this.printNotice(`nothing was changed; without --dry-run, ${node} may join`);
    else this.printNotice(`${node} may join; start it${hostPlaceholderNote(command)}: ${command}`);
    const { before, after, warnings, nextStep } = forecast ?? {};
    return { node, expected: !isDryRun, command, before, after, warnings, nextStep };
  }
}

function limitOf(text: string, { map }: ClusterReport): number {
  const bytes = text === 'off' ? Infinity : parseBytes(text);
  if (bytes === undefined) throw invalid('maxMemory', text, 'a size like 512mb or 8gb, or off');
  const minBytes = map === undefined || map.k === 0 ? 0 : minMemoryBytes(map);
  if (bytes < minBytes) throw invalid('maxMemory', text, `at least ${Math.ceil(minBytes / 2 ** 20)}mb for this code`);
  return bytes;
}

/** The command is modelled on another node, and may have that node's value. */
function withFlag(command: string, name: string, value: string | undefined): string {
  if (value === undefined) return command;
  return `${command.replace(new RegExp(` --${name}[ =]\\S+`), '')} --${name} ${quoted(value)}`;
}
