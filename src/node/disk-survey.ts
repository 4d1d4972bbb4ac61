/**
 * Gives a cluster that was founded without a default journal its journal, once every disk has room for it
 * (docs/operations/persistence.md). It also finds the nodes that share this node's disk. Both need the other nodes'
 * reports, which it fetches only until it knows.
 */
import { featuresOf } from '../base/features.js';
import { errorFields, type Logger } from '../base/log.js';
import { detach, rethrow } from '../base/scheduling/detach.js';
import type { Member } from '../core/cluster/membership/members.js';
import type { ClusterView } from '../core/cluster/view.js';
import type { NodeRegistry } from '../service/node-registry.js';
import type { NodeReport } from '../service/reports/cluster-report.js';
import { journalObstacles } from '../service/reports/status/disks.js';
import { awaitsJournal, HAS_JOURNAL } from './journal-default.js';

const CHECK_MS = 500;
/** Queries that lead to nothing are repeated less and less often, down to every this many checks. */
const MAX_PAUSE_CHECKS = 20;

export interface DiskSurveyDeps {
  readonly registry: Pick<NodeRegistry, 'commit'>;
  readonly logger: Logger;
  view(): ClusterView | undefined;
  /** It is `down` for a node that does not answer. */
  reportOf(member: Member): Promise<NodeReport>;
  /** This node's file system, or an empty string until it is known. */
  disk(): string;
  onSharers(count: number): void;
}

export class DiskSurvey {
  private readonly deps: DiskSurveyDeps;
  /** The file systems of the members, by their Raft ID and address. */
  private disks = new Map<string, string>();
  private timer: NodeJS.Timeout | undefined;
  private pauseChecks = 0;
  private checksLeft = 0;

  constructor(deps: DiskSurveyDeps) {
    this.deps = deps;
  }

  start(): void {
    this.timer = setTimeout(() => {
      detach(
        this.check()
          .catch((error: unknown) => this.deps.logger.debug(errorFields(error), 'the survey of the disks is repeated'))
          .finally(() => this.timer?.refresh()),
        rethrow,
      );
    }, CHECK_MS).unref();
  }

  stop(): void {
    clearTimeout(this.timer);
    this.timer = undefined;
  }

  private async check(): Promise<void> {
    const { deps } = this;
    const view = deps.view();
    if (view === undefined || !featuresOf(view.clusterVersion).writtenJournals) return;
    const decides = view.role === 'leader' && awaitsJournal(view, undefined);
    const asked = view.members.filter((member) => decides || !this.disks.has(keyOf(member)));
    if (asked.length === 0) this.pauseChecks = this.checksLeft = 0;
    else if (this.checksLeft-- > 0) return;
    else this.checksLeft = this.pauseChecks = Math.min(MAX_PAUSE_CHECKS, this.pauseChecks + 1);
    const reports = await Promise.all(asked.map((member) => deps.reportOf(member)));
    const found = view.members.map((member): [string, string] => [
      keyOf(member),
      reports[asked.indexOf(member)]?.ecc?.persistence?.disk ?? this.disks.get(keyOf(member)) ?? '',
    ]);
    this.disks = new Map(found.filter(([, disk]) => disk !== ''));
    deps.onSharers(Math.max(1, [...this.disks.values()].filter((disk) => disk === deps.disk()).length));
    const isAwaited = reports.some(({ ecc }) => ecc?.persistence?.awaitsJournal === true);
    if (!decides || !isAwaited || journalObstacles(reports).length > 0) return;
    await deps.registry.commit(() => [[HAS_JOURNAL, 'yes']]);
    deps.logger.info({}, 'every disk has room for a journal, so the default of --persist is everysec from now on');
  }
}

function keyOf({ raftId, clientAddress }: Member): string {
  return `${raftId} ${clientAddress}`;
}
