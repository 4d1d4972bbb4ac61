/**
 * Fetches status reports from a cluster in which any node may be down, hung or not yet enrolled. An unenrolled node
 * knows no peers, so its report on them is worthless, and a removed node has a stale view. Nodes are queried in turn
 * until one responds that belongs to the cluster and knows a leader. The next fetch starts with that node.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { DcacheError, UnsafeAddress } from '../base/errors.js';
import { MIN_CLUSTER_VERSION } from '../base/features.js';
import { releaseOf } from '../core/cluster/cluster-version.js';
import { fetchClusterReport } from '../net/grpc/cluster-client.js';
import type { ClusterReport, NodeReport } from '../service/reports/cluster-report.js';
import { unreachableError } from './call-cluster.js';
import { parseDuration, splitEndpoints, type Connection } from './connection.js';
import { dialerOf } from './credentials.js';

/** The longest wait for a hung node while other nodes may respond. */
const MAX_TIMEOUT_MS = 2_000;
const CATCH_UP_POLL_MS = 100;

/** Creates a report source for the cluster that a command's flags specify. Throws INVALID_ARGUMENT. */
export function reportSource(flags: Connection): ReportSource {
  const dialer = dialerOf(flags);
  return new ReportSource(splitEndpoints(flags.endpoints), parseDuration('timeout', flags.timeout), (...queried) =>
    fetchClusterReport(...queried, dialer),
  );
}

/** Fetches one report. Rejects like `ReportSource.fetch`. */
export async function fetchReport(connection: Connection): Promise<ClusterReport> {
  return reportSource(connection).fetch();
}

/** Fetches a report whose cluster version and settings are current. Rejects with NO_LEADER if no node has them in time. */
export async function fetchCaughtUpReport(connection: Connection): Promise<ClusterReport> {
  const source = reportSource(connection);
  const deadlineMs = performance.now() + parseDuration('timeout', connection.timeout);
  for (; ; await sleep(CATCH_UP_POLL_MS)) {
    const report = await source.fetch();
    if (report.catchingUp !== true) return report;
    if (performance.now() >= deadlineMs)
      throw new DcacheError(
        'NO_LEADER',
        'the node has not caught up with its cluster yet; see `dcache cluster status`',
      );
  }
}

interface Answer {
  readonly report: ClusterReport;
  readonly address: string;
}

type Fetch = (address: string, timeoutMs: number) => Promise<ClusterReport>;

class UnresponsiveNode extends Error {}

export class ReportSource {
  private addresses: readonly string[];
  private readonly timeoutMs: number;
  /** The overall timeout, after which no node is waited for. */
  private readonly maxWaitMs: number;
  private readonly fetchOne: Fetch;
  private unsafe: UnsafeAddress | undefined;
  /** The refusal, in this fetch, of a node that has just started and cannot check a password yet. */
  private notCaughtUp: DcacheError | undefined;

  /** @param addresses The client addresses of some nodes, from which the others are discovered. */
  constructor(addresses: readonly string[], timeoutMs: number, fetchOne: Fetch) {
    this.addresses = addresses;
    this.timeoutMs = Math.min(timeoutMs, MAX_TIMEOUT_MS);
    this.maxWaitMs = timeoutMs;
    this.fetchOne = fetchOne;
  }

  /**
   * Returns the best available report. Rejects with UNREACHABLE if no node responds, with INVALID_ARGUMENT if the
   * cluster is below the minimum version, or with the error that a node returns.
   */
  async fetch(): Promise<ClusterReport> {
    let best: Answer | undefined;
    this.notCaughtUp = undefined;
    for (const address of this.addresses) {
      const report = await this.ask(address);
      if (report === undefined) continue;
      if (best === undefined || report.up > best.report.up) best = { report, address };
      if (isAuthoritative(report)) {
        best = { report, address };
        break;
      }
    }
    best ??= await this.queryAll();
    if (best === undefined) throw this.unsafe ?? this.notCaughtUp ?? unreachableError(this.addresses);
    best = (await this.preferLeader(best)) ?? best;
    requireMinimumVersion(best.report);
    const addresses = best.report.nodes.map(({ clientAddress }) => clientAddress).filter((address) => address !== '');
    this.addresses = [...new Set([best.address, ...this.addresses, ...addresses])];
    return best.report;
  }

  /**
   * Asks all nodes and takes the first reply, because on heavily loaded machines no node may reply within the short
   * timeout.
   */
  private async queryAll(): Promise<Answer | undefined> {
    if (this.maxWaitMs <= this.timeoutMs || this.unsafe !== undefined) return undefined;
    const answers = this.addresses.map(async (address) => {
      const report = await this.ask(address, this.maxWaitMs);
      // `Promise.any` skips rejections.
      if (report === undefined) throw new UnresponsiveNode(address);
      return { report, address };
    });
    try {
      return await Promise.any(answers);
    } catch (error) {
      const others = (error as AggregateError).errors.filter((each) => !(each instanceof UnresponsiveNode));
      if (others.length > 0) throw others[0];
      return undefined;
    }
  }

  /**
   * If some node is down or not participating, the queried node itself may be cut off from it, or removed from the
   * cluster. The leader's report is then used instead, unless it would only wait for a slow node again.
   */
  private async preferLeader({ report: first, address: queried }: Answer): Promise<Answer | undefined> {
    const address = leaderOf(first)?.clientAddress ?? '';
    const isWhole = first.nodes.every(({ up, notServing, suspect }) =>
      up ? notServing === '' : suspect !== undefined,
    );
    if (address === '' || address === queried || isWhole) return undefined;
    const report = await this.ask(address);
    return report && isAuthoritative(report) ? { report, address } : undefined;
  }

  private async ask(address: string, timeoutMs = this.timeoutMs): Promise<ClusterReport | undefined> {
    try {
      return await this.fetchOne(address, timeoutMs);
    } catch (error) {
      if (error instanceof UnsafeAddress) this.unsafe = error;
      if (!(error instanceof DcacheError)) throw error;
      if (error.code === 'NO_LEADER') this.notCaughtUp = error;
      else if (error.code !== 'UNREACHABLE' && error.code !== 'DEADLINE_EXCEEDED') throw error;
      return undefined;
    }
  }
}

/** The version of a node that is catching up is only a lower bound. */
function requireMinimumVersion({ clusterVersion, catchingUp }: ClusterReport): void {
  if (clusterVersion >= MIN_CLUSTER_VERSION || catchingUp === true) return;
  const release = releaseOf(MIN_CLUSTER_VERSION);
  throw new DcacheError(
    'INVALID_ARGUMENT',
    `the cluster has nodes older than release ${release}, which this program does not support. Use the program of ` +
      `release ${release} to upgrade them node by node, or stop all nodes with \`dcache cluster stop\` of their ` +
      'own release and start them with this one',
  );
}

function isAuthoritative(report: ClusterReport): boolean {
  return report.clusterId !== '' && leaderOf(report) !== undefined;
}

function leaderOf({ nodes }: ClusterReport): NodeReport | undefined {
  return nodes.find(({ up, role }) => up && role === 'leader');
}
