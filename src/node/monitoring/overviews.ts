/**
 * Provides the cluster overview for a node's web dashboard. Concurrent viewers share one round of requests to the other
 * nodes.
 */
import type { AuthContext } from '../../service/access.js';
import type { ClusterAdmin } from '../../service/cluster-admin.js';
import { type NodeActivity, SampleHistory, visibleTo } from '../../service/reports/activity/node-activity.js';
import type { ClusterReport } from '../../service/reports/cluster-report.js';
import { downtimes } from '../../service/reports/status/findings.js';
import { RECENT_MS, overviewOf, type Overview, SPAN_MS } from '../../service/reports/status/overview.js';
import {
  endpointsFlag,
  withConnectionArgs,
  type ConnectionArguments,
} from '../../service/reports/status/typed-commands.js';

const CACHE_MS = 900;
/** The most recent samples are sent again, because a node may have reported late. */
const REFRESH_MS = RECENT_MS;

interface Round {
  readonly atMs: number;
  readonly sinceMs: number;
  readonly answers: Promise<readonly [ClusterReport, readonly NodeActivity[]]>;
}

export class Overviews {
  private readonly admin: Pick<ClusterAdmin, 'clusterReport' | 'clusterActivity'>;
  private readonly connectionArguments: ConnectionArguments;
  private readonly replaceAfterMs: (nodeId: string) => number;
  private readonly history = new SampleHistory();
  private last: Round | undefined;

  /** @param connectionArguments The arguments for commands run on this node's machine. */
  constructor(
    admin: Overviews['admin'],
    connectionArguments: ConnectionArguments,
    replaceAfterMs: Overviews['replaceAfterMs'],
  ) {
    this.replaceAfterMs = replaceAfterMs;
    this.admin = admin;
    this.connectionArguments = connectionArguments;
  }

  /**
   * @param sinceMs Returns the samples after this time, and some before it.
   * @param authContext Undefined if no key may be named.
   */
  async read(sinceMs: number, authContext: AuthContext | undefined): Promise<Overview> {
    const [report, activity] = await this.ask(Math.max(0, sinceMs - REFRESH_MS));
    const { program, flags } = this.connectionArguments;
    const connectionArguments = { program, flags: `${flags}${endpointsFlag(report.nodes)}` };
    const visible = activity.map((node) => visibleTo(authContext, node));
    // Samples end near the multiples of a span, so a cut between those never splits the samples of one span.
    const fromMs = (Math.floor((sinceMs - REFRESH_MS) / SPAN_MS) + 0.5) * SPAN_MS;
    const history = this.history.merge(activity, fromMs, Date.now());
    const overview = overviewOf(
      report,
      visible,
      Date.now(),
      (text) => withConnectionArgs(connectionArguments, text),
      history,
    );
    const { findings, events, atMs } = overview;
    return { ...overview, findings: [...findings, ...downtimes(report, events, atMs, this.replaceAfterMs)] };
  }

  private ask(sinceMs: number): Round['answers'] {
    const { admin, last } = this;
    const atMs = performance.now();
    if (last !== undefined && last.sinceMs === sinceMs && atMs - last.atMs < CACHE_MS) return last.answers;
    const withinMs = sinceMs === 0 ? 0 : Math.max(REFRESH_MS, Date.now() - sinceMs);
    const answers = Promise.all([admin.clusterReport(), admin.clusterActivity(withinMs)]);
    this.last = { atMs, sinceMs, answers };
    return answers;
  }
}
