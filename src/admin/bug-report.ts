/** Collects what a bug report needs from all reachable nodes, without keys, values or secrets. */
import { asDcacheError } from '../base/errors.js';
import { callNode } from '../net/grpc/cluster-client.js';
import type { ClusterReport, NodeReport } from '../service/reports/cluster-report.js';
import type { Diagnostics } from '../service/reports/containment-report.js';
import { summary } from '../service/reports/status/sentences.js';
import { type Connection, parseDuration } from './connection.js';
import { dialerOf } from './credentials.js';
import { fetchReport } from './report-source.js';

export interface BugReport {
  readonly summary: string;
  readonly status: ClusterReport;
  readonly nodes: readonly NodeDiagnostics[];
}

interface NodeDiagnostics extends Partial<Diagnostics> {
  readonly nodeId: string;
  readonly version: string;
  /** Why the node has contributed no diagnostics. */
  readonly problem?: string;
}

/** Rejects if no node is reachable, or if the user is no administrator. */
export async function collectBugReport(connection: Connection): Promise<BugReport> {
  const report = await fetchReport(connection);
  const timeoutMs = parseDuration('timeout', connection.timeout);
  const dialer = dialerOf(connection);
  const diagnose = async ({ nodeId, version, up, clientAddress }: NodeReport): Promise<NodeDiagnostics> => {
    if (!up) return { nodeId, version, problem: 'it is down' };
    try {
      return { nodeId, version, ...(await callNode(clientAddress, 'diagnostics', {}, timeoutMs, dialer)) };
    } catch (error) {
      const { code, message } = asDcacheError(error);
      if (code === 'NOT_ALLOWED' || code === 'NOT_AUTHENTICATED') throw error;
      return { nodeId, version, problem: message };
    }
  };
  return {
    summary: summary(report),
    status: { ...report, nodes: report.nodes.map(withoutKeyPrefixes) },
    nodes: await Promise.all(report.nodes.map(diagnose)),
  };
}

/** The prefixes of `--compression-except` are parts of keys, and the start command has them too. */
function withoutKeyPrefixes(node: NodeReport): NodeReport {
  const { compression } = node;
  return {
    ...node,
    startCommand: '',
    compression: compression && { ...compression, exceptPrefixes: compression.exceptPrefixes.map(() => '...') },
  };
}
