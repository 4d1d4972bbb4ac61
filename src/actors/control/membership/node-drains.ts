/**
 * Drains a running node from all its groups before it is permanently removed from the cluster. This runs on the leader.
 * The planner treats the node as one that is shutting down (cluster/placement/planned-hand-over.ts): it leaves the
 * groups in which it is a replica, hands over its primary roles one group at a time, and serves until then. Clients
 * therefore see no failures and no unknown outcomes. If the cluster has nodes for its shard positions, these move
 * first (cluster/placement/move-plan.ts) or the removal fails, so that no group is ever short of a member.
 *
 * A node that is down has nothing to hand over. The removal of an indispensable node is refused. Drains are not logged:
 * if leadership changes, the caller gets an error, and the node rejoins its groups unless the removal is requested
 * again.
 */
import { DcacheError } from '../../../base/errors.js';
import type { NodeId } from '../../../base/ids.js';
import type { Scheduler } from '../../../base/scheduling/scheduler.js';
import type { ClusterMap } from '../../../core/cluster/map/cluster-map.js';
import type { NodeObserver } from '../../../core/cluster/map/node-observer.js';
import { planDrain } from '../../../core/cluster/placement/move-plan.js';
import { isLeaveRefused } from '../../../core/cluster/placement/planned-hand-over.js';

/** A drain without progress fails after this time. It exceeds a new leader's quiet period plus all handovers. */
const MAX_WAIT_MS = 10_000;
/**
 * A node that falls silent during its drain counts as down only after this long. The leader may be the one that is cut
 * off, and it steps down sooner. Removing the node with its shards would then be a second failure.
 */
const SILENCE_GRACE_MS = 3_000;

export interface NodeDrainsDeps {
  readonly monitor: NodeObserver;
  readonly scheduler: Scheduler;
  readonly map: () => ClusterMap;
  /** Called when a request may have changed the plan. */
  readonly onRequest: () => void;
}

interface Waiting {
  readonly nodeId: NodeId;
  /** The node whose removal was requested: this one, or the first worker of its machine. */
  readonly requested: NodeId;
  /** The number of shard positions left, while these are being moved to other nodes. */
  unmoved: number | undefined;
  untilMs: number;
  /** When the node last counted as up during the drain. */
  upAtMs?: number;
  readonly resolve: () => void;
  readonly reject: (error: DcacheError) => void;
}

export class NodeDrains {
  private readonly deps: NodeDrainsDeps;
  /** The pending removals, by node. */
  private readonly inProgress = new Map<NodeId, Promise<void>>();
  private waiting: readonly Waiting[] = [];

  constructor(deps: NodeDrainsDeps) {
    this.deps = deps;
  }

  /**
   * Calls `remove` once the node is in no group, or is down, and keeps the node out of the groups until that call
   * settles. A request for a removal in progress waits for that removal.
   *
   * Rejects with NOT_ENOUGH_NODES if a group would be left with fewer than k members or no shard moves, with
   * DEADLINE_EXCEEDED if the node is still in a group after ten seconds, and with NO_LEADER if this node loses
   * leadership. The node then remains a member.
   * @param workers The node's additional workers. They drain with it, so that none takes the shards of another.
   */
  drain(nodeId: NodeId, remove: () => Promise<void>, workers: readonly NodeId[] = []): Promise<void> {
    const before = this.inProgress.get(nodeId);
    if (before !== undefined) return before;
    const removal = this.remove(nodeId, [nodeId, ...workers], remove).finally(() => this.inProgress.delete(nodeId));
    this.inProgress.set(nodeId, removal);
    return removal;
  }

  /** Re-evaluates the pending drains after the map has changed or time has passed. */
  check(): void {
    const waiting = this.waiting;
    this.waiting = waiting.filter((one) => !this.settle(one));
  }

  stop(): void {
    for (const { nodeId, reject } of this.waiting) {
      reject(new DcacheError('NO_LEADER', `the leader changed while ${nodeId} was being drained; try again`));
    }
    this.waiting = [];
  }

  private async remove(nodeId: NodeId, leaving: readonly NodeId[], remove: () => Promise<void>): Promise<void> {
    const { monitor, scheduler, map } = this.deps;
    // A node that is down may go, because the reshape waits until it returns or its positions are reassigned.
    if (map().reshape !== undefined && leaving.some((id) => monitor.mayBeUp(id, scheduler.nowMs()))) {
      const message = `${nodeId} cannot be removed during a reshape: wait for its end with \`dcache cluster reshape\``;
      throw new DcacheError('INVALID_ARGUMENT', message);
    }
    for (const id of leaving) monitor.beginDrain(id);
    try {
      this.requireCapacity(nodeId, leaving);
      await Promise.all(leaving.map((id) => this.untilDrained(id, nodeId)));
      await remove();
    } finally {
      // If one worker is refused, the others stay too.
      this.waiting = this.waiting.filter(({ requested }) => requested !== nodeId);
      for (const id of leaving) monitor.endRemoval(id);
    }
  }

  /** The leaving nodes must be marked as emptying, so that their own capacity does not count. */
  private requireCapacity(nodeId: NodeId, leaving: readonly NodeId[]): void {
    const { monitor, scheduler, map } = this.deps;
    const observed = monitor.observations(scheduler.nowMs());
    const plans = leaving.flatMap((id) => planDrain(map(), observed, id) ?? []);
    const positions = plans.reduce((sum, plan) => sum + plan.positions, 0);
    const capacity = plans[0]?.capacity ?? 0;
    if (capacity >= positions) return;
    const reason =
      `${nodeId} holds ${positions} shard positions, and under their --max-memory the other nodes have capacity ` +
      `for ${capacity} more`;
    const remedies =
      `add a node, raise the memory limits or delete keys first; or stop ${nodeId} before removing it, and the ` +
      'cluster tolerates one failure fewer';
    throw new DcacheError('STORE_FULL', `${reason}: ${remedies}`);
  }

  private untilDrained(nodeId: NodeId, requested: NodeId): Promise<void> {
    return new Promise((resolve, reject) => {
      this.waiting = [...this.waiting, { nodeId, requested, unmoved: Infinity, untilMs: Infinity, resolve, reject }];
      this.check();
      this.deps.onRequest();
    });
  }

  /** Returns whether shard positions of the node have yet to move. Afterwards it leaves any remaining groups. */
  private isEvacuating(waiting: Waiting): boolean {
    const { monitor, scheduler, map } = this.deps;
    const { nodeId, unmoved } = waiting;
    if (unmoved === undefined) return false;
    const nowMs = scheduler.nowMs();
    const plan = planDrain(map(), monitor.observations(nowMs), nodeId);
    // A move between other nodes also counts, because this node's positions move next.
    const isMoving = map().groups.some(({ joining }) => joining.some(({ takes }) => takes !== undefined));
    if (isMoving || plan?.positions !== unmoved) waiting.untilMs = nowMs + MAX_WAIT_MS;
    if (isMoving && monitor.mayBeUp(nodeId, nowMs)) return true;
    waiting.unmoved = plan?.positions;
    if (plan !== undefined) return true;
    monitor.beginRemoval(nodeId);
    return false;
  }

  /** @returns whether the drain has finished. */
  private settle(waiting: Waiting): boolean {
    const { nodeId, requested, resolve, reject } = waiting;
    const { monitor, scheduler, map } = this.deps;
    const nowMs = scheduler.nowMs();
    if (monitor.mayBeUp(nodeId, nowMs)) waiting.upAtMs = nowMs;
    else if (nowMs - (waiting.upAtMs ?? -Infinity) < SILENCE_GRACE_MS) return false;
    if (this.isEvacuating(waiting)) {
      if (nowMs < waiting.untilMs) return false;
      const message =
        `the shards of ${requested} cannot move while another node is down, resyncing or full; try again when \`dcache ` +
        `cluster recover\` reports that nothing is missing, or stop ${requested} first and tolerate one failure fewer`;
      reject(new DcacheError('NOT_ENOUGH_NODES', message));
      return true;
    }
    const observed = monitor.observations(nowMs);
    const member = map()
      .groups.flatMap(({ inSync, joining }) => [...inSync, ...joining])
      .find((other) => other.nodeId === nodeId);
    if (member === undefined || !monitor.mayBeUp(nodeId, nowMs)) resolve();
    else if (isLeaveRefused(map(), observed, member)) {
      const message = `removing ${requested} would leave too few nodes to serve; start or add another node first`;
      reject(new DcacheError('NOT_ENOUGH_NODES', message));
    } else if (nowMs >= waiting.untilMs) {
      const message =
        `${nodeId} is still needed after ${MAX_WAIT_MS / 1000} s and remains a member; try again when \`dcache ` +
        'cluster recover` reports that nothing is missing';
      reject(new DcacheError('DEADLINE_EXCEEDED', message));
    } else return false;
    return true;
  }
}
