/** Connects all parts of one cluster in a run: time, network, nodes, clients and checkers. */
import type { ControlMessage } from '../../src/actors/control/control-message.js';
import type { ControlEvent } from '../../src/actors/control/events.js';
import type { NodeId } from '../../src/base/ids.js';
import { NULL_LOGGER, type Logger } from '../../src/base/log.js';
import { Prng } from '../../src/base/prng.js';
import { defaultFounders } from '../../src/core/cluster/default-layout.js';
import { NO_HEALTH } from '../../src/core/cluster/health/node-health.js';
import { isAdditionalWorker } from '../../src/core/cluster/membership/machines.js';
import type { Founder } from '../../src/core/cluster/membership/node-identity.js';
import type { ClusterView } from '../../src/core/cluster/view.js';
import type { PeerMessage, SnapshotMessage } from '../../src/core/raft/messages.js';
import { CLOCK_TOLERANCE_MS } from '../../src/core/store/log/log-clock.js';
import type { EvictionPolicy } from '../../src/core/store/reclaim/eviction-policy.js';
import type { KvInput, KvResult } from '../checker/kv-model.js';
import { HistoryRecorder } from '../checker/recorder.js';
import type { SimClient } from './client.js';
import { Coverage } from './coverage.js';
import { DiscoveryChecker } from './discovery-checker.js';
import { SimDisk } from './disk.js';
import { Disturbances } from './disturbances.js';
import { EccMode } from './ecc/ecc-mode.js';
import { founderCount, locationOf } from './ecc/sim-locations.js';
import { ExpiryChecker } from './expiry-checker.js';
import { FaultCounts } from './fault-counts.js';
import { Invariants, CLUSTER_ISOLATION } from './invariants.js';
import { SeenKinds } from './kinds.js';
import { Machines } from './machines.js';
import { maybeMove } from './moving.js';
import { Network } from './network.js';
import { SimNode } from './node.js';
import type { PeerListener, PeerPort } from './peer-links.js';
import { RaftMode } from './raft-mode.js';
import type { SocketDeps } from './redis/sim-socket.js';
import { SimRedisPort } from './redis/redis-port.js';
import { Draw } from './scenario/draw.js';
import type { RequestListener, RequestPort } from './requests.js';
import type { Parameters } from './scenario/parameters.js';
import type { SimMode } from './sim-mode.js';
import type { SimProcess, ProcessWorld } from './sim-process.js';
import type { Trace } from './trace.js';
import { TransactionClients } from './transaction-clients.js';
import { UserChecker } from './user-checker.js';
import { VirtualTime } from './virtual-time.js';
import type { RegistryChange } from '../../src/core/cluster/membership/registry.js';
import { atLeader, pause } from './administrator.js';
import { DcacheError } from '../../src/base/errors.js';

/** An unexpected failure of the simulated program: an assertion, or an unhandled error. */
export interface Defect {
  readonly host: string;
  readonly error: unknown;
  readonly atMs: number;
}

export interface WorldDeps {
  /** It is unique among the clusters of the run. */
  readonly name: string;
  readonly trace: Trace;
  readonly logger: Logger | undefined;
  /** A world whose time and machines this one shares. */
  readonly sibling?: World;
}

export class World implements ProcessWorld {
  readonly name: string;
  readonly parameters: Parameters;
  readonly time: VirtualTime;
  readonly machines: Machines;
  readonly trace: Trace;
  readonly logger: Logger;
  readonly faults: FaultCounts;
  readonly invariants: Invariants;
  readonly transactions: TransactionClients;
  readonly discovery: DiscoveryChecker;
  readonly expiry = new ExpiryChecker((invariant, details) => this.invariants.fail(invariant, details));
  readonly users = new UserChecker((invariant, details) => this.invariants.fail(invariant, details));
  readonly reach: Coverage;
  readonly history = new HistoryRecorder<KvInput, KvResult>();
  readonly network: Network;
  readonly mode: SimMode;
  readonly nodes: readonly SimNode[];
  /** A random stream for all other users. */
  readonly prng: Prng;
  /** The random streams of the workloads, by name. */
  readonly draw: Draw;
  readonly disturbances = new Disturbances();
  readonly kinds = new SeenKinds();
  /** The eviction policies that may have been in force so far. */
  readonly policies: Set<EvictionPolicy>;
  readonly sockets: SocketDeps;
  /** The clients of the history. */
  clients: readonly SimClient[] = [];
  /** They are called with each new process, before it starts. */
  readonly processListeners: ((proc: SimProcess) => void)[] = [];
  snapshotsSent = 0;
  /** Clients start no operations while this is set. */
  areClientsIdle = false;
  holdRequest: ProcessWorld['holdRequest'];
  /** Set by a scenario that wants no further compression dictionaries. */
  isTrainingStopped = false;
  /** When the faults ended. */
  healedAtMs = Infinity;
  /** The evaluation that the leader has last published. */
  health = NO_HEALTH;
  /** By host, the primaries that the leader last reported as unreachable from it. */
  readonly unreachable = new Map<string, readonly string[]>();
  private diskCount = 0;
  private firstDefect: Defect | undefined;

  constructor(seed: number, parameters: Parameters, { name, trace, logger = NULL_LOGGER, sibling }: WorldDeps) {
    this.name = name;
    this.time = sibling?.time ?? new VirtualTime();
    this.machines = sibling?.machines ?? new Machines();
    this.faults = sibling?.faults ?? new FaultCounts();
    this.parameters = parameters;
    this.policies = new Set(parameters.memoryRules.map(({ policy }) => policy));
    this.trace = trace;
    this.logger = logger;
    this.prng = new Prng(seed + parameters.salt * 2 ** 32).fork();
    this.draw = new Draw(seed + (parameters.salt + (sibling === undefined ? 0 : 0.5)) * 2 ** 33);
    this.invariants = new Invariants(founderCount(parameters), () => this.time.nowMs);
    this.network = new Network(this.time, this.prng.fork(), parameters.network, this.faults);
    const { ecc } = parameters;
    this.reach = new Coverage(ecc === undefined ? 'raft' : 'ecc');
    this.sockets = { time: this.time, network: this.network, prng: this.draw.stream('sockets') };
    const fail = (invariant: string, details: string): void => this.invariants.fail(invariant, details);
    this.discovery = new DiscoveryChecker({
      time: this.time,
      prng: new Prng(seed ^ 0x5e27),
      reach: this.reach,
      followsLeader: ecc === undefined,
      fail,
    });
    this.transactions = new TransactionClients(this, new Prng(seed ^ 0x2bc));
    this.mode = ecc === undefined ? new RaftMode(this) : new EccMode(this, ecc);
    this.nodes = defaultFounders(parameters.nodes).map(({ nodeId }) => {
      const prng = this.prng.fork();
      const newDisk = (): SimDisk => this.newDisk(prng.fork());
      return new SimNode(this, {
        host: nodeId,
        machine: sibling === undefined ? this.machines.unused() : this.machines.vacant(name, prng),
        founders: () => this.founders(),
        beforeStart: (node) => maybeMove(this, node, prng),
        prng,
        newDisk,
      });
    });
  }

  get defect(): Defect | undefined {
    return this.firstDefect;
  }

  /** The most by which a wall clock has been wrong so far. */
  get clockErrorMs(): number {
    return Math.max(...this.nodes.map(({ clock }) => clock.maxErrorMs));
  }

  /** Whether the clocks are so close that no log has stepped its time, which shifts absolute times (I34). */
  get areClocksRight(): boolean {
    return 2 * this.clockErrorMs < CLOCK_TOLERANCE_MS;
  }

  /** Returns the host name that this cluster's network uses for an address. */
  hostAt(address: string): string {
    const node = this.machines.nodeAt(address);
    return node !== undefined && this.nodes.includes(node) ? node.host : 'elsewhere';
  }

  peerPort(controlAddress: string): PeerPort {
    const { machines } = this;
    return {
      host: this.hostAt(controlAddress),
      get listener() {
        return machines.nodeAt(controlAddress)?.proc;
      },
    };
  }

  requestPort(clientAddress: string): RequestPort {
    const { machines } = this;
    return {
      host: this.hostAt(clientAddress),
      get listener() {
        return machines.nodeAt(clientAddress)?.proc?.requestListener;
      },
    };
  }

  /** Returns the node that considers itself the leader, in the newest term if there are several. */
  leader(): SimNode | undefined {
    let found: SimNode | undefined;
    for (const node of this.nodes) {
      if (node.proc?.view?.role !== 'leader') continue;
      if (node.proc.view.term > (found?.proc?.view?.term ?? 0)) found = node;
    }
    return found;
  }

  onDefect(host: string, error: unknown): void {
    this.firstDefect ??= { host, error, atMs: this.time.nowMs };
  }

  onLinked(host: string, { host: peer, cluster }: PeerListener): void {
    if (cluster !== this.name)
      this.invariants.fail(CLUSTER_ISOLATION, `${host} takes ${peer} of ${cluster} for a peer`);
  }

  onAnswered(host: string, by: RequestListener): void {
    if (by.cluster === this.name) return;
    this.invariants.fail(CLUSTER_ISOLATION, `${host} believes an answer of ${by.host} of ${by.cluster}`);
  }

  onReceived(host: string, message: PeerMessage): void {
    this.mode.onPeerMessage(host, message);
    const { type, from, term } = message;
    const index = 'index' in message ? message.index : 'prevIndex' in message ? message.prevIndex : 0;
    this.trace.record(this.time.nowMs, host, type, from, term, index);
  }

  onControl(host: string, message: ControlMessage): void {
    if (message.type === 'heartbeat') this.mode.onHeartbeat(host, message.heartbeat);
  }

  onSnapshotSent(host: string, { to, snapshot }: SnapshotMessage): void {
    this.trace.record(this.time.nowMs, host, 'sends a snapshot', to, snapshot.metadata.index);
    this.snapshotsSent++;
  }

  /** The others have formed the cluster at the newest version without this node, so only a restart lets it join. */
  private upgradeLater(host: string): void {
    const node = this.nodes.find((each) => each.host === host);
    const proc = node?.proc;
    const delayMs = Math.max(0, (this.parameters.mixedReleases?.upgradesFromMs ?? 0) - this.time.nowMs);
    this.time.after(delayMs + 1, () => {
      if (proc === undefined || node?.proc !== proc) return;
      node.crash();
      node.start();
    });
  }

  onEvent(host: string, event: ControlEvent): void {
    this.mode.onEvent(host, event);
    this.users.onEvent(host, event);
    const { nowMs } = this.time;
    switch (event.type) {
      case 'view': {
        const { role, term, leader, up, size, members, voters } = event.view;
        this.trace.record(nowMs, host, 'view', role, term, leader, `${up}/${size}`, members.length, voters.join());
        this.checkVoters(event.view);
        return;
      }
      case 'committed':
        this.trace.record(nowMs, host, 'committed', event.entries[0]?.index, event.entries.length);
        return;
      case 'connection-refused':
        return; // counted by the node
      case 'obstacle':
        this.trace.record(nowMs, host, 'obstacle', event.message);
        if (event.message?.startsWith(`${host} runs a release of dcache that is too old`) === true)
          this.upgradeLater(host);
        return;
      case 'restore':
        this.trace.record(nowMs, host, 'restore', event.index, event.term, event.file.bytes);
        return;
      case 'map':
        this.trace.record(nowMs, host, 'map', event.index, event.map.groups.map(({ epoch }) => epoch).join());
        return;
      case 'let-go':
        this.trace.record(nowMs, host, 'let go', JSON.stringify(event.groups));
        return;
      case 'hand-over':
        this.trace.record(nowMs, host, 'hand over', JSON.stringify(event.groups));
        return;
      case 'leave-refused':
        this.trace.record(nowMs, host, 'leave refused');
        return;
      case 'health':
        this.trace.record(nowMs, host, 'health', JSON.stringify(event.health.records));
        if (host === this.leader()?.host) this.health = event.health;
        return;
      case 'unreachable':
        this.trace.record(nowMs, host, 'unreachable', event.primaries.join());
        this.unreachable.set(host, event.primaries);
        return;
      case 'awaiting-room':
        this.trace.record(nowMs, host, 'awaitingRoom', event.groups.map(({ group }) => group).join());
        return;
      case 'unavailable-groups':
        this.trace.record(nowMs, host, 'unavailableGroups', JSON.stringify(event.unavailableGroups));
        return;
      case 'users':
        this.trace.record(nowMs, host, 'users', event.users.map(({ name }) => name).join());
        return;
      case 'dictionaries':
        this.trace.record(nowMs, host, 'dictionaries', event.index, event.dictionaries.open);
        return;
      case 'discovery': {
        const names = event.view.directory?.names.map(({ nodeId }) => nodeId);
        this.trace.record(nowMs, host, 'masters', names?.join(), String(event.view.hasLeader));
        this.discovery.onView(host, event.view);
        return;
      }
      case 'replay-start':
      case 'replay':
        this.trace.record(nowMs, host, event.type, event.ticket);
        return;
      case 'snapshot-due':
        this.trace.record(nowMs, host, 'snapshot due');
        return;
      case 'proposed':
      case 'read-ready':
        this.trace.record(nowMs, host, event.type, event.ticket, event.index);
        return;
      default:
        this.trace.record(nowMs, host, event.type, event.ticket, event.reason);
    }
  }

  async changeRegistry({ host }: SimProcess, change: RegistryChange): Promise<boolean> {
    const travel = (): Promise<void> => pause(this, this.network.delayMs());
    await travel();
    const leader = this.leader()?.host ?? host;
    const isConnected = (): boolean => leader === host || this.network.connects(host, leader);
    if (!isConnected()) throw new DcacheError('UNREACHABLE', 'the leader is cut off');
    let isApplied = false;
    await atLeader(this, async (control) => void (isApplied = await control.changeRegistry(change)));
    await travel();
    if (!isConnected()) throw new DcacheError('OUTCOME_UNKNOWN', 'the leader is cut off');
    return isApplied;
  }

  onProcess(proc: SimProcess): void {
    for (const listener of this.processListeners) listener(proc);
    this.discovery.onProcess(proc);
  }

  openRedisPort(proc: SimProcess): SimRedisPort {
    return new SimRedisPort(this, proc);
  }

  onEnded(host: string): void {
    this.mode.onEnded(host);
    this.users.onEnded(host);
    this.discovery.onEnded(host);
  }

  private checkVoters({ members, voters }: ClusterView): void {
    for (const { nodeId, raftId } of members) {
      if (voters.includes(raftId) && isAdditionalWorker(nodeId, locationOf(nodeId, this.parameters)))
        this.invariants.fail('I49: a machine has one voter', `the additional worker ${nodeId} votes`);
    }
  }

  /** Returns the current addresses of the nodes, or those of their next start. */
  private founders(): Founder[] {
    return this.nodes
      .slice(0, founderCount(this.parameters))
      .map(({ host, controlAddress }) => ({ nodeId: host as NodeId, controlAddress }));
  }

  private newDisk(prng: Prng): SimDisk {
    const { minWriteMs, maxWriteMs } = this.parameters.disk;
    const writeMs = (): number => minWriteMs + ((maxWriteMs - minWriteMs) * prng.below(1000)) / 1000;
    return new SimDisk(++this.diskCount, writeMs, this.invariants, this.faults);
  }
}
