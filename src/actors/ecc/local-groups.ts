/**
 * Manages the groups that this node participates in (local-group.ts). It opens and closes them as the map changes, and
 * handles their shared concerns: ticks, memory, scrubbing and transfers. It is not on the request path.
 */
import type { NodeId } from '../../base/ids.js';
import type { Code } from '../../core/cluster/code-layout.js';
import type { GroupEpoch } from '../../core/cluster/leases/heartbeat.js';
import {
  type ClusterMap,
  codeOf,
  EMPTY_MAP,
  type Group,
  type GroupMember,
  groupOf,
  shardPositionOf,
} from '../../core/cluster/map/cluster-map.js';
import { TransferWatch, type TransferReport } from '../../core/recovery/transfer-watch.js';
import type { FoldQueue } from '../../core/replication/fold-queue.js';
import { type GroupImage, heldBytesOf } from '../../core/replication/group-image.js';
import { type ImageHistory, staleReason } from '../../core/replication/image-history.js';
import { newGroupReplica, type Replica } from '../../core/replication/replica.js';
import { sweepCompletions, type CompletionTable } from '../../core/store/completions/completion-table.js';
import type { EvictionPolicy } from '../../core/store/reclaim/eviction-policy.js';
import type { SegmentStore } from '../../core/store/segments/segment-store.js';
import { RebuildScheduler } from '../recovery/rebuild-scheduler.js';
import { Scrubber, type ScrubbedGroup } from '../recovery/scrubber.js';
import { ShardBuffers } from '../recovery/shard-buffers.js';
import type { Checkpoints } from './disk/checkpoints.js';
import type { GroupDeps, NodeDeps } from './group-deps.js';
import { GroupSteps } from './group-steps.js';
import { HeldNotices } from './held-notices.js';
import type { MeteredPosition } from './load-meter.js';
import { LocalGroup } from './local-group.js';
import { MemoryReclaim } from './memory-reclaim.js';
import type { PartitionService } from './partition/partition-service.js';
import type { Coding } from './ports.js';
import { Migrations, type MigrationsDeps } from './reshape/migrations.js';
import type { RestoredImages } from './restored-images.js';
import { ResyncJobs } from './resync-jobs.js';
import type { SuspectCopy } from '../../core/cluster/containment/suspect-copies.js';

/** No node has this ID. */
const NO_NODE = '' as NodeId;

export interface LocalGroupsDeps extends NodeDeps, Pick<MigrationsDeps, 'isCapturing' | 'hasUnsavedGroups'> {
  codingOf(code: Code): Coding & { readonly foldQueue?: FoldQueue | undefined };
  /** Substitutes another core, for tests. */
  readonly newReplica?: typeof newGroupReplica;
  readonly restoredImages: RestoredImages;
  /** Undefined if nothing is written to disk while the node runs. */
  readonly checkpoints: Pick<Checkpoints, 'of' | 'close' | 'tryAdopt'> | undefined;
  historyOf(group: number): ImageHistory;
  /** The interval between full scrubs of this node's data. 0 disables automatic scrubs. */
  readonly scrubIntervalMs: number;
  /** Called when a partition's service has been created or removed on this node. */
  onRolesChanged(): void;
  /** See GroupStepsDeps. */
  onReportDue(): void;
}

export class LocalGroups {
  private readonly deps: LocalGroupsDeps;
  /** The groups by id. Read-only for other classes. */
  readonly groups = new Map<number, LocalGroup>();
  /** The services of the partitions for which this node is primary. */
  private services: readonly PartitionService[] = [];
  private readonly watch = new TransferWatch();
  private map: ClusterMap = EMPTY_MAP;
  readonly scrubber: Scrubber;
  private readonly steps: GroupSteps;
  private policy: EvictionPolicy;
  private readonly reclaim: MemoryReclaim;
  private readonly groupDeps: Omit<GroupDeps, 'spec' | 'pool'>;
  readonly migrations: Migrations;
  readonly resync: ResyncJobs;
  private readonly notices: HeldNotices;
  /** The histories of the images whose states this node retains, by group. */
  private readonly retainedImages = new Map<number, ImageHistory>();
  private stopped = false;

  constructor(deps: LocalGroupsDeps) {
    const { scheduler, logger, metrics, scrubIntervalMs: intervalMs } = deps;
    const { memory } = deps.spec;
    this.deps = deps;
    this.policy = memory.rules.policy;
    this.reclaim = new MemoryReclaim({
      memory,
      partitions: () => this.reclaimable.map(({ maintenance }) => maintenance),
      nowMs: () => deps.scheduler.nowMs(),
      trimCaches: () => this.trimCaches(),
      reportPressure: () => this.groups.forEach(({ replica }) => replica.maybeReportPressure()),
      onPartitionFull: () =>
        logger.warn(
          { policy: memory.rules.policy },
          'a partition has filled its address space, and evicts keys or refuses writes although memory may be free: ' +
            'spread the data over more hash tags, or add nodes or --workers and run `dcache cluster reshape`',
        ),
    });
    this.notices = new HeldNotices(deps.links, scheduler);
    this.resync = new ResyncJobs({
      scheduler,
      pace: deps.spec.pace,
      links: this.notices,
      replicas: () => [...this.replicas()],
      stepGroups: () => {
        for (const { id, joining } of this.map.groups)
          if (joining.length > 0 && !deps.spec.pace.isStepUsed) this.stepNow([id]);
      },
    });
    this.steps = new GroupSteps({
      scheduler,
      reclaim: this.reclaim,
      onRolesChanged: () => {
        this.listServices();
        deps.containment.setSuspects(this.suspects);
        deps.onRolesChanged();
      },
      onReportDue: () => deps.onReportDue(),
    });
    this.groupDeps = {
      ...deps,
      steps: this.steps,
      links: this.resync,
      buffers: new ShardBuffers(),
      turns: new RebuildScheduler(memory, () => memory.groupNodes, scheduler),
      repairMissing: () => this.scrubber.repairMissing(),
      suspect: (group, stripe) => this.scrubber.suspect(group, stripe),
      onRebuiltForLearner: (group) => this.resync.cutRebuilt(() => this.stepNow([group])),
      pumpLater: (group) => this.pumpLater(this.groups.get(group)),
    };
    this.migrations = new Migrations({
      ...deps,
      serviceOf: ({ group, position }) => this.groups.get(group)?.services[position],
      rebuildAll: ({ group, position }) => this.groups.get(group)?.recovery.rebuildAll(position) ?? 'running',
    });
    this.scrubber = new Scrubber({ scheduler, logger, metrics, intervalMs, groups: () => this.scrubbedGroups() });
    metrics.gauge('owedSegments', {}, () => this.missingSegments);
  }

  /** The number of partitions of which this node is primary. */
  get primaryCount(): number {
    return this.services.length;
  }

  /** The number of those for which it only acts, from a parity position. */
  get actingCount(): number {
    return this.services.filter(({ primary }) => primary.isActing).length;
  }

  /** Whether any request is waiting for something other than its commit. */
  get isWaiting(): boolean {
    return this.services.some(({ isWaiting }) => isWaiting);
  }

  private get reclaimable(): readonly PartitionService[] {
    if (this.deps.minReplicas() === 0 && this.map.reshape === undefined) return this.services;
    return [...this.groups.values()].flatMap((group) => (group.defersReclaim ? [] : [...group.primaryServices()]));
  }

  /** The suspect copies that only the leader can take out of their groups. */
  private get suspects(): readonly SuspectCopy[] {
    const { nodeId, incarnation } = this.deps.spec.self;
    return [...this.groups.values()].flatMap(({ id: group, replica }) =>
      replica.isInSync ? replica.suspectPositions.map((position) => ({ nodeId, incarnation, group, position })) : [],
    );
  }

  onQuarantines(): void {
    for (const service of this.services) service.onQuarantines();
  }

  private get missingSegments(): number {
    let owed = 0;
    for (const { parity } of this.replicas()) owed += parity?.owed().length ?? 0;
    return owed;
  }

  *replicas(): IterableIterator<Replica> {
    for (const { replica } of this.groups.values()) yield replica;
  }

  get completions(): readonly CompletionTable[] {
    const tables: CompletionTable[] = [];
    for (const { replica } of this.groups.values()) replica.listCompletions(tables);
    return tables;
  }

  /** The cost of each shard position. */
  get loads(): readonly MeteredPosition[] {
    // I151: a position does not grow, for placement, while its cleaning is put off.
    return [...this.groups.values()].map(({ load, replica }) => ({
      ...load,
      bytes: Math.max(0, Math.round(load.bytes - replica.deferredBytes)),
    }));
  }

  /** No value of which this node is primary is compressed with a dictionary numbered lower than this (I21). */
  get oldestDictionary(): number {
    // A suspect copy has no service, and its replicas still hold the values.
    if (this.suspects.length > 0) return 0;
    return Math.min(Number.MAX_SAFE_INTEGER, ...this.services.map(({ maintenance }) => maintenance.oldestDictionary));
  }

  /** The stores that this node may read. */
  get stores(): readonly SegmentStore[] {
    return this.owning.flatMap((group) =>
      [...group.primaryServices()].flatMap(({ primary }) => (primary.serving ? primary.store : [])),
    );
  }

  /** The groups except the target of a migration. */
  private get owning(): readonly LocalGroup[] {
    return [...this.groups.values()].filter(({ isImporting }) => !isImporting);
  }

  get transfers(): readonly TransferReport[] {
    return this.watch.reports;
  }

  /** The groups in which this node is primary of data that cannot be decoded, although no member is missing. */
  get damaged(): readonly GroupEpoch[] {
    return [...this.groups].flatMap(([group, { recovery, replica }]) =>
      recovery.isDamaged ? [{ group, epoch: replica.epoch }] : [],
    );
  }

  /** The memory of segments retained for groups that this node has left. */
  get candidateBytes(): number {
    return [...this.replicas()].reduce((sum, replica) => sum + replica.candidateBytes, 0);
  }

  /** Frees retained memory when memory is short. */
  private freeRetained(): void {
    for (const { replica, lacksReplicas } of this.groups.values())
      if (!lacksReplicas || !replica.isInSync) replica.freeRetained();
  }

  onMap(map: ClusterMap, mapIndex: number): void {
    const { spec, restoredImages, checkpoints } = this.deps;
    const images = restoredImages.settle(
      spec.clusterId,
      map,
      mapIndex,
      (image, group) => checkpoints?.tryAdopt(image, group) === true,
    );
    for (const old of this.map.groups) this.leaveOldPosition(old, groupOf(map, old.id));
    this.map = map;
    spec.memory.duplicateBytes = map.reshape && (() => this.duplicateBytes);
    for (const group of map.groups) {
      const known = this.groups.get(group.id);
      if (known !== undefined) {
        checkpoints?.of(group.id).onMap(group);
        // This comes first, because the map may make the replica use the states.
        this.maybeDropRetainedImage(known);
        known.onSlots(map, group);
        known.onMap(group);
      } else if (shardPositionOf(group, spec.self.nodeId) >= 0 && !restoredImages.isOpen(group.id)) {
        const journal = checkpoints?.of(group.id);
        journal?.onMap(group);
        const inherited = images.get(group.id);
        const newReplica = this.deps.newReplica ?? newGroupReplica;
        const { codec, pool, foldQueue } = this.deps.codingOf(codeOf(group));
        const ofGroup = { ...spec, ...codeOf(group), codec, foldQueue };
        const local = new LocalGroup(group, (port) => newReplica(group, { ...ofGroup, inherited, journal }, port), {
          ...this.groupDeps,
          spec: ofGroup,
          pool,
        });
        local.onSlots(map, group);
        if (journal !== undefined) journal.isIncomplete = (inherited?.damaged ?? 0) > 0;
        if (inherited !== undefined) this.scrubber.repairMissing();
        this.groups.set(group.id, local);
        if (inherited !== undefined) this.retainedImages.set(group.id, inherited.history);
        this.maybeDropRetainedImage(local);
      }
    }
    this.migrations.closeEnded(map);
    this.pump();
    this.closeDeparted();
    this.migrations.onMap(map);
    this.resync.onMap();
  }

  private get duplicateBytes(): number {
    let bytes = 0;
    for (const group of this.groups.values()) bytes += group.duplicateBytes(this.map);
    return bytes;
  }

  /** I60: a state from disk may be much older than the node's removal, for example in a restored directory. */
  private maybeDropRetainedImage({ id, replica }: LocalGroup): void {
    if (replica.isInSync) this.retainedImages.delete(id);
    const saved = this.retainedImages.get(id);
    const reason = saved && staleReason(saved, this.deps.historyOf(id));
    if (reason === undefined) return;
    this.retainedImages.delete(id);
    if (replica.retainedStates.length === 0) return;
    replica.dropRetainedStates();
    this.deps.logger.warn(
      { group: id, reason },
      'the copy that this node read from disk cannot be used for a rollback',
    );
  }

  /**
   * Closes the groups in which this node no longer has a shard position; nothing remains of them once its roles are
   * released. The node may get another position there: a node that was removed and added again replays its old position
   * from the Raft log and is then a spare.
   */
  private closeDeparted(): void {
    for (const id of this.groups.keys()) {
      const group = groupOf(this.map, id);
      if (group === undefined || shardPositionOf(group, this.deps.spec.self.nodeId) < 0) this.close(id);
    }
  }

  /**
   * A snapshot may skip the maps between two shard positions of this node. The replica then releases the old position
   * as if it had seen one of those maps. It does the same for a group that a reshape has dropped.
   */
  private leaveOldPosition(old: Group, group: Group | undefined): void {
    const { nodeId } = this.deps.spec.self;
    const { id } = old;
    const position = shardPositionOf(old, nodeId);
    if (position < 0 || (group !== undefined && [position, -1].includes(shardPositionOf(group, nodeId)))) return;
    const successor = group?.holders[position] ?? NO_NODE;
    const isOther = (member: GroupMember): boolean => member.nodeId !== nodeId;
    this.groups.get(id)?.replica.onMap({
      ...old,
      holders: old.holders.map((holder) => (holder === nodeId ? successor : holder)),
      inSync: old.inSync.filter(isOther),
      joining: old.joining.filter(isOther),
      former: [],
      acting: old.acting.map((acting) => (acting === nodeId ? null : acting)),
    });
    this.stepNow([id]);
    this.close(id);
  }

  private close(id: number): void {
    const left = this.groups.get(id);
    left?.close();
    this.deps.checkpoints?.close(id);
    if (left !== undefined) this.steps.remove(left);
    this.groups.delete(id);
    this.retainedImages.delete(id);
    this.listServices();
  }

  replica(group: number): Replica | undefined {
    return this.groups.get(group)?.replica;
  }

  onDiskProgress(id: number): void {
    const group = this.groups.get(id);
    group?.onDiskProgress();
    this.pumpLater(group);
  }

  letGo(group: number, epoch: number): void {
    this.groups.get(group)?.letGo(epoch);
    this.pumpLater(this.groups.get(group));
  }

  /** Hands the group over as soon as its accepted requests are committed and answered. */
  handOver(group: number, epoch: number): void {
    this.groups.get(group)?.handOver.begin(epoch, this.deps.scheduler.nowMs());
    this.pumpLater(this.groups.get(group));
  }

  /** Passes an event to every replica, and schedules their next step. */
  notifyReplicas(notify: (replica: Replica) => void): void {
    for (const replica of this.replicas()) notify(replica);
    this.pumpAllLater();
  }

  /** Advances work that waits for time or for the lease. Called every few milliseconds. */
  tick(): void {
    const active = [...this.groups.values()].filter(({ isIdle }) => !isIdle);
    for (const group of active) group.reportChangedAges();
    this.steps.now(active);
    const nowMs = this.deps.scheduler.nowMs();
    for (const group of active) group.maybeMarkIdle(nowMs);
    this.reclaim.step();
    this.maybeReportMemory();
    for (const service of this.services) service.onProgress();
    this.migrations.tick();
    if (!this.stopped) this.scrubber.tick();
  }

  private maybeReportMemory(): void {
    const { memory } = this.deps.spec;
    memory.maybeReleaseHoles();
    memory.features = this.deps.features();
    if (memory.largeWrites.isRecent) memory.largeWrites.step(this.deps.scheduler.nowMs());
    const lacksHeadroom = !memory.hasHeadroom;
    const mayHaveSurplus = memory.adjustGrants();
    if (lacksHeadroom === memory.reportsNoHeadroom && !mayHaveSurplus) return;
    memory.reportsNoHeadroom = lacksHeadroom;
    for (const { replica } of this.groups.values()) replica.maybeReportPressure();
  }

  /** Adopts the memory limit and the eviction policy, if they have changed. */
  applyMemoryRules(): void {
    const { memory } = this.deps.spec;
    const change = memory.applyLimit();
    if (change === undefined && this.policy === memory.rules.policy) return;
    this.policy = memory.rules.policy;
    memory.onShortageEnded();
    const nowMs = this.deps.scheduler.nowMs();
    for (const { primary } of this.services) primary.memory.onRulesChanged(change === 'lowered', nowMs);
    this.pumpAllLater();
  }

  maintenance(): void {
    const { memory } = this.deps.spec;
    this.notices.sendOverdue();
    memory.descend();
    if (this.deps.roomRequests.isAny) memory.pool.releaseHoles();
    memory.resync.reevaluate(this.deps.scheduler.nowMs());
    if (memory.isShort || memory.resync.isWaiting) this.freeRetained();
    const streams = [...this.replicas()].flatMap((replica) => replica.transfers());
    this.watch.observe(streams, this.map, this.deps.scheduler.nowMs());
    for (const service of this.services) service.dropSettled();
    for (const group of this.groups.values()) for (const service of group.services) service?.maintenance.wake(group);
    for (const group of this.groups.values()) group.maintenance();
    sweepCompletions(this.completions, this.deps.scheduler.nowMs());
    this.trimCaches();
  }

  /** Cached segments go first, because a backlog saves more. */
  private trimCaches(): void {
    for (const group of this.groups.values()) group.trimCache();
    this.deps.spec.memory.backlogs.trim();
  }

  stop(): void {
    this.stopped = this.steps.stopped = true;
    this.migrations.stop();
    this.resync.stop();
    this.groupDeps.turns.stop();
    this.scrubber.stop();
    for (const { maintenance } of this.services) maintenance.stop();
    for (const { recovery } of this.groups.values()) recovery.stop();
  }

  /** Returns the groups' images, omitting shard positions of which nothing is held. Call it after `stop`. */
  exportImages(mapIndex: number, isJournaled: (group: number) => boolean): readonly GroupImage[] {
    const { clusterId, self } = this.deps.spec;
    // I165: the journal precedes the error, so it stays as after a crash.
    const isLeftOut = ({ id, replica }: LocalGroup): boolean =>
      replica.isTorn || (replica.suspectPositions.length > 0 && isJournaled(id));
    const images = [...this.groups.values()]
      .filter((group) => !isLeftOut(group))
      .map(({ id, replica }) => ({
        ...replica.exportImages(),
        history: this.deps.historyOf(id),
        clusterId,
        nodeId: self.nodeId,
        mapIndex,
      }));
    return images.filter((image) => image.incarnations.length + image.parity.shards.length + heldBytesOf(image) > 0);
  }

  private listServices(): void {
    this.services = [...this.groups.values()].flatMap((group) => [...group.primaryServices()]);
  }

  private pumpAllLater(): void {
    for (const group of this.groups.values()) this.pumpLater(group);
  }

  private pumpLater(group: LocalGroup | undefined): void {
    if (group !== undefined) this.steps.later(group);
  }

  private stepNow(ids: readonly number[]): void {
    this.steps.now(ids.flatMap((id) => this.groups.get(id) ?? []));
  }

  private pump(): void {
    this.steps.now([...this.groups.values()]);
  }

  private *scrubbedGroups(): IterableIterator<ScrubbedGroup> {
    for (const { recovery } of this.groups.values()) yield recovery.scrubbed;
  }
}
