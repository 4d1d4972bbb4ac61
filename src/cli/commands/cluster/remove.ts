import { Args, Flags } from '@oclif/core';
import type { Connection } from '../../../admin/connection.js';
import { DcacheError } from '../../../base/errors.js';
import { callNode } from '../../../net/grpc/cluster-client.js';
import type { ClusterReport } from '../../../service/reports/cluster-report.js';
import { faultToleranceOf, serviceStateOf } from '../../../service/reports/status/cluster-state.js';
import { forecastRemoval } from '../../../service/reports/status/layout-change.js';
import { additionalWorkers, machineOf } from '../../../service/reports/status/machines.js';
import {
  successorsOf,
  assignmentOf,
  positionsLeft,
  recipientsOf,
} from '../../../service/reports/status/node-positions.js';
import { BaseCommand, connectionFlags } from '../../base-command.js';
import { callCluster } from '../../../admin/call-cluster.js';
import { reportSource, type ReportSource } from '../../../admin/report-source.js';
import { layoutTable } from '../../tables/layout-table.js';

export default class ClusterRemove extends BaseCommand {
  static override summary = 'Remove a node from the cluster permanently';
  static override description =
    'The node may be up or down. In ecc mode the command first prints the capacity and the fault tolerance before ' +
    'and after, and warns if it lowers the tolerance or evicts keys. A live node is drained first, so that no request fails and ' +
    'redundancy is kept; the command fails if the other nodes cannot serve without it or lack the memory for ' +
    'its shards. The Raft quorum shrinks accordingly. Stop the node and remove its data directory afterwards. ' +
    'A machine is removed with all its workers.';
  static override examples = ['<%= config.bin %> cluster remove n3'];
  static override args = { node: Args.string({ description: 'id of the node', required: true }) };
  static override flags = {
    ...connectionFlags,
    'dry-run': Flags.boolean({ description: 'print the forecast and change nothing' }),
    timeout: Flags.string({
      description: 'how long to wait without progress, like 30s',
      env: 'DCACHE_TIMEOUT',
      default: '15s',
      helpValue: 'TIME',
    }),
  };

  async run(): Promise<object> {
    const { args, flags } = await this.parse(ClusterRemove);
    const { node } = args;
    // The source discovers the other nodes, because the only given one may be the node that is removed.
    const source = reportSource(flags);
    const before = await source.fetch();
    refuseRunningWorker(before, node);
    const leaving = withWorkers(before, node);
    const primaryCount = sumOf(leaving, (id) => assignmentOf(before, id).primaryCount);
    const held = sumOf(leaving, (id) => assignmentOf(before, id).held);
    if (leaving.length > 1) this.printNotice(`${node} has ${leaving.length} workers: ${leaving.join(', ')}`);
    const forecast = isMember(before, node) ? forecastRemoval(before, leaving) : undefined;
    if (forecast !== undefined) this.log(`${layoutTable(forecast)}\n`);
    if (flags['dry-run']) {
      if (!isMember(before, node))
        throw new DcacheError(
          'NOT_A_MEMBER',
          `no node named ${node} has joined, so there is nothing to forecast; see \`dcache cluster status\``,
        );
      this.printNotice(
        `nothing was changed; without --dry-run, ${node} is removed, unless the other nodes cannot serve without it ` +
          'or lack the memory for its shards',
      );
      return { node, removed: false, ...forecast };
    }
    if (held > 0)
      this.printNotice(
        `${node} is leaving ${held} groups and handing over the ${primaryCount} partitions for which it is primary ...`,
      );
    await this.untilRemoved(flags, node, source, before);
    this.printNotice(`${node} is no longer a member`);
    const after = await newestOf(source, before);
    const successors = leaving.flatMap((id) => recipientsOf(before, after, id));
    const positionsTakenBy = [...new Set([...successors, ...successorsOf(after, ...leaving).nodes])].sort();
    if (before.map !== undefined) this.printNotice(nextStepsHint(before, after, leaving));
    const spare = positionsTakenBy.length === 1 ? (positionsTakenBy[0] ?? null) : null;
    return {
      node,
      removed: true,
      partitionsHandedOver: primaryCount,
      spare,
      placesTakenBy: positionsTakenBy,
      ...forecast,
    };
  }

  /** Moving the node's data may outlast a request timeout. The removal then continues, and the request is repeated. */
  private async untilRemoved(
    flags: Connection,
    node: string,
    source: ReportSource,
    before: ClusterReport,
  ): Promise<void> {
    const leaving = withWorkers(before, node);
    for (let seen = before; ;) {
      try {
        await callCluster(flags, (address, ...rest) => callNode(address, 'removeNode', { nodeId: node }, ...rest));
        return;
      } catch (error) {
        if (!(error instanceof DcacheError)) throw error;
        const now = await newestOf(source, seen);
        // The removal succeeded, but its reply was late.
        if (isMember(before, node) && !isMember(now, node)) return;
        if (error.code !== 'DEADLINE_EXCEEDED' || progressOf(now, leaving) === progressOf(seen, leaving)) throw error;
        seen = now;
        this.printNotice(`${node} still holds ${positionsLeft(now, ...leaving)} shard positions ...`);
      }
    }
  }
}

function withWorkers(report: ClusterReport, node: string): readonly string[] {
  return [node, ...additionalWorkers(report, node).map(({ nodeId }) => nodeId)];
}

function sumOf(nodeIds: readonly string[], countOf: (nodeId: string) => number): number {
  return nodeIds.reduce((sum, nodeId) => sum + countOf(nodeId), 0);
}

/** Its supervisor would keep it running, and the machine would never be ready again. */
function refuseRunningWorker({ nodes }: ClusterReport, nodeId: string): void {
  const worker = nodes.find((node) => node.nodeId === nodeId && node.up && machineOf(node) !== nodeId);
  if (worker === undefined) return;
  const command = `dcache cluster remove ${machineOf(worker)}`;
  throw new DcacheError('INVALID_ARGUMENT', `${nodeId} is a worker, and leaves only with its machine: \`${command}\``);
}

/** Returns the latest report, or `known` if none is available, so that a removal does not fail for lack of a report. */
async function newestOf(source: ReportSource, known: ClusterReport): Promise<ClusterReport> {
  try {
    const report = await source.fetch();
    return report.clusterId === known.clusterId ? report : known;
  } catch (error) {
    if (error instanceof DcacheError) return known;
    throw error;
  }
}

function isMember({ nodes }: ClusterReport, node: string): boolean {
  return nodes.some(({ nodeId }) => nodeId === node);
}

/** Returns a string that keeps changing while the removal makes progress. */
function progressOf(report: ClusterReport, leaving: readonly string[]): string {
  const sent = report.nodes
    .flatMap(({ ecc }) => ecc?.transfers ?? [])
    .reduce((sum, { doneBytes }) => sum + doneBytes, 0);
  return `${positionsLeft(report, ...leaving)} ${sent}`;
}

function nextStepsHint(before: ClusterReport, after: ClusterReport, leaving: readonly string[]): string {
  if (positionsLeft(before, ...leaving) === 0) return 'it held no shard positions: no data has to move';
  if (positionsLeft(after, ...leaving) === 0) {
    const caveat = faultToleranceOf(after).zonesMayFail === 0 ? ', but no whole zone may fail' : '';
    return `its shards have moved to other nodes: redundancy is intact${caveat}`;
  }
  if (after.map !== undefined && serviceStateOf(after, after.map).type !== 'serving') {
    return (
      'other nodes are down as well, so no node takes over its shards: `dcache cluster recover --explain` ' +
      'shows what to do next'
    );
  }
  const { nodes, withoutCapacity } = successorsOf(after, ...leaving);
  if (withoutCapacity > 0) {
    return (
      `${withoutCapacity} of its shard positions are unassigned, because no node has enough free memory: raise ` +
      'the limit (`dcache cluster config maxmemory SIZE`), or add a node (`dcache cluster add`)'
    );
  }
  if (nodes.length > 0) {
    const [takes, isFar] = nodes.length === 1 ? ['takes', 'it is'] : ['take', 'they are'];
    return `${nodes.join(', ')} ${takes} its shard positions; \`dcache cluster recover\` shows how far ${isFar}`;
  }
  return (
    'no node takes over its shards: the cluster tolerates one failure fewer until another node joins ' +
    '(`dcache cluster add`)'
  );
}
