/** Runs the data sides of several nodes on one virtual clock, with fake links and a fake control side. */
import type { PublishedLease } from '../../../src/actors/control/ecc/lease-memory.js';
import type { ControlEvent } from '../../../src/actors/control/events.js';
import { PAGING_RULES, type PagingRules } from '../../../src/core/replication/paging/shard-cache.js';
import { SlabPool } from '../../../src/core/store/segments/slab-pool.js';
import { WorkingMemory } from '../../../src/service/working-memory.js';
import { DISK_RULES } from '../../../src/actors/ecc/disk/value-disk.js';
import type { DataLinkHandler, DataLinks, ShardStoreDeps } from '../../../src/actors/ecc/ports.js';
import { RestoredImages, type RestoredImagesListener } from '../../../src/actors/ecc/restored-images.js';
import { ShardStore } from '../../../src/actors/shard-store.js';
import { DcacheError } from '../../../src/base/errors.js';
import type { NodeId } from '../../../src/base/ids.js';
import { NULL_LOGGER } from '../../../src/base/log.js';
import { NEWEST_CLUSTER_VERSION } from '../../../src/core/cluster/cluster-version.js';
import type { DataReport, SavedIncarnation } from '../../../src/core/cluster/leases/heartbeat.js';
import type { ClusterMap, GroupMember } from '../../../src/core/cluster/map/cluster-map.js';
import type { Persist } from '../../../src/core/cluster/membership/members.js';
import type { ClusterView } from '../../../src/core/cluster/view.js';
import { erasureCode } from '../../../src/core/erasure/erasure-code.js';
import { ErasureCodec } from '../../../src/core/erasure/erasure-codec.js';
import { loopKernel } from '../../../src/core/erasure/xor-kernel.js';
import { runRebuild } from '../../../src/core/recovery/rebuild-plan.js';
import { dataMessageBytes } from '../../../src/core/replication/codecs/message-codec.js';
import type { DataMessage } from '../../../src/core/replication/messages.js';
import { newGroupReplica, type Replica } from '../../../src/core/replication/replica.js';
import { NO_LIMIT, type MemoryRules } from '../../../src/core/store/reclaim/memory-limiter.js';
import type { Caller, KvReply } from '../../../src/protocol/replies.js';
import type { KvRequest } from '../../../src/protocol/requests.js';
import { STANDARD_LAYOUT } from '../../../src/core/store/segments/layout.js';
import { MetricsRecorder } from '../../../src/platform/metrics/recorder.js';
import { incarnationOf } from '../../core/cluster/some-maps.js';
import { CLUSTER, member } from '../../core/cluster/some-members.js';
import { copyOfBorrowed } from '../../support/copy-of-borrowed.js';
import { MemoryDisk, ValueFiles } from '../../support/memory-disk.js';
import { MemorySnapshotFiles } from '../../support/memory-snapshot-files.js';
import { VirtualScheduler } from '../../support/virtual-scheduler.js';
import { localContainment } from '../../support/containment.js';

export class VirtualNode {
  readonly self: GroupMember;
  readonly side: ShardStore;
  readonly reports: DataReport[] = [];
  readonly confirmed: number[] = [];
  readonly failures: unknown[] = [];
  readonly metrics = new MetricsRecorder();
  readonly files = new MemorySnapshotFiles();
  readonly written: unknown[] = [];
  /** The reasons for which the node has asked to set its files aside. */
  readonly quarantined: string[] = [];
  lease: PublishedLease = { leaseStartMs: 0, leaseEndMs: Infinity, leaseMapIndex: 0, exceptGroups: [] };
  /** The number of lease checks: one per tick, and those for replies. */
  checks = 0;
  peers: readonly NodeId[] = [];
  isUp = true;
  readonly replicas: Replica[] = [];
  readonly values: ValueFiles;
  readonly disk: MemoryDisk;
  /** The saved state that it could resume from at startup. */
  readonly saved: readonly SavedIncarnation[];

  constructor(
    nodes: VirtualNodes,
    number: number,
    memoryRules: MemoryRules,
    incarnation = 1,
    values = new ValueFiles(),
  ) {
    this.self = incarnationOf(number, incarnation);
    this.values = values;
    this.disk = new MemoryDisk(values, (task, bytes) =>
      nodes.scheduler.after(
        bytes === undefined ? nodes.writeMs : nodes.flushMs + bytes / nodes.flushedBytesPerMs,
        task,
      ),
    );
    const listener: RestoredImagesListener = {
      onObsolete: (group) => values.images.delete(group),
      onIrreplaceable: (reason) => this.quarantined.push(reason),
    };
    const restoredImages = new RestoredImages(this.self, listener, new SlabPool(), nodes.paging);
    const { pool, shards } = restoredImages;
    const codecOf = (k: number, m: number): ErasureCodec => new ErasureCodec(erasureCode(k, m), loopKernel);
    const { images, journal } = values.read({ pool, shards, layout: STANDARD_LAYOUT, codecOf });
    for (const image of images) restoredImages.add(image);
    this.saved = restoredImages.incarnations;
    this.side = new ShardStore({
      containment: localContainment(),
      restoredImages,
      disk: { disk: this.disk, rules: nodes.diskRules, persist: () => nodes.persist },
      self: this.self,
      scheduler: nodes.scheduler,
      workingMemory: new WorkingMemory({ scheduler: nodes.scheduler }),
      wallMs: () => 1_000_000 + nodes.scheduler.nowMs(),
      forwarder: {
        isResponsive: () => true,
        forward: (address, request, timeoutMs, caller) => nodes.forward(address, request, timeoutMs, caller),
      },
      readLease: () => {
        this.checks++;
        return this.lease;
      },
      cpuTimeMs: () => 0,
      files: this.files,
      recoveryRate: Infinity,
      memoryRules,
      code: { k: 3, m: 2 },
      scrubIntervalMs: 0,
      rebuildDelayMs: 30_000,
      metrics: this.metrics,
      logger: NULL_LOGGER,
      openCoding: (k, m) => {
        const codec = codecOf(k, m);
        return { codec, pool: { run: (job) => Promise.resolve(runRebuild(codec, job)) } };
      },
      newReplica: (group, spec, port) => {
        const replica = newGroupReplica(group, spec, port);
        this.replicas[group.id] = replica;
        return replica;
      },
      submit: ({ applied }, onHandled) => {
        this.confirmed.push(applied);
        onHandled();
      },
      report: (report) => this.reports.push(report),
      onSnapshotWritten: (written) => this.written.push(written),
      onFailure: (error) => this.failures.push(error),
      ...nodes.depsOf(number),
    });
    if (journal !== undefined) this.side.checkpoints?.continueFrom(journal);
    if (shards.slots.hasFiles) this.side.checkpoints?.pager.resume();
    this.side.checkpoints?.open();
  }
}

export type Outcome = KvReply | DcacheError | undefined;

export class VirtualNodes {
  readonly scheduler = new VirtualScheduler();
  persist: Persist = 'stop';
  /** The duration of a write to the page cache, and that of every other disk operation. */
  writeMs = 0.25;
  flushMs = 5;
  flushedBytesPerMs = Infinity;
  readonly diskRules = { ...DISK_RULES, preallocatedBytes: 0 };
  clusterVersion = NEWEST_CLUSTER_VERSION;
  readonly paging: PagingRules;
  readonly nodes: VirtualNode[];
  /** How many messages of each type were sent. */
  readonly sent = new Map<DataMessage['type'], number>();
  /** The size of all replies to range reads and rebuilds. */
  decodingBytes = 0;
  /** The size of all log entries that were sent to replicas. */
  loggedBytes = 0;
  /** Returns the dependencies in which a node differs from the defaults. */
  readonly depsOf: (number: number) => Partial<ShardStoreDeps>;

  private readonly rules: (number: number) => MemoryRules;

  /** @param rules The memory rules of n1, n2, ... */
  constructor(
    count: number,
    rules: (number: number) => MemoryRules = () => NO_LIMIT,
    depsOf: VirtualNodes['depsOf'] = () => ({}),
    paging = PAGING_RULES,
  ) {
    this.paging = paging;
    this.rules = rules;
    this.depsOf = depsOf;
    this.nodes = Array.from({ length: count }, (_, i) => new VirtualNode(this, i + 1, rules(i + 1)));
    for (const node of this.nodes) node.side.start(this.linksOf(node));
  }

  node(number: number): VirtualNode {
    const node = this.nodes[number - 1];
    if (node === undefined) throw new Error(`there is no n${number}`);
    return node;
  }

  view(changed: Partial<ClusterView> = {}): ClusterView {
    const members = this.nodes.map((_, i) => member(i + 1)).map((each) => ({ ...each, dataAddress: each.nodeId }));
    return {
      nodeId: 'n1' as NodeId,
      raftId: 1,
      clusterId: CLUSTER,
      role: 'follower',
      term: 1,
      leader: 2,
      members,
      voters: [1, 2, 3],
      size: this.nodes.length,
      needed: 2,
      up: this.nodes.length,
      missing: [],
      clusterVersion: this.clusterVersion,
      heldBackBy: [],
      redisClusterAddresses: [],
      ...changed,
    };
  }

  updateAll(...events: ControlEvent[]): void {
    for (const node of this.nodes) if (node.isUp) node.side.onEvents(events);
  }

  /** Gives the nodes each other's addresses and the map at Raft index `index`. */
  async updateMap(index: number, map: ClusterMap): Promise<void> {
    this.updateAll({ type: 'view', view: this.view() }, { type: 'map', index, map });
    for (const { side, self, isUp } of this.nodes) {
      if (!isUp) continue;
      for (const other of this.nodes) if (other.self !== self && other.isUp) side.onConnected(other.self);
    }
    await this.scheduler.advance(50);
  }

  /** Kills the node: it sends and receives nothing more. */
  kill(number: number): void {
    const dead = this.node(number);
    dead.isUp = false;
    dead.side.stop();
    dead.side.checkpoints?.pager.stop();
    for (const { side, isUp } of this.nodes) {
      if (!isUp) continue;
      side.onDisconnected(dead.self);
      side.onIncoming(dead.self);
    }
  }

  /** Restarts a dead node without its data. */
  async restartEmpty(number: number, index: number, map: ClusterMap): Promise<void> {
    const node = new VirtualNode(this, number, this.rules(number), 2);
    this.nodes[number - 1] = node;
    node.side.start(this.linksOf(node));
    await this.updateMap(index, map);
    for (const { side, self, isUp } of this.nodes) if (isUp && self !== node.self) side.onIncoming(node.self);
  }

  /** Cuts the power of a node. Its next incarnation reads these files, by default its own. */
  restart(number: number, values = this.node(number).values.afterPowerLoss()): VirtualNode {
    const { incarnation } = this.node(number).self;
    this.kill(number);
    const node = new VirtualNode(this, number, this.rules(number), incarnation + 1, values);
    this.nodes[number - 1] = node;
    node.side.start(this.linksOf(node));
    return node;
  }

  async execute(number: number, request: KvRequest, ms = 200): Promise<KvReply | DcacheError | undefined> {
    let outcome: KvReply | DcacheError | undefined;
    this.node(number).side.ask(request, 5_000, false, {
      onReply: (reply) => (outcome = reply),
      onFailure: (error) => (outcome = error),
    });
    await this.scheduler.advance(ms);
    return outcome;
  }

  /**
   * Sends all requests at once, round-robin to the live nodes. Requests that are unanswered after `ms` have no outcome.
   * @param onStep Called every ten milliseconds.
   */
  async executeAll(requests: readonly KvRequest[], ms: number, onStep: () => void): Promise<Outcome[]> {
    const outcomes: Outcome[] = requests.map(() => undefined);
    let open = requests.length;
    const living = this.nodes.filter(({ isUp }) => isUp);
    for (const [i, request] of requests.entries()) {
      const settle = (outcome: Outcome): void => {
        outcomes[i] = outcome;
        open--;
      };
      living[i % living.length]?.side.ask(request, 5_000, false, { onReply: settle, onFailure: settle });
    }
    for (let passed = 0; passed < ms && open > 0; passed += 10) {
      await this.scheduler.advance(10);
      onStep();
    }
    return outcomes;
  }

  forward(address: string, request: KvRequest, timeoutMs: number, caller: Caller): void {
    const to = this.nodes.find((_, i) => member(i + 1).clientAddress === address);
    if (to?.isUp !== true) return caller.onFailure(new DcacheError('UNREACHABLE', 'down'));
    to.side.ask(request, timeoutMs, true, caller);
  }

  private linksOf(node: VirtualNode): DataLinks {
    return {
      setPeers: (peers) => {
        node.peers = peers.map(({ nodeId }) => nodeId);
      },
      send: (to, message) => this.deliver(node, to, copyOfBorrowed(message)),
      unsentBytes: () => 0,
      connectedTo: (nodeId) => this.nodes.find(({ self }) => self.nodeId === nodeId)?.self.incarnation,
      isResponsive: (nodeId) => this.nodes.some(({ self, isUp }) => self.nodeId === nodeId && isUp),
      close: () => Promise.resolve(),
    };
  }

  private deliver(from: VirtualNode, to: NodeId, message: DataMessage): void {
    this.sent.set(message.type, (this.sent.get(message.type) ?? 0) + 1);
    if (message.type === 'range-reply' || message.type === 'shard-reply')
      this.decodingBytes += dataMessageBytes(message);
    if (message.type === 'append') this.loggedBytes += dataMessageBytes(message);
    this.scheduler.after(1, () => {
      const receiver = this.nodes.find(({ self }) => self.nodeId === to);
      if (receiver?.isUp !== true || !from.isUp) return;
      const handler: DataLinkHandler = receiver.side;
      handler.onMessages(from.self, [message]);
    });
  }
}
