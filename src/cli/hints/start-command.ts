/** Builds the commands that start nodes, as typed on this machine. */
import type { ClusterReport, NodeReport } from '../../service/reports/cluster-report.js';
import * as anywhere from '../../service/reports/status/start-command.js';
import { programName } from './program.js';

/** Returns the command that restarts a node. */
export function startCommand(node: NodeReport, report: Pick<ClusterReport, 'nodes'>): string {
  return anywhere.startCommand(node, report, programName());
}

/** Returns the command that starts a new node to join the cluster. */
export function joinCommand(nodeId: string, report: Pick<ClusterReport, 'nodes'>): string {
  return anywhere.joinCommand(nodeId, report, programName());
}
