/**
 * Assembles the main thread's part of the heartbeats from all groups, and sends it to the control thread
 * (cluster/leases/heartbeat.ts).
 */
import type { NodeId } from '../../base/ids.js';
import { sameRequests, type DataReport } from '../../core/cluster/leases/heartbeat.js';
import type { Replica } from './replica.js';

/**
 * The report interval when only statistics have changed. Anything that a map change may wait for is reported
 * immediately.
 */
const REPORT_MS = 40;
/** The minimum interval at which an unchanged report wakes the control thread. */
const UNCHANGED_REPORT_MS = 500;

export function reportOf(
  replicas: Iterable<Pick<Replica, 'report'>>,
  node: Omit<DataReport, keyof ReturnType<Replica['report']>>,
  nowMs: number,
): DataReport {
  const parts = [...replicas].map((replica) => replica.report(nowMs));
  const ages = new Map<NodeId, number>();
  for (const { nodeId, ageMs } of parts.flatMap(({ unacknowledged }) => unacknowledged)) {
    ages.set(nodeId, Math.max(ages.get(nodeId) ?? 0, ageMs));
  }
  return {
    ...node,
    commitsWaiting: parts.flatMap(({ commitsWaiting }) => commitsWaiting),
    retained: parts.flatMap(({ retained }) => retained),
    letGo: parts.flatMap(({ letGo }) => letGo),
    declarations: parts.flatMap(({ declarations }) => declarations),
    brokenJoins: parts.flatMap(({ brokenJoins }) => brokenJoins),
    unacknowledged: [...ages].map(([nodeId, ageMs]) => ({ nodeId, ageMs })),
    lastIndexes: parts.flatMap(({ lastIndexes }) => lastIndexes),
  };
}

export class Reporter {
  private readonly send: (report: DataReport) => void;
  private published: DataReport | undefined;
  private reportedAtMs = -Infinity;

  constructor(send: (report: DataReport) => void) {
    this.send = send;
  }

  onReport(report: DataReport, nowMs: number): void {
    const { published } = this;
    const isUrgent =
      published === undefined || published.mapIndex !== report.mapIndex || !sameRequests(published, report);
    if (!isUrgent && nowMs - this.reportedAtMs < (sameNumbers(published, report) ? UNCHANGED_REPORT_MS : REPORT_MS))
      return;
    this.published = report;
    this.reportedAtMs = nowMs;
    this.send(report);
  }
}

/** Returns whether two reports with the same requests also have the same statistics. */
function sameNumbers(a: DataReport, b: DataReport): boolean {
  const numbers = ({ unacknowledged, disconnected, lastIndexes, freeBytes, mostPlaces }: DataReport): string =>
    JSON.stringify([unacknowledged, disconnected, lastIndexes, freeBytes, mostPlaces]);
  return numbers(a) === numbers(b);
}
