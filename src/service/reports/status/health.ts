/** Reduces a cluster report to the state that `cluster status`, `top`, `doctor` and the dashboard show. Pure. */
import { isFullyRedundant } from '../../../core/cluster/redundancy.js';
import type { ClusterReport } from '../cluster-report.js';
import { reportsLoss, serviceStateOf } from './cluster-state.js';
import { isContaining } from './internal-errors.js';
import { suspectsOf } from './suspects.js';

export type HealthState = 'HEALTHY' | 'DEGRADED' | 'UNAVAILABLE';

/** Returns whether the cluster serves all of its keys. */
export function isServing(report: ClusterReport): boolean {
  if ((report.containment?.stoppedPartitions.length ?? 0) > 0) return false;
  if (report.map !== undefined) return serviceStateOf(report, report.map).type === 'serving';
  return report.up >= report.needed && report.nodes.some(({ role }) => role === 'leader');
}

/** A declared data loss keeps the cluster DEGRADED until it is acknowledged, as it keeps the exit code of `cluster status` at 6. */
export function healthOf(report: ClusterReport): HealthState {
  if (!isServing(report)) return 'UNAVAILABLE';
  const hasLostFiles = report.nodes.some(({ fileProblems = [] }) => fileProblems.length > 0);
  const hasFault = reportsLoss(report) || suspectsOf(report).length > 0 || hasLostFiles || isContaining(report);
  return isFullyRedundant(report) && !hasFault ? 'HEALTHY' : 'DEGRADED';
}
