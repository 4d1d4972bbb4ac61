/**
 * Status reports of a cluster of which any node may be down, hang, or have no place yet: such a node knows nobody, so its word about the
 * others is worth nothing, and one that was removed knows how things were. Asks one node after the other until one answers that belongs to the cluster and knows a leader, and begins
 * with that one the next time.
 */
import { fetchClusterReport } from '../grpc/cluster-client.js';
import type { ClusterReport, NodeReport } from '../reports/cluster-report.js';
import { DcacheError, UnsafeAddress } from '../base/errors.js';
import { noNodeAnswers } from './ask-cluster.js';
import { parseDuration, splitEndpoints, type Connection } from './base-command.js';
import { dialerOf } from './flags/credentials.js';

/** A node that hangs is not waited for longer while others may answer. */
const MAX_TIMEOUT_MS = 2_000;

/** Of the cluster that the flags of a command name. Throws INVALID_ARGUMENT. */
export function reportSource(flags: Connection): ReportSource {
  const dialer = dialerOf(flags);
  return new ReportSource(splitEndpoints(flags.endpoints), parseDuration('timeout', flags.timeout), (...asked) =>
    fetchClusterReport(...asked, dialer),
  );
}

/** One report. Rejects as `ReportSource.fetch`. */
export async function fetchReport(connection: Connection): Promise<ClusterReport> {
  return reportSource(connection).fetch();
}

interface Answer {
  readonly report: ClusterReport;
  readonly address: string;
}

type Fetch = (address: string, timeoutMs: number) => Promise<ClusterReport>;

class SilentNode extends Error {}

export class ReportSource {
  private addresses: readonly string[];
  private readonly timeoutMs: number;
  /** Until nobody is waited for any more. */
  private readonly patienceMs: number;
  private readonly fetchOne: Fetch;
  private unsafe: UnsafeAddress | undefined;

  /** @param addresses client addresses of some nodes; those of the others are learned from them. */
  constructor(addresses: readonly string[], timeoutMs: number, fetchOne: Fetch) {
    this.addresses = addresses;
    this.timeoutMs = Math.min(timeoutMs, MAX_TIMEOUT_MS);
    this.patienceMs = timeoutMs;
    this.fetchOne = fetchOne;
  }

  /** The best report to be had. Rejects with UNREACHABLE when nobody answers, and with what a node answers instead of one. */
  async fetch(): Promise<ClusterReport> {
    let best: Answer | undefined;
    for (const address of this.addresses) {
      const report = await this.ask(address);
      if (report === undefined) continue;
      if (best === undefined || report.up > best.report.up) best = { report, address };
      if (isInformed(report)) {
        best = { report, address };
        break;
      }
    }
    best ??= await this.askAll();
    if (best === undefined) throw this.unsafe ?? noNodeAnswers(this.addresses);
    best = (await this.byLeader(best.report)) ?? best;
    const told = best.report.nodes.map(({ clientAddress }) => clientAddress).filter((address) => address !== '');
    this.addresses = [...new Set([best.address, ...this.addresses, ...told])];
    return best.report;
  }

  /** On machines that have much else to do no node may answer so soon: the first one that does at all. */
  private async askAll(): Promise<Answer | undefined> {
    if (this.patienceMs <= this.timeoutMs || this.unsafe !== undefined) return undefined;
    const answers = this.addresses.map(async (address) => {
      const report = await this.ask(address, this.patienceMs);
      // Promise.any takes the first that has one.
      if (report === undefined) throw new SilentNode(address);
      return { report, address };
    });
    try {
      return await Promise.any(answers);
    } catch (error) {
      const others = (error as AggregateError).errors.filter((each) => !(each instanceof SilentNode));
      if (others.length > 0) throw others[0];
      return undefined;
    }
  }

  /** When some node does not take part it may be the one that was asked, removed from the cluster: then the leader is believed. */
  private async byLeader(told: ClusterReport): Promise<Answer | undefined> {
    const address = leaderOf(told)?.clientAddress ?? '';
    if (address === '' || told.nodes.every(({ up, notServing }) => !up || notServing === '')) return undefined;
    const report = await this.ask(address);
    return report && isInformed(report) ? { report, address } : undefined;
  }

  private async ask(address: string, timeoutMs = this.timeoutMs): Promise<ClusterReport | undefined> {
    try {
      return await this.fetchOne(address, timeoutMs);
    } catch (error) {
      if (error instanceof UnsafeAddress) this.unsafe = error;
      const isSilent = error instanceof DcacheError && ['UNREACHABLE', 'DEADLINE_EXCEEDED'].includes(error.code);
      if (!isSilent) throw error;
      return undefined;
    }
  }
}

function isInformed(report: ClusterReport): boolean {
  return report.clusterId !== '' && leaderOf(report) !== undefined;
}

function leaderOf({ nodes }: ClusterReport): NodeReport | undefined {
  return nodes.find(({ up, role }) => up && role === 'leader');
}
