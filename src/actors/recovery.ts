/**
 * The recovery actor, one for each group of a node: gives the shard store its segments and parity shards back where they are missing, owed or
 * wrong. Its parts (recovery/) ask the other members for shards, read degraded, rebuild what stays away, sweep after a loss, and check stripes.
 *
 * Is told: segments that requests (`rebuild`) or learners (`onNeeded`) wait for, answers of other nodes, each new map.
 * Tells: other nodes what it asks for and whom it suspects; the store of its group the bytes of segments. It mends that store in place, since
 * a copy would double the memory.
 */
import type { DcacheError } from '../base/errors.js';
import { errorFields } from '../base/log.js';
import { sameMember, type Group, type GroupMember } from '../cluster/map/cluster-map.js';
import type { ShardReply } from '../replication/messages.js';
import type { Segment } from '../store/segments/segment.js';
import type { GroupDeps } from './ecc/group-deps.js';
import type { SegmentRebuilder } from './ecc/ports.js';
import type { LedPartition, Replica } from './ecc/replica.js';
import { BackgroundRebuild } from './recovery/background-rebuild.js';
import { DegradedReads, REBUILT_BYTES } from './recovery/degraded-reads.js';
import { LossSweep } from './recovery/loss-sweep.js';
import type { RebuildPriority } from './recovery/rebuild-scheduler.js';
import type { ScrubbedGroup } from './recovery/scrubber.js';
import { SegmentSolver } from './recovery/segment-solver.js';
import { StripeCheck } from './recovery/stripe-check.js';
import { ShardFetcher } from './recovery/shard-fetcher.js';

export interface LedHere {
  /** Undefined: this node does not lead it. */
  primary(position: number): LedPartition | undefined;
}

export class Recovery implements SegmentRebuilder {
  readonly scrubbed: ScrubbedGroup;
  private readonly deps: GroupDeps;
  private readonly questions: ShardFetcher;
  private readonly reads: DegradedReads;
  private readonly background: BackgroundRebuild;
  private readonly sweep: LossSweep;
  private group: Group;
  /** Segments that learners need and that are being rebuilt: position/number. */
  private readonly needed = new Set<string>();

  /** @param led the partitions of this group that are led here, at any time */
  constructor(group: Group, replica: Replica, led: LedHere, deps: GroupDeps) {
    const { spec, scheduler, logger, metrics, troubles, buffers, turns, rebuildDelayMs: delayMs } = deps;
    const { k, codec, memory } = spec;
    const self = spec.self.nodeId;
    const { id } = group;
    this.deps = deps;
    this.group = group;
    const questions = new ShardFetcher({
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
      questions,
      solver,
      scheduler,
      k,
      memory,
      buffers,
      turns,
      onGivenUp: (position: number, segment: Segment) => this.sweep.onGivenUp(position, segment),
      onRebuilt: () => metrics.counter('rebuilds', { result: 'done' }).add(),
      hopeless: (): DcacheError | undefined => troubles.withoutShards(id),
      // While a holder stays away, or refills, its segments may take what is free: they are wanted again.
      cacheBytes: () => (this.background.isInProgress || this.actsForLearner(led) ? Infinity : REBUILT_BYTES),
    });
    const check = new StripeCheck({
      self,
      group: id,
      k,
      replica,
      codec,
      questions,
      solver,
      rebuilder: reads,
      buffers,
      turns,
      logger,
    });
    this.questions = questions;
    this.reads = reads;
    this.scrubbed = {
      group: id,
      get isBusy(): boolean {
        return reads.isBusy;
      },
      owing: () => [...new Set(replica.parity?.owed().map(({ number }) => number))],
      stripes: () => check.stripes(),
      check: (stripe) => check.check(stripe),
      refold: (stripe) => check.refold(stripe),
    };
    this.background = new BackgroundRebuild({ group: id, k, delayMs, replica, reads, scheduler, logger });
    this.sweep = new LossSweep({
      k,
      replica,
      reads,
      logger,
      nowMs: () => scheduler.nowMs(),
      primary: (position) => led.primary(position),
      onLost: (segments) => {
        metrics.counter('lostSegments', {}).add(segments);
        deps.pumpLater(id);
      },
    });
    this.onMap(group);
  }

  /** Something that is led here cannot be decoded, though no member is gone. */
  get isDamaged(): boolean {
    return this.sweep.isDamaged;
  }

  rebuild(position: number, numbers: readonly number[], priority?: RebuildPriority): Promise<void> {
    return this.reads.rebuild(position, numbers, priority);
  }

  /** A learner needs a segment whose bytes are not here. The store tells it again as long as that is so. */
  onNeeded(position: number, number: number): void {
    const name = `${position}/${number}`;
    if (this.needed.has(name)) return;
    this.needed.add(name);
    this.rebuild(position, [number], 'patient')
      .then(
        // At once: where memory is short the segment may be dropped again in the next turn.
        () => this.deps.pump(),
        (error: unknown) => this.deps.logger.warn({ position, number, ...errorFields(error) }, 'a rebuild failed'),
      )
      .finally(() => this.needed.delete(name));
  }

  onReply(from: GroupMember, reply: ShardReply): void {
    this.questions.onReply(from, reply);
  }

  /** This node leads the partition: what it has folded and still has raw may give way like what was rebuilt. */
  adoptFolded(position: number): void {
    this.reads.adoptFolded(position);
  }

  onMap(group: Group): void {
    this.group = group;
    this.questions.onMembers(othersInSync(group, this.deps.spec.self), group.joining);
    this.sweep.onGroup(group);
  }

  upkeep(): void {
    this.background.tick();
    this.sweep.maybeRun();
  }

  stop(): void {
    this.questions.stop();
  }

  /** Whether a holder learns in this group whose partition is led here: what is rebuilt for it is what requests need as well. */
  private actsForLearner(led: LedHere): boolean {
    const { joining, holders } = this.group;
    return joining.some(({ nodeId }) => led.primary(holders.indexOf(nodeId)) !== undefined);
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
      onWrong: (stripe, givers) => {
        metrics.counter('rebuilds', { result: 'wrong' }).add();
        for (const giver of givers) {
          if (giver === spec.self.nodeId) this.deps.suspect(group, stripe);
          else links.send(giver, { type: 'shard-suspect', group, stripe });
        }
      },
    });
  }
}

/** In order of their places: data holders first. */
function othersInSync(group: Group, self: GroupMember): readonly GroupMember[] {
  const others = group.inSync.filter((member) => !sameMember(member, self));
  return others.sort((a, b) => group.holders.indexOf(a.nodeId) - group.holders.indexOf(b.nodeId));
}
