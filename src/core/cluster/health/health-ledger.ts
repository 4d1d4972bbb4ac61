/**
 * Keeps the Raft leader's records of slow and flapping nodes, and runs their probation (docs/internals/slow-nodes.md,
 * I91 and I93). It is pure, and counts time in rounds, so a leader that was paused itself concludes nothing from that.
 */
import type { NodeId } from '../../../base/ids.js';
import type { HealthReport } from './health-messages.js';
import {
  type ClusterHealth,
  type Decision,
  type HealthRecord,
  isExcluded,
  isSuspect,
  type NodeLatency,
} from './node-health.js';
import { compareNodes, type Comparison } from './outliers.js';
import { RestartCounts } from './restart-counts.js';

const WINDOW_ROUNDS = 6;
const SLOW_ROUNDS = 4;
/** Rounds are not synchronized, so a report also stands in for a successor that is slightly late. */
const REPORT_ROUNDS = 2;
const FIRST_PROBATION_ROUNDS = { network: 10, cpu: 10, disk: 10, flapping: 0, link: 5 };
const MIN_RELAPSE_ROUNDS = 10;
/** A node that has healed is back within two minutes. */
const MAX_PROBATION_ROUNDS = 80;
/** How long an incident is remembered, and how long a readmission holds. */
const MEMORY_ROUNDS = 600;
/** A node that is silent for this long is down rather than flapping. */
const SILENT_ROUNDS = 120;
/** How long probing stays at the high rate after the last request or outlier. */
const ACTIVE_ROUNDS = 10;
const UNDECIDED = { decision: 'other-node', ageRounds: 0 } as const;

type Incident = Pick<HealthRecord, 'nodeId' | 'incarnation' | 'cause' | 'latencyMs' | 'usualMs'>;

interface MonitoredNode {
  /** Undefined if only the previous leader has had a report. */
  readonly incarnation?: number;
  readonly report?: HealthReport;
  readonly reportedRound: number;
  /** Whether the node was an outlier in each recent round. */
  readonly window: boolean[];
}

export interface RoundContext {
  readonly members: readonly NodeId[];
  readonly machineOf: (nodeId: NodeId) => string;
  readonly resyncing: ReadonlySet<NodeId>;
}

export class HealthLedger {
  /** Read-only for other classes. */
  round = 0;
  private readonly nodes = new Map<NodeId, MonitoredNode>();
  private readonly records = new Map<NodeId, HealthRecord>();
  private readonly restarts: RestartCounts;
  private latencies: readonly NodeLatency[];
  private activeRound = 0;

  /** @param inherited The last evaluation of the previous leader (I93 d). */
  constructor(inherited: ClusterHealth) {
    this.latencies = inherited.latencies;
    this.restarts = new RestartCounts(inherited.processes);
    for (const record of inherited.records) this.records.set(record.nodeId, record);
    for (const { nodeId } of [...inherited.latencies, ...inherited.records])
      this.nodes.set(nodeId, { reportedRound: 0, window: [] });
  }

  get health(): ClusterHealth {
    return { latencies: this.latencies, records: [...this.records.values()], processes: this.restarts.processes };
  }

  get suspects(): readonly HealthRecord[] {
    return [...this.records.values()].filter(isSuspect);
  }

  /** The nodes that are excluded or unwell now, including those that are about to become suspects. */
  get rivals(): readonly NodeId[] {
    const unwell = this.suspects.filter((record) => isExcluded(record) || record.goodRounds < SLOW_ROUNDS);
    const slowing = [...this.nodes].filter(([, { window }]) => window.at(-1) === true && window.at(-2) === true);
    return [...unwell.map(({ nodeId }) => nodeId), ...slowing.map(([nodeId]) => nodeId)];
  }

  get isActive(): boolean {
    return this.round - this.activeRound < ACTIVE_ROUNDS || this.suspects.length > 0;
  }

  isReporting(nodeId: NodeId): boolean {
    return this.round - (this.nodes.get(nodeId)?.reportedRound ?? -Infinity) <= REPORT_ROUNDS;
  }

  onReport(nodeId: NodeId, incarnation: number, report: HealthReport): void {
    const known = this.nodes.get(nodeId);
    if (this.records.get(nodeId)?.incarnation !== incarnation) this.records.delete(nodeId);
    const window = known?.incarnation === incarnation ? known.window : [];
    this.nodes.set(nodeId, { incarnation, report, reportedRound: this.round, window });
    this.restarts.onReport(nodeId, incarnation);
    if (report.hasRequests) this.activeRound = this.round;
  }

  /** Records that the incarnation has lost its groups against its will. */
  onRemoved(nodeId: NodeId, incarnation: number, cause: 'flapping' | 'link'): void {
    // A node that has never reported could not pass a probation.
    if (!this.nodes.has(nodeId)) return;
    const record = this.records.get(nodeId);
    if (record?.incarnation === incarnation && isSuspect(record)) this.update(record, { goodRounds: 0 });
    else this.beginIncident({ nodeId, incarnation, cause, latencyMs: 0, usualMs: 0 });
  }

  endRound({ members, machineOf, resyncing }: RoundContext): void {
    this.round++;
    this.restarts.endRound(members);
    const reports = new Map<NodeId, HealthReport>();
    for (const [nodeId, { report, reportedRound }] of this.nodes) {
      if (!members.includes(nodeId) || this.round - reportedRound > SILENT_ROUNDS) {
        this.nodes.delete(nodeId);
        this.records.delete(nodeId);
      } else if (report !== undefined && this.isReporting(nodeId)) reports.set(nodeId, report);
    }
    for (const record of this.records.values()) this.update(record, { ageRounds: record.ageRounds + 1 });
    // A new leader has not had the reports of a whole round yet.
    if (this.round === 1) return;
    const comparisons = compareNodes(reports, machineOf);
    this.latencies = [...comparisons.values()].map(({ latency }) => latency);
    for (const [nodeId, node] of this.nodes)
      if (!resyncing.has(nodeId)) this.evaluate(nodeId, node, comparisons.get(nodeId));
  }

  /** Decides on each suspect in turn, so that a decision sees the earlier ones. */
  decide(decisionFor: (suspect: HealthRecord) => Decision): void {
    for (const record of this.suspects)
      if (!isReadmitted(record)) this.update(record, { decision: decisionFor(record) });
  }

  /** Returns false if the node is not a suspect. */
  readmit(nodeId: string): boolean {
    const record = this.suspects.find((suspect) => suspect.nodeId === nodeId);
    if (record !== undefined) this.update(record, { decision: 'readmitted', ageRounds: 0 });
    return record !== undefined;
  }

  private evaluate(nodeId: NodeId, { incarnation = 0, window }: MonitoredNode, comparison?: Comparison): void {
    const { outlier, hasLinks = false, hasPaddedLinks = false } = comparison ?? {};
    // Only the high rate measures the delay of control threads, which may explain the outlier (I91 b and e).
    if (outlier !== undefined) this.activeRound = this.round;
    if (window.push(outlier !== undefined) > WINDOW_ROUNDS) window.shift();
    const slow = window.filter(Boolean).length >= SLOW_ROUNDS ? outlier : undefined;
    const record = this.records.get(nodeId);
    if (record !== undefined && isSuspect(record)) {
      // I93: small probes pass a narrow link, and the first padded ones are reported up to four rounds after an exclusion.
      const gain = hasPaddedLinks || !isExcluded(record) ? 1 : 0;
      const goodRounds = hasLinks && outlier === undefined ? record.goodRounds + gain : 0;
      const probationRounds = Math.max(record.probationRounds, slow ? FIRST_PROBATION_ROUNDS[slow.cause] : 0);
      this.update(record, { ...slow, goodRounds, probationRounds });
    } else if (slow !== undefined) this.beginIncident({ nodeId, incarnation, ...slow });
    else if (record !== undefined && record.goodRounds < record.probationRounds + MEMORY_ROUNDS)
      this.update(record, { goodRounds: record.goodRounds + 1 });
    else this.records.delete(nodeId);
  }

  private beginIncident(incident: Incident): void {
    const known = this.records.get(incident.nodeId);
    const earlier = known?.incarnation === incident.incarnation ? known : undefined;
    const probationRounds =
      earlier === undefined
        ? FIRST_PROBATION_ROUNDS[incident.cause]
        : Math.min(MAX_PROBATION_ROUNDS, Math.max(MIN_RELAPSE_ROUNDS, 2 * earlier.probationRounds));
    const counts = { incidents: (earlier?.incidents ?? 0) + 1, goodRounds: 0, probationRounds };
    // I92 d: a relapse neither ends nor extends a readmission.
    const { decision, ageRounds } = earlier !== undefined && isReadmitted(earlier) ? earlier : UNDECIDED;
    this.records.set(incident.nodeId, { ...incident, ...counts, decision, ageRounds });
  }

  private update(record: HealthRecord, changes: Partial<HealthRecord>): void {
    this.records.set(record.nodeId, { ...record, ...changes });
  }
}

function isReadmitted(record: HealthRecord): boolean {
  return record.decision === 'readmitted' && record.ageRounds < MEMORY_ROUNDS;
}
