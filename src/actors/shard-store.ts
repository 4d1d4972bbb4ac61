/**
 * The shard store runs on the main thread of a node in ecc mode. It holds the groups that this node participates in,
 * and executes or forwards requests. In raft mode, where every node has all keys, raft-mode/data-side.ts takes its
 * role.
 *
 * Inputs: requests and ControlEvents (DataPlane), and messages from other nodes (DataLinkHandler). Outputs:
 * ShardStoreEvents, and DataMessages to other nodes.
 *
 * The cluster map drives everything here. A new map is first applied to the groups, then a lease that depends on it
 * becomes usable, and then requests are routed by it. Only then is the control side told that it has been applied.
 */
import { assert, assertNever } from '../base/assert.js';
import { ByteSlab } from '../base/bytes.js';
import { asDcacheError, DcacheError } from '../base/errors.js';
import { appliedVersion, featuresOf } from '../base/features.js';
import { guardedScheduler } from '../base/scheduling/scheduler.js';
import {
  type ClusterMap,
  codeOf,
  EMPTY_MAP,
  type GroupMember,
  groupOf,
  type PartitionName,
  sameMember,
  shardPositionOf,
} from '../core/cluster/map/cluster-map.js';
import { shardCountsOf } from '../core/cluster/placement/shard-counts.js';
import { widestCodeOf } from '../core/cluster/reshape/reshape.js';
import type { ClusterView } from '../core/cluster/view.js';
import { UndecodableValue } from '../core/compression/undecodable-value.js';
import type { GroupImage } from '../core/replication/group-image.js';
import type { ImageHistory } from '../core/replication/image-history.js';
import { mostPlaces } from '../core/replication/memory/memory-reserve.js';
import type { NodeMemory } from '../core/replication/memory/node-memory.js';
import { type DataMessage, isRoutine } from '../core/replication/messages.js';
import type { TransferPace } from '../core/replication/resync/transfer-pace.js';
import type { Caller, KvReply, KvRequest } from '../core/store/requests.js';
import type { FastRequest } from '../core/store/scripts.js';
import { STANDARD_LAYOUT } from '../core/store/segments/layout.js';
import type { SegmentStore } from '../core/store/segments/segment-store.js';
import type { Holdable } from '../service/near/near-holds.js';
import type { CompressionReport } from '../service/reports/cluster-report.js';
import type { ScrubRun } from '../service/scrub-run.js';
import type { CompressionTotals } from './compression/compressed-writes.js';
import { Compression } from './compression/compression.js';
import type { DictionaryTrainer } from './compression/dictionary-trainer.js';
import { LeaseReader } from './control/ecc/lease-memory.js';
import type { ControlEvent } from './control/events.js';
import { Captures } from './data/capture.js';
import type { DataPlane, DataStats, EccReport } from './data/data-plane.js';
import type { PendingRequest } from './data/pending-request.js';
import { DataPeers } from './ecc/data-peers.js';
import { Reporter, reportOf } from './ecc/data-report.js';
import { Checkpoints, type DiskDeps } from './ecc/disk/checkpoints.js';
import { EccRouter } from './ecc/ecc-router.js';
import { Leave } from './ecc/leave.js';
import { LoadMeter } from './ecc/load-meter.js';
import type { LocalGroups } from './ecc/local-groups.js';
import { MapLog } from './ecc/map-log.js';
import { freeBytesOf, statsOf, underLimit } from './ecc/memory-stats.js';
import { openGroups, type OpenGroupsDeps } from './ecc/open-groups.js';
import type { PartitionService } from './ecc/partition/partition-service.js';
import { numberingOf, partitionsToCut } from './ecc/partition/partitions-to-cut.js';
import type { DataLinkHandler, DataLinks, ShardStoreDeps } from './ecc/ports.js';
import { RestoredImages } from './ecc/restored-images.js';
import { ResyncWatch } from './ecc/resync-watch.js';
import { Ticks } from './ecc/ticks.js';
import { UnavailableGroups } from './ecc/unavailable-groups.js';

export class ShardStore implements DataPlane, DataLinkHandler {
  private readonly deps: ShardStoreDeps;
  /** Set once the groups are known. */
  private memory: NodeMemory | undefined;
  private readonly lease: LeaseReader;
  private readonly troubles = new UnavailableGroups();
  private readonly router: EccRouter;
  private readonly mapLog: MapLog;
  private readonly reporter: Reporter;
  private readonly leaving: Leave;
  private readonly compression: Compression;
  private readonly resyncWatch: ResyncWatch;
  private readonly meter: LoadMeter;
  /** Set once the groups are known. */
  private pace: TransferPace | undefined;
  /** The total number of Appends with entries received, whose senders wait for an acknowledgement. */
  private appends = 0;
  private fastPathReads = 0;
  /** The total number of requests and of Appends with entries, as of the last tick. */
  private servedBefore = 0;
  private newestMap: ClusterMap = EMPTY_MAP;
  private groups: LocalGroups | undefined;
  private readonly peers: DataPeers;
  private readonly ticks: Ticks;
  /** Memory for outgoing values. */
  private readonly slab = new ByteSlab();
  private readonly restoredImages: RestoredImages;
  readonly captures: Captures;
  readonly checkpoints: Checkpoints | undefined;
  /** The index of the map that is passed to the groups. */
  private newestIndex = 0;
  /** The count as of `newestIndex`. */
  private droppedDictionaries = 0;
  private halting = false;
  private stopped = false;
  private hasFailed = false;

  /** The number of shard positions that this node has memory for, used until groups exist. */
  private readonly initialMaxPositions: number;

  constructor(deps: ShardStoreDeps) {
    const { self, scheduler, forwarder, readGrant, files, logger } = deps;
    this.deps = deps;
    this.restoredImages = deps.restoredImages ?? new RestoredImages(self);
    const { code, memoryRules, layout = STANDARD_LAYOUT } = deps;
    this.initialMaxPositions = mostPlaces(memoryRules.maxBytes, { ...code, layout });
    this.lease = new LeaseReader({ readGrant, nowMs: () => scheduler.nowMs() });
    this.router = new EccRouter({
      self: self.nodeId,
      forwarder,
      scheduler,
      troubles: this.troubles,
      serve: this.serve.bind(this),
    });
    this.peers = new DataPeers(self.nodeId, forwarder);
    this.resyncWatch = new ResyncWatch(deps);
    this.mapLog = new MapLog({ files, logger, onSnapshotWritten: (written) => deps.onSnapshotWritten(written) });
    this.reporter = new Reporter((report) => deps.report(report));
    this.meter = new LoadMeter(deps.cpuTimeMs);
    this.compression = new Compression({
      options: deps.compression,
      scheduler,
      logger,
      metrics: deps.metrics,
      maxBytes: layout.fragmentAboveBytes,
      awaitsCopies: () => this.troubles.isAnyReported,
      view: () => this.currentView,
      stores: () => this.stores,
      submit: (requests, onHandled) => deps.submit(requests, onHandled),
    });
    this.captures = new Captures({
      scheduler,
      compressor: this.compression.compressor,
      registry: () => this.currentView?.registry,
      numbering: () => numberingOf(this.map),
      partitions: () => {
        const parts = { map: this.map, routes: this.router, guarded: this.guarded.bind(this) };
        return Promise.resolve(
          [...(this.groups?.groups.values() ?? [])].flatMap((group) => partitionsToCut(group, parts)),
        );
      },
    });
    this.checkpoints = deps.disk && this.newCheckpoints(deps.disk);
    this.leaving = new Leave(self, scheduler);
    this.ticks = new Ticks({
      scheduler,
      isIdle: () => this.isIdle,
      onTick: (lateMs) => this.guarded(() => this.tick(lateMs)),
      onMaintenance: () => this.guarded(() => this.maintenance()),
    });
  }

  /** Starts the store, once the links that it handles are open. */
  start(links: DataLinks): void {
    this.peers.links = links;
    this.peers.connect(this.map, this.currentView);
    this.ticks.start();
    this.compression.start();
  }

  ask(request: KvRequest, timeoutMs: number, forwarded: boolean, caller: Caller): void {
    this.router.ask(request, timeoutMs, forwarded, caller);
    this.ticks.onTraffic();
  }

  /** Returns false if this node is not the primary of the partition. */
  private serve(name: PartitionName, pending: PendingRequest): boolean {
    const service = this.groups?.groups.get(name.group)?.services[name.position];
    if (service === undefined) return false;
    // `guarded` would allocate a closure for each request, which costs more than this whole path.
    if (this.stopped) return true;
    try {
      service.execute(pending);
      if (service.isWaiting) this.ticks.wake();
    } catch (error) {
      if (error instanceof UndecodableValue) pending.failed(error);
      else this.fail(error);
    }
    return true;
  }

  tryFastRead(request: FastRequest): KvReply | undefined {
    const name = this.router.partitionOf(request.key);
    const service = name && this.groups?.groups.get(name.group)?.services[name.position];
    if (service === undefined) return undefined;
    if (this.stopped) return undefined;
    try {
      const isPlainGet = request.type === 'get' && request.hash === undefined;
      const reply = isPlainGet ? service.tryFastGet(request, this.slab) : service.tryFastRead(request);
      if (reply !== undefined) this.fastPathReads++;
      return reply;
    } catch (error) {
      // The slow path answers with that error.
      if (!(error instanceof UndecodableValue)) this.fail(error);
      return undefined;
    }
  }

  holdable(key: Uint8Array): Holdable | undefined {
    return this.serviceOf(key)?.holdable(key);
  }

  whenSettled(key: Uint8Array, then: () => void): boolean {
    return this.serviceOf(key)?.whenSettled(key, then) === true;
  }

  private serviceOf(key: Uint8Array): PartitionService | undefined {
    const name = this.router.partitionOf(key);
    return name && this.groups?.groups.get(name.group)?.services[name.position];
  }

  onEvents(events: readonly ControlEvent[]): void {
    this.ticks.wake();
    this.guarded(() => {
      for (const event of events) this.onEvent(event);
      this.groups?.applyMemoryRules();
    });
  }

  leave(): Promise<void> {
    const left = this.leaving.begin();
    this.ticks.wake();
    this.guarded(() => {
      this.report();
      this.router.prepareFor(new Set(this.map.groups.flatMap(({ holders }) => holders)));
      this.maybeFinishLeave();
    });
    return left;
  }

  drain(): Promise<void> {
    this.halting = true;
    this.guarded(() => this.report());
    return this.router.drain();
  }

  /** Stops the store. The links and the codec pool are left for their owner to close. */
  stop(): void {
    this.stopped = true;
    this.ticks.stop();
    this.captures.stop();
    this.compression.stop();
    this.mapLog.stop();
    this.checkpoints?.stop();
    this.groups?.stop();
    this.router.stop();
  }

  /**
   * Returns the images that this node's next incarnation could resume from, in group order, or none if a core has
   * failed. Call it once, after `stop`.
   */
  exportImages(): readonly GroupImage[] {
    assert(this.stopped, 'an image is cut after the last acknowledgement');
    if (this.hasFailed) return [];
    const images = [...this.restoredImages.exportImages(), ...(this.groups?.exportImages(this.appliedIndex) ?? [])];
    return images.sort((a, b) => a.group - b.group);
  }

  scrub(): ScrubRun {
    const { groups, map } = this;
    if (groups === undefined) {
      throw new DcacheError('NO_LEADER', `${this.notServing ?? 'the node is starting'}; try again in a moment`);
    }
    if (map.groups.every((group) => codeOf(group).m === 0)) {
      const reason = 'this cluster has no parity (m = 0): values cannot be verified or repaired';
      throw new DcacheError(
        'INVALID_ARGUMENT',
        `${reason}; add parity with \`dcache cluster reshape --k K --m 1\`, which needs K + 1 nodes`,
      );
    }
    return groups.scrubber.run();
  }

  setOutOfService(reason: string | undefined): void {
    this.router.outOfService = reason;
  }

  get notServing(): string | undefined {
    const { notServing } = this.router;
    if (notServing !== undefined || this.restoredImages.isSettled) return notServing;
    return 'the node has loaded its values from disk and is waiting for the other nodes';
  }

  /**
   * Whether every group has enough members, as far as a Raft leader has told this node. It remains valid while the node
   * is stopping.
   */
  get isClusterServing(): boolean {
    const hasLeader = (this.currentView?.leader ?? 0) !== 0 && this.map.groups.length > 0;
    return hasLeader && this.restoredImages.isSettled && !this.router.isImpaired;
  }

  get shortage(): DcacheError | undefined {
    return this.router.shortage;
  }

  /** The reason why this node is not ready, if any. A holder that is not in sync provides no redundancy yet. */
  get notReady(): string | undefined {
    const { self } = this.deps;
    const { nodeId } = self;
    const held = this.map.groups.filter(({ holders }) => holders.includes(nodeId));
    const inSync = held.filter((group) => group.inSync.some((member) => sameMember(member, self))).length;
    const { isHung, failure, adopting = [] } = this.checkpoints ?? {};
    if (isHung === true) return `the disk of ${nodeId} hangs: ${failure}`;
    if (this.notServing !== undefined) return this.notServing;
    if (adopting.length > 0) return `the journal of ${nodeId} does not cover ${adopting.length} of its groups yet`;
    if (inSync === held.length) return undefined;
    return `${nodeId} is in sync in ${inSync} of ${held.length} groups: if others stopped now, values could be lost`;
  }

  get requestsInFlight(): number {
    return this.router.requestsInFlight;
  }

  get appliedIndex(): number {
    return this.mapLog.appliedIndex;
  }

  get currentView(): ClusterView | undefined {
    return this.router.currentView;
  }

  get storeStats(): DataStats {
    return statsOf(this.groups?.groups.values() ?? [], this.memory);
  }

  get stores(): readonly SegmentStore[] {
    return this.groups?.stores ?? [];
  }

  get packed(): CompressionTotals {
    return this.compression.writes.totals;
  }

  get compressionReport(): CompressionReport {
    return this.compression.stats.report;
  }

  get trainer(): DictionaryTrainer | undefined {
    return this.compression.trainer;
  }

  get hasDictionaries(): boolean {
    return this.compression.compressor.known.length > 0;
  }

  get map(): ClusterMap {
    return this.newestMap;
  }

  get ecc(): EccReport {
    const { incarnation } = this.deps.self;
    const { map, appliedIndex: mapIndex } = this;
    const { leftMs: leaseLeftMs } = this.lease;
    const damaged = (this.groups?.damaged ?? []).map(({ group }) => group);
    const lostGroups = [...new Set([...this.troubles.lostGroups, ...damaged])].sort((a, b) => a - b);
    const { primaryCount: partitionsLed = 0, transfers = [], candidateBytes = 0 } = this.groups ?? {};
    const memory = underLimit(this.memory, this.deps.memoryRules.maxBytes);
    const refillPauseMs = this.resyncWatch.backoff.leftMs(this.deps.scheduler.nowMs());
    const sums = { partitionsLed, candidateBytes, refillPauseMs, mostPlaces: this.mostPlaces };
    const migration = this.groups?.migrations.report?.state;
    return { map, mapIndex, incarnation, leaseLeftMs, lostGroups, transfers, memory, migration, ...sums };
  }

  // ------------------------------------------------------------------ data links

  onMessages(from: GroupMember, messages: readonly DataMessage[]): void {
    const { groups, ticks, deps } = this;
    ticks.onTraffic();
    const nowMs = deps.scheduler.nowMs();
    try {
      for (const message of messages) {
        if (this.stopped) return;
        if (!isRoutine(message)) ticks.wake();
        if (message.type === 'append' && message.entries.length > 0) this.appends++;
        const group = groups?.groups.get(message.group);
        if (group !== undefined) group.onMessage(from, message, nowMs);
        // The sender's map differs from this node's.
        else if (groups !== undefined) deps.metrics.counter('misdirected', {}).add();
      }
    } catch (error) {
      this.fail(error);
    }
  }

  onConnected(peer: GroupMember): void {
    this.ticks.wake();
    this.guarded(() => this.groups?.onConnected(peer));
  }

  onDisconnected(peer: GroupMember): void {
    this.ticks.wake();
    this.guarded(() => this.groups?.onDisconnected(peer));
  }

  onIncoming(peer: GroupMember): void {
    this.ticks.wake();
    this.guarded(() => this.groups?.onIncoming(peer));
  }

  // ------------------------------------------------------------------ control side

  private onEvent(event: ControlEvent): void {
    switch (event.type) {
      case 'view':
        this.router.onView(event.view);
        this.peers.connect(this.map, this.currentView);
        this.maybeOpenGroups();
        return;
      case 'connection-refused':
      case 'discovery':
      case 'unreachable':
        return; // The node handles it.
      case 'obstacle':
        return this.router.onObstacle(event.message);
      case 'committed':
        return this.mapLog.onCommitted(event.entries);
      case 'restore':
        return this.mapLog.onRestore(event.index, event.term);
      case 'map':
        return this.onMap(event.index, event.map);
      case 'let-go':
        for (const { group, epoch } of event.groups) this.groups?.letGo(group, epoch);
        return this.report();
      case 'hand-over':
        for (const { group, epoch } of event.groups) this.groups?.handOver(group, epoch);
        return;
      case 'leave-refused':
        return this.leaving.onRefused();
      case 'troubles':
        this.troubles.onUnavailableGroups(event.troubles);
        return this.router.onUnavailableGroups();
      case 'snapshot-due':
        void this.mapLog.cut();
        return;
      case 'users':
        return; // The listeners handle it.
      case 'dictionaries':
        this.compression.onDictionaries(event.index, event.dictionaries);
        return this.checkpoints?.recordDictionaries();
      case 'proposed':
      case 'not-proposed':
      case 'read-ready':
      case 'read-refused':
        return; // The shard store makes no proposals and no reads.
      default:
        assertNever(event, 'control event');
    }
  }

  private onMap(index: number, map: ClusterMap): void {
    const hasChanged = map !== this.map;
    this.newestMap = map;
    this.newestIndex = index;
    this.droppedDictionaries = this.compression.droppedDictionaries;
    this.checkpoints?.applySetting();
    this.troubles.onMap(map);
    if (hasChanged) {
      this.router.onSlots(map);
      this.checkpoints?.onFence(map.reshape?.migration?.phase === 'fenced');
      this.memory?.onPositions(shardCountsOf(map, this.deps.self.nodeId), widestCodeOf(map));
      this.maybeOpenGroups();
    }
    if (hasChanged || !this.restoredImages.isSettled) this.groups?.onMap(map, index);
    // Groups take their roles one by one, and a report in between must not count for this map.
    this.mapLog.onMap(index);
    // This comes last, because this node's former partitions may need dictionaries that have been dropped since.
    this.compression.onApplied(index);
    this.lease.onMapApplied(index);
    if (hasChanged) this.checkpoints?.step();
    if (hasChanged) {
      this.peers.connect(this.map, this.currentView);
      this.router.onMap(map);
      this.router.prepareFor(new Set(map.groups.flatMap(({ joining }) => joining.map(({ nodeId }) => nodeId))));
    }
    this.deps.submit({ proposals: [], reads: [], applied: index }, () => undefined);
    this.report();
    this.maybeFinishLeave();
  }

  private maybeOpenGroups(): void {
    const clusterId = this.currentView?.clusterId;
    if (this.groups !== undefined || clusterId === undefined || this.map.groups.length === 0) return;
    const { restoredImages, checkpoints, compression, peers, router, lease, troubles } = this;
    const parts: OpenGroupsDeps = {
      restoredImages,
      checkpoints,
      compression,
      peers,
      router,
      lease,
      troubles,
      gate: this.captures.gate,
      isCapturing: () => this.captures.isInUse,
      scheduler: guardedScheduler(this.deps.scheduler, (task) => this.guarded(task)),
      historyOf: (group) => this.historyOf(group),
      onOldDisk: (group) => this.onStaleDisk(group),
      onReportDue: () => this.report(),
    };
    const { groups, memory, pace } = openGroups(this.deps, parts, clusterId, this.map);
    memory.resync.tryRaiseLimit = () => this.resyncWatch.tryRaiseLimit(memory, true);
    this.memory = memory;
    this.pace = pace;
    this.groups = groups;
    groups.onMap(this.map, this.appliedIndex);
  }

  private newCheckpoints(disk: DiskDeps): Checkpoints {
    const { self, code, scheduler, logger } = this.deps;
    return new Checkpoints({
      ...disk,
      self,
      m: code.m,
      logger,
      scheduler: guardedScheduler(scheduler, (task) => this.guarded(task)),
      enrollment: () => {
        const clusterId = this.currentView?.clusterId;
        return clusterId === undefined ? undefined : { clusterId, mapIndex: this.newestIndex };
      },
      historyOf: (group) => this.historyOf(group),
      dictionaries: () => this.dictionariesToSave,
      reportsFlushes: () => featuresOf(appliedVersion(this.currentView)).resume,
      recordsHistory: () => featuresOf(appliedVersion(this.currentView)).retainedCopies,
      isUpToDate: () => this.restoredImages.isSettled && this.lease.leftMs > 0,
      isDecided: (group) => !this.restoredImages.isOpen(group),
      heldBytes: () => this.memory?.heldBytes ?? 0,
      replica: (group) => this.groups?.replica(group),
      onProgress: (group) => this.guarded(() => this.groups?.onDiskProgress(group)),
      onReportDue: () => this.guarded(() => this.report()),
    });
  }

  private historyOf(group: number): ImageHistory {
    return {
      lossGeneration: groupOf(this.map, group)?.lossGeneration ?? 0,
      droppedDictionaries: this.droppedDictionaries,
      dictionaries: this.dictionariesToSave,
    };
  }

  private get dictionariesToSave(): ImageHistory['dictionaries'] {
    return featuresOf(appliedVersion(this.currentView)).savedDictionaries ? this.compression.logged : undefined;
  }

  /** Sets the stale files aside and exits. The next process rejoins as a learner. */
  private onStaleDisk(group: number): void {
    if (this.stopped) return;
    const what = `the data of group ${group} on this node's disk is older than what the node had acknowledged`;
    const reason = 'an older copy of its directory was restored, or its disk loses flushed writes';
    const error = new DcacheError(
      'DATA_CORRUPT',
      `${what}: ${reason}; its files are set aside; start it again, and it resyncs from its peers`,
    );
    this.stopped = this.hasFailed = true;
    this.restoredImages.onStale(what);
    void Promise.resolve(this.checkpoints?.discardJournal()).then(() => this.fail(error));
  }

  // ------------------------------------------------------------------ time

  /** Whether no work may need to continue within a few milliseconds. */
  private get isIdle(): boolean {
    const isBusy = this.groups?.isWaiting === true || this.leaving.isLeaving || this.memory?.isShort === true;
    return !isBusy && !this.hasLearner && this.map.reshape?.migration === undefined;
  }

  /** Whether any of this node's groups has a learner. */
  private get hasLearner(): boolean {
    const { nodeId } = this.deps.self;
    return this.map.groups.some((group) => group.joining.length > 0 && shardPositionOf(group, nodeId) >= 0);
  }

  private tick(lateMs: number): void {
    this.lease.check();
    const served = this.appends + this.fastPathReads + this.router.requestsAccepted;
    const isServing = served > this.servedBefore || this.router.requestsInFlight > 0;
    this.servedBefore = served;
    if (this.router.requestsInFlight > 0) this.ticks.onTraffic();
    this.pace?.onTick({ lateMs, isServing }, this.deps.scheduler.nowMs());
    this.groups?.tick();
    // During a resync, a stream may break or complete at any time, and the Raft leader is waiting for that report.
    if (this.hasLearner) this.report();
  }

  /** Runs the maintenance that can wait for a few ticks: expiry, cleaning and releasing what is no longer needed. */
  private maintenance(): void {
    if (!this.restoredImages.isSettled && this.lease.leftMs > 0 && this.restoredImages.onCaughtUp(this.newestIndex))
      this.groups?.onMap(this.map, this.newestIndex);
    this.meter.check(this.deps.scheduler.nowMs(), () => this.groups?.loads ?? []);
    this.report();
    this.maybeFinishLeave();
    this.groups?.maintenance();
    this.resyncWatch.maybeLogEviction(this.memory);
    this.checkpoints?.step();
    if (this.checkpoints?.isAwaitingDisk === true) this.ticks.onTraffic();
    this.router.dropSettled();
  }

  private report(): void {
    if (this.checkpoints?.isRecorded === false) return;
    const nowMs = this.deps.scheduler.nowMs();
    const { appliedIndex: mapIndex, mostPlaces } = this;
    const { maxBytes } = this.deps.memoryRules;
    const freeBytes = freeBytesOf(this.memory, maxBytes);
    this.resyncWatch.check([...(this.groups?.replicas() ?? [])], this.memory, nowMs);
    const refillPaused = this.resyncWatch.backoff.isPaused(nowMs);
    const damaged = this.groups?.damaged ?? [];
    const { loads } = this.meter;
    const packedFrom = this.groups?.packedFrom ?? 0;
    const leaving = this.leaving.isLeaving || this.checkpoints?.mustLeave === true;
    const keepsCopy = this.leaving.isLeaving && (this.deps.disk?.persist() ?? 'off') !== 'off';
    const { adopting = [] } = this.checkpoints ?? {};
    const lifecycle = {
      leaving,
      keepsCopy,
      adopting,
      halting: this.halting,
      resumes: this.restoredImages.incarnations,
    };
    const disconnected = this.peers.disconnected(this.currentView);
    const migration = this.groups?.migrations.report;
    const offeredDictionary = this.restoredImages.dictionaryMissingFrom(this.compression.logged);
    const node = {
      mapIndex,
      packedFrom,
      freeBytes,
      ...(maxBytes !== Infinity && { limitBytes: maxBytes }),
      mostPlaces,
      loads,
      refillPaused,
      damaged,
      disconnected,
      ...(migration && { migration }),
      ...(offeredDictionary && { offeredDictionary }),
      ...lifecycle,
    };
    this.reporter.onReport(reportOf(this.groups?.reporting ?? [], node, nowMs), nowMs);
  }

  private maybeFinishLeave(): void {
    if (this.leaving.isLeaving) this.leaving.onMap(this.map, this.router.shortage !== undefined);
  }

  private get mostPlaces(): number {
    const filled = [...(this.groups?.replicas() ?? [])].filter(({ isInSync }) => isInSync).length;
    return this.memory?.mostPlaces(filled) ?? this.initialMaxPositions;
  }

  /** A core that throws cannot continue, so the node exits and later resyncs from its peers. */
  private guarded(work: () => void): void {
    if (this.stopped) return;
    try {
      work();
    } catch (error) {
      this.fail(error);
    }
  }

  private fail(error: unknown): void {
    this.stopped = this.hasFailed = true;
    this.ticks.stop();
    this.deps.onFailure(asDcacheError(error));
  }
}
