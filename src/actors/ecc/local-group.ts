/**
 * One group that this node participates in: its replica, a service for each partition of which it is primary, and its
 * recovery actor. It feeds the pure core and implements the core's port. LocalGroups opens and closes it; requests and
 * messages come to it directly.
 */
import type { NodeId } from '../../base/ids.js';
import type { JobHandle, JobState } from '../../base/scheduling/jobs.js';
import { appended, NO_ITEMS } from '../../base/short-lists.js';
import type { SlotRange } from '../../base/slots.js';
import {
  type ClusterMap,
  departedMembers,
  type Group,
  type GroupMember,
  shardPositionOf,
  sameMember,
} from '../../core/cluster/map/cluster-map.js';
import { ownedSlots, shareOfSlots } from '../../core/cluster/map/slot-table.js';
import { positionReserveBytes } from '../../core/replication/memory/memory-reserve.js';
import {
  type DataMessage,
  type ErrorReport,
  type GroupPort,
  isForRecovery,
  type RecoveryMessage,
  type ShardRequest,
  type Unsendable,
} from '../../core/replication/messages.js';
import type { PrimaryPartition, Replica } from '../../core/replication/replica.js';
import { tracksReads } from '../../core/store/reclaim/eviction-policy.js';
import type { PartitionStore } from '../../core/store/segments/partition-store.js';
import { Recovery } from '../recovery.js';
import type { GroupDeps } from './group-deps.js';
import { HandOver } from './hand-over.js';
import type { MeteredPosition } from './load-meter.js';
import type { PartitionService } from './partition/partition-service.js';
import { ReadConfirmation } from './read-confirmation.js';
import { ServiceFactory } from './service-factory.js';
import { UseReports } from './use-reports.js';
import { lacksReplicas } from './write-redundancy.js';
import { guardedScheduler } from '../../base/scheduling/scheduler.js';
import { GroupErrors } from './group-errors.js';

/** Long enough for an orchestrator to stop the remaining nodes after the first one has handed over. */
const DEFERRED_MAINTENANCE_MS = 30_000;

export class LocalGroup implements GroupPort {
  readonly id: number;
  readonly replica: Replica;
  readonly recovery: Recovery;
  readonly handOver: HandOver;
  readonly errors: GroupErrors;
  /** The services of the partitions of which this node is primary, by position. Read-only for other classes. */
  readonly services: (PartitionService | undefined)[] = [];
  /** Whether the group will step in this event-loop iteration. Owned by GroupSteps. */
  isDue = false;
  /** The cached report, set while ticks have no work in this group. */
  private idleReport: ReturnType<Replica['report']> | undefined;
  readonly confirmation: ReadConfirmation | undefined;
  private readonly useReports: UseReports;
  private readonly passesJob: JobHandle;
  private readonly deps: GroupDeps;
  /** The group as of the last map. Read-only for other classes. */
  group: Group;
  /** The slots of each partition, or undefined for one that has none. */
  private slots: readonly (SlotRange | undefined)[] = [];
  /** The stores of the partitions, as `duplicateBytes` has found them since the last map. */
  private stores: readonly PartitionStore[] | undefined;
  /** Whether the group is the target of a migration. Read-only for other classes. */
  isImporting = false;
  private readonly factory: ServiceFactory;
  /** Set while the core is sending. Events that it emits meanwhile are handled in the same step. */
  private isFlushing = false;
  // The core's outputs, which the next step processes.
  private rolesChanged = false;
  private committed: readonly number[] = NO_ITEMS;
  private readonly needed: (readonly [position: number, number: number])[] = [];
  /** Set after disk progress, which may unblock requests that wait here. */
  private hasDiskProgress = false;
  /** The time since which the map has listed former members, or undefined while it lists none. */
  private departedSinceMs: number | undefined;

  constructor(group: Group, newReplica: (port: GroupPort) => Replica, deps: GroupDeps) {
    const { spec, scheduler, links, logger } = deps;
    this.id = group.id;
    this.group = group;
    this.deps = deps;
    this.factory = new ServiceFactory(this, deps);
    this.errors = new GroupErrors({
      ...deps,
      group: group.id,
      self: spec.self,
      replica: () => this.replica,
      nowMs: () => scheduler.nowMs(),
      onReported: () => this.onRolesChanged(),
    });
    const replica = (this.replica = newReplica(this));
    this.recovery = new Recovery(
      group,
      replica,
      { primary: (position) => this.services[position]?.primary },
      { ...deps, scheduler: guardedScheduler(scheduler, (task) => this.recover(task)) },
    );
    this.passesJob = scheduler.background.add({ name: 'resync-compare', step: () => this.stepPasses() });
    const asking = { self: spec.self, k: spec.k, scheduler, send: links.send.bind(links) };
    this.confirmation = deps.confirmsReads ? new ReadConfirmation(group, asking) : undefined;
    const isStuck = (): boolean => deps.isDiskStuck();
    this.handOver = new HandOver({
      group: group.id,
      replica,
      logger,
      services: () => this.primaryServices(),
      isStuck,
      reportUse: () => this.reportUse([...this.group.inSync, ...this.group.joining], true),
      isReportingUse: () => this.useReports.isSending,
    });
    this.useReports = new UseReports({
      group: group.id,
      send: asking.send,
      tableOf: (position) => {
        const primary = replica.primary(position);
        const isWanted = tracksReads(spec.memory.rules.policy);
        return isWanted && primary?.serving === true ? primary.store.partition.table : undefined;
      },
    });
  }

  /** Reports on each partition to those of the members that hold it. */
  private reportUse(members: readonly GroupMember[], withCounts: boolean): void {
    for (let position = 0; position < this.deps.spec.k; position++)
      this.useReports.begin(position, this.otherHoldersOf(position, members), withCounts);
  }

  /** Call it at each tick. See `UseReports.sendChangedAges`. */
  reportChangedAges(): void {
    for (let position = 0; position < this.deps.spec.k; position++)
      this.useReports.sendChangedAges(position, this.otherHoldersOf);
  }

  private readonly otherHoldersOf = (position: number, members = this.group.inSync): readonly NodeId[] => {
    const { k, self } = this.deps.spec;
    const others = members.map(({ nodeId }) => nodeId).filter((nodeId) => nodeId !== self.nodeId);
    return others.filter((nodeId) => {
      const held = shardPositionOf(this.group, nodeId);
      return held === position || held >= k;
    });
  };

  onMessage(from: GroupMember, message: DataMessage, nowMs: number): void {
    const { steps } = this.deps;
    if (isForRecovery(message)) {
      this.recover(this.onRecoveryMessage.bind(this, from, message));
      if (message.type === 'range-request' || message.type === 'range-reply') return;
    } else this.replica.onMessage(from, message, nowMs);
    if (message.type === 'transfer-taken') this.recovery.onTransferred(message.position, message.number);
    if (message.type === 'discard-reply' || message.type === 'eviction-notice')
      this.services[message.position]?.maintenance.wake(this);
    // A replica has replied synchronously, if at all.
    const isFinished = message.type === 'append' || message.type === 'commit-notice';
    if (!isFinished || steps.deps.reclaim.isInProgress) steps.later(this);
  }

  private onRecoveryMessage(from: GroupMember, message: RecoveryMessage): void {
    if (message.type === 'range-request') this.recovery.ranges.onRequest(from, message);
    else if (message.type === 'range-reply') this.recovery.ranges.onReply(from, message);
    else if (message.type === 'shard-request') this.serveShards(from, message);
    else if (message.type === 'shard-suspect') this.deps.suspect(message.group, message.stripe);
    else if (this.confirmation?.onReply(from, message) !== true) this.recovery.onReply(from, message);
  }

  /** The boundary of the recovery actor. It verifies all that it restores, and its reads have timeouts (I162). */
  private recover(work: () => void): void {
    try {
      work();
    } catch (error) {
      if (!this.errors.isReported(error)) this.errors.record(error);
    }
  }

  /** Handles a message that cannot be encoded, or that its receiver cannot read. */
  onUnsendable(to: GroupMember, message: Unsendable, error: unknown): void {
    if (!this.replica.onUnsendable(to, message, error)) this.errors.record(error, message.position);
    this.deps.steps.later(this);
  }

  /**
   * Lets the core send its messages, and handles its output since the last step. Returns whether services were created
   * or removed.
   */
  step(nowMs: number): boolean {
    this.idleReport = undefined;
    this.isFlushing = true;
    try {
      this.replica.flush(nowMs);
    } finally {
      this.isFlushing = false;
    }
    if (!this.replica.passes.isEmpty) this.passesJob.wake();
    if (this.useReports.isSending) this.useReports.step(nowMs);
    const { rolesChanged, committed, needed } = this;
    this.rolesChanged = false;
    this.committed = NO_ITEMS;
    if (needed.length > 0) for (const segment of needed.splice(0)) this.recovery.onNeeded(...segment);
    if (rolesChanged) this.applyRoles();
    if (rolesChanged && this.errors.step()) this.deps.steps.later(this);
    for (const position of committed) this.services[position]?.onProgress();
    if (this.hasDiskProgress) {
      this.hasDiskProgress = false;
      for (const service of this.primaryServices()) if (service.isWaiting) service.onProgress();
    }
    return rolesChanged;
  }

  private stepPasses(): JobState {
    const { replica, deps } = this;
    if (deps.steps.stopped) return 'done';
    replica.stepPasses();
    if (!replica.passes.isEmpty) return 'busy';
    deps.steps.later(this);
    return 'idle';
  }

  // ------------------------------------------------------------------ GroupPort

  send(to: NodeId, message: DataMessage): void {
    const { metrics, links } = this.deps;
    if (message.type === 'transfer-segment') {
      metrics.counter('transferBytes', { as: 'bytes' }).add(message.image.bytes.length);
    } else if (message.type === 'transfer-facts') {
      metrics.counter('transferBytes', { as: 'kept' }).add(message.length);
    } else if (message.type === 'transfer-begin') {
      for (const released of this.replica.releasedSegments(message.position)) links.send(to, released);
    }
    links.send(to, message);
  }

  onCommitted(position: number): void {
    if (!this.committed.includes(position)) this.committed = appended(this.committed, position);
    if (!this.isFlushing) this.deps.steps.later(this);
  }

  onSegmentNeeded(position: number, number: number): void {
    this.needed.push([position, number]);
    if (!this.isFlushing) this.deps.steps.later(this);
  }

  onReplayed(sentBytes: number, keptBytes: number): void {
    this.deps.logger.info(
      { group: this.id, sentBytes, keptBytes },
      'a learner has replayed the backlog of a partition',
    );
    this.deps.metrics.counter('transferBytes', { as: 'bytes' }).add(sentBytes);
    this.deps.metrics.counter('transferBytes', { as: 'kept' }).add(keptBytes);
  }

  onRolesChanged(): void {
    this.rolesChanged = true;
    if (!this.isFlushing) this.deps.steps.later(this);
  }

  onInternalError(report: ErrorReport): void {
    this.errors.onReport(report);
  }

  onMisdirected(): void {
    this.deps.metrics.counter('misdirected', {}).add();
  }

  onCommittedMissing(): void {
    this.deps.onStaleDisk(this.id);
  }

  // ------------------------------------------------------------------ rare events

  get isIdle(): boolean {
    return this.idleReport !== undefined && !this.isDue;
  }

  /** Marks the group as idle if it has nothing to do. Call it after a step. */
  maybeMarkIdle(nowMs: number): void {
    if (!this.handOver.isRequested && !this.useReports.isSending && this.replica.isIdle)
      this.idleReport = this.replica.report(nowMs);
  }

  /** Yields the services of the partitions of which this node is primary. */
  *primaryServices(): IterableIterator<PartitionService> {
    for (const service of this.services) if (service !== undefined) yield service;
  }

  get load(): MeteredPosition {
    const { id: group, replica } = this;
    let bytes = replica.parity?.totalBytes ?? 0;
    let [indexBytes, requests] = [0, 0];
    for (let position = 0; position < this.deps.spec.k; position++) {
      const store = replica.state(position)?.store;
      if (replica.parity === undefined) bytes += store?.table.chargedBytes ?? 0;
      if (store !== undefined) indexBytes += store.index.heldBytes + store.table.overheadBytes;
      requests += this.services[position]?.requests ?? 0;
    }
    const diskBytes = replica.parity && bytes - replica.parity.countedBytes;
    return { group, bytes, ...(diskBytes && { diskBytes }), indexBytes, requests };
  }

  /** Call it before `onMap`, and before the first step. A partition whose slots change gets a new service (I71 e). */
  onSlots(map: ClusterMap, group: Group): void {
    const before = this.slots;
    this.stores = undefined;
    this.slots = group.acting.map((_, position) => ownedSlots(map, group, position));
    this.isImporting = group.id === map.reshape?.migration?.target;
    for (const [position, slots] of this.slots.entries()) {
      const service = this.services[position];
      if (service === undefined || slots?.first === before[position]?.first) continue;
      this.services[position] = undefined;
      this.rolesChanged = true;
      service.end();
    }
  }

  /** About how much of this node's memory the group takes for slots that it does not own. */
  duplicateBytes(map: ClusterMap): number {
    const { group, replica } = this;
    if (!this.isImporting && group.movedBelow === undefined) return 0;
    const position = replica.parity === undefined ? shardPositionOf(group, this.deps.spec.self.nodeId) : undefined;
    const { first, last } = shareOfSlots(map, group, position);
    const movedShare = Math.min(1, Math.max(0, ((group.movedBelow ?? Infinity) - first) / (last + 1 - first)));
    // It is called for every write to a full node, and `state` would invalidate the replica's cached sums.
    this.stores ??= group.acting.flatMap((_, each) => replica.state(each)?.store ?? []);
    const { unitBytes, defaultGrantBytes } = this.deps.spec.memory;
    let bytes = positionReserveBytes(this.stores.length, unitBytes);
    // That estimate has one unit for each grant, which is its minimum.
    if (replica.parity !== undefined)
      bytes += replica.parity.countedBytes + this.stores.length * (defaultGrantBytes - unitBytes);
    for (const { table, index } of this.stores)
      bytes += index.heldBytes + (position === undefined ? 0 : table.chargedBytes);
    return movedShare * bytes;
  }

  onMap(group: Group): void {
    const promoted = group.inSync.filter((member) => !this.group.inSync.some((known) => sameMember(known, member)));
    this.group = group;
    this.recovery.onMap(group);
    this.replica.onMap(group);
    this.confirmation?.onMap(group);
    this.trackDeparted(group);
    // A resync has carried the counts, but not the ages.
    if (promoted.length > 0) this.reportUse(promoted, false);
  }

  /** Whether the group refuses writes (I61 b, I64). */
  get lacksReplicas(): boolean {
    return lacksReplicas(this.group, this.deps.spec.k, this.deps.minReplicas());
  }

  /** Whether one more crash would make the group depend on the retained copy of a holder that may still return (I60). */
  get protectsRetained(): boolean {
    const { inSync, holders } = this.group;
    return inSync.length <= this.deps.spec.k && inSync.length < holders.length && !this.awaitsRoom;
  }

  /** Whether this group or another one can heal only once dead bytes are freed (I131). */
  get needsRoom(): boolean {
    return this.deps.roomRequests.isAny;
  }

  private get awaitsRoom(): boolean {
    return this.deps.roomRequests.includes(this.group);
  }

  /** Whether even a memory shortage must not outdate retained copies (I64 c). A resync or a staged batch may need memory. */
  get defersReclaim(): boolean {
    if (this.isImporting) return true;
    if (!this.lacksReplicas || this.replica.transfers().length > 0) return false;
    return [...this.primaryServices()].every(({ primary }) => primary.notes.batchBytes === 0);
  }

  /** Whether expiry and cleaning wait, because their entries would outdate the copy of a node that has left (I35 b, I64 c). */
  get defersMaintenance(): boolean {
    if (this.isImporting) return true;
    if (this.awaitsRoom) return false;
    if (this.lacksReplicas) return true;
    if (this.departedSinceMs === undefined) return false;
    const { scheduler, spec } = this.deps;
    return !spec.memory.isShort && scheduler.nowMs() - this.departedSinceMs < DEFERRED_MAINTENANCE_MS;
  }

  private trackDeparted(group: Group): void {
    if (departedMembers(group).length === 0) this.departedSinceMs = undefined;
    else this.departedSinceMs ??= this.deps.scheduler.nowMs();
  }

  letGo(epoch: number): void {
    this.replica.letGo(epoch);
    if (epoch === this.replica.epoch) for (const holds of this.factory.holds.values()) holds.recallAll();
  }

  /**
   * Returns the group's part of the heartbeat. A release is reported only once no near cache can serve the group's
   * keys, because the next primary then waits for no lease (I30 e).
   */
  report(nowMs: number): ReturnType<Replica['report']> {
    if (this.idleReport !== undefined && !this.isDue) return this.idleReport;
    const report = this.replica.report(nowMs);
    const isHeld = report.letGo.length > 0 && [...this.factory.holds.values()].some(({ isEmpty }) => !isEmpty);
    return isHeld ? { ...report, letGo: [] } : report;
  }

  maintenance(): void {
    this.recover(() => this.recovery.maintenance());
    for (const [position, holds] of this.factory.holds) {
      const primary = this.services[position]?.primary;
      if (holds.isEmpty || primary?.serving !== true) continue;
      const { store } = primary;
      holds.maintenance(tracksReads(store.limiter.policy) ? (tag) => store.touchTag(tag) : undefined);
    }
  }

  /** Called when the journal has flushed more of the group, or an image of it has been taken. */
  onDiskProgress(): void {
    this.replica.onFlushed();
    this.hasDiskProgress = true;
  }

  /** Counts the raw segments that are also folded as cached, and drops those whose memory is needed. */
  trimCache(): void {
    this.services.forEach((service, position) => {
      if (service !== undefined) this.recovery.adoptFolded(position);
    });
    this.recovery.trimCache();
  }

  close(): void {
    this.confirmation?.stop();
    this.recovery.stop();
    this.passesJob.end();
    this.replica.close();
  }

  private applyRoles(): void {
    for (let position = 0; position < this.deps.spec.k; position++) {
      const primary = this.replica.primary(position);
      const before = this.services[position];
      if (before?.primary === primary && primary?.isInterrupted !== true) before?.onProgress();
      else {
        this.services[position] = undefined;
        before?.end();
        if (primary !== undefined) this.services[position] = this.newService(position, primary);
      }
    }
  }

  private newService(position: number, primary: PrimaryPartition): PartitionService {
    const { logger } = this.deps;
    logger.info({ group: this.id, position }, 'became primary of a partition');
    const store = this.replica.state(position)?.store;
    if (store !== undefined) store.onDamaged = (stripe) => this.onDamaged(position, stripe);
    // As a learner, this node may have dropped a corrupt segment.
    if (!primary.isActing && store?.table.droppedCount !== 0) this.deps.repairMissing();
    return this.factory.create(position, primary, this.slots[position]);
  }

  /**
   * Called when a local segment differs from what was sealed and has been dropped. It is rebuilt on demand, or else by
   * the scrubber.
   */
  private onDamaged(position: number, stripe: number): void {
    const { logger, scheduler } = this.deps;
    logger.warn({ group: this.id, position, stripe }, 'a segment is corrupt');
    scheduler.nextIteration(() => this.deps.suspect(this.id, stripe));
  }

  /**
   * Replies without waiting for entries to be applied here, which a degraded read on another node never does. I210 c: a
   * reply without the parity shard would say that there is none.
   */
  private serveShards(from: GroupMember, request: ShardRequest): void {
    const { parity } = this.replica;
    if (parity === undefined) return this.sendShards(from, request);
    parity.whenWhole(request.stripe, (isWhole) => {
      if (isWhole) this.sendShards(from, request);
    });
  }

  private sendShards(from: GroupMember, { requestId, stripe }: ShardRequest): void {
    const { id: group, replica } = this;
    const { data, parity } = replica.shardsOf(stripe);
    this.deps.links.send(from.nodeId, {
      type: 'shard-reply',
      group,
      requestId,
      epoch: replica.epoch,
      data,
      parity,
    });
  }
}
