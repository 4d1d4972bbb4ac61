/**
 * The recovery actor, one per group of a node. It restores the shard store's segments and parity shards where they are
 * missing, owed or corrupt. Its parts (recovery/) fetch shards from the other members, perform degraded reads, rebuild
 * the segments of holders that stay down, sweep after a loss, and check stripes.
 *
 * Inputs: the records that requests wait for (`hold`), the segments that maintenance (`rebuild`) or learners
 * (`onNeeded`) wait for, replies from other nodes, and each new map.
 *
 * Outputs: shard requests and reports of suspect shards to other nodes, and segment bytes to its group's store. It
 * repairs that store in place, since a copy would double the memory.
 */
import type { DcacheError } from '../base/errors.js';
import type { NodeId } from '../base/ids.js';
import { type Logger, errorFields } from '../base/log.js';
import type { Metrics } from '../base/metrics.js';
import type { Scheduler } from '../base/scheduling/scheduler.js';
import { detach, rethrow } from '../base/scheduling/detach.js';
import { sameMember, type Group, type GroupMember } from '../core/cluster/map/cluster-map.js';
import type { DataMessage, ShardReply } from '../core/replication/messages.js';
import type { ReplicaSpec, PrimaryPartition, Replica } from '../core/replication/replica.js';
import type { Segment } from '../core/store/segments/segment.js';
import { BackgroundRebuild, type RebuildProgress } from './recovery/background-rebuild.js';
import { DegradedReads, REBUILT_BYTES } from './recovery/degraded-reads.js';
import { KeyRecounts } from './recovery/key-recounts.js';
import { LossSweep } from './recovery/loss-sweep.js';
import type { Rebuilder, RecordHold } from './recovery/ports.js';
import { RangeReads } from './recovery/range-reads.js';
import type { RebuildScheduler, RebuildPriority } from './recovery/rebuild-scheduler.js';
import { RecordCache } from './recovery/record-cache.js';
import { RecordReads } from './recovery/record-reads.js';
import type { ScrubbedGroup } from './recovery/scrubber.js';
import { type RebuildPool, SegmentSolver } from './recovery/segment-solver.js';
import type { ShardBuffers } from './recovery/shard-buffers.js';
import { ShardFetcher } from './recovery/shard-fetcher.js';
import { StripeCheck } from './recovery/stripe-check.js';

export interface RecoveryDeps {
  readonly spec: ReplicaSpec;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  readonly metrics: Metrics;
  readonly links: { send(to: NodeId, message: DataMessage): void };
  readonly unavailableGroups: { withoutShards(group: number): DcacheError | undefined };
  readonly pool: RebuildPool;
  readonly buffers: ShardBuffers;
  readonly turns: RebuildScheduler;
  /** After a holder has been down this long, its segments are rebuilt proactively. 0 means never. */
  readonly rebuildDelayMs: number;
  restartGraceMs(nodeId: NodeId | undefined): number;
  /** Scrubs this stripe soon. */
  suspect(group: number, stripe: number): void;
  /** Lets the streams of that group cut segments now. */
  onRebuiltForLearner(group: number): void;
  /** Steps that group once, in the next event-loop iteration. */
  pumpLater(group: number): void;
}

export interface LocalPrimaries {
  /** Returns the partition, or undefined if this node is not its primary. */
  primary(position: number): PrimaryPartition | undefined;
}

export class Recovery implements Rebuilder {
  readonly scrubbed: ScrubbedGroup;
  readonly ranges: RangeReads;
  private readonly replica: Replica;
  private readonly records: RecordReads;
  private readonly recordCache: RecordCache;
  private readonly deps: RecoveryDeps;
  private readonly fetcher: ShardFetcher;
  private readonly reads: DegradedReads;
  private readonly background: BackgroundRebuild;
  private readonly sweep: LossSweep;
  private readonly recounts: KeyRecounts;
  private group: Group;
  /** The segments that are being rebuilt for learners, keyed by position/number. */
  private readonly needed = new Set<string>();

  /** @param primaries A live view of this group's partitions of which this node is primary. */
  constructor(group: Group, replica: Replica, primaries: LocalPrimaries, deps: RecoveryDeps) {
    const { spec, scheduler, logger, metrics, unavailableGroups, buffers, turns, rebuildDelayMs: delayMs } = deps;
    const { k, codec, memory } = spec;
    const self = spec.self.nodeId;
    const { id } = group;
    this.deps = deps;
    this.group = group;
    const fetcher = new ShardFetcher({
      group: id,
      memory,
      scheduler,
      send: (to, message) => deps.links.send(to, message),
    });
    const solver = this.newSolver();
    const reads = new DegradedReads({
      self,
      group: id,
      replica,
      fetcher,
      solver,
      scheduler,
      k,
      memory,
      buffers,
      turns,
      onRebuildFailed: (position: number, segment: Segment) => this.sweep.onRebuildFailed(position, segment),
      onRebuilt: () => metrics.counter('rebuilds', { result: 'done' }).add(),
      fatalError: (): DcacheError | undefined => unavailableGroups.withoutShards(id),
      // While a holder is down or resyncing, its segments will be needed again and may use all free memory.
      cacheBytes: () => (this.background.isInProgress || this.actsForLearner(primaries) ? Infinity : REBUILT_BYTES),
    });
    const check = new StripeCheck({
      self,
      group: id,
      k,
      replica,
      codec,
      fetcher,
      solver,
      rebuilder: reads,
      buffers,
      turns,
      logger,
    });
    const rangeBytes = metrics.counter('degradedBytes', { from: 'range' });
    const ranges = (this.ranges = new RangeReads({
      self: spec.self,
      group: id,
      code: codec.code,
      replica,
      scheduler,
      send: (to, message) => deps.links.send(to, message),
      onReceived: (bytes) => rangeBytes.add(bytes),
    }));
    const cache = (this.recordCache = new RecordCache(memory));
    this.records = new RecordReads({ replica, ranges, segments: reads, cache, memory, scheduler, metrics, logger });
    this.replica = replica;
    this.fetcher = fetcher;
    this.reads = reads;
    this.scrubbed = {
      group: id,
      incompleteStripes: () => replica.parity?.incompleteStripes() ?? [],
      *missingStripes() {
        return spec.m === 0 ? [] : yield* check.missingStripes();
      },
      stripes: () => check.stripes(),
      check: (stripe) => check.check(stripe),
      foldMissing: (stripe) => check.foldMissing(stripe),
    };
    const graceMs = (position: number): number => deps.restartGraceMs(this.group.holders[position]);
    this.background = new BackgroundRebuild({ group: id, k, delayMs, graceMs, replica, reads, scheduler, logger });
    this.sweep = new LossSweep({
      k,
      replica,
      reads,
      logger,
      scheduler,
      primary: (position) => primaries.primary(position),
      onLost: (segments) => {
        metrics.counter('lostSegments', {}).add(segments);
        deps.pumpLater(id);
      },
    });
    this.recounts = new KeyRecounts({
      scheduler,
      primary: (position) => primaries.primary(position),
      onCorrected: () => deps.pumpLater(id),
    });
    this.onMap(group);
  }

  /** Whether data of which this node is primary cannot be decoded, although no member is missing. */
  get isDamaged(): boolean {
    return this.sweep.isDamaged;
  }

  rebuild(position: number, numbers: readonly number[], priority?: RebuildPriority): Promise<void> {
    return this.reads.rebuild(position, numbers, priority);
  }

  /** See `BackgroundRebuild.expedite`. */
  rebuildAll(position: number): RebuildProgress {
    return this.background.expedite(position);
  }

  hold(position: number): RecordHold {
    return this.records.hold(position);
  }

  /**
   * Rebuilds a segment that a learner needs and whose bytes are not local. The store repeats the call as long as they
   * are missing.
   */
  onNeeded(position: number, number: number): void {
    const name = `${position}/${number}`;
    if (this.needed.has(name)) return;
    this.needed.add(name);
    const segment = this.replica.state(position)?.store.table.maybe(number);
    if (segment !== undefined) this.reads.cache.awaited.add(segment);
    detach(
      this.rebuild(position, [number], 'background')
        .then(
          // Waiters resume now, because under memory pressure the segment may be dropped in the next iteration.
          () => this.deps.onRebuiltForLearner(this.group.id),
          (error: unknown) => this.deps.logger.warn({ position, number, ...errorFields(error) }, 'a rebuild failed'),
        )
        .finally(() => this.needed.delete(name)),
      rethrow,
    );
  }

  /** Called when a learner has installed a segment. */
  onTransferred(position: number, number: number): void {
    const segment = this.replica.state(position)?.store.table.maybe(number);
    if (segment !== undefined) this.reads.cache.awaited.delete(segment);
  }

  /** Drops cached segments as far as the node needs their memory. */
  trimCache(): void {
    this.reads.cache.makeSpace();
  }

  onReply(from: GroupMember, reply: ShardReply): void {
    const bytes = reply.data.reduce((sum, shard) => sum + shard.bytes.length, reply.parity?.bytes.length ?? 0);
    this.deps.metrics.counter('degradedBytes', { from: 'segment' }).add(bytes);
    this.fetcher.onReply(from, reply);
  }

  /** Makes the segments that this node, as primary, has folded but still holds raw evictable like rebuilt ones. */
  adoptFolded(position: number): void {
    this.reads.adoptFolded(position);
  }

  onMap(group: Group): void {
    this.group = group;
    this.fetcher.onMembers(othersInSync(group, this.deps.spec.self), group.joining);
    this.ranges.onMap(group);
    if (group.joining.length === 0) this.reads.cache.awaited.clear();
    this.sweep.onGroup(group);
  }

  maintenance(): void {
    this.recordCache.onTime(this.deps.scheduler.nowMs());
    this.reads.cache.pruneReleased();
    this.background.tick();
    this.sweep.maybeRun();
    this.recounts.tick(this.group);
  }

  stop(): void {
    this.fetcher.stop();
    this.ranges.stop();
    this.background.stop();
    this.sweep.stop();
    this.recounts.stop();
    this.recordCache.clear();
    this.reads.cache.clear();
  }

  /**
   * Returns whether this node is acting primary for a holder that is a learner in this group. Requests then need the
   * same segments that are rebuilt for the learner.
   */
  private actsForLearner(primaries: LocalPrimaries): boolean {
    const { joining, holders } = this.group;
    return joining.some(({ nodeId }) => primaries.primary(holders.indexOf(nodeId)) !== undefined);
  }

  private newSolver(): SegmentSolver {
    const { spec, pool, links, logger, metrics } = this.deps;
    const group = this.group.id;
    return new SegmentSolver({
      group,
      k: spec.k,
      code: spec.codec,
      pool,
      logger,
      onMismatch: (stripe, donors) => {
        metrics.counter('rebuilds', { result: 'wrong' }).add();
        for (const donor of donors) {
          if (donor === spec.self.nodeId) this.deps.suspect(group, stripe);
          else links.send(donor, { type: 'shard-suspect', group, stripe });
        }
      },
    });
  }
}

/** Returns the other in-sync members in order of shard position, data holders first. */
function othersInSync(group: Group, self: GroupMember): readonly GroupMember[] {
  const others = group.inSync.filter((member) => !sameMember(member, self));
  return others.sort((a, b) => group.holders.indexOf(a.nodeId) - group.holders.indexOf(b.nodeId));
}
