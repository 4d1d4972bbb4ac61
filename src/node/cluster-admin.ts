/**
 * Handles cluster administration: queries, which are assembled from all nodes, and changes, which any node forwards to
 * the Raft leader.
 */
import type { ControlActor } from '../actors/control/control-actor.js';
import { noLeaderError } from '../actors/data/request-router.js';
import type { RpcServer } from '../actors/rpc-server.js';
import type { ActorRef } from '../actors/runtime/actor.js';
import { DcacheError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { reportLoss, type GroupLossReport } from '../core/cluster/loss/loss-report.js';
import type { MapReport } from '../core/cluster/map/map-report.js';
import type { AcceptedLoss } from '../core/cluster/map/observations.js';
import { isPersist, type Member, PERSIST_CHOICE } from '../core/cluster/membership/members.js';
import type { RegistryChange } from '../core/cluster/membership/registry.js';
import type { ReshapePlan, ReshapeRequest } from '../core/cluster/reshape/shape-plan.js';
import type { UserChange, Users } from '../core/cluster/users/users.js';
import type { ScriptKind } from '../core/store/scripts.js';
import type { CallName, RequestOf } from '../net/grpc/cluster-calls.js';
import {
  acceptLosses,
  callNode,
  changeRegistry,
  fetchLosses,
  listUsers,
  reshape,
  setUser,
} from '../net/grpc/cluster-client.js';
import { protectsNodes } from '../net/security/node-security.js';
import { checkPassword, hashPassword } from '../net/security/passwords.js';
import type { MetricsRecorder } from '../platform/metrics/recorder.js';
import type { CaptureReply, CaptureRequest } from '../service/capture-messages.js';
import { reportUser, type ClusterAdmin, type UserReport, type UserSetting } from '../service/cluster-admin.js';
import { QuarantineAdmin } from '../service/containment/quarantine-admin.js';
import type { SettingChanges } from '../service/live-settings.js';
import { NodeRegistry, CUT_OFF_TIMEOUT_MS } from '../service/node-registry.js';
import type { NodeActivity } from '../service/reports/activity/node-activity.js';
import type { ClusterReport, NodeReport } from '../service/reports/cluster-report.js';
import type { Diagnostics } from '../service/reports/containment-report.js';
import type { ScrubRun } from '../service/scrub-run.js';
import { MAX_STOP_WAIT_MS, type SaveCheck, type StopRequest, type StopResult } from '../service/stop-safety.js';
import { mapOf } from '../service/topology.js';
import { abandonWhen } from './abandon.js';
import { ClusterCompression } from './cluster-compression.js';
import type { SettingsPlan } from './config/node-settings.js';
import { checkLimitSuffices } from './memory/min-limit.js';
import { diagnosticsOf } from './monitoring/diagnostics.js';
import { Reports, type ReportDeps } from './monitoring/reports.js';
import { PEER_TIMEOUT_MS, PlannedStops } from './planned-stops.js';

const CHANGE_TIMEOUT_MS = 12_000;
const USER_CHANGE_TIMEOUT_MS = CHANGE_TIMEOUT_MS + CUT_OFF_TIMEOUT_MS;
/** How long a membership change waits for a leader to be elected. */
const LEADER_TIMEOUT_MS = 3_000;
const LEADER_PAUSE_MS = 100;

interface NodeAdminDeps extends ReportDeps {
  readonly isDown: (clientAddress: string) => boolean;
  readonly service: ReportDeps['service'] & Pick<RpcServer, 'executeWithRetry' | 'scanFrom'>;
  readonly metrics: MetricsRecorder;
}

export class NodeAdmin implements ClusterAdmin {
  readonly registry = new NodeRegistry({
    propose: (change) => this.changeRegistry(change),
    untilReplicated: (revision, timeoutMs) => this.awaitPeerRevision(revision, timeoutMs),
    readRevision: async () => this.deps.control()?.readRegistryRevision(),
  });
  readonly compression: ClusterCompression;
  readonly quarantines: QuarantineAdmin;
  readonly stops: PlannedStops;
  private readonly deps: NodeAdminDeps;
  private readonly reports: Reports;

  constructor(deps: NodeAdminDeps) {
    this.deps = deps;
    this.reports = new Reports(deps);
    this.stops = new PlannedStops(deps, () => this.clusterReport());
    const { plane, dialer, config, containment, service } = deps;
    this.quarantines = new QuarantineAdmin({
      containment,
      registry: this.registry,
      service,
      wallMs: Date.now,
    });
    this.compression = new ClusterCompression({
      plane,
      dialer,
      registry: this.registry,
      peerAddresses: () => this.peerAddresses(),
      atLeader: (runLocally, forward) => this.atLeader(runLocally, forward),
    });
    const { trainer } = plane.compression;
    if (config.ecc !== undefined && trainer !== undefined) trainer.peers = this.compression;
  }

  /** Collects the other nodes' start commands until this node stops. */
  collectStartCommands(): void {
    this.deps.starts.start((member) => this.reports.peerReport(member));
  }

  reportOf(member: Member): Promise<NodeReport> {
    return member.nodeId === this.deps.config.nodeId ? this.nodeReport() : this.reports.peerReport(member);
  }

  nodeReport(): Promise<NodeReport> {
    return this.reports.localReport();
  }

  clusterReport(): Promise<ClusterReport> {
    return this.reports.clusterReport();
  }

  nodeActivity(withinMs: number): NodeActivity {
    return this.deps.activity.report(withinMs);
  }

  clusterActivity(withinMs: number): Promise<readonly NodeActivity[]> {
    return this.reports.activityOfCluster(withinMs);
  }

  clusterMap(): MapReport {
    return mapOf(this.deps.plane);
  }

  async addNode(nodeId: string): Promise<void> {
    await this.atLeader((control) => control.expectNode(nodeId), this.forwarded('addNode', { nodeId }));
  }

  async removeNode(nodeId: string): Promise<void> {
    await this.atLeader((control) => control.removeNode(nodeId), this.forwarded('removeNode', { nodeId }));
  }

  async readmitNode(nodeId: string): Promise<boolean> {
    return this.atLeader(
      (control) => control.readmit(this.requireMember(nodeId).nodeId),
      async (address) =>
        (await callNode(address, 'readmitNode', { nodeId }, CHANGE_TIMEOUT_MS, this.deps.dialer)).readmitted,
    );
  }

  async restartNode(nodeId: string): Promise<void> {
    const { config, dialer } = this.deps;
    if (nodeId === config.nodeId) return this.stops.restart();
    await callNode(this.requireMember(nodeId).clientAddress, 'restartNode', { nodeId }, PEER_TIMEOUT_MS, dialer);
  }

  checkSave(isLocal: boolean): Promise<readonly SaveCheck[]> {
    return this.stops.checkSave(isLocal);
  }

  async stopCluster(request: StopRequest): Promise<StopResult> {
    if (request.waitMs > MAX_STOP_WAIT_MS) throw new DcacheError('INVALID_ARGUMENT', 'the wait must be a week or less');
    return this.stops.stop(request);
  }

  async setPersist(persist: string): Promise<void> {
    if (this.deps.persistence === undefined) {
      throw new DcacheError(
        'INVALID_ARGUMENT',
        'in raft mode every write is on disk before it is acknowledged: there is nothing to set',
      );
    }
    if (!isPersist(persist)) throw new DcacheError('INVALID_ARGUMENT', `the setting must be ${PERSIST_CHOICE}`);
    await this.atLeader((control) => control.setPersist(persist), this.forwarded('setPersist', { persist }));
  }

  changeSettings(changes: SettingChanges): Promise<void> {
    return this.deps.settings.change(changes);
  }

  /** @param plan Returns validated settings, given the registry's current entries. */
  async proposeSettings(plan: SettingsPlan): Promise<void> {
    const entries = plan(this.registry.entries);
    checkLimitSuffices(entries, this.deps.plane.map, this.deps.plane.currentView?.members);
    await this.registry.update(() => plan(this.registry.entries));
  }

  previewLosses(): Promise<readonly GroupLossReport[]> {
    return this.atLeader(
      async (control) => (await control.previewLosses()).map(reportLoss),
      (address) => fetchLosses(address, CHANGE_TIMEOUT_MS, this.deps.dialer),
    );
  }

  async acceptLosses(losses: readonly AcceptedLoss[]): Promise<void> {
    await this.atLeader(
      (control) => control.acceptLosses(losses),
      (address) => acceptLosses(address, losses, CHANGE_TIMEOUT_MS, this.deps.dialer),
    );
  }

  async acknowledgeLosses(): Promise<void> {
    await this.atLeader((control) => control.acknowledgeLosses(), this.forwarded('acknowledgeLoss', {}));
  }

  async reshape(request: ReshapeRequest): Promise<ReshapePlan> {
    const { config, settings, dialer } = this.deps;
    if (config.ecc === undefined)
      throw new DcacheError(
        'INVALID_ARGUMENT',
        'raft mode has no erasure code to change: every node holds every value',
      );
    return this.atLeader(
      (control) => control.reshape({ ...request, minReplicas: settings.minReplicas }),
      (address) => reshape(address, request, CHANGE_TIMEOUT_MS, dialer),
    );
  }

  async setUser(setting: UserSetting): Promise<void> {
    if (!protectsNodes(this.deps.config.security)) {
      const reason =
        'users require authentication between nodes, because any client could otherwise impersonate a node';
      const remedy = 'start all nodes with --cluster-secret-file, or with certificates';
      throw new DcacheError('INVALID_ARGUMENT', `${reason}: ${remedy}`);
    }
    await this.atLeader(
      async (control) => control.changeUser(await withHash(setting, await control.users())),
      (address) => setUser(address, setting, USER_CHANGE_TIMEOUT_MS, this.deps.dialer),
    );
    await this.cutOffUser();
  }

  async removeUser(name: string): Promise<void> {
    await this.atLeader(
      (control) => control.removeUser(name),
      this.forwarded('removeUser', { name }, USER_CHANGE_TIMEOUT_MS),
    );
    await this.cutOffUser();
  }

  /** Waits until no node runs a write with a user's former permissions. */
  private async cutOffUser(): Promise<void> {
    await this.registry.cutOff().catch((cause: unknown) => {
      const message = "the user list was changed, but it is unknown whether the user's running writes have ended";
      throw new DcacheError('OUTCOME_UNKNOWN', message, { cause });
    });
  }

  async listUsers(): Promise<readonly UserReport[]> {
    return this.atLeader(
      async (control) => (await control.users()).map(reportUser),
      (address) => listUsers(address, CHANGE_TIMEOUT_MS, this.deps.dialer),
    );
  }

  /** @param forwardToLeader Sends the request to the leader, if that is another node. Without it, only a leader succeeds. */
  async setKeyEvents(letters: string, forwardToLeader?: (clientAddress: string) => Promise<void>): Promise<void> {
    const runLocally = (control: ActorRef<ControlActor>): Promise<void> => control.setKeyEvents(letters);
    const deposed = new DcacheError('NO_LEADER', 'the leader has changed; try again');
    if (forwardToLeader === undefined) return this.tryAtLeader(runLocally, () => Promise.reject(deposed));
    await this.atLeader(runLocally, async (address) => {
      // The change is idempotent, so it may be sent to the next leader too.
      if ((await this.unlessLeaderChanges(forwardToLeader(address).then(() => true))) === undefined) throw deposed;
    });
  }

  /** Resolves with undefined as soon as another leader is known. */
  private unlessLeaderChanges<T>(call: Promise<T>): Promise<T | undefined> {
    const { plane } = this.deps;
    const asked = plane.currentView?.leader;
    return abandonWhen(() => ![0, asked].includes(plane.currentView?.leader), call);
  }

  async changeRegistry(change: RegistryChange): Promise<boolean> {
    return this.atLeader(
      (control) => control.changeRegistry(change),
      (address) => this.forwardRegistryChange(address, change),
    );
  }

  private async forwardRegistryChange(address: string, change: RegistryChange): Promise<boolean> {
    const isApplied = await this.unlessLeaderChanges(
      changeRegistry(address, change, CHANGE_TIMEOUT_MS, this.deps.dialer),
    );
    if (isApplied !== undefined) return isApplied;
    throw new DcacheError('OUTCOME_UNKNOWN', 'the leader changed, and the change may or may not have been applied');
  }

  async awaitRegistry(revision: number): Promise<void> {
    await this.registry.untilEffective(revision);
  }

  /** A node that is down or slow gets the change from the log later, so its failure is not that of the change. */
  private async awaitPeerRevision(
    revision: number,
    timeoutMs: number = LIMITS.defaultRequestTimeoutMs,
  ): Promise<boolean> {
    const { dialer, isDown, plane } = this.deps;
    const others = (plane.currentView?.members.length ?? 0) - 1;
    const answers = await Promise.allSettled(
      this.peerAddresses().map((address) =>
        abandonWhen(
          () => isDown(address),
          callNode(address, 'awaitRegistry', { revision }, timeoutMs, dialer).then(() => true),
        ),
      ),
    );
    return answers.filter((answer) => answer.status === 'fulfilled' && answer.value === true).length === others;
  }

  private peerAddresses(): readonly string[] {
    const { plane, config } = this.deps;
    const { members = [], missing = [] } = plane.currentView ?? {};
    return members
      .filter(
        ({ nodeId, clientAddress }) => nodeId !== config.nodeId && clientAddress !== '' && !missing.includes(nodeId),
      )
      .map(({ clientAddress }) => clientAddress);
  }

  findScript(digest: string): Uint8Array | undefined {
    return this.deps.scripts.texts.find(digest);
  }

  killScripts(kind: ScriptKind): boolean {
    return this.deps.scripts.engine.kill(kind);
  }

  scrub(): ScrubRun {
    return this.deps.plane.scrub();
  }

  capture(request: CaptureRequest): Promise<CaptureReply> {
    return this.deps.plane.captures.step(request);
  }

  diagnostics(): Diagnostics {
    const { config, containment, metrics } = this.deps;
    return diagnosticsOf(config, containment.errors, metrics);
  }

  private requireMember(nodeId: string): Member {
    const member = this.deps.plane.currentView?.members.find((other) => other.nodeId === nodeId);
    if (member !== undefined) return member;
    throw new DcacheError('NOT_A_MEMBER', `the cluster has no node named ${nodeId}; see \`dcache cluster status\``);
  }

  /** Returns how to pass on a change whose response has no fields. */
  private forwarded<Name extends CallName>(
    name: Name,
    request: RequestOf<Name>,
    timeoutMs = CHANGE_TIMEOUT_MS,
  ): (address: string) => Promise<void> {
    return async (address) => void (await callNode(address, name, request, timeoutMs, this.deps.dialer));
  }

  /**
   * Retries for a while on NO_LEADER and UNREACHABLE, because leadership may be moving to another node and a request
   * rejected for those reasons has no effect.
   */
  private async atLeader<T>(
    runLocally: (control: ActorRef<ControlActor>) => Promise<T>,
    forwardToLeader: (clientAddress: string) => Promise<T>,
  ): Promise<T> {
    const startedAtMs = performance.now();
    for (;;) {
      try {
        return await this.tryAtLeader(runLocally, forwardToLeader);
      } catch (error) {
        const isTransient = error instanceof DcacheError && ['NO_LEADER', 'UNREACHABLE'].includes(error.code);
        if (!isTransient || performance.now() - startedAtMs > LEADER_TIMEOUT_MS) throw error;
      }
      await new Promise((resolve) => setTimeout(resolve, LEADER_PAUSE_MS));
    }
  }

  private async tryAtLeader<T>(
    runLocally: (control: ActorRef<ControlActor>) => Promise<T>,
    forwardToLeader: (clientAddress: string) => Promise<T>,
  ): Promise<T> {
    const view = this.deps.plane.currentView;
    const control = this.deps.control();
    if (view?.role === 'removed') throw noLeaderError(view, undefined);
    if (view === undefined || control === undefined || view.leader === 0) {
      throw new DcacheError('NO_LEADER', this.deps.plane.notServing ?? 'no leader is known; try again in a moment');
    }
    if (view.leader === view.raftId) return runLocally(control);
    const leader = view.members.find((member) => member.raftId === view.leader);
    if (leader === undefined || leader.clientAddress === '') {
      throw new DcacheError('NO_LEADER', 'the address of the leader is not known yet; try again in a moment');
    }
    return forwardToLeader(leader.clientAddress);
  }
}

/** Replaces the password with its hash, so that the plaintext goes no further. */
async function withHash({ password, ...rest }: UserSetting, users: Users): Promise<UserChange> {
  if (password === undefined) return rest;
  if (password.type === 'none') return { ...rest, password };
  if (password.type === 'replace') {
    // A connection stays authenticated while its hash exists, so a password that remains valid keeps its hash.
    for (const hash of users.find(({ name }) => name === rest.name)?.passwords ?? []) {
      if (await checkPassword(password.text, [hash])) return { ...rest, password: { type: 'replace', hash } };
    }
  }
  return { ...rest, password: { type: password.type, hash: await hashPassword(password.text) } };
}
