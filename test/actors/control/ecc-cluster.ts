/**
 * Runs the control sides of ecc mode on one virtual clock and an in-memory network. Each has a main thread that applies
 * the map immediately.
 */
import { ControlActor } from '../../../src/actors/control/control-actor.js';
import type { ControlEvent } from '../../../src/actors/control/events.js';
import type { PeerTransport } from '../../../src/actors/control/ports.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { Incarnation, NodeId, RaftId } from '../../../src/base/ids.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import type { Directory } from '../../../src/core/cluster/discovery/directory.js';
import { DEFAULT_ECC_TIMINGS } from '../../../src/core/cluster/leases/ecc-timings.js';
import { EMPTY_REPORT, type DataReport, type GroupEpoch } from '../../../src/core/cluster/leases/heartbeat.js';
import type { HeldLease } from '../../../src/core/cluster/leases/lease-holder.js';
import { EMPTY_MAP, type ClusterMap, type GroupMember } from '../../../src/core/cluster/map/cluster-map.js';
import type { ClusterView } from '../../../src/core/cluster/view.js';
import { EMPTY_CONF_STATE } from '../../../src/core/raft/types.js';
import { founders, nodeIdentity, CLUSTER } from '../../core/cluster/some-members.js';
import { MemoryRaftLog } from '../../core/raft/memory-raft-log.js';
import { MemorySnapshotFiles } from '../../support/memory-snapshot-files.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';

const DELAY_MS = 1;

export class EccNode {
  readonly self: GroupMember;
  readonly raftId: number;
  readonly control: ControlActor;
  readonly log: MemoryRaftLog;
  readonly letGo: GroupEpoch[] = [];
  /** The groups that it has released for a planned handover. */
  readonly handedOver: GroupEpoch[] = [];
  /** Whether it complies with handover requests. */
  handsOver = true;
  readonly failures: unknown[] = [];
  view: ClusterView | undefined;
  directory: Directory | undefined;
  map: ClusterMap = EMPTY_MAP;
  mapIndex = 0;
  lease: HeldLease = { leaseStartMs: 0, leaseEndMs: 0, mapIndex: 0, exceptGroups: [] };
  mainHangs = false;
  restored = 0;
  private pulse = 0;
  private report: DataReport = { ...EMPTY_REPORT, mostPlaces: 5 };
  private readonly cluster: EccCluster;

  constructor(cluster: EccCluster, raftId: number, incarnation: Incarnation, log: MemoryRaftLog) {
    const { names, k, m, replaceAfterMs, scheduler } = cluster;
    this.cluster = cluster;
    this.raftId = raftId;
    this.log = log;
    const nodeId = `n${raftId}` as NodeId;
    this.self = { nodeId, incarnation };
    const addresses = { controlAddress: `127.0.0.1:${7200 + raftId}`, dataAddress: `127.0.0.1:${7300 + raftId}` };
    this.control = new ControlActor(
      {
        nodeIdentity: nodeIdentity(nodeId, { mode: 'ecc', incarnation, k, m, ...addresses }),
        founders: founders(...names),
        timings: { tickMs: 50, heartbeatTicks: 2, electionTicks: 6, hangMs: 2_000 },
        seed: raftId,
        snapshots: { minLogBytes: 1 << 20, keptEntries: 10 },
        ecc: { k, m, timings: DEFAULT_ECC_TIMINGS, replaceAfterMs },
      },
      {
        log,
        transport: this.transport(),
        files: new MemorySnapshotFiles(),
        scheduler,
        logger: NULL_LOGGER,
        newClusterId: () => CLUSTER,
        mainLiveness: () => Int32Array.of(this.mainHangs ? this.pulse : ++this.pulse, 0),
        publishLease: (lease) => (this.lease = lease),
        close: () => Promise.resolve(),
      },
      { emit: (event) => this.onEvent(event), fail: (error) => this.failures.push(error) },
    );
  }

  /** Whether its main thread may serve local reads. */
  get holdsLease(): boolean {
    return this.lease.mapIndex <= this.mapIndex && this.cluster.scheduler.nowMs() < this.lease.leaseEndMs;
  }

  /** Sets the report of its main thread. */
  setReport(changed: Partial<DataReport>): void {
    this.report = { ...this.report, ...changed };
    this.control.report(this.report);
  }

  private onEvent(event: ControlEvent): void {
    if (event.type === 'view') this.view = event.view;
    if (event.type === 'discovery') this.directory = event.view.directory;
    if (event.type === 'restore') this.restored = event.index;
    if (event.type === 'let-go') this.letGo.push(...event.groups);
    // That transport never has messages in flight.
    if (event.type === 'hand-over' && this.handsOver) {
      const known = (requested: GroupEpoch): boolean =>
        this.handedOver.some(({ group, epoch }) => group === requested.group && epoch === requested.epoch);
      this.handedOver.push(...event.groups.filter((requested) => !known(requested)));
      this.setReport({ letGo: event.groups });
    }
    if (event.type === 'map') this.cluster.scheduler.nextIteration(() => this.onMap(event.map, event.index));
  }

  private onMap(map: ClusterMap, index: number): void {
    if (this.mainHangs) return;
    this.map = map;
    this.mapIndex = index;
    this.control.submit({ proposals: [], reads: [], applied: index });
    this.setReport({ mapIndex: index });
  }

  private transport(): PeerTransport {
    const unreachable = (): Promise<never> => Promise.reject(new DcacheError('UNREACHABLE', 'there is nobody'));
    const { cluster, raftId } = this;
    return {
      send: (messages) => {
        for (const message of messages)
          cluster.deliver(raftId, message.to, ({ control }) => control.onPeerMessages([message]));
      },
      sendControl: (to, message) => {
        const from = { ...this.self, raftId };
        cluster.deliver(raftId, to, ({ control }) => control.onControl(from, message));
      },
      sendSnapshot: unreachable,
      setPeers: () => undefined,
      connected: () =>
        new Map(
          cluster.nodes.filter((other) => cluster.reaches(raftId, other.raftId)).map((other) => [other.raftId, '']),
        ),
      hello: unreachable,
      join: unreachable,
    };
  }
}

export class EccCluster {
  readonly scheduler = new VirtualScheduler();
  readonly names: readonly string[];
  readonly k: number;
  readonly m: number;
  readonly replaceAfterMs: number;
  readonly nodes: EccNode[] = [];
  /** The Raft IDs of the nodes that are partitioned from all others. */
  readonly silent = new Set<number>();

  constructor(k: number, m: number, replaceAfterMs = 0) {
    this.k = k;
    this.m = m;
    this.replaceAfterMs = replaceAfterMs;
    const raftIds = Array.from({ length: k + m }, (_, i) => i + 1);
    this.names = raftIds.map((raftId) => `n${raftId}`);
    for (const raftId of raftIds) {
      const log = new MemoryRaftLog();
      log.bootstrap({ ...EMPTY_CONF_STATE, voters: raftIds });
      log.setIdentity({ nodeId: `n${raftId}` as NodeId, mode: 'ecc', raftId: raftId as RaftId, clusterId: CLUSTER });
      this.nodes.push(new EccNode(this, raftId, 1 as Incarnation, log));
    }
    for (const { control } of this.nodes) control.start();
  }

  /** Returns the node that considers itself the leader in the newest term. */
  get leader(): EccNode {
    const leaders = this.nodes.filter(({ view }) => view?.role === 'leader');
    leaders.sort((a, b) => (b.view?.term ?? 0) - (a.view?.term ?? 0));
    const [leader] = leaders;
    if (leader === undefined) throw new Error('nobody leads');
    return leader;
  }

  get followers(): readonly EccNode[] {
    return this.nodes.filter((node) => node !== this.leader);
  }

  reaches(from: number, to: number): boolean {
    return !this.silent.has(from) && !this.silent.has(to);
  }

  deliver(from: number, to: number, receive: (node: EccNode) => void): void {
    this.scheduler.after(DELAY_MS, () => {
      const node = this.nodes.find(({ raftId }) => raftId === to);
      if (node !== undefined && this.reaches(from, to)) receive(node);
    });
  }

  /** Restarts the node's process on the same disk. */
  async restart(node: EccNode): Promise<EccNode> {
    await node.control.dispose();
    const next = new EccNode(this, node.raftId, (node.self.incarnation + 1) as Incarnation, node.log);
    this.nodes[this.nodes.indexOf(node)] = next;
    next.control.start();
    return next;
  }

  /** Advances the clock until `condition` holds, for at most 5 s. */
  async until(what: string, condition: () => boolean): Promise<void> {
    for (let waitedMs = 0; !condition(); waitedMs += 10) {
      if (waitedMs >= 5_000) throw new Error(`in vain: ${what}`);
      await this.scheduler.advance(10);
    }
  }

  /** Waits until every node knows the groups. */
  async settle(): Promise<void> {
    await this.until('all nodes know the groups', () => this.nodes.every(({ map }) => map.groups.length > 0));
    await this.until('all nodes hold leases', () => this.nodes.every(({ holdsLease }) => holdsLease));
  }
}
