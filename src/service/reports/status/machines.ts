/** Groups the nodes of a report into the machines of `node start --workers`. Pure. */
import { workersOf } from '../../../core/cluster/membership/machines.js';
import type { ClusterReport, NodeReport } from '../cluster-report.js';

/** Returns the id of the node's machine, which is its own unless it is an additional worker. */
export function machineOf({ nodeId, workerOf }: NodeReport): string {
  return workerOf ?? nodeId;
}

/** Returns the additional workers of a machine. There are none if `nodeId` is not a first worker. */
export function additionalWorkers({ nodes }: ClusterReport, nodeId: string): readonly NodeReport[] {
  return workersOf(nodes, nodeId);
}

/** Returns the number of nodes that are up, without the additional workers, which cannot help to elect a leader. */
export function machinesUp({ nodes, up }: ClusterReport): number {
  return up - nodes.filter(({ role }) => role === 'worker').length;
}
