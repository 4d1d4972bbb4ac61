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
import { assert } from '../base/assert.js';
import { ByteSlab } from '../base/bytes.js';
import { asDcacheError, DcacheError } from '../base/errors.js';
import { detach, rethrow } from '../base/scheduling/detach.js';
import {
  type ClusterMap,
  codeOf,
  EMPTY_MAP,
  type GroupMember,
  groupOf,
  type PartitionName,
  shardPositionOf,
} from '../core/cluster/map/cluster-map.js';
import { shardCountsOf } from '../core/cluster/placement/shard-counts.js';
import { narrowestNodesOf, widestCodeOf } from '../core/cluster/reshape/reshape.js';
import type { ClusterView } from '../core/cluster/view.js';
import { type GroupImage, heldBytesOf } from '../core/replication/group-image.js';
import type { ImageHistory } from '../core/replication/image-history.js';
import type { NodeMemory } from '../core/replication/memory/node-memory.js';
import { appendRefusal } from '../core/replication/append-refusal.js';
import { type DataMessage, isRoutine, type Unsendable } from '../core/replication/messages.js';
import type { Caller, KvReply } from '../protocol/replies.js';
import type { KvRequest } from '../protocol/requests.js';
import type { FastRequest } from '../core/store/scripts.js';
import { STANDARD_LAYOUT } from '../core/store/segments/layout.js';
import type { SegmentStore } from '../core/store/segments/segment-store.js';
import type { Holdable } from '../service/near/near-holds.js';
import type { ScrubRun } from '../service/scrub-run.js';
import { Compression } from './compression/compression.js';
import { LeaseReader } from './control/ecc/lease-memory.js';
import type { ControlEvent } from './control/events.js';
import type { DataPlane, DataStats, EccReport, WritableMemory } from './data/data-plane.js';
import type { PendingRequest } from './data/pending-request.js';
import { DataPeers } from './ecc/data-peers.js';
import { Reporter } from './ecc/data-report.js';
import type { Checkpoints } from './ecc/disk/checkpoints.js';
import { placeParity, planDiskLimit } from './ecc/disk/disk-limit.js';
import { EccRouter } from './ecc/ecc-router.js';
import { Leave } from './ecc/leave.js';
import type { LocalGroups } from './ecc/local-groups.js';
import { MapLog } from './ecc/map-log.js';
import { statsOf, writableOf } from './ecc/memory-stats.js';
import { onControlEvent } from './ecc/on-control-event.js';
import { openCheckpoints, openGroups, type StoreParts } from './ecc/open-groups.js';
import type { PartitionService } from './ecc/partition/partition-service.js';
import { numberingOf, partitionsToCut } from './ecc/partition/partitions-to-cut.js';
import type { DataLinkHandler, DataLinks, ShardStoreDeps } from './ecc/ports.js';
import { RestoredImages } from './ecc/restored-images.js';
import { isForLearner } from './ecc/resync-jobs.js';
import { ResyncWatch } from './ecc/resync-watch.js';
import { RoomRequests } from './ecc/room-requests.js';
import { Ticks } from './ecc/ticks.js';
import { UnavailableGroups } from './ecc/unavailable-groups.js';
import { Captures } from './snapshots/capture.js';

export class ShardStore implements DataPlane, DataLinkHandler, StoreParts {
  private readonly deps: ShardStoreDeps;
  /** Set once the groups are known. */
  memory: NodeMemory | undefined;
  readonly lease: LeaseReader;
  readonly unavailableGroups = new UnavailableGroups();
  readonly roomRequests = new RoomRequests();
  readonly router: EccRouter;
  readonly mapLog: MapLog;
  private readonly reporter: Reporter;
  readonly leaving: Leave;
  readonly compression: Compression;
  readonly resyncWatch: ResyncWatch;
  map: ClusterMap = EMPTY_MAP;
  groups: LocalGroups | undefined;
  readonly peers: DataPeers;
  private readonly ticks: Ticks;
  /** Memory for outgoing values. */
  private readonly slab = new ByteSlab();
  readonly restoredImages: RestoredImages;
  readonly captures: Captures;
  readonly checkpoints: Checkpoints | undefined;
  /** The index of the map that is passed to the groups. */
  newestIndex = 0;
  /** The count as of `newestIndex`. */
  private droppedDictionaries = 0;
  private stopped = false;
  /** Whether a core has failed, so that there are no images to export. Only this class sets it. */
  hasFailed = false;
  /** It stays set if an error interrupts that change, which concerns all groups. */
  private isChangingMap = false;

  constructor(deps: ShardStoreDeps) {
    const { self, scheduler, forwarder, readLease, files, logger, layout = STANDARD_LAYOUT } = deps;
    this.deps = deps;
    this.restoredImages = deps.restoredImages ?? new RestoredImages(self);
    this.lease = new LeaseReader({ readLease, clock: scheduler.leaseClock });
    this.router = new EccRouter({
      self: self.nodeId,
      forwarder,
      containment: deps.containment,
      scheduler,
      unavailableGroups: this.unavailableGroups,
      serve: this.serve.bind(this),
      issuer: deps.issuer,
      acceptsWrites: (key) => this.serviceOf(key)?.isDraining === false && this.checkpoints?.failure === undefined,
      programs: deps.scripts && {
        engine: deps.scripts,
        metrics: deps.metrics,
        wallMs: () => deps.wallMs(),
        readerOf: (key) => (this.stopped ? undefined : this.serviceOf(key)?.fastPath),
      },
    });
    this.peers = new DataPeers(self.nodeId, forwarder);
    this.resyncWatch = new ResyncWatch(deps);
    this.mapLog = new MapLog({ files, logger, onSnapshotWritten: (written) => deps.onSnapshotWritten(written) });
    this.reporter = new Reporter(deps, this);
    this.compression = new Compression({
      options: deps.compression,
      scheduler,
      logger,
      metrics: deps.metrics,
      maxBytes: layout.fragmentAboveBytes,
      awaitsCopies: () => this.unavailableGroups.isAnyReported,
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
    this.checkpoints = deps.disk && openCheckpoints(deps, this, deps.disk);
    this.leaving = new Leave(self, scheduler, () => deps.containment.suspects);
    deps.containment.subscribe(() => {
      this.groups?.onQuarantines();
      // This may be called in the middle of a step.
      if (deps.containment.isActive) scheduler.soon(() => this.guarded(() => this.router.onRolesChanged()));
    });
    this.ticks = new Ticks({
      scheduler,
      isIdle: () => this.isIdle,
      onTick: () => this.guarded(() => this.tick()),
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
      this.fail(error);
    }
    return true;
  }

  tryFastRead(request: FastRequest): KvReply | undefined {
    const service = this.serviceOf(request.key);
    if (service === undefined || this.stopped) return undefined;
    const reply = service.tryFastRead(request, this.slab);
    if (reply !== undefined) this.deps.scheduler.background.onClientWork();
    return reply;
  }

  holdable(key: Uint8Array): Holdable | undefined {
    return this.serviceOf(key)?.nearReads.holdable(key);
  }

  whenSettled(key: Uint8Array, then: () => void): boolean {
    return this.serviceOf(key)?.nearReads.whenSettled(key, then) === true;
  }

  private serviceOf(key: Uint8Array): PartitionService | undefined {
    const name = this.router.partitionOf(key);
    return name && this.groups?.groups.get(name.group)?.services[name.position];
  }

  onEvents(events: readonly ControlEvent[]): void {
    // The leader's evaluation arrives every second, and leaves no work for the ticks.
    if (events.some(({ type }) => type !== 'health')) this.ticks.wake();
    this.guarded(() => {
      for (const event of events) onControlEvent(this, event);
      this.applyLimits();
    });
  }

  private applyLimits(): void {
    const { memory, groups, deps, checkpoints } = this;
    if (memory === undefined || groups === undefined) return;
    // The setting and the node's data are known only once the map has decided on its images.
    if (deps.disk !== undefined && this.restoredImages.isSettled)
      memory.diskLimitBytes = planDiskLimit(deps.disk, memory, this.isLearner);
    groups.applyMemoryRules();
    const place = checkpoints?.parityPlace;
    if (place !== undefined) checkpoints!.pager.place = placeParity(deps.disk!, memory, place, this.isLearner);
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
    this.reporter.isHalting = true;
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

  get isHalted(): boolean {
    return this.stopped && !this.hasFailed;
  }

  /**
   * Returns the images that this node's next incarnation could resume from, in group order, without what an
   * internal error has made suspect. Call it once, after `stop`.
   */
  exportImages(): readonly GroupImage[] {
    assert(this.stopped, 'an image is cut after the last acknowledgement');
    if (this.isChangingMap) return [];
    const live = this.groups?.exportImages(this.appliedIndex, (group) => this.checkpoints?.covers(group) === true);
    const images = [...this.restoredImages.exportImages(), ...(live ?? [])];
    return images.sort((a, b) => a.group - b.group);
  }

  /** About the size of the images that `exportImages` would return now and the journal does not cover. */
  get unsavedBytes(): number {
    const { loads = [], candidateBytes = 0 } = this.groups ?? {};
    const unsaved = loads.filter(({ group }) => this.checkpoints?.covers(group) !== true);
    let held = candidateBytes;
    for (const { group, bytes, indexBytes = 0 } of unsaved)
      held += Math.max(0, bytes + indexBytes - (this.groups?.replica(group)?.parity?.diskBytes ?? 0));
    return this.restoredImages.exportImages().reduce((sum, image) => sum + heldBytesOf(image), held);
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

  setTimingAdvice(advice: string | undefined): void {
    this.router.timingAdvice = advice;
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

  get notReady(): string | undefined {
    return this.reporter.notReady;
  }

  get requestsInFlight(): number {
    return this.router.requestsInFlight;
  }

  watchWrites(): () => boolean {
    return this.router.watchWrites();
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

  get writable(): WritableMemory | undefined {
    return writableOf(this.groups?.groups.values() ?? [], this.memory);
  }

  get stores(): readonly SegmentStore[] {
    return this.groups?.stores ?? [];
  }

  get ecc(): EccReport {
    return this.reporter.status;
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
        const isResync = 'joinIndex' in message && message.joinIndex > 0 && isForLearner(message);
        if (message.type === 'append' ? message.entries.length > 0 && !isResync : message.type === 'range-request')
          deps.scheduler.background.onClientWork();
        if (groups === undefined) continue;
        const group = groups.groups.get(message.group);
        if (group === undefined) this.onUnknownGroup(from, message);
        else if (isResync) groups.resync.receive(message, group.onMessage.bind(group, from, message, nowMs));
        else group.onMessage(from, message, nowMs);
      }
    } catch (error) {
      this.fail(error);
    }
  }

  /**
   * The sender's map differs from this node's. Without a reply, a primary would repeat its Append only with the next
   * probe, and a short link timeout would end the learner's attempt first.
   */
  private onUnknownGroup(from: GroupMember, message: DataMessage): void {
    this.deps.metrics.counter('misdirected', {}).add();
    if (message.type === 'append') this.peers.links?.send(from.nodeId, appendRefusal(message, 'not-yet', 'none'));
  }

  onUnsendable(to: GroupMember, message: Unsendable, error: unknown): void {
    this.ticks.wake();
    this.guarded(() => {
      const group = this.groups?.groups.get(message.group);
      if (group === undefined) this.deps.containment.errors.record(error, 'request');
      else group.onUnsendable(to, message, error);
    });
  }

  onConnected(peer: GroupMember): void {
    this.ticks.wake();
    this.guarded(() => this.groups?.notifyReplicas((replica) => replica.onConnected(peer)));
  }

  onDisconnected(peer: GroupMember): void {
    this.ticks.wake();
    this.guarded(() => this.groups?.notifyReplicas((replica) => replica.onDisconnected(peer)));
  }

  onIncoming(peer: GroupMember): void {
    this.ticks.wake();
    this.guarded(() => this.groups?.notifyReplicas((replica) => replica.onIncoming(peer)));
  }

  // ------------------------------------------------------------------ control side

  onView(view: ClusterView): void {
    this.router.onView(view);
    this.peers.connect(this.map, this.currentView);
    this.maybeOpenGroups();
  }

  onMap(index: number, map: ClusterMap): void {
    const hasChanged = map !== this.map;
    this.isChangingMap = true;
    this.map = map;
    this.newestIndex = index;
    this.droppedDictionaries = this.compression.droppedDictionaries;
    this.checkpoints?.applySetting();
    this.unavailableGroups.onMap(map);
    if (hasChanged) {
      this.deps.containment.onMap(map);
      this.router.onSlots(map);
      this.checkpoints?.onFence(map.reshape?.migration?.phase === 'fenced');
      this.memory?.onPositions(shardCountsOf(map, this.deps.self.nodeId), widestCodeOf(map), narrowestNodesOf(map));
      this.maybeOpenGroups();
    }
    if (hasChanged || !this.restoredImages.isSettled) this.groups?.onMap(map, index);
    // Groups take their roles one by one, and a report in between must not count for this map.
    this.mapLog.onMap(index);
    this.isChangingMap = false;
    // This comes last, because this node's former partitions may need dictionaries that have been dropped since.
    this.compression.onApplied(index);
    this.lease.onMapApplied(index);
    if (hasChanged) {
      this.checkpoints?.step();
      this.peers.connect(this.map, this.currentView);
      this.router.onMap(map);
      const held = map.groups.filter((group) => shardPositionOf(group, this.deps.self.nodeId) >= 0);
      this.router.prepareFor(new Set(held.flatMap(({ joining }) => joining.map(({ nodeId }) => nodeId))));
    }
    this.deps.submit({ proposals: [], reads: [], applied: index }, () => undefined);
    this.report();
    this.maybeFinishLeave();
  }

  private maybeOpenGroups(): void {
    const clusterId = this.currentView?.clusterId;
    if (this.groups !== undefined || clusterId === undefined || this.map.groups.length === 0) return;
    const { groups, memory } = openGroups(this.deps, this, clusterId);
    memory.resync.tryRaiseLimit = () => this.resyncWatch.tryRaiseLimit(memory, true);
    this.memory = memory;
    this.groups = groups;
    groups.onMap(this.map, this.appliedIndex);
    this.resyncWatch.keepLoaded(memory);
  }

  historyOf(group: number): ImageHistory {
    return {
      lossGeneration: groupOf(this.map, group)?.lossGeneration ?? 0,
      droppedDictionaries: this.droppedDictionaries,
      dictionaries: this.dictionariesToSave,
    };
  }

  get dictionariesToSave(): NonNullable<ImageHistory['dictionaries']> {
    return this.compression.logged;
  }

  /** Sets the stale files aside and exits. The next process rejoins as a learner. */
  onStaleDisk(group: number): void {
    if (this.stopped) return;
    const what = `the data of group ${group} on this node's disk is older than what the node had acknowledged`;
    const reason = 'an older copy of its directory was restored, or its disk loses flushed writes';
    const error = new DcacheError(
      'DATA_CORRUPT',
      `${what}: ${reason}; its files are set aside; start it again, and it resyncs from its peers`,
    );
    this.stopped = this.hasFailed = true;
    this.checkpoints?.pager.stop();
    this.restoredImages.onStale(what);
    detach(Promise.resolve(this.checkpoints?.removeJournal()), rethrow, () => this.fail(error));
  }

  // ------------------------------------------------------------------ time

  /** Whether no work may need to continue within a few milliseconds. */
  private get isIdle(): boolean {
    const isBusy = this.groups?.isWaiting === true || this.leaving.isLeaving || this.memory?.isShort === true;
    return !isBusy && this.map.reshape?.migration === undefined;
  }

  /** Whether any of this node's groups has a learner. */
  private get hasLearner(): boolean {
    const { nodeId } = this.deps.self;
    return this.map.groups.some((group) => group.joining.length > 0 && shardPositionOf(group, nodeId) >= 0);
  }

  private get isLearner(): boolean {
    const { nodeId } = this.deps.self;
    return this.map.groups.some(({ joining }) => joining.some((learner) => learner.nodeId === nodeId));
  }

  private tick(): void {
    this.lease.check();
    // The messages of a stream restore the full rate. A learner may wait for its promotion much longer than they flow.
    if (this.router.requestsInFlight > 0 || this.hasLearner) this.ticks.onTraffic();
    this.groups?.tick();
  }

  /** Runs the maintenance that can wait for a few ticks: expiry, cleaning and releasing what is no longer needed. */
  private maintenance(): void {
    if (!this.restoredImages.isSettled && this.lease.leftMs > 0 && this.restoredImages.onCaughtUp(this.newestIndex))
      this.groups?.onMap(this.map, this.newestIndex);
    this.reporter.meter.check(this.deps.scheduler.nowMs(), () => this.groups?.loads ?? []);
    this.report();
    this.maybeFinishLeave();
    this.applyLimits();
    this.groups?.maintenance();
    this.resyncWatch.maybeLogEviction(this.memory);
    this.checkpoints?.step();
    if (this.checkpoints?.isAwaitingDisk === true) this.ticks.onTraffic();
    this.router.dropSettled();
  }

  report(): void {
    this.reporter.maybeSend();
  }

  private maybeFinishLeave(): void {
    if (this.leaving.isLeaving) this.leaving.onMap(this.map, this.router.shortage !== undefined);
  }

  /** The outermost boundary. What no partition has contained ends the node, which later resyncs from its peers. */
  guarded(work: () => void): void {
    if (this.stopped) return;
    try {
      work();
    } catch (error) {
      this.fail(error);
    }
  }

  fail(error: unknown): void {
    this.stopped = this.hasFailed = true;
    this.ticks.stop();
    this.checkpoints?.pager.stop();
    this.deps.onFailure(asDcacheError(error));
  }
}
