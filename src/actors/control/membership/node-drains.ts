/**
 * Takes a node that is up out of all its groups before it is taken out of the cluster for good, while this node leads. The planner treats
 * it as one that is about to stop (cluster/placement/planned-hand-over.ts): it leaves the groups in which it is a backup, hands over what it
 * leads, a group at a time, and serves until then; so clients get no failure and no unknown outcome of it.
 * Where others have room for its places, these move first (cluster/placement/move-plan.ts), and no group has a member less at any moment.
 *
 * A node that is not up has nothing to hand over. Who could not be done without is refused. Nothing of this is in the log: if another
 * node comes to lead, the caller is told, and the node joins its groups again unless somebody asks once more.
 */
import { DcacheError } from '../../../base/errors.js';
import type { NodeId } from '../../../base/ids.js';
import type { ClusterMap } from '../../../cluster/map/cluster-map.js';
import { planEmptying } from '../../../cluster/placement/move-plan.js';
import type { NodeObserver } from '../../../cluster/map/node-observer.js';
import { isLeaveRefused } from '../../../cluster/placement/planned-hand-over.js';
import type { Scheduler } from '../../runtime/scheduler.js';

/** Longer than a new leader's quiet time and a hand-over of each group. */
const PATIENCE_MS = 10_000;
/** For so long nothing need move before the node leaves its places as they are: somebody else is missing, or learns, for longer. */
const STANDSTILL_MS = 3_000;

interface Emptying {
  readonly places: number;
  /** Since when nothing has moved. */
  readonly sinceMs: number;
}

export interface NodeDrainsDeps {
  readonly monitor: NodeObserver;
  readonly scheduler: Scheduler;
  readonly map: () => ClusterMap;
  /** What is planned may have changed. */
  readonly onAsked: () => void;
}

interface Waiting {
  readonly nodeId: NodeId;
  /** Its places move to others first. */
  emptying: Emptying | undefined;
  untilMs: number;
  readonly resolve: () => void;
  readonly reject: (error: DcacheError) => void;
}

export class NodeDrains {
  private readonly deps: NodeDrainsDeps;
  /** Removals that have not settled, by node. */
  private readonly inProgress = new Map<NodeId, Promise<void>>();
  private waiting: readonly Waiting[] = [];

  constructor(deps: NodeDrainsDeps) {
    this.deps = deps;
  }

  /**
   * Calls `remove` when the node has no part in any group, or is not up. It is kept out until that has settled. Rejects with
   * NOT_ENOUGH_NODES when a group would be left with fewer than k, DEADLINE_EXCEEDED when the node is still in one after ten seconds,
   * NO_LEADER when this node leads no more; the node stays a member then. Who asks for a removal that is under way waits for that one.
   */
  drain(nodeId: NodeId, remove: () => Promise<void>): Promise<void> {
    const before = this.inProgress.get(nodeId);
    if (before !== undefined) return before;
    const removal = this.remove(nodeId, remove).finally(() => this.inProgress.delete(nodeId));
    this.inProgress.set(nodeId, removal);
    return removal;
  }

  /** The map has changed, or time has passed. */
  look(): void {
    const waiting = this.waiting;
    this.waiting = waiting.filter((one) => !this.settle(one));
  }

  stop(): void {
    for (const { nodeId, reject } of this.waiting) {
      reject(new DcacheError('NO_LEADER', `the leader changed while ${nodeId} was being drained; try again`));
    }
    this.waiting = [];
  }

  private async remove(nodeId: NodeId, remove: () => Promise<void>): Promise<void> {
    const { monitor } = this.deps;
    this.requireCapacity(nodeId);
    monitor.beginEmptying(nodeId);
    try {
      await this.untilOut(nodeId);
      await remove();
    } finally {
      monitor.endRemoval(nodeId);
    }
  }

  private requireCapacity(nodeId: NodeId): void {
    const { monitor, scheduler, map } = this.deps;
    const emptying = planEmptying(map(), monitor.observations(scheduler.nowMs()), nodeId);
    if (emptying === undefined || emptying.room >= emptying.places) return;
    const { places, room } = emptying;
    const why =
      `${nodeId} holds ${places} shard positions, and under their --max-memory the other nodes have capacity ` +
      `for ${room} more`;
    const ways =
      `add a node, raise the memory limits or delete keys first; or stop ${nodeId} before removing it, and the ` +
      'cluster tolerates one failure fewer';
    throw new DcacheError('STORE_FULL', `${why}: ${ways}`);
  }

  private untilOut(nodeId: NodeId): Promise<void> {
    return new Promise((resolve, reject) => {
      const emptying = { places: 0, sinceMs: this.deps.scheduler.nowMs() };
      this.waiting = [...this.waiting, { nodeId, emptying, untilMs: Infinity, resolve, reject }];
      this.look();
      this.deps.onAsked();
    });
  }

  /** Whether its places still move to others. When they do no more, it leaves those that it has. */
  private isEmptying(waiting: Waiting): boolean {
    const { monitor, scheduler, map } = this.deps;
    const { nodeId, emptying } = waiting;
    if (emptying === undefined) return false;
    const nowMs = scheduler.nowMs();
    const { groups } = map();
    const held = groups.filter(({ holders }) => holders.includes(nodeId));
    const isMoving = groups.some(({ joining }) => joining.some(({ takes }) => takes !== undefined));
    const hasMoved = isMoving || held.length !== emptying.places;
    if (hasMoved) waiting.emptying = { places: held.length, sinceMs: nowMs };
    // Also between others: its own places have their turn when that is done.
    if (isMoving && monitor.mayBeUp(nodeId, nowMs)) return true;
    const stands = !hasMoved && nowMs - emptying.sinceMs >= STANDSTILL_MS;
    if (!stands && planEmptying(map(), monitor.observations(nowMs), nodeId) !== undefined) return true;
    waiting.emptying = undefined;
    waiting.untilMs = nowMs + PATIENCE_MS;
    monitor.beginRemoval(nodeId);
    return false;
  }

  /** @returns whether it has come to an end. */
  private settle(waiting: Waiting): boolean {
    if (this.isEmptying(waiting)) return false;
    const { nodeId, untilMs, resolve, reject } = waiting;
    const { monitor, scheduler, map } = this.deps;
    const nowMs = scheduler.nowMs();
    const observed = monitor.observations(nowMs);
    const member = map()
      .groups.flatMap(({ inSync, joining }) => [...inSync, ...joining])
      .find((other) => other.nodeId === nodeId);
    if (member === undefined || !monitor.mayBeUp(nodeId, nowMs)) resolve();
    else if (isLeaveRefused(map(), observed, member)) {
      const told = `removing ${nodeId} would leave too few nodes to serve; start or add another node first`;
      reject(new DcacheError('NOT_ENOUGH_NODES', told));
    } else if (nowMs >= untilMs) {
      const told =
        `${nodeId} is still needed after ${PATIENCE_MS / 1000} s and remains a member; try again when \`dcache ` +
        'cluster recover` reports that nothing is missing';
      reject(new DcacheError('DEADLINE_EXCEEDED', told));
    } else return false;
    return true;
  }
}
