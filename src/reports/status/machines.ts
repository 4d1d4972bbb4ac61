/** Groups the nodes of a report into the machines of `node start --workers`. Pure. */
import type { ClusterReport, NodeReport } from '../cluster-report.js';

/**
 * Returns the id of the node's machine, which is its own unless it is an additional worker. The name alone does not
 * decide, because an ordinary node may have such a name. The start command is known even while the node is down.
 */
export function machineOf({ nodeId, startCommand }: NodeReport): string {
  const [, machine] = /^(.+)-w\d+$/.exec(nodeId) ?? [];
  return machine !== undefined && startCommand.includes(` --id ${machine} `) ? machine : nodeId;
}

/** Returns the additional workers of a machine. There are none if `nodeId` is not a first worker. */
export function additionalWorkers({ nodes }: ClusterReport, nodeId: string): readonly NodeReport[] {
  return nodes.filter((node) => node.nodeId !== nodeId && machineOf(node) === nodeId);
}

/** Returns the number of nodes that are up, without the additional workers, which cannot help to elect a leader. */
export function electorsUp({ nodes, up }: ClusterReport): number {
  return up - nodes.filter(({ role }) => role === 'worker').length;
}
