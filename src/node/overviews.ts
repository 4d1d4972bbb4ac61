/** What the page of a node shows of the cluster. All who look at the same moment are told from one round of questions to the other nodes. */
import type { AuthContext } from '../service/access.js';
import { type NodeActivity, visibleTo } from '../reports/activity/node-activity.js';
import type { ClusterAdmin } from '../service/cluster-admin.js';
import type { ClusterReport } from '../reports/cluster-report.js';
import { FINDINGS_MS, overviewOf, type Overview } from '../reports/status/overview.js';
import { endpointsFlag, typedBy, type ConnectionArguments } from '../reports/status/typed-commands.js';

const KEPT_MS = 900;
/** The last moments are told again: some node may have been late, and what lasts is found in them. */
const AGAIN_MS = FINDINGS_MS;

interface Round {
  readonly atMs: number;
  readonly sinceMs: number;
  readonly answers: Promise<readonly [ClusterReport, readonly NodeActivity[]]>;
}

export class Overviews {
  private readonly admin: Pick<ClusterAdmin, 'clusterReport' | 'clusterActivity'>;
  private readonly connectionArguments: ConnectionArguments;
  private last: Round | undefined;

  /** @param connectionArguments for commands on the machine of this node */
  constructor(admin: Overviews['admin'], connectionArguments: ConnectionArguments) {
    this.admin = admin;
    this.connectionArguments = connectionArguments;
  }

  /** @param sinceMs moments after it, and some before. @param authContext undefined while nobody knows who may what */
  async read(sinceMs: number, authContext: AuthContext | undefined): Promise<Overview> {
    const [report, activity] = await this.ask(Math.max(0, sinceMs - AGAIN_MS));
    const { program, flags } = this.connectionArguments;
    const connectionArguments = { program, flags: `${flags}${endpointsFlag(report.nodes)}` };
    const visible = activity.map((node) => visibleTo(authContext, node));
    return overviewOf(report, visible, Date.now(), (text) => typedBy(connectionArguments, text));
  }

  private ask(sinceMs: number): Round['answers'] {
    const { admin, last } = this;
    const atMs = performance.now();
    if (last !== undefined && last.sinceMs === sinceMs && atMs - last.atMs < KEPT_MS) return last.answers;
    const withinMs = sinceMs === 0 ? 0 : Math.max(AGAIN_MS, Date.now() - sinceMs);
    const answers = Promise.all([admin.clusterReport(), admin.clusterActivity(withinMs)]);
    this.last = { atMs, sinceMs, answers };
    return answers;
  }
}
