/** Finds the keys that the cluster evicts during an import, whose writes all succeed, from the counters of its nodes. */
import type { Connection } from '../../admin/connection.js';
import { DcacheError } from '../../base/errors.js';
import type { OmissionReport } from '../../base/omission-report.js';
import { fetchActivity } from '../../net/grpc/cluster-client.js';
import { pause } from '../../platform/system/pause.js';
import type { EvictionReport } from '../../service/reports/activity/evicted-keys.js';
import type { NodeReport } from '../../service/reports/cluster-report.js';
import { callCluster } from '../../admin/call-cluster.js';
import { reportSource } from '../../admin/report-source.js';

/** Nodes reclaim memory in the background, so the last writes may cause evictions for this long after their replies. */
const SETTLING_MS = 250;

/** Call it before the first write. Returns the function that reports the evictions since then. */
export async function watchEvictions(connection: Connection): Promise<(omissions: OmissionReport) => Promise<void>> {
  const reports = reportSource(connection);
  const startedAtMs = performance.now();
  const { nodes: firstNodes } = await reports.fetch();
  const before = await evictionsAt(firstNodes, connection);
  const report = async (omissions: OmissionReport): Promise<void> => {
    const { nodes } = await reports.fetch();
    const elapsedMs = performance.now() - startedAtMs;
    if (nodes.some(mayEvict)) await pause(SETTLING_MS);
    for (const [nodeId, { count, named }] of await evictionsAt(nodes, connection)) {
      const hasRestarted = nodes.some((node) => node.nodeId === nodeId && node.up && node.uptimeMs < elapsedMs);
      const earlier = hasRestarted ? 0 : Math.min(count, before.get(nodeId)?.count ?? count);
      const names = named.filter(({ number }) => number > earlier).map(({ key }) => key);
      omissions.addMany('eviction', count - earlier, names, `${nodeId} evicted it at the memory limit`);
    }
  };
  // The import is complete by then, and its report must not be lost.
  return (omissions) =>
    report(omissions).catch((error: unknown) => {
      if (!(error instanceof DcacheError)) throw error;
      const reason = `the nodes could not be asked for their evictions: ${error.message}`;
      if (firstNodes.some(mayEvict)) omissions.add('eviction', Buffer.from('unknown keys'), reason);
    });
}

export function mayEvict({ capBytes, settings }: NodeReport): boolean {
  return capBytes > 0 && settings?.values['maxmemory-policy'] !== 'noeviction';
}

async function evictionsAt(nodes: readonly NodeReport[], connection: Connection): Promise<Map<string, EvictionReport>> {
  const running = nodes.filter(({ up }) => up);
  // The given nodes may have failed during the import.
  const endpoints = [connection.endpoints, ...running.map(({ clientAddress }) => clientAddress)].join(',');
  const activity = await callCluster({ ...connection, endpoints }, (address, timeoutMs, dialer) =>
    fetchActivity(address, 1, timeoutMs, dialer),
  );
  return new Map(
    activity.flatMap(({ nodeId, evicted }) => (evicted === undefined ? [] : [[nodeId, evicted] as const])),
  );
}
