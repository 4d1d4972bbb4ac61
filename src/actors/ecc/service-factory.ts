/** Builds the service of a partition each time that this node becomes its primary, from the parts of its group. */
import { assert } from '../../base/assert.js';
import { LIMITS } from '../../base/limits.js';
import type { SlotRange } from '../../base/slots.js';
import type { Group } from '../../core/cluster/map/cluster-map.js';
import { rangeCode } from '../../core/cluster/map/slot-table.js';
import type { PrimaryPartition, Replica } from '../../core/replication/replica.js';
import { PartitionClock } from '../../core/store/log/log-clock.js';
import { NearHolds } from '../../service/near/near-holds.js';
import type { Recovery } from '../recovery.js';
import type { GroupDeps } from './group-deps.js';
import type { SteppingGroup } from './group-steps.js';
import { Decisions } from './partition/decisions.js';
import { PartitionService } from './partition/partition-service.js';
import type { ReadConfirmation } from './read-confirmation.js';
import { replicaRefusal } from './write-redundancy.js';
import { guardedScheduler } from '../../base/scheduling/scheduler.js';
import type { GroupErrors } from './group-errors.js';
import { partitionLabel } from './partition-refusals.js';
import { ErrorBoundary } from './partition/error-boundary.js';

interface ServedGroup extends SteppingGroup {
  readonly id: number;
  readonly group: Group;
  readonly replica: Replica;
  readonly recovery: Recovery;
  readonly errors: GroupErrors;
  readonly confirmation: ReadConfirmation | undefined;
  readonly services: readonly (PartitionService | undefined)[];
  readonly isImporting: boolean;
  readonly lacksReplicas: boolean;
}

/** No group has this many epochs. */
const EPOCH_RANGE = 2 ** 28;

export class ServiceFactory {
  /** The near-cache holds of every partition for which this node has ever been primary, by position. */
  readonly holds = new Map<number, NearHolds>();
  private readonly group: ServedGroup;
  private readonly deps: GroupDeps;

  constructor(group: ServedGroup, deps: GroupDeps) {
    this.group = group;
    this.deps = deps;
  }

  /** @param slots Undefined if the partition has none. */
  create(position: number, primary: PrimaryPartition, slots: SlotRange | undefined): PartitionService {
    const { group } = this;
    const { id } = group;
    const { spec, lease: leases, logger, metrics, pieceSizes, routes, gate, wallMs, containment } = this.deps;
    const boundary = new ErrorBoundary({
      primary,
      contain: (error, culprit) =>
        group.replica.primary(position) === primary || primary.isInterrupted
          ? group.errors.contain(position, error, culprit)
          : group.errors.record(error, position),
      record: (error) => group.errors.record(error, position),
    });
    const scheduler = guardedScheduler(this.deps.scheduler, boundary.guard);
    const label = partitionLabel({ group: id, position });
    // I164 b: a restart keeps the epoch, but its tokens must differ too.
    const tenure = group.replica.epoch + primary.restarts * EPOCH_RANGE;
    const lease = new GroupLease(leases, id);
    const clock = new PartitionClock(primary, {
      wallMs,
      pausedSinceMs: this.deps.pausedSinceMs,
      monotonicMs: () => scheduler.nowMs(),
    });
    return new PartitionService({
      position,
      isImporting: group.isImporting,
      primary,
      lease,
      scheduler,
      boundary,
      quarantines: () => containment.quarantines,
      isPaused: (job) => containment.isActive && containment.quarantines.ofJob(job, label) !== undefined,
      pieceSizes,
      logger,
      clock,
      recompression: this.deps.newRecompression(),
      compress: this.deps.compress,
      scripts: this.deps.scripts,
      watch: this.deps.watch,
      holds: this.holds.get(position) ?? this.newHolds(position),
      confirmation: group.confirmation,
      decisions: new Decisions(primary, tenure, () => clock.timeMs(), slots && rangeCode(slots), this.deps.features),
      transactions: {
        partition: slots === undefined ? -1 : rangeCode(slots),
        epoch: tenure,
        routes,
        gate,
        shared: this.deps.coordinatorState,
        memory: this.deps.workingMemory,
        capacityBytes: () => spec.memory.capacityBytes,
        slackBytes: () => spec.memory.slackBytes,
        metrics,
        wallMs,
      },
      rebuilder: group.recovery,
      largestWriteBytes: () => spec.memory.largestWriteBytes,
      onMemoryFreed: ({ movedBytes, pluggedBytes, evicted }) => {
        metrics.counter('movedBytes', {}).add(movedBytes);
        metrics.counter('pluggedBytes', {}).add(pluggedBytes);
        metrics.counter('evictions', {}).add(evicted);
      },
      sendEvictionNotices: (stripe) => {
        for (const [other, nodeId] of group.group.holders.slice(0, spec.k).entries())
          if (other !== position)
            this.deps.links.send(nodeId, { type: 'eviction-notice', group: id, position: other, stripe });
      },
      onRefused: () => metrics.counter('refusedWrites', {}).add(),
      isImpaired: () => this.deps.isImpaired() || group.lacksReplicas,
      replicaRefusal: () =>
        group.lacksReplicas ? replicaRefusal(group.group, spec.k, this.deps.minReplicas()) : undefined,
      shortage: () => this.deps.shortage() ?? this.deps.unavailableGroups.withoutMember({ group: id, position }),
      diskProblem: () => this.deps.diskProblem(),
      isDiskStuck: () => this.deps.isDiskStuck(),
      onChanged: () => this.deps.steps.later(group),
      release: (pending) => this.deps.release(pending),
    });
  }

  private newHolds(position: number): NearHolds {
    const { id, services } = this.group;
    const { nearRules: rules, scheduler, lease } = this.deps;
    const holds = new NearHolds({
      // Groups with different codes must not share a number, or clients would confuse their leases.
      partition: id * LIMITS.maxDataPositions + position,
      rules,
      scheduler,
      tagOf: (key) => {
        const service = services[position];
        assert(service !== undefined, 'only a primary decides requests for keys');
        return service.primary.store.partition.keyTag(key);
      },
      leaseRemainingMs: () => (services[position]?.mayIssueHolds === true ? lease.remainingMsFor(id) : 0),
      onRecalled: () => services[position]?.onProgress(),
    });
    this.holds.set(position, holds);
    return holds;
  }
}

/**
 * A group's lease. It is a class because every read checks it, and object literals with their own accessors are slow to
 * access.
 */
class GroupLease {
  private readonly leases: GroupDeps['lease'];
  private readonly group: number;

  constructor(leases: GroupDeps['lease'], group: number) {
    this.leases = leases;
    this.group = group;
  }

  get isHeld(): boolean {
    return this.leases.isHeldFor(this.group);
  }
}
