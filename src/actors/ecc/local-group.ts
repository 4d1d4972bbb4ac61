/**
 * One group that this node has a part in: its replica, a service for every partition that it leads, and its recovery. Feeds the
 * pure core and carries out what comes out of it. Owned by LocalGroups.
 */
import { assert, assertNever } from '../../base/assert.js';
import type { Logger } from '../../base/log.js';
import type { Group, GroupMember } from '../../cluster/cluster-map.js';
import { COLLECTIONS_CLUSTER_VERSION, FLUSH_CLUSTER_VERSION } from '../../cluster/cluster-version.js';
import type { DataMessage, Effect, ShardRequest } from '../../replication/messages.js';
import { Recovery } from '../recovery.js';
import { PacedClock } from '../runtime/scheduler.js';
import { NearHolds } from './near-holds.js';
import { Decisions, type LedPartition, type Replica } from './replica.js';
import type { GroupParts } from './group-parts.js';
import type { MeteredPlace } from './load-meter.js';
import { PartitionService } from './partition-service.js';
import { ReadConfirmation } from './read-confirmation.js';

export interface StepResult {
  readonly rolesChanged: boolean;
  /** It has been let go of as planned. */
  readonly handedOver: boolean;
}

export class LocalGroup {
  readonly id: number;
  readonly replica: Replica;
  readonly recovery: Recovery;
  /** Something has happened in it in this turn: it is to `step`. LocalGroups' own. */
  isDue = false;
  private readonly confirmation: ReadConfirmation | undefined;
  private readonly parts: GroupParts;
  /** By position. */
  private readonly services: (PartitionService | undefined)[] = [];
  /** By position, of what has ever been led here. */
  private readonly holds = new Map<number, NearHolds>();
  private readonly handOver: HandOver;
  /** What waits here may have waited for the disk. */
  private hasDiskNews = false;

  constructor(group: Group, replica: Replica, parts: GroupParts) {
    const { logger } = parts;
    this.id = group.id;
    this.replica = replica;
    this.parts = parts;
    this.recovery = new Recovery(group, replica, { primary: (position) => this.services[position]?.primary }, parts);
    const { spec, scheduler, links } = parts;
    const asking = { self: spec.self, k: spec.k, scheduler, send: links.send.bind(links) };
    this.confirmation = parts.confirmsReads ? new ReadConfirmation(group, asking) : undefined;
    const isStuck = (): boolean => parts.diskTrouble() !== undefined;
    this.handOver = new HandOver({ group: group.id, replica, logger, services: () => this.led(), isStuck });
  }

  service(position: number): PartitionService | undefined {
    return this.services[position];
  }

  /** Of the partitions that this node leads. */
  *led(): IterableIterator<PartitionService> {
    for (const service of this.services) if (service !== undefined) yield service;
  }

  get load(): MeteredPlace {
    const { id: group, replica } = this;
    let bytes = replica.parity?.heldBytes ?? 0;
    let requests = 0;
    for (let position = 0; position < this.parts.spec.k; position++) {
      if (replica.parity === undefined) bytes += replica.state(position)?.store.table.chargedBytes ?? 0;
      requests += this.services[position]?.requests ?? 0;
    }
    return { group, bytes, requests };
  }

  onMap(group: Group): void {
    this.recovery.onMap(group);
    this.replica.onMap(group);
    this.confirmation?.onMap(group);
  }

  letGo(epoch: number): void {
    this.replica.letGo(epoch);
    if (epoch === this.replica.epoch) for (const holds of this.holds.values()) holds.recallAll();
  }

  /** That it has let go is said when no near cache answers for it any more: the next primary waits for no lease then (I30 e). */
  report(nowMs: number): ReturnType<Replica['report']> {
    const report = this.replica.report(nowMs);
    const isHeld = report.letGo.length > 0 && [...this.holds.values()].some(({ isEmpty }) => !isEmpty);
    return isHeld ? { ...report, letGo: [] } : report;
  }

  upkeep(): void {
    this.recovery.upkeep();
    for (const [position, holds] of this.holds) {
      const primary = this.services[position]?.primary;
      if (holds.isEmpty || primary?.serving !== true) continue;
      const { store } = primary;
      holds.upkeep(store.cap.isLimited && store.cap.policy === 'lru' ? (tag) => store.touchTag(tag) : undefined);
    }
  }

  /** The journal has more of the group, or an image of it has been cut. */
  onDiskProgress(): void {
    this.replica.onFlushed();
    this.hasDiskNews = true;
  }

  beginHandOver(epoch: number): void {
    this.handOver.begin(epoch, this.parts.scheduler.nowMs());
  }

  onMessage(from: GroupMember, message: DataMessage, nowMs: number): void {
    if (message.type === 'shard-request') this.serveShards(from, message);
    else if (message.type === 'shard-reply') {
      if (this.confirmation?.onReply(from, message) !== true) this.recovery.onReply(from, message);
    } else if (message.type === 'shard-suspect') this.parts.suspect(message.group, message.stripe);
    else this.replica.onMessage(from, message, nowMs);
  }

  /** Lets the core say what is to be done, and does it. What that leads to here is for the next turn. */
  step(nowMs: number): StepResult {
    let rolesChanged = false;
    this.replica.flush(nowMs);
    const committed: number[] = [];
    for (const effect of this.replica.takeEffects()) {
      if (effect.type === 'roles-changed') rolesChanged = true;
      else if (effect.type !== 'committed') this.carryOut(effect);
      else if (!committed.includes(effect.position)) committed.push(effect.position);
    }
    if (rolesChanged) this.takeRoles();
    for (const position of committed) this.services[position]?.onProgress();
    if (this.hasDiskNews) {
      this.hasDiskNews = false;
      for (const service of this.led()) if (service.isWaiting) service.onProgress();
    }
    return { rolesChanged, handedOver: this.handOver.step(nowMs) };
  }

  /** Counts segments that parity shards have as well among those that may give way. */
  adoptFolded(): void {
    this.services.forEach((service, position) => {
      if (service !== undefined) this.recovery.adoptFolded(position);
    });
  }

  /** Of which this node, at a data position, should have the bytes and has not. */
  *missingStripes(): IterableIterator<number> {
    if (this.replica.parity !== undefined || this.parts.spec.m === 0) return;
    for (let position = 0; position < this.parts.spec.k; position++) {
      const segments = this.replica.state(position)?.store.table.all() ?? [];
      for (const { number, state, isRaw } of segments) if (state === 'sealed' && !isRaw) yield number;
    }
  }

  close(): void {
    this.confirmation?.stop();
    this.recovery.stop();
    this.replica.close();
  }

  private carryOut(effect: Exclude<Effect, { type: 'roles-changed' | 'committed' }>): void {
    switch (effect.type) {
      case 'send':
        this.countTransfer(effect.message);
        return this.parts.links.send(effect.to, effect.message);
      case 'misdirected':
        return this.parts.metrics.counter('misdirected', {}).add();
      case 'lacks-committed':
        return this.parts.onOldDisk(this.id);
      case 'segment-needed':
        return this.recovery.onNeeded(effect.position, effect.number);
      default:
        assertNever(effect, 'effect');
    }
  }

  private countTransfer(message: DataMessage): void {
    const { metrics } = this.parts;
    if (message.type === 'transfer-segment') {
      metrics.counter('transferBytes', { as: 'bytes' }).add(message.image.bytes.length);
    } else if (message.type === 'transfer-facts') {
      metrics.counter('transferBytes', { as: 'kept' }).add(message.length);
    }
  }

  private takeRoles(): void {
    for (let position = 0; position < this.parts.spec.k; position++) {
      const primary = this.replica.primary(position);
      const before = this.services[position];
      if (before?.primary === primary) before?.onProgress();
      else {
        this.services[position] = undefined;
        before?.end();
        if (primary !== undefined) this.services[position] = this.newService(position, primary);
      }
    }
  }

  private newService(position: number, primary: LedPartition): PartitionService {
    const { id } = this;
    const { spec, lease: leases, scheduler, slices, logger, metrics, pieceSizes } = this.parts;
    const lease = new GroupLease(leases, id);
    const clock = new PacedClock(this.parts.wallMs, () => scheduler.nowMs());
    const wallMs = (): number => clock.timeMs(primary.store.clockMs);
    logger.info({ group: this.id, position }, 'leads a partition');
    const store = this.replica.state(position)?.store;
    if (store !== undefined) store.onDamaged = (stripe) => this.onDamaged(position, stripe);
    return new PartitionService({
      ...{ position, primary, lease, scheduler, slices, pieceSizes, logger, wallMs },
      endsKeysAtOnce: () => this.parts.clusterVersion() >= FLUSH_CLUSTER_VERSION,
      knowsCollections: () => this.parts.clusterVersion() >= COLLECTIONS_CLUSTER_VERSION,
      repacking: this.parts.newRepacking(),
      pack: (write) => this.parts.pack(write),
      packValue: (key, value) => this.parts.packValue(key, value),
      scripts: this.parts.scripts,
      watch: this.parts.watch,
      holds: this.holds.get(position) ?? this.newHolds(position),
      confirmation: this.confirmation,
      decisions: new Decisions(primary, this.replica.epoch),
      rebuilder: this.recovery,
      largestWriteBytes: () => spec.memory.largestWriteBytes,
      onMadeRoom: (movedBytes, evictions) => {
        metrics.counter('movedBytes', {}).add(movedBytes);
        metrics.counter('evictions', {}).add(evictions);
      },
      onRefused: () => metrics.counter('refusedWrites', {}).add(),
      shortage: () => this.parts.shortage() ?? this.parts.troubles.withoutMember({ group: this.id, position }),
      diskTrouble: () => this.parts.diskTrouble(),
      onChanged: () => this.parts.pumpLater(this.id),
      giveBack: (pending) => this.parts.giveBack(pending),
    });
  }

  private newHolds(position: number): NearHolds {
    const { id, services } = this;
    const { spec, nearRules: rules, scheduler, lease } = this.parts;
    const holds = new NearHolds({
      ...{ partition: id * spec.k + position, rules, scheduler },
      tagOf: (key) => {
        const service = services[position];
        assert(service !== undefined, 'keys are decided where they are led');
        return service.primary.store.partition.keyTag(key);
      },
      sureForMs: () => (services[position]?.mayPromise === true ? lease.leftMsFor(id) : 0),
      onRecalled: () => services[position]?.onProgress(),
    });
    this.holds.set(position, holds);
    return holds;
  }

  /** A segment here was not what was sealed, and has been dropped. Whoever needs it has it rebuilt, and the scrub if nobody does. */
  private onDamaged(position: number, stripe: number): void {
    const { logger, scheduler } = this.parts;
    logger.warn({ group: this.id, position, stripe }, 'a segment is damaged');
    scheduler.nextTurn(() => this.parts.suspect(this.id, stripe));
  }

  /** At once: a degraded read elsewhere never waits for what is applied here. */
  private serveShards(from: GroupMember, { requestId, stripe }: ShardRequest): void {
    const { id: group, replica } = this;
    this.parts.links.send(from.nodeId, {
      type: 'shard-reply',
      group,
      requestId,
      epoch: replica.epoch,
      ...replica.shardsOf(stripe),
    });
  }
}

/** Several round trips between nodes that are busy. */
const PATIENCE_MS = 500;

interface HandOverParts {
  readonly group: number;
  readonly replica: Pick<Replica, 'epoch' | 'letGo'>;
  readonly logger: Logger;
  /** Of the partitions that are led here. */
  services(): Iterable<Pick<PartitionService, 'drain' | 'resume' | 'isDrained'>>;
  /** What is under way will not be committed here. */
  isStuck?(): boolean;
}

/**
 * A planned hand-over of what this node leads in one group (cluster/planned-hand-over.ts): drains the partitions, then lets go of
 * them. Reads are answered until then; what would change something waits in its service and, once another node leads, goes there.
 *
 * When draining takes too long, because a backup hangs say, the partitions are served again until the leader asks anew, which it
 * does with its next reply: a plan is no reason to stop.
 */
export class HandOver {
  private readonly parts: HandOverParts;
  /** Epoch in which the group is being handed over; 0: it is not. */
  private epoch = 0;
  private sinceMs = 0;
  private hasLetGo = false;

  constructor(parts: HandOverParts) {
    this.parts = parts;
  }

  begin(epoch: number, nowMs: number): void {
    const isOfAnotherEpoch = epoch !== this.parts.replica.epoch;
    if (isOfAnotherEpoch) return;
    const hasBegun = epoch === this.epoch;
    if (hasBegun) return;
    this.epoch = epoch;
    this.sinceMs = nowMs;
    this.hasLetGo = false;
    for (const service of this.parts.services()) service.drain();
  }

  /** To be called when something is committed, when the map has changed, and every few milliseconds. @returns whether it has let go now. */
  step(nowMs: number): boolean {
    if (this.epoch === 0) return false;
    const { group, replica, logger } = this.parts;
    const { epoch } = this;
    const drainMs = Math.round(nowMs - this.sinceMs);
    const isOver = replica.epoch !== this.epoch;
    if (isOver) return this.end();
    if (this.hasLetGo) return false;
    if (this.parts.isStuck?.() === true || [...this.parts.services()].every(({ isDrained }) => isDrained)) {
      this.hasLetGo = true;
      replica.letGo(epoch);
      logger.info({ group, epoch, drainMs }, 'let go of a group as planned');
      return true;
    }
    if (drainMs < PATIENCE_MS) return false;
    logger.warn(
      { group, epoch, drainMs },
      'a planned hand-over takes too long: the group is served until it is asked for again',
    );
    return this.end();
  }

  private end(): false {
    this.epoch = 0;
    for (const service of this.parts.services()) service.resume();
    return false;
  }
}

/** A class, since every read looks at it: object literals with an accessor of their own are slow to look into. */
class GroupLease {
  private readonly leases: GroupParts['lease'];
  private readonly group: number;

  constructor(leases: GroupParts['lease'], group: number) {
    this.leases = leases;
    this.group = group;
  }

  get isHeld(): boolean {
    return this.leases.isHeldFor(this.group);
  }
}
