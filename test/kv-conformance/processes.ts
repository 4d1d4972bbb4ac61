/** Runs the suite's cluster as real processes, whose nodes can be killed. */
import type { ClusterReport } from '../../src/service/reports/cluster-report.js';
import { ProcessCluster, type ClusterShape } from '../support/process-cluster.js';
import type { ClusterUnderTest } from './context.js';

export async function startProcesses(shape: ClusterShape): Promise<ClusterUnderTest> {
  const cluster = await ProcessCluster.start(shape);
  const alive = cluster.founders;
  return {
    nodes: [...cluster.plans.values()],
    loseNode: async () => {
      // The Raft leader is killed first, because its failure triggers the most work.
      const lost = await cluster.leader(...alive);
      alive.splice(alive.indexOf(lost), 1);
      await cluster.node(lost).kill();
      await cluster.leader(...alive);
      await cluster.until(`${alive.join(', ')} serve without ${lost}`, async () => {
        const reports = await Promise.all(alive.map((id) => cluster.status(id)));
        return reports.every((report) => report !== undefined && servesWith(report, alive));
      });
      return alive.map((id) => cluster.planOf(id));
    },
    stop: () => cluster.stop(),
  };
}

/** Waits until every live node serves, and no dead node leads a partition. */
function servesWith({ nodes, map }: ClusterReport, alive: readonly string[]): boolean {
  const positions = (map?.groups ?? []).flatMap((group) => group.positions);
  return (
    alive.every((id) => nodes.find(({ nodeId }) => nodeId === id)?.notServing === '') &&
    positions.every(({ role, primary }) => role === 'parity' || alive.includes(primary))
  );
}
