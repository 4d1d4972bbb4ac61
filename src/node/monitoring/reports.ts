/** Builds a node's own report and, by querying the other nodes, the cluster report of `dcache cluster status`. */
import type { ControlActor } from '../../actors/control/control-actor.js';
import type { SnapshotSending } from '../../actors/control/snapshots/snapshot-transfer.js';
import type { DataPlane, EccMemory, EccReport } from '../../actors/data/data-plane.js';
import type { RpcServer } from '../../actors/rpc-server.js';
import type { ActorRef } from '../../actors/runtime/actor.js';
import { backgroundWork } from '../../base/scheduling/scheduler.js';
import type { MapReport } from '../../core/cluster/map/map-report.js';
import { isAdditionalWorker } from '../../core/cluster/membership/machines.js';
import type { Member } from '../../core/cluster/membership/members.js';
import type { Founder, NodeIdentity } from '../../core/cluster/membership/node-identity.js';
import type { ClusterView } from '../../core/cluster/view.js';
import type { MemoryRules } from '../../core/store/reclaim/memory-limiter.js';
import { fetchMap, fetchNodeActivity, fetchNodeReport } from '../../net/grpc/cluster-client.js';
import type { Dialer } from '../../net/security/dialer.js';
import { ownResidentBytes } from '../../platform/system/resident-memory.js';
import type { NodeScripts } from '../../redis/server/node-scripts.js';
import type { Containment } from '../../service/containment/containment.js';
import { shiftToClock, type NodeActivity } from '../../service/reports/activity/node-activity.js';
import type { ClusterReport, EccNodeReport, NodeReport, SnapshotReport } from '../../service/reports/cluster-report.js';
import { reportContainment, summarizeErrors } from '../../service/reports/containment-report.js';
import { LOADING_REASON } from '../../service/reports/status/sentences.js';
import { mapOf } from '../../service/topology.js';
import type { NodeConfig } from '../config/config.js';
import type { EccConfig } from '../config/ecc-config.js';
import type { NodeSettings } from '../config/node-settings.js';
import type { Persistence } from '../persistence.js';
import { VERSION } from '../version.js';
import type { ActivityWatch } from './activity-watch.js';
import type { FileWatch } from './file-watch.js';
import type { KnownHealth } from './known-health.js';
import { PeerQueries } from './peer-queries.js';
import type { StartCommands } from './start-commands.js';

/** A member, or a future member, which has raft id 0. */
type ListedNode = Omit<Member, 'raftId' | 'dataAddress' | 'admittedIncarnation'> & { readonly raftId: number };

const NO_MEMORY: EccMemory = { capBytes: 0, freeBytes: 0, reserveBytes: 0 };

/** Returns the memory figures of a raft-mode node. */
function memoryUnder({ maxBytes }: MemoryRules, usedBytes: number): EccMemory {
  if (maxBytes === Infinity) return NO_MEMORY;
  return { capBytes: maxBytes, freeBytes: Math.max(0, maxBytes - usedBytes), reserveBytes: 0 };
}

const MINUTE_MS = 60_000;

/** Tracks the round-trip time from this node to another. */
class RoundTripTimes {
  private typicalMs: number | undefined;
  /** The samples of the last minute, plus one before it. */
  private recent: readonly { readonly atMs: number; readonly ms: number }[] = [];

  add(ms: number, atMs: number): Pick<NodeReport, 'answerMs' | 'leastAnswerMs'> {
    // A moving average damps single slow responses.
    this.typicalMs = ms * 0.4 + (this.typicalMs ?? ms) * 0.6;
    const all = [...this.recent, { atMs, ms }];
    this.recent = all.filter((_, i) => (all[i + 1]?.atMs ?? atMs) > atMs - MINUTE_MS);
    const isFull = (this.recent[0]?.atMs ?? atMs) <= atMs - MINUTE_MS;
    return { answerMs: this.typicalMs, leastAnswerMs: isFull ? Math.min(...this.recent.map((one) => one.ms)) : 0 };
  }
}

export interface ReportDeps {
  readonly config: NodeConfig;
  readonly settings: NodeSettings;
  readonly plane: DataPlane;
  readonly service: Pick<RpcServer, 'isCaughtUp' | 'features' | 'appliedVersion' | 'notServing'>;
  readonly activity: ActivityWatch;
  readonly health: KnownHealth;
  readonly containment: Containment;
  readonly files: Pick<FileWatch, 'problems' | 'obstacles' | 'unlock'>;
  readonly nodeIdentity: NodeIdentity;
  /** The dialer for connecting to other nodes. */
  readonly dialer: Dialer;
  /** Returns the control actor, or undefined until the control thread is up. */
  readonly control: () => ActorRef<ControlActor> | undefined;
  /** Returns the address for Redis clients, or an empty string if the port is closed. */
  readonly redisAddress: () => string;
  readonly sentinel: () => NodeReport['sentinel'];
  readonly lockedPorts: () => Readonly<Record<string, string>>;
  readonly scripts: Pick<NodeScripts, 'texts' | 'engine'>;
  /** The command that restarts this node. `starts` has those of the others. */
  readonly startCommand: string;
  readonly starts: StartCommands;
  /** Requests a restart. Undefined if no supervisor would start the node again. */
  readonly restart: (() => void) | undefined;
  /** Stops the node as part of a cluster-wide stop. */
  readonly stop: (() => void) | undefined;
  /** Undefined in raft mode. */
  readonly persistence: Persistence | undefined;
}

export class Reports {
  private readonly deps: ReportDeps;
  private readonly startedAtMs = performance.now();
  /** The response times by node id. */
  private readonly answers = new Map<string, RoundTripTimes>();
  private readonly peers = new PeerQueries((nodeId) => this.isAlive(nodeId));

  constructor(deps: ReportDeps) {
    this.deps = deps;
  }

  async localReport(): Promise<NodeReport> {
    const { config, plane, nodeIdentity, persistence, settings } = this.deps;
    const view = plane.currentView;
    const control = this.deps.control();
    const [raft, sending] = await Promise.all([control?.status(), control?.snapshotsInFlight()]);
    const { keys, bytes, bytesFor, parityDiskBytes } = plane.storeStats;
    const { totals } = plane.compression.writes;
    return {
      nodeId: config.nodeId,
      raftId: view?.raftId ?? 0,
      up: true,
      pid: process.pid,
      clientAddress: nodeIdentity.clientAddress,
      controlAddress: nodeIdentity.controlAddress,
      httpAddress: nodeIdentity.httpAddress,
      redisAddress: this.deps.redisAddress(),
      sentinel: this.deps.sentinel(),
      settings: this.deps.service.isCaughtUp
        ? { values: settings.values, overrides: settings.overrides, lockedPorts: this.deps.lockedPorts() }
        : undefined,
      role: view?.role ?? 'starting',
      term: view?.term ?? 0,
      commit: raft?.hardState.commit ?? 0,
      applied: plane.appliedIndex,
      keys,
      bytes,
      bytesFor,
      residentBytes: ownResidentBytes(),
      packedRawBytes: totals.rawBytes,
      packedStoredBytes: totals.storedBytes,
      packingMs: Math.round(totals.ms),
      compression: plane.compression.stats.report,
      saturation: this.deps.activity.saturation.report,
      jobs: backgroundWork.report,
      fileProblems: this.deps.files.problems,
      internalErrors: summarizeErrors(this.deps.containment.errors.reports),
      answerMs: 0,
      leastAnswerMs: 0,
      uptimeMs: Math.round(performance.now() - this.startedAtMs),
      leader: leaderName(view),
      version: VERSION,
      clusterId: view?.clusterId ?? '',
      mode: config.mode,
      notServing: persistence?.isReading === true ? LOADING_REASON : (this.deps.service.notServing ?? ''),
      clusterSize: view?.size ?? config.founders.length,
      needed: view?.needed ?? 0,
      reachable: view?.up ?? 1,
      ...(plane.ecc?.memory ?? memoryUnder(settings.memoryRules, bytes)),
      ...plane.writable,
      ecc: plane.ecc &&
        config.ecc && { ...eccReport(plane.ecc, config.ecc), parityDiskBytes, persistence: persistence?.report },
      supervised: this.deps.restart !== undefined,
      startCommand: this.deps.startCommand,
      workerOf: isAdditionalWorker(config.nodeId, nodeIdentity) ? nodeIdentity.machine : undefined,
      snapshots: (sending ?? []).flatMap((snapshot) => snapshotReport(snapshot, view)),
    };
  }

  async clusterReport(): Promise<ClusterReport> {
    const { config, plane, health } = this.deps;
    const own = await this.localReport();
    const members = plane.currentView?.members ?? [];
    const known = members.length > 0 ? members : config.founders.map(unseenFounder);
    const others = await Promise.all(
      known.filter((member) => member.nodeId !== config.nodeId).map((member) => this.peerReport(member)),
    );
    const nodes = [own, ...others]
      .map((node) => ({ ...node, ...health.reportOf(node.nodeId) }))
      .sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1));
    return {
      clusterId: own.clusterId,
      mode: config.mode,
      needed: own.needed,
      up: nodes.filter((node) => node.up).length,
      nodes,
      clusterVersion: this.deps.service.appliedVersion,
      ...(!this.deps.service.isCaughtUp && { catchingUp: true }),
      heldBackBy: plane.currentView?.heldBackBy ?? [],
      map: plane.ecc && (await this.newestMap(others.filter(({ nodeId }) => !health.excluded.includes(nodeId)))),
      containment: reportContainment(this.deps.containment, plane.map, members),
    };
  }

  async activityOfCluster(withinMs: number): Promise<readonly NodeActivity[]> {
    const { config, plane, activity, dialer } = this.deps;
    const others = (plane.currentView?.members ?? []).filter(({ nodeId }) => nodeId !== config.nodeId);
    const found = await Promise.all(
      others.map((member) =>
        this.peers.ask(member, (address, timeoutMs) => fetchNodeActivity(address, withinMs, timeoutMs, dialer)),
      ),
    );
    const nodes = [activity.report(withinMs), ...found.flatMap((node) => node ?? [])].map((node) =>
      shiftToClock(Date.now(), node),
    );
    return nodes.sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1));
  }

  /** Fetches another node's report. A node that does not respond is reported as down. */
  async peerReport(member: ListedNode): Promise<NodeReport> {
    const { starts, config } = this.deps;
    const startedAtMs = performance.now();
    const report = await this.peers.ask(member, (...args) => fetchNodeReport(...args, this.deps.dialer));
    const ms = performance.now() - startedAtMs;
    const own = this.deps.plane.currentView?.clusterId ?? report?.clusterId;
    // The address of a dead node may have been given to another cluster.
    const isSameCluster = report !== undefined && (report.clusterId === '' || report.clusterId === own);
    if (!isSameCluster) return { ...downReport(member, config.mode), startCommand: starts.commandOf(member.nodeId) };
    starts.record(report);
    const answers = this.answers.get(member.nodeId) ?? new RoundTripTimes();
    this.answers.set(member.nodeId, answers);
    return { ...report, ...answers.add(ms, startedAtMs) };
  }

  /** In ecc mode a paused node leaves its groups some seconds before its control link breaks. */
  private isAlive(nodeId: string): boolean {
    const { currentView, ecc } = this.deps.plane;
    const { health } = this.deps;
    // Only the node itself reports its event-loop lag.
    if (health.excluded.includes(nodeId)) return health.reportOf(nodeId).latency?.lagMs !== undefined;
    const groups = ecc?.map.groups.filter(({ holders }) => holders.some((id) => id === nodeId)) ?? [];
    const isMember = groups.some(({ inSync, joining }) => [...inSync, ...joining].some((one) => one.nodeId === nodeId));
    return currentView?.missing.includes(nodeId) === false && (isMember || groups.length === 0);
  }

  /** Returns this node's map, unless another node has applied a newer one. */
  private async newestMap(others: readonly NodeReport[]): Promise<MapReport> {
    const own = mapOf(this.deps.plane);
    const ahead = others.reduce<NodeReport | undefined>(
      (best, node) => (indexOf(node) > (best === undefined ? own.mapIndex : indexOf(best)) ? node : best),
      undefined,
    );
    return (ahead && (await this.peers.ask(ahead, (...args) => fetchMap(...args, this.deps.dialer)))) ?? own;
  }
}

function eccReport(report: EccReport, { k, m, zone, replaceAfterMs }: EccConfig): EccNodeReport {
  const { incarnation, mapIndex, lostGroups, transfers, candidateBytes } = report;
  // The names in gRPC and in --json are public.
  const { resyncPauseMs: refillPauseMs, maxPositions: mostPlaces } = report;
  const leaseLeftMs = Math.max(0, Math.floor(report.leaseLeftMs));
  const numbers = { incarnation, mapIndex, leaseLeftMs, k, m, candidateBytes, refillPauseMs, mostPlaces };
  return {
    ...numbers,
    lostGroups,
    transfers,
    zone,
    replaceAfterMs,
    migration: report.migration,
    roomBytes: report.roomBytes,
    parityDisk: report.parityDisk,
  };
}

function indexOf({ ecc }: NodeReport): number {
  return ecc?.mapIndex ?? 0;
}

/** Lists a founder before the cluster is founded, when only its configured address is known. */
function unseenFounder({ nodeId, controlAddress }: Founder): ListedNode {
  return { nodeId, controlAddress, raftId: 0, clientAddress: '', httpAddress: '' };
}

function downReport(member: ListedNode, mode: string): Omit<NodeReport, 'startCommand'> {
  const numbers = {
    pid: 0,
    term: 0,
    commit: 0,
    applied: 0,
    keys: 0,
    bytes: 0,
    bytesFor: {},
    packedRawBytes: 0,
    packedStoredBytes: 0,
    packingMs: 0,
    answerMs: 0,
    leastAnswerMs: 0,
    ...NO_MEMORY,
    uptimeMs: 0,
    clusterSize: 0,
    needed: 0,
    reachable: 0,
  };
  const { nodeId, raftId, clientAddress, controlAddress, httpAddress } = member;
  const texts = { role: 'down', leader: '', version: '', clusterId: '', mode, notServing: 'unreachable' };
  const addresses = { clientAddress, controlAddress, httpAddress, redisAddress: '' };
  return {
    ...numbers,
    ...texts,
    ...addresses,
    nodeId,
    raftId,
    workerOf: member.workerOf,
    up: false,
    ecc: undefined,
    supervised: false,
    snapshots: [],
    jobs: [],
    fileProblems: [],
    internalErrors: [],
  };
}

function snapshotReport(
  { raftId, totalBytes, doneBytes, bytesPerSecond }: SnapshotSending,
  view: ClusterView | undefined,
): readonly SnapshotReport[] {
  const member = view?.members.find((other) => other.raftId === raftId);
  return member === undefined ? [] : [{ nodeId: member.nodeId, totalBytes, doneBytes, bytesPerSecond }];
}

function leaderName(view: ClusterView | undefined): string {
  if (view === undefined || view.leader === 0) return '';
  return view.members.find((member) => member.raftId === view.leader)?.nodeId ?? '';
}
