/**
 * Handles the requests to stop the cluster or to restart this node. Neither may end the only copy of the values unless
 * the next one can be written, and a caller that waits learns whether each node has saved.
 */
import { formatDuration } from '../base/amounts.js';
import { asDcacheError, DcacheError, reasonOf } from '../base/errors.js';
import { kOf } from '../core/cluster/map/cluster-map.js';
import { workersOf } from '../core/cluster/membership/machines.js';
import type { Member } from '../core/cluster/membership/members.js';
import { checkSave, stopCluster } from '../net/grpc/cluster-client.js';
import type { ClusterReport, NodeReport } from '../service/reports/cluster-report.js';
import { listFileProblems } from '../service/reports/status/sentences.js';
import {
  requireSavable,
  type SaveCheck,
  saveObstacles,
  type SaveOutcome,
  type StopRequest,
  type StopResult,
} from '../service/stop-safety.js';
import type { ReportDeps } from './monitoring/reports.js';

/** The timeout for another node to check its disk, or to accept a request. */
export const PEER_TIMEOUT_MS = 2_000;

type PlannedStopsDeps = Pick<ReportDeps, 'config' | 'plane' | 'dialer' | 'persistence' | 'files' | 'stop' | 'restart'>;

export class PlannedStops {
  private readonly deps: PlannedStopsDeps;
  private readonly clusterReport: () => Promise<ClusterReport>;
  /** The replies that wait for nodes to save. */
  private readonly replies = new Set<Promise<unknown>>();
  private onSaved: (outcome: SaveOutcome) => void = () => undefined;
  private readonly saved = new Promise<SaveOutcome>((resolve) => (this.onSaved = resolve));

  constructor(deps: PlannedStopsDeps, clusterReport: () => Promise<ClusterReport>) {
    this.deps = deps;
    this.clusterReport = clusterReport;
  }

  /** Whether a caller waits for the outcome, so that its connection must outlast the saving. */
  get isAwaited(): boolean {
    return this.replies.size > 0;
  }

  /** Checks the disks of all running nodes, or only that of this one. */
  async checkSave(isLocal: boolean): Promise<readonly SaveCheck[]> {
    const { config } = this.deps;
    if (isLocal) return this.checkOwnDisk();
    const running = (await this.clusterReport()).nodes.filter(({ up }) => up);
    const checks = running.map((node) => (node.nodeId === config.nodeId ? this.checkSave(true) : this.checkPeer(node)));
    return (await Promise.all(checks)).flat();
  }

  /** Has the supervisor restart this node. */
  async restart(): Promise<void> {
    const { config, restart } = this.deps;
    if (restart === undefined) {
      throw new DcacheError(
        'INVALID_ARGUMENT',
        `${config.nodeId} has no supervisor to restart it: it was not started by \`dcache cluster start\` or with ` +
          '--supervised; stop it with SIGTERM and start it as before',
      );
    }
    const stopping: readonly string[] = [
      config.nodeId,
      ...workersOf(this.members, config.nodeId).map(({ nodeId }) => nodeId),
    ];
    if (this.holdOnlyCopy(stopping)) {
      const checks = await this.checkSave(stopping.length === 1);
      const obstacles = saveObstacles(checks.filter(({ nodeId }) => stopping.includes(nodeId))).join('; ');
      if (obstacles !== '')
        throw new DcacheError('DISK_FULL', `the other nodes could not rebuild ${config.nodeId}, and ${obstacles}`);
    }
    // The reply is sent first.
    setImmediate(restart);
  }

  async stop({ clusterId, force, waitMs }: StopRequest): Promise<StopResult> {
    const { config, plane, stop } = this.deps;
    const own = plane.currentView?.clusterId;
    if (own === undefined || stop === undefined) {
      throw new DcacheError('NO_LEADER', `${config.nodeId} has not joined a cluster yet: stop it with SIGTERM`);
    }
    if (clusterId !== '' && clusterId !== own)
      throw new DcacheError('WRONG_CLUSTER', `${config.nodeId} belongs to another cluster`);
    if (clusterId === '' && !force) requireSavable(await this.checkSave(false));
    const others = clusterId === '' ? this.members.filter(({ nodeId }) => nodeId !== config.nodeId) : [];
    const relays = others.map((member) => this.relay(member, { clusterId: own, force, waitMs }));
    await Promise.all(relays.map(({ sent, result }) => (waitMs > 0 ? sent : result)));
    // Without a wait, the reply is sent first.
    setImmediate(stop);
    const reply = Promise.all([this.ownResult(waitMs), ...relays.map(({ result }) => result)]);
    if (waitMs > 0) this.replies.add(reply);
    const results = await reply.finally(() => this.replies.delete(reply));
    return {
      unreached: results.flatMap(({ unreached }) => unreached),
      outcomes: waitMs > 0 ? results.flatMap(({ outcomes }) => outcomes) : [],
    };
  }

  /**
   * Reports that this node has stopped, and resolves when the callers that wait have their replies.
   * @param failure The reason why the node has not saved, if so.
   */
  async onStopped(failure: string | undefined): Promise<void> {
    const { nodeId } = this.deps.config;
    // A caller may start the node again as soon as it has its reply.
    this.deps.files.unlock();
    this.onSaved({ nodeId, state: failure === undefined ? 'saved' : 'failed', reason: failure ?? '' });
    await Promise.all(this.replies);
  }

  private async checkOwnDisk(): Promise<readonly SaveCheck[]> {
    const { config, persistence, files } = this.deps;
    // This comes first, because lost value files add to what has to be written.
    const problems = await files.obstacles();
    if (problems.length === 0) return persistence === undefined ? [] : [await persistence.checkSave()];
    const failure = listFileProblems(problems);
    return [{ nodeId: config.nodeId, disk: '', neededBytes: 0, freeBytes: 0, failure, hasLostFiles: true }];
  }

  private get members(): readonly Member[] {
    return this.deps.plane.currentView?.members ?? [];
  }

  private holdOnlyCopy(nodeIds: readonly string[]): boolean {
    const { ecc } = this.deps.plane;
    if (ecc === undefined) return this.members.length === 1;
    return ecc.map.groups.some((group) => {
      const others = group.inSync.filter(({ nodeId }) => !nodeIds.includes(nodeId));
      return others.length < Math.min(kOf(group), group.inSync.length);
    });
  }

  private async checkPeer(node: NodeReport): Promise<readonly SaveCheck[]> {
    try {
      return await checkSave(node.clientAddress, true, PEER_TIMEOUT_MS, this.deps.dialer);
    } catch (error) {
      const failure = `its disk could not be checked: ${reasonOf(error)}`;
      return [{ nodeId: node.nodeId, disk: '', neededBytes: 0, freeBytes: 0, failure }];
    }
  }

  /** Neither promise rejects. */
  private relay(
    { nodeId, clientAddress }: Member,
    request: StopRequest,
  ): { readonly sent: Promise<unknown>; readonly result: Promise<StopResult> } {
    let onSent: () => void = () => undefined;
    const sent = new Promise<void>((resolve) => (onSent = resolve));
    const result = stopCluster(clientAddress, request, PEER_TIMEOUT_MS, this.deps.dialer, onSent).catch(
      (error: unknown) =>
        request.waitMs > 0 && asDcacheError(error).outcome === 'unknown'
          ? { unreached: [], outcomes: [{ nodeId, state: 'unknown', reason: reasonOf(error) }] }
          : { unreached: [nodeId], outcomes: [] },
    );
    return { sent: Promise.race([sent, result]), result };
  }

  private async ownResult(waitMs: number): Promise<StopResult> {
    if (waitMs === 0) return { unreached: [], outcomes: [] };
    const reason = `it is still stopping after ${formatDuration(waitMs)}`;
    let timer: NodeJS.Timeout | undefined;
    const overdue = new Promise<SaveOutcome>((resolve) => {
      timer = setTimeout(resolve, waitMs, { nodeId: this.deps.config.nodeId, state: 'unknown', reason });
    });
    const outcome = await Promise.race([this.saved, overdue]);
    clearTimeout(timer);
    return { unreached: [], outcomes: [outcome] };
  }
}
